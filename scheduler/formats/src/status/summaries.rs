//! The words of a workload's one-line summary, and the advice beside it.

use std::time::Duration;

use extensions::task_names::shown_in;
use model::TaskId;
use model::claims::{ClaimState, ClaimStatus};
use scheduler_core::spec::Job;
use scheduler_core::state::{
    Instance, JobTrouble, Obstacle, Phase, Shortage, Stage, State, Waiting, Workload,
};
use scheduler_core::teams;
use scheduler_core::{Timestamp, shell_word};

use super::{Remedy, VolumeStatus, awaits_promotion, port_faults, result_word, rough};

/// Time for which a launch waits for room before its service or job needs attention.
const STUCK_DELAY: Duration = Duration::from_secs(60);

/// Time for which a launch waits for its first offer before a summary says so.
const OFFER_DELAY: Duration = Duration::from_secs(5);

/// The parts of a summary, each with its wording without a time if it has one.
#[derive(Default)]
pub(super) struct Summary(Vec<(String, Option<String>)>);

impl Summary {
    pub(super) fn push(&mut self, part: String) {
        self.0.push((part, None));
    }

    pub(super) fn extend(&mut self, part: Option<String>) {
        self.0.extend(part.map(|it| (it, None)));
    }

    /// Adds a part that ends with a countdown or an age. `steady` is its start, and may be empty.
    fn push_timed(&mut self, steady: &str, rest: &str) {
        self.0
            .push((format!("{steady}{rest}"), Some(steady.to_owned())));
    }

    /// Returns the whole text, and that without times if it differs.
    pub(super) fn into_texts(self) -> (String, Option<String>) {
        let whole: Vec<_> = self.0.iter().map(|it| it.0.as_str()).collect();
        let steady = self
            .0
            .iter()
            .map(|(part, steady)| steady.as_ref().unwrap_or(part).as_str());
        let steady: Vec<_> = steady.filter(|it| !it.is_empty()).collect();
        (
            whole.join(", "),
            (steady != whole).then(|| steady.join(", ")),
        )
    }
}

/// Returns the parts of a service's summary, and whether it is failing.
pub(super) fn service_summary(
    workload: &Workload,
    state: &State,
    now: Timestamp,
) -> (Summary, bool) {
    if workload.is_removed {
        let volumes = VolumeStatus::of(workload, state).into_iter();
        let volumes = volumes.filter(|it| it.consumers.is_none()).count();
        let summary = match (workload.tasks().count(), volumes) {
            (0, 1) => "removed, keeps 1 volume".to_owned(),
            (0, volumes @ 2..) => format!("removed, keeps {volumes} volumes"),
            (tasks, _) => format!("stopping, {tasks} left"),
        };
        return (Summary(vec![(summary, None)]), false);
    }
    let is_up = |it: &&Instance| workload.is_available(it, now);
    let is_canary = |it: &&Instance| workload.canary().is_some_and(|of| of.config == it.config);
    let serving = workload.canary().and(workload.target());
    let is_current = |it: &&Instance| it.config == serving.unwrap_or(&workload.current).config;
    let config = serving.unwrap_or(&workload.current).config;
    let finished = workload.finished_with(config).count();
    let (up, wanted) = (
        workload.tasks().filter(is_up).filter(is_current).count(),
        workload.count().saturating_sub(finished as u32),
    );
    let old = workload
        .tasks()
        .filter(|it| !is_current(it) && !is_canary(it))
        .count();
    let (counts, is_short) = (workload.counts(), up < wanted as usize);
    let has_finished = finished > 0 && wanted == 0;
    let has_failed = workload.has_failed_instance(config);
    let mut parts = Summary::default();
    if !has_finished {
        parts.push(format!("{up}/{wanted}"));
        parts.extend((finished > 0).then(|| format!("{finished} finished")));
    }
    if let Some(canary) = workload.canary().and_then(|it| it.spec.service()) {
        let up = workload.tasks().filter(is_up).filter(is_canary).count();
        parts.push(format!("canary {up}/{}", canary.rollout.canary.min(wanted)));
    }
    if old > 0 {
        parts.push(format!("{old} of an older version"));
    }
    if counts.unhealthy > 0 {
        parts.push(format!("{} unhealthy", counts.unhealthy));
    }
    let is_missing = is_short || serving.is_some() && !awaits_promotion(workload);
    let delay = (workload.delay).filter(|it| is_missing || it.is_crash_loop(now));
    let is_away = matches!(workload.obstacle, Some(Obstacle::AgentAway(_)));
    let word = match delay {
        _ if has_failed => "failed, and is not restarted",
        _ if has_finished && serving.is_none() => "finished",
        _ if is_short && is_away => "unreachable",
        Some(_) => "failing",
        None if workload.deployment.is_some() => "deploying",
        // An unhealthy instance may stay so, if its check doesn't kill.
        None if is_short && up as u32 + counts.unhealthy >= wanted => "running",
        None if is_short => "starting",
        None if wanted == 0 && workload.current.author.as_deref() == Some(teams::AUTHOR) => {
            "stopped by the team's disk limit"
        }
        None if wanted == 0 => "stopped",
        None if counts.healthy > 0 && !port_faults::has_dead_port(workload) => "healthy",
        None => "running",
    };
    parts.push(word.to_owned());
    if let Some(next) = delay.filter(|it| it.until > now) {
        parts.push_timed("", &format!("next try in {}", rough(next.until.since(now))));
    }
    if workload.rebalance.is_some() {
        parts.push("rebalancing".to_owned());
    } else if imbalance(workload).is_some() {
        parts.push("unevenly spread".to_owned());
    }
    let waited = workload.waiting.as_ref().map(|it| now.since(it.since));
    let is_stuck = is_short && waited.is_some_and(|time| time >= STUCK_DELAY);
    (
        parts,
        delay.is_some() || counts.unhealthy > 0 || is_stuck || has_failed,
    )
}

/// Returns how a service is unevenly spread. A deployment is about to change that.
pub(super) fn imbalance(workload: &Workload) -> Option<&String> {
    workload
        .imbalance
        .as_ref()
        .filter(|_| workload.deployment.is_none())
}

/// Returns why launches can't fit, unless the master is making room for them or has yet to answer their claim.
pub(super) fn never_fits(waiting: &Waiting, now: Timestamp) -> Option<&String> {
    use ClaimState::{Clearing, Ready};
    let has_hope = match &waiting.claim {
        Some(claim) => matches!(claim.state, Ready | Clearing | ClaimState::Waiting),
        None => now.since(waiting.since) < OFFER_DELAY,
    };
    waiting
        .never_fits
        .as_ref()
        .filter(|_| !(waiting.may_get_room && has_hope))
}

/// Returns whether launches have waited for room for too long. A backoff doesn't count.
pub(super) fn is_starved(workload: &Workload, now: Timestamp) -> bool {
    let since = workload
        .waiting
        .as_ref()
        .map(|it| it.since.max(workload.delay.map_or(it.since, |it| it.until)));
    workload.rebalance.is_none() && since.is_some_and(|it| now.since(it) >= STUCK_DELAY)
}

/// Returns the parts of a job's summary, and whether it needs attention.
pub(super) fn job_summary(workload: &Workload, job: &Job, now: Timestamp) -> (Summary, bool) {
    let (runs, mut parts) = (&workload.runs, Summary::default());
    if let Some(away) = workload.tasks().find(|it| it.phase == Phase::Unreachable) {
        // With volumes, the obstacle names the agent.
        parts.push(if away.keeps_volumes() {
            "unreachable".to_owned()
        } else {
            format!("waiting for the agent on {}", away.agent.host)
        });
    } else if workload.tasks().next().is_some() {
        parts.push("running".to_owned());
    } else if let Some(run) = runs.active.first() {
        let next_try = format!(", next try in {}", rough(run.not_before.since(now)));
        if matches!(workload.obstacle, Some(Obstacle::RunInDoubt(..))) {
            parts.push("held".to_owned());
        } else if run.not_before <= now {
            parts.push("due".to_owned());
        } else if run.interruptions > 0 {
            parts.push_timed("interrupted", &next_try);
        } else {
            parts.push_timed("failing", &next_try);
        }
    }
    match runs.history.back() {
        Some(last) => {
            let (result, age) = (result_word(&last.result), rough(now.since(last.ended)));
            parts.push_timed(&format!("last run {result}"), &format!(" {age} ago"));
        }
        None if parts.0.is_empty() => parts.push("no run yet".to_owned()),
        None => {}
    }
    if job.disabled {
        parts.push(if job.stopped { "stopped" } else { "disabled" }.to_owned());
    } else if let Some(next) = runs.next {
        parts.push_timed("", &format!("next run in {}", rough(next.since(now))));
    }
    let has_failed =
        workload.deployment.is_none() && workload.stage != Stage::Done && !workload.is_removed;
    if has_failed {
        parts.push("its deployment has failed".to_owned());
    }
    let trouble = workload.job_trouble(now);
    parts.extend((trouble == Some(JobTrouble::Overdue)).then(|| "overdue".to_owned()));
    (parts, trouble.is_some() || has_failed)
}

pub(super) fn obstacle_summary(obstacle: &Obstacle) -> String {
    match obstacle {
        Obstacle::Dependency(name) => format!("waiting for {name}"),
        Obstacle::EarlierRun(job, number) => {
            let run = format!("{job}@{number}");
            format!(
                "waiting for {run} of an earlier deployment. If that hangs, `mesos kill {}` ends it",
                shell_word(&run)
            )
        }
        Obstacle::Image(progress) if progress.is_empty() => {
            "waiting for the images of its deployment".to_owned()
        }
        Obstacle::Image(progress) => format!("getting its image {progress}"),
        Obstacle::Promotion => "waiting for promotion".to_owned(),
        Obstacle::Unconfirmed => "waiting for the master to report its tasks".to_owned(),
        Obstacle::AgentAway(host) => format!("waiting for the agent on {host}"),
        Obstacle::AgentDeactivated(host) => format!("its volumes are on {host}, which is drained"),
        Obstacle::AgentDraining(host) => {
            format!("its volumes are on {host}, which is being emptied")
        }
        Obstacle::VolumeMissing(host) => format!("its volume on {host} is missing"),
        Obstacle::CopyReplaced(host) => {
            format!("the newest copy of its volume is missing{}", on_host(host))
        }
        Obstacle::CopyUnchecked(host) => {
            format!("waiting for the agent on {host} to vouch for its volume")
        }
        Obstacle::VolumesMoving(host) => format!("its volumes are moving to {host}"),
        Obstacle::AwaitingImport(volume) => {
            format!(
                "waiting for `mesos volumes import {} FOLDER`",
                shell_word(&volume.to_string())
            )
        }
        Obstacle::VolumesApart(one, other) => format!("its volumes are on {one} and on {other}"),
        Obstacle::VolumeBusy(name) => format!("waiting for a task of {name} to leave its volume"),
        Obstacle::Ending(host) => format!("waiting for its task on {host} to end"),
        Obstacle::NetworkBehind(host) => format!("waiting until {host} reaches it in the network"),
        Obstacle::RetryDelay => "an outage of the scheduler has paused its retry delay".to_owned(),
        Obstacle::MostFailing => "most instances fail, so one is replaced at a time".to_owned(),
        Obstacle::UnknownTask(_) => "has tasks that the restored state doesn't know".to_owned(),
        Obstacle::AskingAgents => "waiting for the agents to tell what has run".to_owned(),
        Obstacle::RunInDoubt(number, _) => {
            format!("run {number} may have started before the restore")
        }
        Obstacle::NewerData(_) => {
            "a version that the restore has undone has written to its volumes".to_owned()
        }
        Obstacle::UnknownVolume(_) => {
            "may have a volume that the restored state doesn't know".to_owned()
        }
    }
}

fn on_host(host: &str) -> String {
    if host.is_empty() {
        String::new()
    } else {
        format!(" on {host}")
    }
}

/// Returns the command that gives a workload the data of a lost volume back.
fn import_command(workload: &Workload, state: &State, host: Option<&str>) -> String {
    let mut volumes = VolumeStatus::of(workload, state).into_iter();
    let lost =
        volumes.find(|it| it.is_in_use && host.map_or(it.is_outdated, |host| it.host == host));
    let name = lost.map_or_else(
        || "VOLUME".to_owned(),
        |it| shell_word(&it.instance_name()).to_string(),
    );
    format!("`mesos volumes import {name} FILE`")
}

/// Returns the decision that ends a wait which may otherwise last for ever.
pub(super) fn advice(
    workload: &Workload,
    state: &State,
    obstacle: &Obstacle,
) -> Option<(Remedy, String)> {
    let remedy = match obstacle {
        Obstacle::Promotion => Remedy::Promote,
        Obstacle::UnknownTask(_) | Obstacle::UnknownVolume(_) => Remedy::Adopt,
        Obstacle::RunInDoubt(..) => Remedy::DecideRun,
        Obstacle::NewerData(_) => Remedy::Deploy,
        Obstacle::VolumesApart(..) => Remedy::MoveVolumes,
        Obstacle::AwaitingImport(_) => Remedy::Import,
        Obstacle::CopyUnchecked(_) => Remedy::OpenPort,
        Obstacle::AgentDeactivated(_) => Remedy::Reactivate,
        Obstacle::AgentAway(_) | Obstacle::VolumeMissing(_) | Obstacle::CopyReplaced(_) => {
            Remedy::Abandon
        }
        _ => return None,
    };
    Some((remedy, word_advice(workload, state, obstacle)?))
}

/// Names the further agents that a restored state waits for, since `abandon` ends the wait for all of them.
fn other_absent_hosts(state: &State, host: &str) -> String {
    let mut absent: Vec<_> = state
        .restored
        .iter()
        .flat_map(|restored| restored.absent_hosts())
        .map(String::as_str)
        .collect();
    let count = absent.len();
    absent.retain(|other| *other != host);
    match absent.as_slice() {
        _ if absent.len() == count => String::new(),
        [] => String::new(),
        [other] => format!(", and the same holds for that on {other}"),
        _ => format!(
            ", and the same holds for the {} others in `mesos state unknown`",
            absent.len()
        ),
    }
}

fn word_advice(workload: &Workload, state: &State, obstacle: &Obstacle) -> Option<String> {
    let (name, spec) = (shell_word(workload.name.as_str()), workload.spec());
    let task_name = |id: &TaskId| shown_in(workload.name.as_str(), id.as_str());
    let has_volumes = spec.task.has_persistent_volumes();
    match obstacle {
        Obstacle::Promotion => {
            return Some(format!(
                "`mesos promote {name}` rolls the new version out. `mesos rollback {name}` stops it."
            ));
        }
        Obstacle::UnknownTask(task) if spec.job().is_some() => {
            // A later run of the restored state may have the same number, so only the ID is certain.
            return Some(format!(
                "It waits for the end of {}. `mesos kill {}` ends that task. \
                 If its agent will not return, `mesos abandon {name}` stops waiting.",
                task_name(task),
                shell_word(task.as_str())
            ));
        }
        Obstacle::UnknownTask(task) => {
            return Some(format!(
                "An administrator keeps them with `mesos state adopt {name}`, and `mesos kill {}` ends one of them. \
                 If their agent will not return, `mesos abandon {name}` stops waiting.",
                task_name(task)
            ));
        }
        Obstacle::RunInDoubt(_, host) => {
            let witness = match host {
                Some(host) => format!("The agent on {host} has not told whether it ran there."),
                None => "The backup is from a release whose runs no agent remembers.".to_owned(),
            };
            return Some(format!(
                "{witness} `mesos trigger {name}` starts it all the same, and `mesos kill {name}` drops it."
            ));
        }
        Obstacle::NewerData(version) => {
            return Some(format!(
                "Deploy the definition of {version} again, or a later one. If the restored version can read that data, \
                 `mesos restart {name}` starts it."
            ));
        }
        Obstacle::VolumesApart(one, other) => {
            return Some(format!(
                "`mesos volumes` lists them, and `mesos volumes move VOLUME {one}` brings one from {other} to the others."
            ));
        }
        Obstacle::AwaitingImport(_) => {
            return Some("To start without data, import an empty folder.".to_owned());
        }
        Obstacle::CopyUnchecked(host) => {
            return Some(format!(
                "The scheduler must reach the agent's port on {host}. `mesos doctor` tests that."
            ));
        }
        Obstacle::UnknownVolume(id) => {
            return Some(format!(
                "An administrator can use it with `mesos state adopt {name} --volume={id}`, which stops the tasks on the volume's other copy, if any. \
                 `mesos abandon {name}` goes on without it. First look at `mesos volumes`, which shows its size and last use."
            ));
        }
        _ => {}
    }
    let is_endless = has_volumes || spec.service()?.unreachable.is_none();
    let condition = match obstacle {
        Obstacle::AgentAway(host) if is_endless => {
            let others = other_absent_hosts(state, host);
            format!("If the agent on {host} will not return and runs nothing{others}")
        }
        Obstacle::AgentDeactivated(host) => {
            return Some(format!(
                "`mesos reactivate {host}` lets it start again, and `mesos volumes move {name} HOST` takes it elsewhere."
            ));
        }
        Obstacle::VolumeMissing(_) => "If the volume can't be restored".to_owned(),
        Obstacle::CopyReplaced(_) => {
            "It starts when that copy is back. If that will not happen".to_owned()
        }
        _ => return None,
    };
    let effect = match (workload.is_removed, has_volumes) {
        (true, _) => "stops waiting for it",
        (false, true) if spec.task.has_group_volumes() => {
            "starts it, and all that share its volumes, on empty ones"
        }
        (false, true) if spec.job().is_some() => "lets the job go on with an empty volume",
        (false, true) => "starts it on an empty volume",
        (false, false) => "starts another instance",
    };
    let host = match obstacle {
        Obstacle::AgentAway(host) | Obstacle::VolumeMissing(host) => Some(host.as_str()),
        _ => None,
    };
    let import = (has_volumes && !workload.is_removed).then(|| {
        format!(
            " {} starts it on the data of an export instead.",
            import_command(workload, state, host)
        )
    });
    Some(format!(
        "{condition}, `mesos abandon {name}` {effect}.{}",
        import.unwrap_or_default()
    ))
}

pub(super) fn waiting_summary(
    workload: &Workload,
    waiting: &Waiting,
    now: Timestamp,
) -> Option<String> {
    if let Some(reason) = never_fits(waiting, now) {
        return Some(format!("can't fit: {reason}"));
    }
    if workload.delay.is_some_and(|delay| delay.until > now) {
        return None;
    }
    let is_held =
        |it: &&ClaimStatus| matches!(it.state, ClaimState::Clearing | ClaimState::Waiting);
    if let Some(claim) = waiting.claim.as_ref().filter(is_held) {
        return Some(format!(
            "{} waiting for room: {}",
            waiting.count, claim.message
        ));
    }
    let Some((shortage, _)) = waiting.declined.iter().max_by_key(|(_, count)| **count) else {
        let since = (workload.delay).map_or(waiting.since, |it| it.until.max(waiting.since));
        let count = waiting.count;
        let guess =
            "the cluster is full, other frameworks hold its offers, or the role's quota is used up";
        let cause = match &waiting.claim {
            Some(claim) if claim.state == ClaimState::Ready => return None,
            Some(claim) => &claim.message,
            None => guess,
        };
        return (now.since(since) >= OFFER_DELAY)
            .then(|| format!("{count} waiting for offers: {cause}"));
    };
    let claim = waiting
        .claim
        .as_ref()
        .filter(|it| it.state != ClaimState::Ready);
    let cause = claim
        .map(|it| format!(": {}", it.message))
        .unwrap_or_default();
    Some(format!(
        "{} waiting for {}{cause}",
        waiting.count,
        wanted(*shortage)
    ))
}

/// Names what ends a shortage.
pub(super) fn wanted(shortage: Shortage) -> String {
    let text = match shortage {
        Shortage::Constraint => "an agent that satisfies the constraints",
        Shortage::Ability(ability) => &format!("an agent with {}", ability.description()),
        Shortage::Extensions => "an agent with a later release of Mesos",
        Shortage::Network => "an agent that can have a private network",
        Shortage::Tunnel => {
            "room on its group's machine, or a tunnel to another (install wireguard-tools and wireguard-go on both)"
        }
        Shortage::Address => "a free address in its private network",
        Shortage::Cpus => "CPUs",
        Shortage::Mem => "memory",
        Shortage::Disk => "disk space",
        Shortage::Gpus => "GPUs",
        Shortage::Ports => "ports",
        Shortage::Volume => "the agent with the volumes",
        Shortage::Answer => "an agent that answers the scheduler",
        Shortage::Proxy => "a proxy that serves what it uses",
        Shortage::Maintenance => "an agent without maintenance",
        Shortage::BrokenAgent => "an agent on which it can start",
        Shortage::CallSize => "the next offer",
    };
    text.to_owned()
}
