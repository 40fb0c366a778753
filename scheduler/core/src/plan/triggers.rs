//! The times at which runs of a job become due.

use std::mem;
use std::time::Duration;

use super::runs::MAX_ACTIVE_RUNS;
use crate::spec::{Job, Schedule, Times, Trigger};
use crate::state::{Cause, FinishedRun, RunResult, Runs};
use crate::{Name, Timestamp};

impl Runs {
    /// Takes a new definition of a job. `before` is the former one, unless the job is new.
    ///
    /// A change makes no run due by itself, except that of a one-off which has not run yet.
    pub fn redefine(&mut self, before: Option<&Job>, job: &Job, now: Timestamp) {
        let Some(before) = before else {
            return self.set_trigger(job, now);
        };
        if before.trigger != job.trigger {
            self.set_trigger(job, now);
            let one_off = self.times(job).filter(|it| it.count() == Some(1));
            if one_off
                .and_then(|it| it.nth(0))
                .is_some_and(|it| Some(it) <= self.last_due())
            {
                self.remaining = Some(0);
            }
        } else if before.disabled == job.disabled {
            return;
        }
        let times = self.times(job);
        let times = times.filter(|_| !job.disabled && self.remaining != Some(0));
        self.next = times.and_then(|times| match times.count() {
            Some(1) if job.max_lateness.is_some() => times.nth(0),
            Some(1) => times.first(now),
            _ => times.after(now),
        });
        if self.have_parents_finished(job) && before.disabled {
            self.finished_parents.clear();
        }
    }

    /// Begins the trigger of a new job.
    pub fn set_trigger(&mut self, job: &Job, now: Timestamp) {
        self.scheduled = now;
        self.finished_parents.clear();
        let times = self.times(job);
        self.remaining = times.as_ref().and_then(Times::count);
        self.next = times.as_ref().and_then(|times| times.first(now));
        // As in Chronos 2, the times before the latest count as runs, and the latest may be too late.
        if let Some(times) = times.filter(|_| job.max_lateness.is_some())
            && let Some(latest) = times.passed(now).checked_sub(1)
        {
            self.remaining = self.remaining.map(|count| count.saturating_sub(latest));
            self.next = times.nth(latest);
        }
        if job.disabled || self.remaining == Some(0) {
            self.next = None;
        }
    }

    /// Returns what is left of the job's schedule. A repeat starts at its next time, as Chronos shows it.
    pub fn rest_of(&self, schedule: &Schedule) -> Schedule {
        let (Schedule::Repeat(repeat), Ok(times)) = (schedule, schedule.times(self.scheduled))
        else {
            return schedule.clone();
        };
        let first = times.first(self.scheduled).unwrap_or(self.scheduled);
        let last = self.last_due().filter(|due| *due >= self.scheduled);
        let next = self.next.or_else(|| times.after(last?)).unwrap_or(first);
        if next > first || self.remaining != times.count() {
            Schedule::Repeat(repeat.starting_at(next, self.remaining))
        } else {
            schedule.clone()
        }
    }

    pub(super) fn times(&self, job: &Job) -> Option<Times> {
        match &job.trigger {
            Trigger::Schedule(schedule) => schedule.times(self.scheduled).ok(),
            Trigger::Manual | Trigger::Parents(_) | Trigger::Deploy(_) => None,
        }
    }

    /// Returns the time of the latest run that has become due.
    fn last_due(&self) -> Option<Timestamp> {
        let finished = self.history.iter().map(|run| run.due);
        finished.chain(self.active.iter().map(|run| run.due)).max()
    }

    pub(crate) fn have_parents_finished(&self, job: &Job) -> bool {
        let has_finished = |parent| self.finished_parents.contains(parent);
        matches!(&job.trigger, Trigger::Parents(parents) if parents.iter().all(has_finished))
    }

    /// Makes a run due if its time has come or its parents have finished. Returns a run that was
    /// skipped instead. Times that pass while a job can't start another run cause one run afterwards.
    pub fn advance(&mut self, job: &Job, now: Timestamp) -> Option<FinishedRun> {
        let limit = if job.concurrent { MAX_ACTIVE_RUNS } else { 1 };
        if job.disabled || self.active.len() >= limit {
            return None;
        }
        match &job.trigger {
            Trigger::Manual | Trigger::Deploy(_) => None,
            Trigger::Parents(_) => {
                if self.have_parents_finished(job) {
                    self.finished_parents.clear();
                    let parents = mem::take(&mut self.parent_runs);
                    self.add_for(Cause::Parents(parents), now);
                }
                None
            }
            Trigger::Schedule(schedule) => {
                let missed = self.next.filter(|next| *next <= now)?;
                let times = schedule.times(self.scheduled).ok()?;
                let lateness = job.max_lateness.filter(|most| now.since(missed) > *most);
                // Of several missed times, a later one may still be in time.
                let due = match lateness {
                    Some(_) if self.remaining == Some(1) => None,
                    Some(most) => times.after(now - most).filter(|due| *due <= now),
                    None => Some(missed),
                };
                self.pass(&times, now);
                let number = self.add_for(Cause::Schedule { until: now.0 }, due.unwrap_or(missed));
                match due {
                    Some(_) => None,
                    None => self.finish(number, None, RunResult::Skipped, now),
                }
            }
        }
    }

    /// Counts the times until `now` as one run of the schedule.
    fn pass(&mut self, times: &Times, now: Timestamp) {
        self.remaining = self.remaining.map(|count| count.saturating_sub(1));
        self.next = times.after(now).filter(|_| self.remaining != Some(0));
    }

    /// Returns the first time of the job's schedule that is not before `start`.
    pub(crate) fn first_time_from(&self, job: &Job, start: Timestamp) -> Option<Timestamp> {
        self.times(job)?.after(start - Duration::from_millis(1))
    }

    /// Counts a parent's successful run toward the next run.
    pub(crate) fn record_parent(&mut self, parent: &Name, number: u64, is_in_doubt: bool) {
        self.finished_parents.insert(parent.clone());
        let latest = self.parent_runs.entry(parent.to_string()).or_default();
        *latest = if is_in_doubt {
            number.max(*latest)
        } else {
            number
        };
        self.is_parent_in_doubt = is_in_doubt;
    }
}
