//! Keeps intervals true to the monotonic clock, and leaves the scheduler's outages out of them.
//!
//! Stored times are those of the wall clock, because users read them and the next leader has another
//! monotonic clock. When the wall clock is set, all times that begin or end an interval move with it.

use std::sync::Arc;
use std::time::Duration;

use crate::Timestamp;
use crate::plan::runs::MAX_RESUME_DELAY;
use crate::spec::Trigger;
use crate::state::{Acknowledgement, Instance, Stage, Workload};

/// The least difference between the two clocks that is a step, and not a drift.
const MIN_STEP: Duration = Duration::from_secs(1);

/// The lateness of a tick from which the process counts as having been paused.
const MIN_PAUSE: Duration = Duration::from_secs(10);

/// Compares the two clocks from one input to the next.
#[derive(Debug, Clone, Default)]
pub(crate) struct Clock {
    /// The monotonic and the wall-clock time of the latest input.
    latest: Option<(Duration, Timestamp)>,
    /// The monotonic time between the last two inputs.
    elapsed: Duration,
}

/// A step of the wall clock.
#[derive(Clone, Copy)]
pub(crate) struct ClockStep {
    /// The time that it would be without the step.
    expected: Timestamp,
    now: Timestamp,
}

impl Clock {
    /// Records the times of an input. Returns the step if the wall clock was set since the previous one.
    pub(crate) fn read(&mut self, monotonic: Duration, now: Timestamp) -> Option<ClockStep> {
        let (before, wall) = self.latest.replace((monotonic, now))?;
        self.elapsed = monotonic.saturating_sub(before);
        let expected = wall + self.elapsed;
        let size = now.since(expected).max(expected.since(now));
        (size >= MIN_STEP).then_some(ClockStep { expected, now })
    }

    /// Returns whether the process has stood still: no input has come for long, although a timer was `due`.
    pub(crate) fn was_paused(&self, due: Option<Timestamp>, now: Timestamp) -> bool {
        due.is_some_and(|due| now.since(due).min(self.elapsed) >= MIN_PAUSE)
    }
}

impl ClockStep {
    /// Returns a step of zero. It only brings back the times that lie too far in the future.
    pub(crate) fn zero(now: Timestamp) -> Self {
        Self { expected: now, now }
    }

    pub(crate) fn apply(self, time: Timestamp) -> Timestamp {
        time + self.now.since(self.expected) - self.expected.since(self.now)
    }

    /// Moves a time that can lie at most `ahead` in the future.
    fn move_deadline(self, time: &mut Timestamp, ahead: Duration) {
        *time = self.apply(*time).min(self.now + ahead);
    }

    /// Moves the time of a past event.
    pub(crate) fn move_past(self, time: &mut Timestamp) {
        self.move_deadline(time, Duration::ZERO);
    }
}

/// Moves the times of a workload that begin or end an interval.
pub(crate) fn shift_workload(workload: &mut Workload, step: ClockStep) {
    let current = Arc::clone(&workload.current);
    let service = current.spec.service();
    if let Stage::Started(time) | Stage::Canary { since: time, .. } = &mut workload.stage {
        step.move_past(time);
    }
    if let Some((delay, service)) = workload.delay.as_mut().zip(service) {
        step.move_deadline(&mut delay.until, service.backoff.max);
    }
    let waiting = workload.waiting.iter_mut().map(|it| &mut it.since);
    let failure = workload.last_failure.iter_mut().map(|it| &mut it.time);
    let rebalance = workload.rebalance.iter_mut().map(|it| &mut it.since);
    waiting
        .chain(failure)
        .chain(rebalance)
        .for_each(|time| step.move_past(time));
    let handover = service.map_or(Duration::ZERO, |it| it.rollout.handover);
    for (id, old) in workload.instances.clone() {
        let mut instance = Instance::clone(&old);
        shift_instance(&mut instance, handover, step);
        if instance != *old {
            workload.instances.insert(id, instance.into());
        }
    }
    let Some(job) = current.spec.job() else {
        return;
    };
    let runs = &mut workload.runs;
    for run in &mut runs.active {
        if run.interruptions > 0 {
            step.move_deadline(&mut run.not_before, MAX_RESUME_DELAY);
        } else if run.failures > 0 {
            step.move_deadline(&mut run.not_before, job.retry_delay);
        }
    }
    // After a step back, a schedule leaves out at most one time, which may have had its run already.
    if let (Trigger::Schedule(schedule), Some(next)) = (&job.trigger, runs.next) {
        runs.scheduled = runs.scheduled.min(step.now);
        let times = schedule.times(runs.scheduled).ok();
        let second = times.and_then(|times| times.after(times.after(step.now)?));
        runs.next = Some(second.map_or(next, |second| next.min(second)));
    }
}

fn shift_instance(instance: &mut Instance, handover: Duration, step: ClockStep) {
    step.move_deadline(&mut instance.kill_at, handover);
    if let Acknowledgement::Delivered(time) = &mut instance.acknowledgement {
        step.move_past(time);
    }
    let health = instance.health.iter_mut();
    let checks = health.flat_map(|it| [&mut it.first_success, &mut it.last_failure]);
    let optional = checks.chain([&mut instance.started, &mut instance.unreachable_since]);
    let times = (optional.flatten()).chain([&mut instance.created, &mut instance.staged]);
    times.for_each(|time| step.move_past(time));
}
