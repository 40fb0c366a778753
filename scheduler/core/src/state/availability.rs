//! The one definition of an available instance. Plans, routes, the status and the metrics use it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Acknowledgement, Goal, Instance, Phase, Workload};
use crate::Timestamp;

/// The instances that a service should have, and those that it has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// Number of instances that should run. Those that have finished don't count.
    pub wanted: usize,
    /// Number of instances of any version that are [available](Workload::is_available).
    pub available: usize,
    /// Number of hosts of those.
    pub hosts: usize,
}

impl Workload {
    /// Returns whether an instance should get connections: it has proven itself, passes its checks, and is not leaving.
    pub fn is_available(&self, instance: &Instance, now: Timestamp) -> bool {
        (instance.phase, &instance.goal) == (Phase::Running, &Goal::Run)
            && instance.is_healthy() != Some(false)
            && self.proven_at(instance).is_some_and(|time| time <= now)
    }

    /// Returns the time at which an instance first was or will be available, if that is known.
    pub(crate) fn proven_at(&self, instance: &Instance) -> Option<Timestamp> {
        let started = instance.started?;
        if instance.ready.contains(&false) {
            return None;
        }
        if !instance.health.is_empty() {
            let mut successes = instance.health.iter().map(|it| it.first_success);
            return successes.try_fold(started, |latest, time| Some(latest.max(time?)));
        }
        // An old instance has nothing to prove: it must not be stopped for being young.
        let mut wanted = [&self.current].into_iter().chain(self.target());
        let own = wanted.find(|it| it.config == instance.config && instance.ready.is_empty());
        let Some(service) = own.and_then(|it| it.spec.service()) else {
            return Some(started);
        };
        match instance.acknowledgement {
            Acknowledgement::Untracked => Some(started + service.rollout.min_uptime),
            Acknowledgement::Pending(_) => None,
            Acknowledgement::Delivered(time) => Some(time + service.rollout.min_uptime),
        }
    }
}

impl Availability {
    /// Counts the instances of a service. Returns `None` for a job, and for a removed service.
    pub fn of(workload: &Workload, now: Timestamp) -> Option<Self> {
        workload.spec().service().filter(|_| !workload.is_removed)?;
        let available = || workload.tasks().filter(|it| workload.is_available(it, now));
        Some(Self {
            wanted: (workload.count() as usize).saturating_sub(workload.finished_count()),
            available: available().count(),
            hosts: BTreeSet::from_iter(available().map(|it| &it.agent.host)).len(),
        })
    }
}
