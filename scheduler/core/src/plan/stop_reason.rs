//! The reasons for which an instance is stopped, and what follows from each.

use std::time::Duration;

use thiserror::Error;

use crate::state::{Goal, Instance, Phase, Revision, Workload};

/// The reason for a stop. Users see its text in the log and in events.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[allow(missing_docs)] // Each variant's text documents it.
pub enum StopReason {
    #[error("there are more instances than wanted")]
    Surplus,
    #[error("another version replaces it")]
    Outdated,
    #[error("its agent is being emptied")]
    Drain,
    #[error("its agent is being emptied, and its run will resume")]
    Interrupted,
    #[error("another agent spreads its service better")]
    Rebalance,
    #[error("its volumes move to another agent")]
    VolumesMove,
    #[error("its volumes move to another agent, where its run will resume")]
    RunMoves,
    #[error("its volume has another copy now")]
    Displaced,
    #[error("the health check has failed: {0}")]
    Unhealthy(String),
    #[error("the task did not start within {} seconds", .0.as_secs())]
    LaunchTimeout(Duration),
    #[error("its service or job was removed")]
    Removed { wipes: bool },
    #[error("its volumes are to be destroyed")]
    Wiped,
    #[error("a user has killed it")]
    Killed,
    #[error("a user has ended its run")]
    RunKilled,
}

impl StopReason {
    /// Returns why an instance without volumes needs a successor of the version `target`. Placement asks this too, so
    /// that the instance doesn't keep its own successor off its agent.
    pub(crate) fn for_replacing(
        workload: &Workload,
        instance: &Instance,
        target: &Revision,
        must_leave_agent: bool,
    ) -> Option<Self> {
        if instance.config != target.config {
            Some(Self::Outdated)
        } else if workload.is_moving(instance) {
            Some(Self::Rebalance)
        } else {
            must_leave_agent.then_some(Self::Drain)
        }
    }

    /// Returns the instance's new goal, which decides whether the end counts as a failure, and whether the volumes are
    /// destroyed. For a job, `Stop` ends the whole run, and `Fail` uses up an attempt.
    pub(crate) fn goal(&self) -> Goal {
        match self {
            Self::Unhealthy(_) | Self::LaunchTimeout(_) => Goal::Fail(self.to_string()),
            Self::Wiped | Self::Removed { wipes: true } => Goal::Wipe,
            Self::Interrupted | Self::RunMoves => Goal::Resume,
            Self::VolumesMove | Self::Displaced => Goal::Stop,
            Self::Surplus | Self::Outdated | Self::Drain | Self::Rebalance => Goal::Stop,
            Self::Killed | Self::RunKilled | Self::Removed { wipes: false } => Goal::Stop,
        }
    }

    /// Returns the time that load balancers get to drop an instance before it is killed.
    pub(crate) fn handover(&self, workload: &Workload, instance: &Instance) -> Duration {
        let can_wait = match self {
            Self::Surplus | Self::Outdated | Self::Drain | Self::Rebalance => true,
            Self::Unhealthy(_) | Self::LaunchTimeout(_) | Self::Interrupted => false,
            Self::VolumesMove | Self::RunMoves | Self::Displaced => false,
            Self::Removed { .. } | Self::Wiped | Self::Killed | Self::RunKilled => false,
        };
        let may_serve = instance.phase == Phase::Running
            && instance.is_healthy() != Some(false)
            && (!instance.ports.is_empty() || workload.spec_of(instance).is_member())
            && (instance.volumes.is_empty() || workload.overlaps_on_volumes(workload.serving()));
        let service = workload.spec().service().filter(|_| can_wait && may_serve);
        service.map_or(Duration::ZERO, |service| service.rollout.handover)
    }
}
