//! The instances of a service, by what is known of their ability to serve.

use super::{Plan, Situation};
use crate::Timestamp;
use crate::spec::HealthCheck;
use crate::state::{Health, Instance, Phase, Revision, Workload};

/// An instance that is meant to run.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub(super) instance: &'a Instance,
    pub(super) standing: Standing,
    /// Whether it has the target's configuration, and is not on a draining agent.
    pub(super) is_current: bool,
}

/// An instance's ability to serve. The lowest is stopped first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    /// Its agent is unreachable. It may well be serving.
    Unreachable,
    /// It has never been available, or has no task.
    Unproven,
    /// It has been available, and has failed its latest health check. It may well recover.
    Failing,
    /// It runs, and is healthy and ready.
    Available,
}

impl<'a> Member<'a> {
    /// Judges an instance. `plan` is made again when its standing changes by itself.
    pub(super) fn new(
        instance: &'a Instance,
        target: &Revision,
        must_move: bool,
        situation: &Situation<'_>,
        plan: &mut Plan,
    ) -> Self {
        let is_proven =
            proven_at(instance, target).is_some_and(|time| plan.has_come(time, situation.now));
        let standing = match instance.phase {
            Phase::Unreachable => Standing::Unreachable,
            Phase::Running if is_proven => match instance.is_healthy() {
                Some(false) => Standing::Failing,
                _ => Standing::Available,
            },
            _ => Standing::Unproven,
        };
        Self {
            instance,
            standing,
            is_current: instance.config == target.config && !must_move,
        }
    }

    /// Returns why it is dead, if it has failed a health check as often as that allows.
    pub(super) fn fatal_failure(&self, workload: &Workload) -> Option<String> {
        let is_fatal = |(check, health): &(&HealthCheck, &Health)| {
            (1..=health.failures).contains(&check.max_failures)
        };
        let checks = workload.spec_of(self.instance).health_checks();
        let (_, health) = checks.iter().zip(&self.instance.health).find(is_fatal)?;
        let cause = health.last_failure_cause.as_deref().unwrap_or_default();
        (self.instance.phase == Phase::Running)
            .then(|| format!("the health check has failed: {cause}"))
    }
}

/// Returns the time at which an instance first was or will be available, if that is known.
pub(crate) fn proven_at(instance: &Instance, target: &Revision) -> Option<Timestamp> {
    let started = instance.started?;
    if instance.ready.contains(&false) {
        return None;
    }
    if !instance.health.is_empty() {
        let mut successes = instance.health.iter().map(|it| it.first_success);
        return successes.try_fold(started, |latest, time| Some(latest.max(time?)));
    }
    // An old instance has nothing to prove: it must not be stopped for being young.
    let must_prove = instance.ready.is_empty() && instance.config == target.config;
    let service = target.spec.service().filter(|_| must_prove);
    Some(service.map_or(started, |it| started + it.rollout.min_uptime))
}
