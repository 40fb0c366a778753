//! At most once, where that was asked for: a singleton never runs twice at a time, and a run starts
//! no more often than its job's retries allow. A database never runs twice on a volume of its group.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Fact, Run};
use crate::scheduler::plan::DATABASE;
use crate::scheduler::truth::{Task, Truth};
use crate::scheduler::workloads::{Layout, Workload};

#[derive(Default)]
pub struct Once {
    /// The agents that have told their launches since the restore, and when each first did.
    heard: BTreeMap<usize, Duration>,
}

impl Once {
    /// Returns whether a state that was put back still looked like an ordinary failover at a time: each agent with a
    /// lost launch was away or under faults, and had told nothing.
    fn is_put_back_unnoticed(&self, time: Duration, truth: &Truth) -> bool {
        let has_faults = !truth.plan.late_faults.is_empty();
        let is_silent = |task: &Task| {
            let told = self.heard.get(&task.launch.agent);
            told.is_none_or(|told| time < *told) && (has_faults || truth.is_hidden(task))
        };
        let mut lost =
            (truth.tasks.values()).filter(|task| task.has_arrived && truth.is_forgotten(task));
        truth.plan.has_put_back() && lost.all(is_silent)
    }
}

impl Rule for Once {
    fn name(&self) -> &'static str {
        "once"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Restored) => self.heard.clear(),
            Event::Fact(Fact::Recalled(agent)) => _ = self.heard.entry(*agent).or_insert(truth.now),
            _ => {}
        }
        let Event::Launched { task: id, .. } = event else {
            return None;
        };
        let task = truth.tasks.get(id)?;
        let workload = task.workload();
        // After a removal, a workload of the same name is another one.
        let is_related = |it: &&Task| {
            let since = it.sent.min(task.sent);
            it.launch.task != *id
                && it.started.is_some()
                && !truth.was_removed_since(workload, since)
        };
        let others = truth.tasks_of(workload).filter(is_related);
        match &truth.plan.workloads[workload] {
            Workload::Service(service) if service.layout == Layout::Singleton => {
                // With MARK_AGENT_GONE, the operator vouches for the end of the agent's tasks.
                let is_vouched_for = |it: &Task| truth.gone.contains(&it.launch.agent_id);
                let running: Vec<_> = others.filter(|it| it.runs()).collect();
                let other = running
                    .iter()
                    .find(|it| !is_vouched_for(it) && !is_vouched_for(task));
                let limits = [(!running.is_empty() && other.is_none(), Limit::GivenUp)];
                let other = truth
                    .violates("once", !running.is_empty(), &limits)
                    .then_some(other)??;
                Some(format!("{id} has started while {} runs", other.launch.task))
            }
            Workload::Service(_) if truth.plan.is_consumer(workload) && workload == DATABASE => {
                let is_beside = |it: &&Task| {
                    it.launch.task != *id && it.runs() && it.launch.shared == task.launch.shared
                };
                let other = truth.tasks_of(workload).find(is_beside);
                truth.count_judged("once");
                Some(format!(
                    "{id} has started while {} has its volume",
                    other?.launch.task
                ))
            }
            Workload::Service(_) => None,
            // `resume.rs` judges these starts.
            Workload::Job(job) if job.resumes => None,
            Workload::Job(job) => {
                let run = task.launch.run?;
                // Nobody can know the number of a lost run for another time before its agent has told.
                let (untold, others): (Vec<_>, Vec<_>) = others.partition(|other| {
                    truth.is_forgotten(other)
                        && !self.heard.contains_key(&other.launch.agent)
                        && (other.launch.run)
                            .is_some_and(|lost| lost.number == run.number && lost.due != run.due)
                });
                let runs: Vec<_> = others.iter().filter_map(|other| other.launch.run).collect();
                let is_scheduled = |run: Run| !truth.is_triggered(workload, run);
                let has_number = |other: &&Run| other.number == run.number;
                // A restored state may give the same time of the schedule another number.
                let has_time = |other: &&Run| {
                    other.due == run.due && is_scheduled(**other) && is_scheduled(run)
                };
                let is_same = |other: &&Run| has_number(other) || has_time(other);
                let starts = 1 + runs.iter().filter(is_same).count();
                let allowed = 1 + job.retries as usize;
                let is_excess = starts > allowed;
                // After a step of the clock, a time of the schedule can come again.
                let is_time_repeated =
                    truth.has_clock_stepped && runs.iter().filter(has_number).count() < allowed;
                let recorded = others.iter().filter(|other| !truth.is_forgotten(other));
                let recorded = recorded.filter_map(|other| other.launch.run.as_ref());
                let repeats_unknown_start = is_excess
                    && recorded.filter(is_same).count() < allowed
                    && self.is_put_back_unnoticed(truth.assigned_at(id), truth);
                let limits = [
                    (is_excess && is_time_repeated, Limit::ClockStep),
                    (repeats_unknown_start, Limit::PutBack),
                    (!is_excess && !untold.is_empty(), Limit::Unreachable),
                ];
                truth
                    .violates("once", is_excess, &limits)
                    .then(|| format!("{id} is start {starts} of {run:?}"))
            }
        }
    }
}
