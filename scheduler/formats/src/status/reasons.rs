//! The reasons for which a service or job waits. A summary has room for only one of them.

use extensions::task_names::shown_in;
use model::claims::ClaimState;
use scheduler_core::spec::{Job, Service, Task, Trigger};
use scheduler_core::state::{
    Goal, Instance, Obstacle, Outcome, Phase, Revision, Shortage, Stage, State, Waiting, Workload,
};
use scheduler_core::{Name, Timestamp, proxy, teams};
use serde::{Deserialize, Serialize};

use super::rough;
use super::summaries::{never_fits, obstacle_summary, wanted};

/// Maximum number of instances whose wait is described.
const MAX_INSTANCES: usize = 5;

/// Maximum number of services that are named beside the one that a rollout waits for first.
const MAX_LATER: usize = 10;

/// The launches of a workload that lack nothing but a suitable offer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Demand {
    /// The role to which the master must make the offer.
    pub role: String,
    /// The resources of one launch, such as `cpus:0.5; mem:128`.
    pub resources: String,
}

/// Returns the offer that a workload waits for, if it does.
pub(super) fn demand(workload: &Workload, now: Timestamp) -> Option<Demand> {
    let waiting = workload.waiting.as_ref()?;
    let is_delayed = workload.delay.is_some_and(|it| it.until > now);
    (!is_delayed && waiting.never_fits.is_none()).then(|| Demand {
        role: waiting.role.clone(),
        resources: resources(&workload.spec().task),
    })
}

fn resources(task: &Task) -> String {
    let needs = task.total_resources();
    let volumes: u64 = task.persistent_volumes().map(|(_, size)| size).sum();
    let amounts = [
        ("cpus", needs.cpus),
        ("mem", needs.mem),
        ("disk", needs.disk + volumes as f64),
        ("gpus", needs.gpus.into()),
    ];
    let amounts = amounts.into_iter().filter(|(_, amount)| *amount > 0.0);
    Vec::from_iter(amounts.map(|(name, amount)| format!("{name}:{amount}"))).join("; ")
}

/// Returns the services and jobs that a workload waits for.
pub(super) fn awaited(workload: &Workload) -> Vec<String> {
    let mut names = Vec::new();
    if let Some(Obstacle::Dependency(name)) = &workload.obstacle {
        names.push(name.to_string());
    }
    let waiting = workload.waiting.as_ref();
    if waiting.is_some_and(|it| it.declined.contains_key(&Shortage::Proxy)) {
        names.push(proxy::NAME.to_owned());
        names.extend(workload.spec().uses().map(ToString::to_string));
    }
    names
}

/// Returns the unfinished services in `after` and `uses`, except the one that is its obstacle.
pub(super) fn awaited_later<'a>(workload: &Workload, state: &'a State) -> Vec<&'a Name> {
    let (Stage::Waiting { since, .. }, Some(Obstacle::Dependency(first))) =
        (workload.stage, &workload.obstacle)
    else {
        return Vec::new();
    };
    let spec = workload.spec();
    let after = spec.dependencies().iter().chain(spec.jobs_before());
    let needed = Vec::from_iter(after.chain(spec.uses()));
    let all = state.workloads.values();
    all.filter(|it| !it.is_removed && it.stage != Stage::Done && it.current.version >= since)
        .filter(|it| !it.has_started || !spec.waits_until_started(&it.name))
        .map(|it| &it.name)
        .filter(|it| ![first, &workload.name].contains(it))
        .filter(|it| needed.iter().any(|name| it.is_within(name)))
        .take(MAX_LATER)
        .collect()
}

/// Returns a sentence for each reason. `later` is the result of [`awaited_later`].
pub(super) fn all(workload: &Workload, later: &[&Name], now: Timestamp) -> Vec<String> {
    let mut reasons = Vec::from_iter(workload.obstacle.iter().map(|it| obstacle(workload, it)));
    let dependencies = later.iter().map(|it| Obstacle::Dependency(Name::clone(it)));
    reasons.extend(dependencies.map(|it| obstacle(workload, &it)));
    if workload.current.author.as_deref() == Some(teams::AUTHOR) {
        reasons.push(
            "It was stopped, because its volume kept growing above its team's disk limit. See `mesos teams`.".to_owned(),
        );
    }
    let fault = workload.port_fault.iter().map(super::port_faults::summary);
    reasons.extend(fault.map(|it| format!("Requests may fail: {it}.")));
    if let Some(delay) = workload.delay.filter(|it| it.until > now) {
        reasons.push(format!(
            "Its instances keep ending, so its `backoff` delays the next one for {}.",
            rough(delay.until.since(now))
        ));
    } else if let Some(waiting) = &workload.waiting {
        reasons.extend(launches(waiting, demand(workload, now).is_some(), now));
        reasons.extend(
            waiting
                .old_agent
                .iter()
                .map(|it| format!("Not all agents can run it, since {it}.")),
        );
        let waited = rough(now.since(waiting.since));
        let claim = waiting
            .claim
            .iter()
            .filter(|claim| claim.state != ClaimState::Ready);
        reasons.extend(
            claim.map(|claim| format!("It has claimed room for {waited}: {}.", claim.message)),
        );
    }
    if workload.stage == Stage::Done && workload.deployment.is_some() {
        reasons.push("It is rolled out, but other services of its deployment are not.".to_owned());
    }
    if let Some(job) = workload.spec().job() {
        reasons.extend(runs(workload, job, now));
    }
    let failed = failed_version(workload);
    reasons.extend(
        failed.map(|(it, reason)| format!("Its version of {} has failed: {reason}.", it.version)),
    );
    let instances = workload.tasks().filter_map(|it| {
        let reason = instance(workload, it, workload.spec_of(it).service()?, now)?;
        let name = shown_in(workload.name.as_str(), it.id.as_str());
        Some(format!("{name} {reason}."))
    });
    reasons.extend(instances.take(MAX_INSTANCES));
    reasons
}

/// Returns the latest version if it has failed, or the one that the scheduler has just undone, with the reason.
fn failed_version(workload: &Workload) -> Option<(&Revision, &str)> {
    let is_undone = workload.current.author.is_none();
    let mut latest = workload
        .revisions
        .values()
        .rev()
        .take(1 + usize::from(is_undone));
    latest.find_map(|it| match workload.outcomes.get(&it.version)? {
        Outcome::Failed { reason, .. } => Some((&**it, reason.trim_end_matches('.'))),
        _ => None,
    })
}

/// Returns the jobs before a failed rollout whose last run has failed.
pub(super) fn failed_jobs<'a>(
    workload: &'a Workload,
    state: &'a State,
) -> impl Iterator<Item = &'a Name> {
    let failed = failed_version(workload).into_iter();
    let has_failed = |job: &&Name| {
        state
            .workload(job)
            .is_some_and(|it| it.runs.errors_since_success > 0)
    };
    failed
        .flat_map(|it| it.0.spec.jobs_before())
        .filter(has_failed)
}

fn obstacle(workload: &Workload, obstacle: &Obstacle) -> String {
    match obstacle {
        Obstacle::Dependency(name) if name.as_str() == proxy::NAME => {
            format!(
                "It waits until {name} leads its published ports to the new instances on all agents."
            )
        }
        Obstacle::Dependency(name) if workload.gates.jobs.contains_key(name) => {
            format!("Its rollout waits until a run of the job {name} has succeeded.")
        }
        Obstacle::Dependency(name) if workload.spec().waits_until_started(name) => {
            format!("It waits until {name} has started.")
        }
        Obstacle::Dependency(name) => format!("It waits until {name} is rolled out."),
        Obstacle::Ending(host) => {
            format!("It is a singleton, so its task on {host} must end before the next one starts.")
        }
        Obstacle::Promotion
        | Obstacle::EarlierRun(..)
        | Obstacle::Image(_)
        | Obstacle::Unconfirmed
        | Obstacle::AskingAgents
        | Obstacle::AgentAway(_)
        | Obstacle::NetworkBehind(_) => {
            format!("It is {}.", obstacle_summary(obstacle))
        }
        _ => format!("It is held up: {}.", obstacle_summary(obstacle)),
    }
}

fn launches(waiting: &Waiting, needs_offer: bool, now: Timestamp) -> Vec<String> {
    if let Some(reason) = never_fits(waiting, now) {
        return vec![format!("It can't fit: {reason}.")];
    }
    if !needs_offer {
        return Vec::new();
    }
    let mut reasons = Vec::from_iter(waiting.declined.iter().map(|(shortage, count)| {
        let (wanted, offers) = (wanted(*shortage), waiting.offers);
        format!("It waits for {wanted}, and has declined {count} of {offers} offers for that.")
    }));
    let obstacle = waiting.network_obstacle.iter();
    reasons
        .extend(obstacle.map(|it| format!("Not every agent can have its private network: {it}.")));
    if waiting.is_deferred {
        reasons.push("It waits briefly for an agent that spreads its instances better.".to_owned());
    } else if reasons.is_empty() {
        reasons.push("It waits for an offer from the master.".to_owned());
    }
    reasons
}

fn runs(workload: &Workload, job: &Job, now: Timestamp) -> Vec<String> {
    let (runs, mut reasons) = (&workload.runs, Vec::new());
    if job.stopped {
        reasons.push("It is stopped. `mesos start` enables it again.".to_owned());
    } else if job.disabled {
        reasons.push("It is disabled.".to_owned());
    }
    let delayed = runs.active.iter().filter(|it| it.not_before > now);
    reasons.extend(delayed.take(MAX_INSTANCES).map(|run| {
        let (number, delay) = (run.number, rough(run.not_before.since(now)));
        let end = if run.interruptions > 0 {
            "was interrupted"
        } else {
            "has failed"
        };
        format!("Run {number} {end}, and its next attempt is in {delay}.")
    }));
    if let [first, second, ..] = &runs.active[..]
        && !job.concurrent
    {
        reasons.push(format!(
            "Run {} waits for the end of run {}, because the job is not `concurrent`.",
            second.number, first.number
        ));
    }
    if let Trigger::Parents(parents) = &job.trigger {
        let open = (parents.iter()).filter(|it| !runs.finished_parents.contains(*it));
        let open = Vec::from_iter(open.map(|it| it.as_str())).join(", ");
        if !open.is_empty() {
            reasons.push(format!(
                "Its next run waits for a successful run of {open}."
            ));
        }
    }
    reasons
}

/// Returns what an instance waits for after its agent has started it.
fn instance(
    workload: &Workload,
    instance: &Instance,
    service: &Service,
    now: Timestamp,
) -> Option<String> {
    let uptime = now.since(instance.started.unwrap_or(now));
    let is_rolling_out =
        workload.stage != Stage::Done && instance.config == workload.current.config;
    Some(match instance.phase {
        Phase::Running | Phase::Killing if instance.goal != Goal::Run && instance.kill_at > now => {
            let left = rough(instance.kill_at.since(now));
            format!("is stopped in {left}, when its `handover` ends")
        }
        Phase::Killing => "is being stopped, and has its grace period to end".to_owned(),
        Phase::Unreachable => format!("is on {}, whose agent is away", instance.agent.host),
        Phase::Running if instance.is_healthy() == Some(false) => {
            "fails its health check".to_owned()
        }
        Phase::Running if instance.health.iter().any(|it| it.alive.is_none()) => {
            "has not passed its health check yet".to_owned()
        }
        Phase::Running if instance.ready.contains(&false) => {
            "has not passed its readiness check yet".to_owned()
        }
        Phase::Running
            if is_rolling_out
                && instance.ready.is_empty()
                && uptime < service.rollout.min_uptime =>
        {
            let left = rough(service.rollout.min_uptime - uptime);
            format!("has to run for another {left} to reach its `min_uptime`")
        }
        _ => return None,
    })
}
