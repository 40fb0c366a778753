//! At most once, where that was asked for: a singleton never runs twice at a time, and a run starts
//! no more often than its job's retries allow. A database never runs twice on a volume of its group.

use super::Rule;
use crate::events::Event;
use crate::scheduler::plan::DATABASE;
use crate::scheduler::truth::{Task, Truth};
use crate::scheduler::workloads::{Layout, Workload};

pub struct Once;

impl Rule for Once {
    fn name(&self) -> &'static str {
        "once"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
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
                let excuses = [(
                    !running.is_empty() && other.is_none(),
                    "the operator has marked a singleton's agent as gone",
                )];
                let other = truth
                    .violates("once", !running.is_empty(), &excuses)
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
                // After a step of the clock, a time of the schedule can come again.
                let are_times_unique = !truth.has_clock_stepped && !truth.was_triggered(workload);
                let has_number =
                    |it: &Task| it.launch.run.is_some_and(|it| it.number == run.number);
                let has_time = |it: &Task| it.launch.run.is_some_and(|it| it.due == run.due);
                let mut earlier: Vec<_> =
                    others.filter(|it| has_number(it) || has_time(it)).collect();
                let (starts, retries) = (earlier.len() + 1, job.retries as usize);
                let is_excess = earlier.len() > retries;
                earlier.retain(|it| has_number(it) || are_times_unique);
                let may_differ = is_excess && earlier.len() <= retries;
                // Both the lost and the restored state know the starts from before the export.
                earlier.retain(|it| {
                    if truth.is_forgotten(task) {
                        truth.is_forgotten(it) || Some(it.sent) < truth.restored
                    } else {
                        !truth.is_forgotten(it)
                    }
                });
                let excuses = [
                    (may_differ, "two runs may have the same due time"),
                    (
                        is_excess && earlier.len() <= retries,
                        "a restore has lost the earlier start",
                    ),
                ];
                truth
                    .violates("once", is_excess, &excuses)
                    .then(|| format!("{id} is start {starts} of {run:?}"))
            }
        }
    }
}
