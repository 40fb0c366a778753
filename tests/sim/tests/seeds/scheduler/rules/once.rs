//! At most once, where that was asked for: a singleton never runs twice at a time, and a run starts
//! no more often than its job's retries allow.

use super::Rule;
use crate::events::Event;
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
        let mut others = truth.tasks_of(workload).filter(is_related);
        match &truth.plan.workloads[workload] {
            Workload::Service(service) if service.layout == Layout::Singleton => {
                // With MARK_AGENT_GONE, the operator vouches for the end of the agent's tasks.
                let is_vouched_for = |it: &Task| truth.gone.contains(&it.launch.agent_id);
                let other = others.find(|it| it.runs() && !is_vouched_for(it));
                let other = truth
                    .judges("once", !is_vouched_for(task))
                    .then_some(other)??;
                Some(format!("{id} has started while {} runs", other.launch.task))
            }
            Workload::Service(_) => None,
            Workload::Job(job) => {
                let run = task.launch.run?;
                // After a step of the clock, a time of the schedule can come again.
                let are_times_unique = !truth.has_clock_stepped && !truth.was_triggered(workload);
                // A run that the restored state doesn't know is due again.
                let is_forgotten = |it: &Task| {
                    (truth.restored).is_some_and(|at| (it.sent..=task.sent).contains(&at))
                };
                let is_same = |it: &&Task| {
                    !is_forgotten(it)
                        && it.launch.run.is_some_and(|it| {
                            it.number == run.number || (it.due == run.due && are_times_unique)
                        })
                };
                truth.judges("once", true);
                let starts = others.filter(is_same).count() + 1;
                (starts > job.retries as usize + 1)
                    .then(|| format!("{id} is start {starts} of {run:?}"))
            }
        }
    }
}
