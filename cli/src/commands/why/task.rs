//! Explains the state of a task, for `mesos why` and for rollouts that fail.

use std::error::Error;
use std::fmt::Write as _;

use client::cluster::{Cluster, ClusterError};
use extensions::ends::{Cause, Exit, Limit, TaskEnd};
use extensions::task_names::{TaskName, shown};
use messages::v1::{Task, TaskState};
use model::task_reason;
use model::task_state::TaskStateExt as _;
use scheduler_formats::status::FailureStatus;

use crate::find;
use crate::output::hints::polish;

/// Number of lines of a failed task's standard error to show.
const STDERR_LINES: usize = 10;

/// Number of bytes to read for these lines.
const STDERR_BYTES: u64 = 4096;

/// The start of the lines in which an agent reports on a pull.
const PULLING: &str = "Pulling ";

/// Returns a line of advice for the end of a command, or nothing.
const fn advice(exit: Option<Exit>) -> &'static str {
    match exit {
        Some(Exit::Status(127)) => {
            "Status 127 means that a program or a library was not found. Without an image, a task starts in an empty \
             folder on its agent: install the program there, or bring it along by `files`, `fetch` or --file of `mesos run`.\n"
        }
        Some(Exit::Status(0)) => {
            "A service must stay in the foreground. For a command that ends, write `job:`.\n"
        }
        _ => "",
    }
}

/// Returns a line of advice for the system's error in a failed health check, or nothing.
pub(super) fn check_advice(problem: &str) -> &'static str {
    if problem.contains("Connection refused") {
        "The program must listen on the port in $PORT0, or in a container on its `container` port.\n"
    } else {
        ""
    }
}

pub(super) async fn explain_task(cluster: &Cluster, task: &Task) -> Result<String, Box<dyn Error>> {
    let mut text = match TaskName::of(task) {
        Some(name) => format!("Task '{name}'\n"),
        None => format!("Task '{}' ({})\n", task.name, task.task_id.value),
    };
    match task.statuses.last() {
        Some(status) => writeln!(text, "{}", polish(&task_reason::describe(status)))?,
        None => writeln!(text, "{}.", task_reason::state_text(task.state()))?,
    }
    let end = task.statuses.last().map(TaskEnd::of);
    if end.is_some_and(|end| end.details.limit == Some(Limit::Memory))
        && TaskName::of(task).is_some()
    {
        text.push_str(
            "To give it more, raise `mem` in its file, or `limits` or `mem_limit` if it has one.\n",
        );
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
        match last_errors(cluster, task, "stderr").await {
            Ok(lines) if lines.is_empty() => match last_errors(cluster, task, "stdout").await {
                Ok(lines) if !lines.is_empty() => {
                    write!(text, "\nThe end of its standard output:\n{lines}")?
                }
                _ => text.push_str("It wrote nothing to standard error.\n"),
            },
            Ok(lines) => write!(text, "\nThe end of its standard error:\n{lines}")?,
            Err(error) if error.is_removed() => writeln!(text, "{error}")?,
            Err(error) if error.is_missing_file() => text.push_str(
                "It has no standard error: it never started, or its sandbox was removed.\n",
            ),
            Err(error) => writeln!(text, "Its standard error can't be read: {error}")?,
        }
        text.extend(
            end.filter(|end| end.cause == Cause::Exit)
                .map(|end| advice(end.details.exit)),
        );
    }
    match task.state() {
        TaskState::TaskStaging | TaskState::TaskStarting if agent.is_none() => {
            writeln!(text, "{}", preparation(cluster, task).await)?;
        }
        TaskState::TaskKilling => text.push_str("It has its grace period to end by itself.\n"),
        _ => {}
    }
    Ok(text)
}

/// Explains a failure, with the end of the task's standard error if that can still be read. `recorded` has the
/// tasks that the master may have forgotten.
pub(crate) async fn explain_failure(
    cluster: &Cluster,
    failure: &FailureStatus,
    recorded: &[Task],
) -> String {
    let tasks = cluster.tasks().await.unwrap_or_default();
    let id = failure.task_id.as_str();
    let task = find::all_tasks(&tasks)
        .chain(recorded)
        .find(|it| it.task_id.value == id);
    if let Some(task) = task.filter(|it| it.state() == TaskState::TaskFailed)
        && let Ok(text) = explain_task(cluster, task).await
    {
        return text;
    }
    let name = task.map_or_else(|| failure.name.clone(), |task| shown(task).into_owned());
    let message = polish(&failure.message);
    // A drain or `mesos kill` is a failure only to the scheduler.
    let (verb, advice) = match task.map(Task::state) {
        Some(TaskState::TaskKilled) => ("was killed", ""),
        _ => ("has failed", advice(failure.exit)),
    };
    format!(
        "Task '{name}' {verb} {message}\n{advice}{}",
        check_advice(&message)
    )
}

/// Returns what an agent does for a task that does not run yet.
async fn preparation(cluster: &Cluster, task: &Task) -> String {
    // Pulls and downloads write their progress to the standard error, which may not exist yet. Until
    // a task of a group has a status, its sandbox is known only as a folder in that of its executor.
    let nested = format!("tasks/{}/stderr", task.task_id.value);
    let nested = task.executor_id.as_ref().map(|_| nested.as_str());
    for file in nested.into_iter().chain(["stderr"]) {
        let lines = last_errors(cluster, task, file).await.unwrap_or_default();
        if let Some(step) = lines.lines().last().and_then(step) {
            return step;
        }
    }
    "Its agent prepares its container, volumes and network, or waits for its executor.".to_owned()
}

/// Returns the step in progress, if the last line of a task's standard error names one.
fn step(line: &str) -> Option<String> {
    let line = line.trim_start();
    if line.starts_with(PULLING) {
        return Some(line.to_owned());
    }
    let (uri, _) = line.strip_prefix("Fetching '")?.rsplit_once('\'')?;
    Some(format!("It waits for the download of '{uri}'."))
}

/// Returns the last lines of a file with a task's output.
async fn last_errors(cluster: &Cluster, task: &Task, file: &str) -> Result<String, ClusterError> {
    let size = cluster.read_sandbox(task, file, -1).await?.offset;
    let offset = i64::try_from(size.saturating_sub(STDERR_BYTES)).unwrap_or_default();
    let data = cluster.read_sandbox(task, file, offset).await?.data;
    let lines: Vec<_> = data.lines().filter(|line| !is_log(line)).collect();
    let last = lines.get(lines.len().saturating_sub(STDERR_LINES)..);
    let last = last.unwrap_or_default().iter();
    let lines = last.map(|line| format!("  {line}\n"));
    Ok(lines.collect())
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
