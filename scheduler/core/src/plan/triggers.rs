//! The times at which runs of a job become due.

use super::runs::MAX_ACTIVE_RUNS;
use crate::Timestamp;
use crate::spec::{Job, Trigger};
use crate::state::{FinishedRun, RunResult, Runs};

impl Runs {
    /// Takes a new definition of a job. `before` is the former one, unless the job is new.
    pub fn redefine(&mut self, before: Option<&Job>, job: &Job, now: Timestamp) {
        if before.is_none_or(|it| (&it.trigger, it.disabled) != (&job.trigger, job.disabled)) {
            self.set_trigger(job, now);
        }
    }

    /// Begins a new trigger, or resumes a job that was disabled.
    pub fn set_trigger(&mut self, job: &Job, now: Timestamp) {
        let times = match &job.trigger {
            Trigger::Schedule(schedule) => schedule.times(now).ok(),
            Trigger::Manual | Trigger::Parents(_) => None,
        };
        self.scheduled = now;
        self.remaining = times.as_ref().and_then(|times| times.count());
        self.next = times
            .and_then(|times| times.first(now))
            .filter(|_| !job.disabled);
        self.finished_parents.clear();
    }

    /// Makes a run due if its time has come or its parents have finished. Returns a run that was
    /// skipped instead. Times that pass while a job can't start another run cause one run afterwards.
    pub fn advance(&mut self, job: &Job, now: Timestamp) -> Option<FinishedRun> {
        let limit = if job.concurrent { MAX_ACTIVE_RUNS } else { 1 };
        if job.disabled || self.active.len() >= limit {
            return None;
        }
        match &job.trigger {
            Trigger::Manual => None,
            Trigger::Parents(parents) => {
                if parents.iter().all(|it| self.finished_parents.contains(it)) {
                    self.finished_parents.clear();
                    self.add(now, None);
                }
                None
            }
            Trigger::Schedule(schedule) => {
                let missed = self.next.filter(|next| *next <= now)?;
                let times = schedule.times(self.scheduled).ok()?;
                let lateness = job.max_lateness.filter(|most| now.since(missed) > *most);
                // Of several missed times, a later one may still be in time.
                let due = match lateness {
                    Some(most) => times.after(now - most).filter(|due| *due <= now),
                    None => Some(missed),
                };
                self.remaining = self.remaining.map(|count| count.saturating_sub(1));
                self.next = times.after(now).filter(|_| self.remaining != Some(0));
                let number = self.add(due.unwrap_or(missed), None);
                match due {
                    Some(_) => None,
                    None => self.finish(number, None, RunResult::Skipped, now),
                }
            }
        }
    }
}
