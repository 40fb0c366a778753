//! The runs that deployments make due, such as migrations. One that has begun goes on to its end, whatever becomes of
//! its deployment. One that nothing waits for any more starts no attempt.

use super::runs;
use crate::plan::Wait;
use crate::scheduler::Turn;
use crate::scheduler::parts::Store;
use crate::state::{Run, RunResult, Stage, Workload};
use crate::{Name, Version};

/// Cancels a job's runs whose deployments have ended, unless an attempt is in progress.
pub(crate) fn cancel_unwanted(store: &mut Store, name: &Name, turn: &mut Turn<'_, '_>) {
    let Some(job) = store.workload(name) else {
        return;
    };
    let is_unwanted = |run: &&Run| {
        let version = run.cause.deployment().filter(|_| run.doubt.is_none());
        job.attempt_of(run).is_none()
            && version.is_some_and(|version| !is_awaited(store, job, run, version))
    };
    let unwanted: Vec<_> = job
        .runs
        .active
        .iter()
        .filter(is_unwanted)
        .map(|run| run.number)
        .collect();
    for number in unwanted {
        runs::finish(store, name, number, RunResult::Cancelled, turn);
    }
}

/// Returns whether a deployment in progress waits for a run, which the deployment with this version has made due.
fn is_awaited(store: &Store, job: &Workload, run: &Run, version: u64) -> bool {
    // After a restore, a deployment gets its run back from an agent before its gates have the number.
    let is_own = |workload: &Workload| {
        store
            .deployment_of(workload)
            .is_some_and(|own| own.version.0 == version)
    };
    let waits = |workload: &Workload| match workload.gates.jobs.get(&job.name) {
        Some(Some(number)) => *number == run.number,
        Some(None) => is_own(workload),
        None => false,
    };
    let actions = store
        .deployments
        .values()
        .flat_map(|deployment| deployment.actions());
    (job.deployment.is_some() && job.gates.run == Some(run.number))
        || (matches!(job.stage, Stage::Waiting { .. }) && is_own(job))
        || actions
            .filter_map(|action| store.workload(&action.name))
            .any(waits)
}

/// Returns a run from before the version `since` that has begun, and that works with a service whose instances are about to
/// be replaced. A service that doesn't work can't serve the run, and so doesn't wait.
pub(super) fn in_the_way_of(store: &Store, service: &Workload, since: Version) -> Option<Wait> {
    let name = &service.name;
    service.target().filter(|serving| {
        serving.spec.service().is_some() && serving.config != service.current.config
    })?;
    let mut jobs = store.with_deployment_runs().filter(|job| {
        let mut needed = job.spec().dependencies().iter().chain(job.spec().uses());
        needed.any(|needed| name.is_within(needed))
    });
    let is_earlier = |run: &&Run| {
        run.launches > 0
            && run
                .cause
                .deployment()
                .is_some_and(|version| version < since.0)
    };
    let (job, run) = jobs.find_map(|job| Some((job, job.runs.active.iter().find(is_earlier)?)))?;
    let counts = service.counts();
    (counts.running > counts.unhealthy).then(|| Wait::EarlierRun(job.name.clone(), run.number))
}
