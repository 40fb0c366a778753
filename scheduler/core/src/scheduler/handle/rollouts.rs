//! The stages of a service's new version. It waits for its image, its dependencies and its jobs, runs as canaries until a
//! user promotes it, is rolled out, and is done.
//!
//! A job that runs on deployment has the same stages. Its rollout is one run.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{deployment_runs, runs};
use crate::plan::runs::progress_of_run;
use crate::plan::{Progress, Wait};
use crate::request::{Accepted, Answer, Refusal};
use crate::scheduler::admission::Edits;
use crate::scheduler::parts::Store;
use crate::state::{Gates, Outcome, Run, Stage, Workload};
use crate::{Name, Timestamp};

/// Begins the rollout of a workload that waits, or returns why it can't begin.
pub(crate) fn start_unless_waiting(
    store: &mut Store,
    name: &Name,
    may_add_runs: bool,
    now: Timestamp,
) -> Option<Wait> {
    let workload = store.workloads.get(name)?;
    let Stage::Waiting { since, .. } = workload.stage else {
        // The runs of a job that no deployment runs only wait for its image.
        return workload.gates.image.map(|_| Wait::Image(String::new()));
    };
    let current = Arc::clone(&workload.current);
    // Start no run without a deployment: it isn't recorded yet, or it has failed.
    if current.spec.runs_on_deploy() && workload.deployment.is_none() {
        return None;
    }
    if workload.gates.image.is_some() {
        return Some(Wait::Image(String::new()));
    }
    // Another service may have started the runs, and their results are not kept for ever.
    if let Some(failed @ Wait::Failed(_)) = review_runs(store, name) {
        return Some(failed);
    }
    for dependency in Edits::default().dependencies(store, name) {
        let until_started = current.spec.waits_until_started(&dependency);
        if let Some(other) = store.unfinished_within(&dependency, name, since, until_started) {
            return Some(Wait::For(other));
        }
    }
    let workload = store.workloads.get(name).cloned()?;
    if let Some(wait) = deployment_runs::in_the_way_of(store, &workload, since) {
        return Some(wait);
    }
    let needs_run =
        current.spec.runs_on_deploy() || workload.gates.jobs.values().any(Option::is_none);
    if needs_run && !may_add_runs {
        return Some(Wait::Agents);
    }
    if let Some(wait) = start_jobs(store, &workload, now) {
        return Some(wait);
    }
    if !current.spec.runs_on_deploy() {
        end_wait(store.edit(name)?, now);
    } else if let Some(number) = runs::for_deployment(store, name, current.version, now) {
        await_run(store.edit(name)?, number, now);
    } else {
        return Some(Wait::Failed("it has too many unfinished runs".to_owned()));
    }
    None
}

/// Makes a run due for each job that a service waits for. The services of a deployment share these runs.
fn start_jobs(store: &mut Store, workload: &Workload, now: Timestamp) -> Option<Wait> {
    let deployment = store.deployment_of(workload);
    for (job, _) in workload.gates.jobs.iter().filter(|(_, run)| run.is_none()) {
        if (store.workload(job)).is_some_and(|it| it.spec().runs_on_deploy()) {
            continue;
        }
        // The deployment is recorded after its changes, and the next plan then starts the runs.
        let Some(deployment) = &deployment else {
            return Some(Wait::For(job.clone()));
        };
        if store.edit_job(job).is_err() {
            return Some(Wait::Failed(format!("the job {job} does not exist")));
        }
        let Some(number) = runs::for_deployment(store, job, deployment.version, now) else {
            return Some(Wait::Failed(format!("{job} has too many unfinished runs")));
        };
        for action in deployment.actions() {
            let other = store.workloads.get(&action.name);
            if other.is_some_and(|it| it.gates.jobs.get(job) == Some(&None))
                && let Some(other) = store.edit(&action.name)
            {
                other.gates.jobs.insert(job.clone(), Some(number));
            }
        }
    }
    review_runs(store, &workload.name)
}

/// Gives the gates the new numbers of a job's runs, which have made way for those of a lost state.
pub(super) fn follow_runs(store: &mut Store, before: &Workload) {
    let Some(job) = store.workloads.get(&before.name).cloned() else {
        return;
    };
    let renumbered = |run: &Run| {
        let number = job.runs.of_deployment(run.cause.deployment()?)?;
        (number != run.number).then_some((run.number, number))
    };
    let numbers: BTreeMap<_, _> = before.runs.active.iter().filter_map(renumbered).collect();
    if numbers.is_empty() {
        return;
    }
    for name in store.workloads.clone().keys() {
        if let Some(Workload { gates, .. }) = store.edit(name) {
            let own = gates.run.as_mut().filter(|_| *name == job.name);
            let awaited = gates.jobs.get_mut(&job.name).and_then(Option::as_mut);
            for number in own.into_iter().chain(awaited) {
                *number = numbers.get(number).copied().unwrap_or(*number);
            }
        }
    }
}

/// Passes the gates whose runs have succeeded. Returns a failure, or a job that still runs.
pub(crate) fn review_runs(store: &mut Store, name: &Name) -> Option<Wait> {
    let mut wait = None;
    for (job, number) in store.workloads.get(name)?.gates.jobs.clone() {
        let progress = match (store.workload(&job), number) {
            (Some(job), Some(number)) => progress_of_run(job, number),
            (Some(job), None) if job.spec().runs_on_deploy() => progress_of_version(job),
            (None, Some(_)) => Progress::Failed("was killed or removed".to_owned()),
            (_, None) => continue,
        };
        match progress {
            Progress::Ongoing => wait = Some(Wait::For(job)),
            Progress::Done => _ = store.edit(name)?.gates.jobs.remove(&job),
            Progress::Failed(reason) => {
                return Some(Wait::Failed(format!("the job {job} {reason}")));
            }
        }
    }
    wait
}

/// Returns the state of the current version of a job that runs on deployment.
fn progress_of_version(job: &Workload) -> Progress {
    match job.outcomes.get(&job.current.version) {
        Some(Outcome::Succeeded) => Progress::Done,
        Some(Outcome::Failed { .. }) => Progress::Failed("has failed".to_owned()),
        None if job.stage != Stage::Done => Progress::Ongoing,
        None | Some(Outcome::Cancelled) => Progress::Failed("was taken back".to_owned()),
    }
}

/// Lets a run decide the outcome of the current version of a job that runs on deployment.
pub(super) fn await_run(job: &mut Workload, number: u64, now: Timestamp) {
    job.stage = Stage::Started(now);
    job.gates = Gates {
        run: Some(number),
        ..Gates::default()
    };
}

/// Ends the wait of a service, and begins its canaries or its rollout.
pub(crate) fn end_wait(workload: &mut Workload, now: Timestamp) {
    let Stage::Waiting { before, .. } = workload.stage else {
        return;
    };
    let service = workload.current.spec.service();
    workload.gates.needs_promotion &=
        before.is_some() && service.is_some_and(|it| it.rollout.canary > 0);
    workload.gates.kept_count = None;
    workload.delay = None;
    // Any sooner, and the former version would try again in their place.
    let failed = workload.finished.iter().filter(|it| it.1.has_failed);
    for id in Vec::from_iter(failed.map(|it| it.0.clone())) {
        workload.finished.remove(&id);
    }
    workload.stage = match before.filter(|_| workload.gates.needs_promotion) {
        Some(before) => Stage::Canary {
            before,
            since: now,
            is_proven: false,
        },
        None => Stage::Started(now),
    };
}

/// Lets the versions of the canaries of a service or group replace the old ones.
pub(crate) fn promote(store: &mut Store, name: &Name, now: Timestamp) -> Answer {
    let is_member = |it: &&Workload| it.name.is_within(name);
    let mut services = match store.workload(name) {
        Some(_) => vec![store.service(name)?],
        None => store.services().filter(is_member).collect(),
    };
    if services.is_empty() {
        return Err(Refusal::UnknownWorkload(name.clone()));
    }
    services.retain(|it| it.canary().is_some());
    let latest = services.iter().max_by_key(|it| it.current.version);
    let latest = latest.ok_or_else(|| Refusal::Conflict(format!("'{name}' has no canary")))?;
    let accepted = Accepted::new(store.version, store.deployment_of(latest));
    let names: Vec<_> = services.iter().map(|it| it.name.clone()).collect();
    for name in names {
        let service = store.edit_service(&name)?;
        (service.gates, service.stage) = (Gates::default(), Stage::Started(now));
        service.rollout_failures = 0;
    }
    Ok(accepted)
}

/// Records that all canaries, or all instances of a rollout, are available.
pub(crate) fn complete_stage(workload: &mut Workload) {
    if let Stage::Canary { is_proven, .. } = &mut workload.stage {
        *is_proven = true;
        return;
    }
    (workload.stage, workload.has_started) = (Stage::Done, false);
    workload.gates.run = None;
    workload.keep_finished(&[workload.current.config]);
    if workload.is_removed {
        workload.stable = None;
        return;
    }
    let version = workload.current.version;
    if !workload.is_untried(&workload.current) {
        workload.stable = Some(version);
    }
    // This may replace a failure: a version that has missed its deadline, and was not reverted, can still arrive.
    workload.outcomes.insert(version, Outcome::Succeeded);
}
