//! The trigger and the runs in the status of a job.

use model::{AgentId, TaskId};
use scheduler_core::Timestamp;
use scheduler_core::spec::{Job, Trigger};
use scheduler_core::state::{FinishedRun, RunResult};
use serde::{Deserialize, Serialize};

use super::{RunOutcome, rough};
use crate::chronos::schedule_of;

/// A run that has ended.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RunStatus {
    /// Its number, from 1.
    pub number: u64,
    /// The time for which it was due.
    pub due: String,
    /// Duration of its last attempt.
    pub took: String,
    /// Number of attempts.
    pub attempts: u32,
    /// The task of its last attempt.
    pub task_id: Option<TaskId>,
    /// The agent that has that task's sandbox.
    pub agent_id: Option<AgentId>,
    /// The host name of that agent.
    pub host: Option<String>,
    /// Time of its end.
    pub ended: Option<Timestamp>,
    /// The task and the agent of the attempt before the last one.
    pub previous: Option<(TaskId, AgentId)>,
    /// Whether it has succeeded.
    pub has_succeeded: bool,
    /// The outcome.
    pub outcome: RunOutcome,
    /// The outcome in words.
    pub result: String,
}

pub(super) fn trigger(job: &Job) -> String {
    match (&job.trigger, schedule_of(job)) {
        (_, Some((expression, Some(zone)))) => format!("{expression} ({zone})"),
        (_, Some((expression, None))) => expression.to_owned(),
        (Trigger::Parents(parents), _) => {
            let names: Vec<_> = parents.iter().map(|it| it.as_str()).collect();
            format!("after {}", names.join(", "))
        }
        (Trigger::Deploy(_), _) => "on deployment".to_owned(),
        _ => "on request".to_owned(),
    }
}

pub(super) fn result_word(result: &RunResult) -> &'static str {
    match result {
        RunResult::Succeeded => "succeeded",
        RunResult::Failed(_) => "failed",
        RunResult::Killed => "was killed",
        RunResult::Cancelled => "was cancelled with its deployment",
        RunResult::Skipped => "was skipped",
        RunResult::Unknown => "has an unknown result",
    }
}

pub(super) fn run(run: &FinishedRun) -> RunStatus {
    RunStatus {
        number: run.number,
        due: run.due.to_string(),
        took: rough(run.ended.since(run.started.unwrap_or(run.ended))),
        attempts: run.attempts,
        task_id: run.task_id.clone(),
        agent_id: run.agent_id.clone(),
        host: run.host.clone(),
        ended: Some(run.ended),
        previous: run.previous.clone(),
        outcome: (&run.result).into(),
        has_succeeded: run.result == RunResult::Succeeded,
        result: match &run.result {
            RunResult::Failed(reason) => format!("failed: {reason}"),
            RunResult::Unknown => {
                "has an unknown result: it may have run before the restore".to_owned()
            }
            result => result_word(result).to_owned(),
        },
    }
}
