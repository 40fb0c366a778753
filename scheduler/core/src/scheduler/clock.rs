//! Keeps intervals true to the monotonic clock, and leaves the scheduler's outages out of them.
//!
//! Stored times are those of the wall clock, because users read them and the next leader has another
//! monotonic clock. When the wall clock is set, all times that begin or end an interval move with it.

use std::sync::Arc;
use std::time::Duration;

use super::{Scheduler, Turn};
use crate::Timestamp;
use crate::spec::Trigger;
use crate::state::{Instance, Stage, Workload};

/// The least difference between the two clocks that is a step, and not a drift.
const MIN_STEP: Duration = Duration::from_secs(1);

/// The lateness of a tick from which the process counts as having been paused.
const MIN_PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
pub(super) struct Clock {
    /// The monotonic and the wall-clock time of the latest input.
    latest: Option<(Duration, Timestamp)>,
    /// The end of the latest outage. `None` while there is no master.
    pub(super) resumed: Option<Timestamp>,
    /// The time by which the master has answered a request for tasks that the state may not know.
    pub(super) reports_due: Option<Timestamp>,
}

impl Clock {
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            latest: None,
            resumed: Some(now),
            reports_due: None,
        }
    }
}

/// A change of times.
#[derive(Clone, Copy)]
struct Shift {
    /// The time that it would be without the step.
    expected: Timestamp,
    now: Timestamp,
}

impl Shift {
    fn of(self, time: Timestamp) -> Timestamp {
        time + self.now.since(self.expected) - self.expected.since(self.now)
    }

    /// Moves a time that lies at most `ahead` in the future.
    fn deadline(self, time: &mut Timestamp, ahead: Duration) {
        *time = self.of(*time).min(self.now + ahead);
    }

    fn past(self, time: &mut Timestamp) {
        self.deadline(time, Duration::ZERO);
    }
}

impl Scheduler {
    /// Notices steps of the wall clock, and pauses of the process.
    pub(super) fn read_clocks(&mut self, turn: &Turn<'_, '_>) {
        let (monotonic, now) = (turn.env.now, turn.now);
        let Some((before, wall)) = self.clock.latest.replace((monotonic, now)) else {
            return;
        };
        let expected = wall + monotonic.saturating_sub(before);
        if now.since(expected).max(expected.since(now)) >= MIN_STEP {
            self.shift_times(Shift { expected, now });
        }
        let due = self
            .next_tick()
            .map(|due| due.max(wall + now.since(expected)));
        if self.is_subscribed && due.is_some_and(|due| now.since(due) >= MIN_PAUSE) {
            self.clock.resumed = Some(now);
        }
    }

    /// Ends an outage. Times from a leader whose clock was ahead are brought back to the present.
    pub(super) fn resume(&mut self, now: Timestamp) {
        self.clock.resumed = Some(now);
        self.shift_state(Shift { expected: now, now });
    }

    fn shift_times(&mut self, shift: Shift) {
        self.shift_state(shift);
        self.gap.clock_stepped(self.state.launched);
        let timers = std::mem::take(&mut self.timers).into_iter();
        self.timers = timers.map(|(time, it)| (shift.of(time), it)).collect();
        let calls = self.tasks.values_mut().map(|it| &mut it.last_call);
        let deferrals = self.demands.values_mut();
        let times = (self.wakes.values_mut().chain(calls))
            .chain(deferrals.filter_map(|it| it.deferred_since.as_mut()))
            .chain(&mut self.clock.resumed)
            .chain(&mut self.clock.reports_due)
            .chain([&mut self.publishing.reports.recovered])
            .chain(self.agents.times_mut())
            .chain(self.drains.times_mut());
        times.for_each(|time| *time = shift.of(*time));
        self.failures.shift(|time| shift.of(time));
    }

    fn shift_state(&mut self, shift: Shift) {
        for (name, old) in self.state.workloads.clone() {
            let mut workload = Workload::clone(&old);
            shift_workload(&mut workload, shift);
            if workload != *old {
                self.unwritten.insert(name.clone());
                self.state.workloads.insert(name.clone(), workload.into());
            }
            self.unplanned.insert(name);
        }
        for (id, mut volume) in self.state.discarded_volumes.clone() {
            shift.past(&mut volume.since);
            self.state.discarded_volumes.insert(id, volume);
        }
    }
}

fn shift_workload(workload: &mut Workload, shift: Shift) {
    let current = Arc::clone(&workload.current);
    let service = current.spec.service();
    if let Stage::Started(time) | Stage::Canary { since: time, .. } = &mut workload.stage {
        shift.past(time);
    }
    if let Some((delay, service)) = workload.delay.as_mut().zip(service) {
        shift.deadline(&mut delay.until, service.backoff.max);
    }
    let waiting = workload.waiting.iter_mut().map(|it| &mut it.since);
    let failure = workload.last_failure.iter_mut().map(|it| &mut it.time);
    waiting.chain(failure).for_each(|time| shift.past(time));
    let handover = service.map_or(Duration::ZERO, |it| it.rollout.handover);
    for (id, old) in workload.instances.clone() {
        let mut instance = Instance::clone(&old);
        shift_instance(&mut instance, handover, shift);
        if instance != *old {
            workload.instances.insert(id, instance.into());
        }
    }
    let Some(job) = current.spec.job() else {
        return;
    };
    let runs = &mut workload.runs;
    for run in runs.active.iter_mut().filter(|run| run.failures > 0) {
        shift.deadline(&mut run.not_before, job.retry_delay);
    }
    // After a step back, a schedule leaves out at most one time, which may have had its run already.
    if let (Trigger::Schedule(schedule), Some(next)) = (&job.trigger, runs.next) {
        runs.scheduled = runs.scheduled.min(shift.now);
        let times = schedule.times(runs.scheduled).ok();
        let second = times.and_then(|times| times.after(times.after(shift.now)?));
        runs.next = Some(second.map_or(next, |second| next.min(second)));
    }
}

fn shift_instance(instance: &mut Instance, handover: Duration, shift: Shift) {
    shift.deadline(&mut instance.kill_at, handover);
    let health = instance.health.iter_mut();
    let checks = health.flat_map(|it| [&mut it.first_success, &mut it.last_failure]);
    let optional = checks.chain([&mut instance.started, &mut instance.unreachable_since]);
    let times = (optional.flatten()).chain([&mut instance.created, &mut instance.staged]);
    times.for_each(|time| shift.past(time));
}
