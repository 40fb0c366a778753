//! The decisions about one workload, as a pure function of the workload and its situation.
//!
//! A plan says what to launch, what to stop, where requests go and how far a deployment is, all from the same view
//! of the instances. It is final: the scheduler only carries it out. It has no memory: after a failover, the same
//! state gives the same plan. `cases.rs` specifies it by examples.

mod backends;
mod backoff;
mod canary;
#[cfg(test)]
mod cases;
mod lost_runs;
mod members;
mod pinning;
mod routes;
pub mod runs;
mod service;
mod stop_order;
mod stop_reason;
mod triggers;
mod unknown;

pub(crate) use backends::{NetworkFacts, RouterFacts};
pub(crate) use backoff::STABLE_UPTIME;
pub use backoff::delay_after_end;
pub(crate) use members::health_verdicts;
pub(crate) use pinning::{Pinning, apart};
pub(crate) use routes::PortFacts;
pub use stop_reason::StopReason;
pub(crate) use unknown::Unknown;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::TaskId;

use crate::proxy::PublishedPort;
use crate::spec::{Count, Kind, Service};
use crate::state::{
    Goal, Instance, Obstacle, Phase, PortFault, Revision, Shutdown, Stage, Uptime, Workload,
};
use crate::{InstanceId, Name, Timestamp};
use routes::Routes;

/// The least that is left of a longer timeout after an outage, so that agents can return and tasks be checked.
const MIN_TIME_AFTER_OUTAGE: Duration = Duration::from_secs(15);

/// Time for which a single instance waits for the machine that has its container's files, before it starts without them.
pub(crate) const REBOOT_TIMEOUT: Duration = Duration::from_secs(300);

/// The facts outside of a workload that its plan depends on.
#[derive(Debug, PartialEq)]
pub(crate) struct Situation<'a> {
    /// The reason why a service's rollout, or a job's next run, can't begin.
    pub(crate) wait: Option<Wait>,
    /// The number of agents for a service with one instance on each. `None` until they are known.
    pub(crate) agents: Option<u32>,
    /// The instances on agents that should be emptied.
    pub(crate) draining: BTreeSet<&'a InstanceId>,
    /// The instances that the master has not reported since the scheduler's last outage.
    pub(crate) unconfirmed: BTreeSet<&'a InstanceId>,
    /// Whether the replacement of each outdated or draining instance would fit.
    pub(crate) successors: BTreeMap<&'a InstanceId, Successor>,
    /// The idle instances that can't be launched on their volumes, with the reasons.
    pub(crate) volume_obstacles: BTreeMap<&'a InstanceId, Obstacle>,
    /// The destination's host for each instance whose volumes are being copied.
    pub(crate) moving: BTreeMap<&'a InstanceId, &'a str>,
    /// The end of its single instance, while the machine that has shut down with its files is away.
    pub(crate) shutdown: Option<&'a Shutdown>,
    /// Whether its new instances may have failed because a service that it waits for is starting too.
    pub(crate) has_started_early: bool,
    pub(crate) pinning: Pinning<'a>,
    pub(crate) unknown: Unknown<'a>,
    pub(crate) ports: PortFacts<'a>,
    /// Those of its private networks that exist, by their groups.
    pub(crate) networks: BTreeMap<Name, NetworkFacts<'a>>,
    /// Time after which a task that does not run yet has failed.
    pub(crate) launch_timeout: Duration,
    /// The end of the scheduler's last outage. `None` while there is no master.
    pub(crate) resumed: Option<Timestamp>,
    /// The periods before that outage that count for timeouts. `None` while there is no master.
    pub(crate) uptime: Option<&'a Uptime>,
    pub(crate) now: Timestamp,
}

/// The reason why something has not begun.
#[derive(Debug, PartialEq)]
pub(crate) enum Wait {
    /// This service has to be rolled out first, or this job has to succeed.
    For(Name),
    /// The run of this job with this number, which an earlier deployment has started, has to end first.
    EarlierRun(Name, u64),
    /// An image has to be found first. The text says how far that is.
    Image(String),
    /// The agents have to tell a new leader which runs they have had.
    Agents,
    /// A job has not succeeded. The text says why.
    Failed(String),
}

/// The prospects of an instance's replacement.
#[derive(Debug, PartialEq)]
pub(crate) enum Successor {
    Fits,
    /// The master has not told yet.
    Uncertain,
    /// It can't fit, for this reason.
    Misfit(String),
}

/// All that has to change about a workload.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// The number of instances that should run.
    pub(crate) wanted: u32,
    /// The tasks to launch.
    pub(crate) launch: Vec<Launch>,
    /// Whether they must wait for the end of the service's backoff.
    pub(crate) is_delayed: bool,
    /// Their version. `None` if nothing should run.
    pub(crate) revision: Option<Arc<Revision>>,
    /// The instances to stop.
    pub(crate) stop: Vec<(InstanceId, StopReason)>,
    /// The instances on unreachable agents to give up.
    pub(crate) give_up: Vec<InstanceId>,
    /// The workload's new [`Workload::spares`], if they change.
    pub(crate) spares: Option<Vec<InstanceId>>,
    /// The finished instances that no longer count, because fewer are wanted or others run in their place.
    pub(crate) forget_finished: Vec<InstanceId>,
    /// Whether tasks of its target have begun to run, and no further ones are on their way.
    pub(crate) has_started: bool,
    /// The addresses behind each of its published ports.
    pub(crate) routes: BTreeMap<PublishedPort, Arc<[String]>>,
    /// Those of these ports that no definition publishes.
    pub(crate) internal_ports: BTreeSet<PublishedPort>,
    /// The tasks that get the new connections to its names, in each of its private networks.
    pub(crate) backends: BTreeMap<Name, BTreeSet<TaskId>>,
    /// The reason why something that is needed can't be done yet.
    pub(crate) obstacle: Option<Obstacle>,
    /// The reason why old instances stay, if their successors can't fit.
    pub(crate) misfit: Option<String>,
    pub(crate) port_fault: Option<PortFault>,
    /// The workload's progress toward its target.
    pub(crate) progress: Progress,
    /// The next time at which the plan may change by itself.
    pub(crate) wake: Option<Timestamp>,
    /// The start of its oldest running timeout, or the end of a later outage. The uptime is stored while there is one.
    pub(crate) timing_since: Option<Timestamp>,
    /// Whether the plan depends on agents, quota, proxies or unknown tasks, and must be made again when they change.
    /// The scheduler polls the master for agents and quota only while a plan sets this.
    pub(crate) watches_cluster: bool,
}

/// A task to launch.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Launch {
    /// A new instance of a service.
    New,
    /// The next task of the instance with this ID, on its persistent volumes. For a job, it attempts the oldest run.
    Again(InstanceId),
    /// An attempt of the job's run with this number.
    Run(u64),
}

/// The state of a rollout.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Instances are missing, outdated, or not available yet.
    #[default]
    Ongoing,
    /// Exactly the wanted instances exist, and all are available or have finished. For a job, its run has succeeded.
    Done,
    /// The rollout has failed for this reason.
    Failed(String),
}

/// Decides what has to change about a workload.
pub(crate) fn plan(workload: &Workload, situation: &Situation<'_>) -> Plan {
    let mut routes = Routes::new(workload, situation);
    let mut own = plan_instances(workload, situation, &mut routes);
    stop_slow_launches(workload, situation, &mut own);
    own.is_delayed = (workload.delay).is_some_and(|it| !own.has_come(it.until, situation.now));
    let obstacle = |it: &Instance| situation.volume_obstacles.get(&it.id).cloned();
    let absence = on_volumes(workload, &own.launch).find_map(obstacle);
    let at_group = match (situation.pinning.admit(workload, &mut own), absence) {
        // Nothing can be moved from an agent that is away.
        (Some(Obstacle::VolumesApart(..)), away @ Some(Obstacle::AgentAway(_))) => away,
        (at_group, _) => at_group,
    };
    let moving = withhold_moving(workload, situation, &mut own.launch);
    let (launch, unknown) = situation.unknown.admit(workload, own.launch);
    // A copy that is known to be later says more than an absent agent that may have one.
    let is_replaced = matches!(at_group, Some(Obstacle::CopyReplaced(_)));
    let unknown = unknown.filter(|it| !(is_replaced && matches!(it, Obstacle::AgentAway(_))));
    let at_volumes = on_volumes(workload, &launch).find_map(obstacle);
    // Whoever waits for the deployment will connect next. While a version waits, the progress is that of the former one.
    let is_arriving = own.progress == Progress::Done
        && !matches!(workload.stage, Stage::Waiting { .. } | Stage::Done);
    let at_proxies = is_arriving.then(|| routes.unserved()).flatten();
    let is_unserved = at_proxies.is_some();
    let in_cluster = unknown
        .or(moving)
        .or(at_group)
        .or(at_volumes)
        .or(at_proxies)
        .or(own.obstacle);
    let (dependency, progress) = match &situation.wait {
        Some(Wait::Failed(reason)) => (None, Progress::Failed(reason.clone())),
        Some(Wait::For(other)) if matches!(workload.stage, Stage::Waiting { .. }) => {
            (Some(Obstacle::Dependency(other.clone())), own.progress)
        }
        Some(Wait::EarlierRun(job, number)) => (
            Some(Obstacle::EarlierRun(job.clone(), *number)),
            own.progress,
        ),
        Some(Wait::Image(progress)) => (Some(Obstacle::Image(progress.clone())), own.progress),
        Some(Wait::Agents) => (Some(Obstacle::AskingAgents), own.progress),
        _ if is_unserved => (None, Progress::Ongoing),
        _ => (None, own.progress),
    };
    let watches_cluster = own.watches_cluster
        || !launch.is_empty()
        || matches!(situation.wait, Some(Wait::Agents))
        || workload.rebalance.is_some()
        || situation.unknown.has_tasks_of(workload)
        // An instance that stops on its volumes claims what its successor needs.
        || workload.tasks().any(|it| it.keeps_volumes() && it.run.is_none() && it.config != workload.serving().config)
        || routes.contested.is_some()
        || (workload.canary().is_some() && !routes.is_empty())
        || (in_cluster.as_ref()).is_some_and(|it| *it != Obstacle::Promotion);
    let reports_due = situation.unknown.reports_due.filter(|_| watches_cluster);
    Plan {
        watches_cluster,
        launch,
        obstacle: dependency.or(in_cluster),
        port_fault: routes.fault(&situation.ports.used),
        backends: routes.take_backends(),
        internal_ports: std::mem::take(&mut routes.internal),
        routes: routes.into_lists(),
        progress,
        wake: own.wake.into_iter().chain(reports_due).min(),
        ..own
    }
}

/// Plans the instances as if the state knew all tasks.
fn plan_instances(workload: &Workload, situation: &Situation<'_>, routes: &mut Routes<'_>) -> Plan {
    let Some(target) = workload.target() else {
        return stop_all(workload);
    };
    let started = workload.rollout_started();
    match (&target.spec.kind, workload.gates.kept_count) {
        (Kind::Job(job), _) => runs::plan(workload, job, situation),
        (Kind::Service(service), _) if workload.canary().is_some() => {
            canary::plan(workload, target, service, situation, routes)
        }
        (Kind::Service(service), Some(count)) => {
            let service = with_count(service, count);
            service::plan(workload, target, &service, started, situation, routes)
        }
        (Kind::Service(service), None) => {
            service::plan(workload, target, service, started, situation, routes)
        }
    }
}

/// Stops the tasks that have not started in time, unless the plan stops them already.
fn stop_slow_launches(workload: &Workload, situation: &Situation<'_>, plan: &mut Plan) {
    let timeout = situation.launch_timeout;
    let stopped: BTreeSet<_> = plan.stop.iter().map(|(id, _)| id.clone()).collect();
    for instance in workload.tasks().filter(|it| it.is_starting()) {
        let is_ending = instance.is_unwanted() || stopped.contains(&instance.id);
        // A task that the master has not reported since an outage may well run.
        let is_confirmed = !situation.unconfirmed.contains(&instance.id);
        if !is_ending && is_confirmed && plan.has_timed_out(instance.staged, timeout, situation) {
            plan.end(workload, instance, StopReason::LaunchTimeout(timeout));
        }
    }
}

/// Removes the launches of the instances whose volumes are being copied. Returns the reason if there were any.
fn withhold_moving(
    workload: &Workload,
    situation: &Situation<'_>,
    launches: &mut Vec<Launch>,
) -> Option<Obstacle> {
    let mut all = situation.moving.iter();
    // An import is about to add the instance that a new one would stand in for.
    let imported = all.find(|(id, _)| !workload.instances.contains_key(**id));
    let destination = |launch: &Launch| match launch {
        Launch::Again(id) => situation.moving.get(id),
        Launch::New | Launch::Run(_) => imported.map(|(_, host)| host),
    };
    let host = launches.iter().find_map(destination)?;
    launches.retain(|it| destination(it).is_none());
    Some(Obstacle::VolumesMoving((*host).to_owned()))
}

/// Iterates over the instances that wait to be launched on their volumes.
pub(crate) fn on_volumes<'a>(
    workload: &'a Workload,
    launches: &'a [Launch],
) -> impl DoubleEndedIterator<Item = &'a Instance> {
    launches.iter().filter_map(|launch| match launch {
        Launch::Again(id) => workload.instances.get(id).map(Arc::as_ref),
        _ => None,
    })
}

fn with_count(service: &Service, count: u32) -> Service {
    Service {
        count: Count::Fixed(count),
        ..service.clone()
    }
}

/// Plans a workload of which no version should run. A removal has stopped its instances already, so any that still runs
/// is left from an earlier service of this name.
fn stop_all(workload: &Workload) -> Plan {
    let mut plan = Plan::default();
    for instance in workload.tasks() {
        plan.end(workload, instance, StopReason::Outdated);
    }
    if workload.tasks().all(|it| it.phase == Phase::Unreachable) {
        plan.progress = Progress::Done;
        let away = workload.tasks().next();
        plan.obstacle = away.map(|it| Obstacle::AgentAway(it.agent.host.clone()));
    }
    plan
}

impl Plan {
    /// Returns whether `time` has come. If not, asks for a new plan at that time.
    fn has_come(&mut self, time: Timestamp, now: Timestamp) -> bool {
        if time > now {
            self.wake = Some(self.wake.map_or(time, |wake| wake.min(time)));
        }
        time <= now
    }

    /// Returns whether `timeout` has passed since `since`, not counting outages.
    fn has_timed_out(
        &mut self,
        since: Timestamp,
        timeout: Duration,
        situation: &Situation<'_>,
    ) -> bool {
        let Some(resumed) = situation.resumed else {
            return false;
        };
        let used = situation
            .uptime
            .map_or(Duration::ZERO, |it| it.between(since, resumed));
        let left = timeout
            .saturating_sub(used)
            .max(timeout.min(MIN_TIME_AFTER_OUTAGE));
        let start = since.max(resumed);
        let is_over = self.has_come(start + left, situation.now);
        if !is_over {
            self.timing_since = Some(self.timing_since.map_or(start, |it| it.min(start)));
        }
        is_over
    }

    /// Stops an instance, or gives it up if it is unreachable. Use `Planner::retire` for one that may have requests.
    fn end(&mut self, workload: &Workload, instance: &Instance, reason: StopReason) {
        match instance.phase {
            Phase::Idle | Phase::Killing => {}
            Phase::Unreachable if !workload.needs_proof_of_end(instance) => {
                self.give_up.push(instance.id.clone());
            }
            _ if instance.goal == Goal::Run => self.stop.push((instance.id.clone(), reason)),
            _ => {}
        }
    }
}
