//! Explains the state of a task, for `mesos why` and for rollouts that fail.

use std::error::Error;
use std::fmt::Write as _;

use client::cluster::{Cluster, ClusterError};
use messages::v1::{Task, TaskState};
use model::task_reason;
use model::task_state::TaskStateExt as _;

/// Number of lines of a failed task's standard error to show.
const STDERR_LINES: usize = 10;

/// Number of bytes to read for these lines.
const STDERR_BYTES: u64 = 4096;

pub(super) async fn explain_task(cluster: &Cluster, task: &Task) -> Result<String, Box<dyn Error>> {
    let mut text = format!("Task '{}' ({})\n", task.name, task.task_id.value);
    match task.statuses.last() {
        Some(status) => writeln!(text, "{}", task_reason::describe(status))?,
        None => writeln!(text, "{}.", task_reason::state_text(task.state()))?,
    }
    let agents = cluster.agents().await?.agents;
    let agent = agents.iter().find(|agent| {
        let id = agent.agent_info.id.as_ref();
        // An agent that an operator has deactivated is inactive, but usually connected.
        !agent.active
            && !agent.deactivated()
            && id.is_some_and(|id| id.value == task.agent_id.value)
    });
    if let Some(agent) = agent.filter(|_| !task.state().is_terminal()) {
        writeln!(
            text,
            "That is the last known state: the agent on {} is not connected. The task may still be running there.",
            agent.agent_info.hostname
        )?;
    }
    if task.state() == TaskState::TaskFailed {
        match last_errors(cluster, task).await {
            Ok(lines) if lines.is_empty() => text.push_str("It wrote nothing to standard error.\n"),
            Ok(lines) => write!(text, "\nThe end of its standard error:\n{lines}")?,
            Err(error) => writeln!(text, "Its standard error can't be read: {error}")?,
        }
    }
    if task.state() == TaskState::TaskStaging {
        // The agent writes the progress of a pull there. The file may not exist yet.
        let lines = last_errors(cluster, task).await.unwrap_or_default();
        let last = lines.lines().last().map(str::trim_start);
        if let Some(progress) = last.filter(|it| it.starts_with("Pulling ")) {
            writeln!(text, "{progress}")?;
        }
    }
    Ok(text)
}

/// Returns the last lines of a task's standard error.
async fn last_errors(cluster: &Cluster, task: &Task) -> Result<String, ClusterError> {
    let size = cluster.read_sandbox(task, "stderr", -1).await?.offset;
    let offset = i64::try_from(size.saturating_sub(STDERR_BYTES)).unwrap_or_default();
    let data = cluster.read_sandbox(task, "stderr", offset).await?.data;
    let lines: Vec<_> = data.lines().filter(|line| !is_log(line)).collect();
    let last = lines.get(lines.len().saturating_sub(STDERR_LINES)..);
    let last = last.unwrap_or_default().iter();
    Ok(last.map(|line| format!("  {line}\n")).collect())
}

/// Returns whether an executor has logged a line, such as `I1217 12:02:40.772511 …`. Executors and
/// their tasks share the file.
fn is_log(line: &str) -> bool {
    let mut characters = line.chars();
    let is_severity = characters.next().is_some_and(|it| "IWEF".contains(it));
    is_severity
        && characters
            .by_ref()
            .take(4)
            .filter(char::is_ascii_digit)
            .count()
            == 4
        && characters.next() == Some(' ')
}
