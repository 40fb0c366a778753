//! Adds the runs of a lost state to those of the restored one.
//!
//! An agent remembers only the latest runs of a job, and agents answer in any order. So each step only moves forward: it
//! may be repeated, and an older attempt undoes nothing.

use std::collections::BTreeMap;

use extensions::launches::Attempt;

use super::runs::MAX_HISTORY;
use crate::Timestamp;
use crate::spec::Job;
use crate::state::{Cause, Doubt, FinishedRun, Run, RunDoubt, RunResult, Runs};

impl Runs {
    /// Marks the runs from this number on whose causes a lost state has had, too.
    pub(crate) fn mark_doubtful(&mut self, job: &Job, doubt: &Doubt, first_number: u64) {
        let first_fresh_time = self.first_time_from(job, doubt.began);
        for run in self
            .active
            .iter_mut()
            .filter(|run| run.number >= first_number)
        {
            let is_shared = match run.cause {
                Cause::Request => run.due < doubt.began,
                Cause::Deployment(version) => Timestamp(version) <= doubt.version,
                Cause::Schedule { until } => match first_fresh_time {
                    // A run that also stands for a later time is needed in any case. Its task is told that time, since
                    // a lost state may have had a run for the earlier ones.
                    Some(time) if time <= Timestamp(until) => {
                        if run.launches == 0 {
                            run.due = run.due.max(time);
                        }
                        false
                    }
                    _ => run.due < doubt.began,
                },
                Cause::Parents(_) => self.is_parent_in_doubt,
            };
            // The restored state's clock may have been ahead, so `began` proves nothing about its own launches.
            let is_inherited = run.launches > 0 && run.due <= doubt.launched;
            if is_shared || is_inherited {
                run.doubt.get_or_insert(RunDoubt::MayHaveRun);
            }
        }
    }

    /// Returns whether a run is due that no lost state can have started.
    pub(crate) fn has_fresh_cause(&self, job: &Job, doubt: &Doubt, now: Timestamp) -> bool {
        let next = self.next.and(self.first_time_from(job, doubt.began));
        next.is_some_and(|next| next <= now)
            || (!job.disabled && self.have_parents_finished(job) && !self.is_parent_in_doubt)
    }

    /// Returns whether a lost state has started this job for a parent's run.
    pub(crate) fn has_used(&self, parent: &str, number: u64, is_in_doubt: bool) -> bool {
        // The runs of a concurrent parent may end in any order.
        let used = self.used_parent_runs.get(parent);
        used.is_some_and(|used| number == *used || (is_in_doubt && number < *used))
    }

    /// Returns the number of the run for a deployment, if there is one.
    pub(crate) fn of_deployment(&self, version: u64) -> Option<u64> {
        let active = self
            .active
            .iter()
            .map(|run| (run.cause.deployment(), run.number));
        let ended = self.history.iter().map(|run| (run.deployment, run.number));
        let (_, number) = active
            .chain(ended)
            .find(|(deployment, _)| *deployment == Some(version))?;
        Some(number)
    }

    /// Takes over an attempt. Returns the index of its active run, unless the state knows that run's end, or can't hold it.
    pub(crate) fn take_over(&mut self, job: &Job, attempt: &Attempt) -> Option<usize> {
        let attempt_due = Timestamp(attempt.due);
        let is_same = |number, due, deployment: Option<u64>| {
            (number, due) == (attempt.number, attempt_due)
                || (deployment.is_some() && deployment == attempt.cause.deployment())
        };
        let is_same_ended = |run: &FinishedRun| is_same(run.number, run.due, run.deployment);
        let is_same_active = |run: &Run| is_same(run.number, run.due, run.cause.deployment());
        let is_covered = |due: Timestamp| matches!(attempt.cause, Cause::Schedule { until } if due <= Timestamp(until));
        // These results were given for lack of this answer.
        self.history.retain(|run| {
            let is_assumed = matches!(run.result, RunResult::Skipped | RunResult::Unknown);
            !(is_assumed
                && (is_same_ended(run) || (is_covered(run.due) && run.ended > attempt_due)))
        });
        let is_forgotten = self.history.len() >= MAX_HISTORY
            && self.history.iter().all(|run| run.number > attempt.number);
        if is_forgotten || self.history.iter().any(is_same_ended) {
            return None;
        }
        match &attempt.cause {
            Cause::Schedule { until } => self.pass_times(job, Timestamp(*until), attempt.remaining),
            Cause::Parents(parents) => self.use_parents(parents),
            Cause::Request | Cause::Deployment(_) => {}
        }
        self.total = self.total.max(attempt.number);
        for run in &mut self.active {
            if run.number > attempt.number || is_same_active(run) {
                continue;
            }
            // A user has been told the number of a requested run.
            let is_new_deployment = run.cause.deployment().is_some() && run.doubt.is_none();
            if run.launches == 0 && (run.cause.is_automatic() || is_new_deployment) {
                self.total += 1;
                run.number = self.total;
            } else if run.number < attempt.number
                && run.due <= attempt_due
                && run.doubt == Some(RunDoubt::MayHaveRun)
            {
                // Runs start in the order of their numbers.
                run.doubt = Some(RunDoubt::Over);
            }
        }
        let numbers = self.active.iter().map(|run| run.number);
        let is_taken = numbers
            .chain(self.history.iter().map(|run| run.number))
            .any(|number| number == attempt.number);
        if !is_taken && !self.active.iter().any(is_same_active) {
            self.active.push(Run {
                number: attempt.number,
                due: attempt_due,
                cause: attempt.cause.clone(),
                doubt: Some(RunDoubt::MayHaveRun),
                ..Run::default()
            });
        }
        self.active.sort_by_key(|run| run.number);
        self.active.iter().position(is_same_active)
    }

    /// Returns whether a run with a higher number has been launched.
    pub(crate) fn has_later_launch(&self, number: u64) -> bool {
        self.active
            .iter()
            .any(|run| run.number > number && run.launches > 0)
            || self
                .history
                .iter()
                .any(|run| run.number > number && run.task_id.is_some())
    }

    /// Counts the times of the schedule up to `until` as done. A waiting run for one of them is taken back.
    fn pass_times(&mut self, job: &Job, until: Timestamp, remaining: Option<u64>) {
        let count = self.active.len();
        self.active.retain(|run| {
            run.launches > 0 || !matches!(run.cause, Cause::Schedule { .. }) || run.due > until
        });
        if self.active.len() < count || self.next.is_some_and(|next| next <= until) {
            self.remaining = self.remaining.map(|own| remaining.unwrap_or(own));
            let times = self
                .times(job)
                .filter(|_| !job.disabled && self.remaining != Some(0));
            self.next = times.and_then(|times| times.after(until));
        }
    }

    /// Counts the runs of parents up to these numbers as used. A waiting run for them is taken back.
    fn use_parents(&mut self, parents: &BTreeMap<String, u64>) {
        for (parent, number) in parents {
            let used = self.used_parent_runs.entry(parent.clone()).or_default();
            *used = (*used).max(*number);
        }
        let is_used = |parent: &str, number: Option<&u64>| parents.get(parent) >= number;
        self.finished_parents
            .retain(|parent| !is_used(parent.as_str(), self.parent_runs.get(parent.as_str())));
        self.active.retain(|run| match &run.cause {
            Cause::Parents(own) if run.launches == 0 => !own
                .iter()
                .all(|(parent, number)| is_used(parent, Some(number))),
            _ => true,
        });
    }
}
