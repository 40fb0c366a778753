//! A run of a job with `resume` goes on until it succeeds, and no longer. No two attempts use its volume at once.

use serde_json::json;

use super::{Expectation, Report, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::truth::{Task, Truth};

pub struct Resume;

impl Rule for Resume {
    fn name(&self) -> &'static str {
        "resume"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        let Event::Launched { task: id, .. } = event else {
            return None;
        };
        let task = truth
            .tasks
            .get(id)
            .filter(|it| truth.plan.workloads[it.workload()].resumes())?;
        let others = || {
            truth
                .tasks_of(task.workload())
                .filter(|it| it.launch.task != *id)
        };
        if let Some(other) = others().find(|it| it.runs() && it.launch.volume == task.launch.volume)
        {
            return Some(format!("{id} shares its volume with {}", other.launch.task));
        }
        let success = others()
            .filter(|it| it.has_succeeded && it.launch.run == task.launch.run)
            .max_by_key(|it| it.sent);
        let is_unconfirmed = |task: &Task| {
            truth.is_success_unconfirmed(&task.launch.task, &task.launch.agent_id, task.sent)
        };
        let limits = [(success.is_some_and(is_unconfirmed), Limit::Unconfirmed)];
        truth
            .violates("resume", success.is_some(), &limits)
            .then(|| format!("{id} repeats a run that has succeeded"))
    }

    fn unmet(&self, expectation: &Expectation, report: &Report, truth: &Truth) -> Option<String> {
        let job = truth.plan.workloads.iter().position(|it| it.resumes())?;
        truth.count(job).filter(|_| expectation.despite.is_none())?;
        let status = report.statuses[job].as_ref()?;
        if status["active_runs"] != json!([]) {
            return Some(format!("a run does not end: {status}"));
        }
        truth.wishes[job]
            .iter()
            .filter_map(|it| it.run)
            .find_map(|run| {
                let attempts = || {
                    truth
                        .tasks_of(job)
                        .filter(|it| it.launch.run.is_some_and(|it| it.number == run))
                };
                let has_failed = !attempts().any(|it| it.has_succeeded);
                let was_broken = |it: &Task| it.sent < truth.agents[it.launch.agent].broken_until;
                // A run resumes after an interruption, but not after a failure of its command.
                truth
                    .violates("resume", has_failed && !attempts().any(was_broken), &[])
                    .then(|| format!("run {run} has not succeeded: {status}"))
            })
    }
}
