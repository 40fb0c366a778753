//! The decisions about one workload, as pure functions of the workload and the time.
//!
//! [`plan`] returns what to launch, what to stop and how far a deployment is, all from the same view
//! of the instances. It has no memory: after a failover, the same state gives the same plan.

mod backoff;
mod canary;
mod members;
mod routes;
pub mod runs;
mod service;
mod stop_order;
mod triggers;

pub(crate) use backoff::STABLE_UPTIME;
pub use backoff::delay_after_end;
pub(crate) use members::proven_at;
pub(crate) use routes::routes;

use std::time::Duration;

use model::AgentId;

use crate::spec::{Count, Kind, Service};
use crate::state::{Goal, Instance, Obstacle, Phase, Revision, Workload};
use crate::{InstanceId, Timestamp};

/// The facts outside of a workload that its plan depends on.
#[derive(Clone, Copy)]
pub struct Situation<'a> {
    /// The version that should run: the current one, or an earlier one while a deployment has not
    /// reached the workload. `None` if nothing should run.
    pub target: Option<&'a Revision>,
    /// Time when a deployment began to roll the target out, while it does.
    pub rollout_started: Option<Timestamp>,
    /// The number of agents for a service with one instance on each. `None` until they are known.
    pub agents: Option<u32>,
    /// Returns whether the agent with this ID should be emptied.
    pub is_draining: &'a dyn Fn(&AgentId) -> bool,
    /// Whether the master has reported all tasks of the workload since the scheduler's last outage.
    pub is_confirmed: bool,
    /// Returns whether the master has reported this instance since then, and no unknown task may have replaced it.
    pub is_reported: &'a dyn Fn(&Instance) -> bool,
    /// The end of that outage. `None` while there is no master.
    pub resumed: Option<Timestamp>,
    /// The time.
    pub now: Timestamp,
}

/// All that has to change about a workload.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The number of instances that should run.
    pub wanted: u32,
    /// The tasks to launch, once the workload's delay has passed.
    pub launch: Vec<Launch>,
    /// Whether those tasks are canaries, which don't have the target's version.
    pub launches_canaries: bool,
    /// The instances to stop.
    pub stop: Vec<InstanceId>,
    /// The instances to stop for their health checks, with the reasons.
    pub fail: Vec<(InstanceId, String)>,
    /// The instances on unreachable agents to give up.
    pub give_up: Vec<InstanceId>,
    /// The workload's new [`Workload::spares`], if they change.
    pub spares: Option<Vec<InstanceId>>,
    /// The reason why something that is needed can't be done yet.
    pub obstacle: Option<Obstacle>,
    /// The workload's progress toward its target.
    pub progress: Progress,
    /// The next time at which the plan may change by itself.
    pub wake: Option<Timestamp>,
}

/// A task to launch.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Launch {
    /// A new instance of a service.
    New,
    /// The next task of the instance with this ID, on its persistent volumes.
    Again(InstanceId),
    /// An attempt of the job's run with this number.
    Run(u64),
}

/// The state of a rollout.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Progress {
    /// Instances are missing, outdated, or not available yet.
    #[default]
    Ongoing,
    /// Exactly the wanted instances run, and all are available.
    Done,
    /// The rollout has failed for this reason.
    Failed(String),
}

/// Decides what has to change about a workload.
pub fn plan(workload: &Workload, situation: &Situation<'_>) -> Plan {
    match situation.target.map(|target| (target, &target.spec.kind)) {
        Some((old, Kind::Service(service))) if workload.canary().is_some() => {
            canary::plan(workload, old, service, situation)
        }
        Some((target, Kind::Service(service))) => match workload.gates.kept_count {
            Some(count) => service::plan(workload, target, &with_count(service, count), situation),
            None => service::plan(workload, target, service, situation),
        },
        Some((_, Kind::Job(job))) => runs::plan(workload, job, situation),
        None => stop_all(workload),
    }
}

fn with_count(service: &Service, count: u32) -> Service {
    Service {
        count: Count::Fixed(count),
        ..service.clone()
    }
}

fn stop_all(workload: &Workload) -> Plan {
    let mut plan = Plan::default();
    for instance in workload.tasks() {
        plan.end(workload, instance);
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

    /// Returns whether `timeout` has passed since `since`. It begins anew after each outage.
    fn has_timed_out(
        &mut self,
        since: Timestamp,
        timeout: Duration,
        situation: &Situation<'_>,
    ) -> bool {
        let since = situation.resumed.map(|resumed| since.max(resumed));
        since.is_some_and(|since| self.has_come(since + timeout, situation.now))
    }

    /// Ends an instance's task. One that can't be reached is killed if it returns.
    fn end(&mut self, workload: &Workload, instance: &Instance) {
        match instance.phase {
            Phase::Idle | Phase::Killing => {}
            Phase::Unreachable if !workload.needs_proof_of_end(instance) => {
                self.give_up.push(instance.id.clone());
            }
            _ if instance.goal == Goal::Run => self.stop.push(instance.id.clone()),
            _ => {}
        }
    }
}
