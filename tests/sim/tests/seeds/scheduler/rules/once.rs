//! At most once, where that was asked for: a singleton never runs twice at a time, and a run starts
//! no more often than its job's retries allow. A database never runs twice on a volume of its group.

use std::collections::BTreeSet;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Fact, Run};
use crate::scheduler::plan::DATABASE;
use crate::scheduler::truth::{Task, Truth};
use crate::scheduler::workloads::{Layout, Workload};

#[derive(Default)]
pub struct Once {
    /// The agents that have told their launches since the restore.
    heard: BTreeSet<usize>,
}

impl Rule for Once {
    fn name(&self) -> &'static str {
        "once"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Restored) => self.heard.clear(),
            Event::Fact(Fact::Recalled(agent)) => _ = self.heard.insert(*agent),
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
                        && !self.heard.contains(&other.launch.agent)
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
                let starts = 1 + runs
                    .iter()
                    .filter(|other| has_number(other) || has_time(other))
                    .count();
                let allowed = 1 + job.retries as usize;
                let is_excess = starts > allowed;
                // After a step of the clock, a time of the schedule can come again.
                let is_time_repeated =
                    truth.has_clock_stepped && runs.iter().filter(has_number).count() < allowed;
                let limits = [
                    (is_excess && is_time_repeated, Limit::ClockStep),
                    (!is_excess && !untold.is_empty(), Limit::Unreachable),
                ];
                truth
                    .violates("once", is_excess, &limits)
                    .then(|| format!("{id} is start {starts} of {run:?}"))
            }
        }
    }
}
