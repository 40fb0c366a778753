//! Finds tasks and frameworks by name, ID, or the start of an ID.

use std::error::Error;
use std::fmt::Write as _;

use clap::Args;
use client::cluster::Cluster;
use extensions::task_names::{TaskName, shown};
use messages::v1::master::response::get_frameworks::Framework;
use messages::v1::master::response::{GetFrameworks, GetTasks};
use messages::v1::{FrameworkId, Task};
use model::task_state::TaskStateExt as _;

use crate::ask_agents;
use crate::batches::results;
use crate::suggest::did_you_mean;

/// Maximum number of candidates that an error lists.
const MAX_CANDIDATES: usize = 10;

/// The reason why a name does not identify a task or framework.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FindError {
    /// There is none.
    #[error("no {kind} has the name or ID '{name}'; `mesos {list}` lists them")]
    None {
        /// `task` or `framework`.
        kind: &'static str,
        /// The name.
        name: String,
        /// The command that lists all.
        list: &'static str,
    },
    /// There are several.
    #[error("'{name}' could be any of these; give the whole ID, or the framework:{candidates}")]
    Several {
        /// The name.
        name: String,
        /// A line for each.
        candidates: String,
    },
}

/// The arguments that identify a task.
#[derive(Debug, Clone, Args)]
pub struct TaskArguments {
    /// A service, job, group or batch, an instance such as shop/web@1a2b3c4d, a batch's command such as sim:2, or a task's name or ID.
    pub task: String,
    /// Only tasks of this framework: its name, or the start or end of its ID.
    #[arg(long)]
    framework: Option<String>,
}

impl TaskArguments {
    /// Creates the arguments for a task of one framework.
    pub fn new(task: String, framework: String) -> Self {
        Self {
            task,
            framework: Some(framework),
        }
    }

    /// Creates the arguments for a task of any framework.
    pub(crate) const fn named(task: String) -> Self {
        Self {
            task,
            framework: None,
        }
    }

    /// Returns the same arguments for another name.
    pub(crate) fn with_name(&self, task: &str) -> Self {
        Self {
            task: task.to_owned(),
            framework: self.framework.clone(),
        }
    }

    /// Returns whether they name a framework.
    pub fn has_framework(&self) -> bool {
        self.framework.is_some()
    }

    /// Finds the task. Asks the agents for one that may have ended under an earlier master.
    ///
    /// # Errors
    ///
    /// If the master can't be reached, there is no such task, or several are active.
    pub async fn find(&self, cluster: &Cluster) -> Result<Task, Box<dyn Error>> {
        self.find_among(cluster, self.candidates(cluster).await?)
            .await
    }

    /// Returns the ID of the framework that they name, if they name one.
    pub(crate) async fn framework_id(
        &self,
        cluster: &Cluster,
    ) -> Result<Option<FrameworkId>, Box<dyn Error>> {
        let Some(name) = &self.framework else {
            return Ok(None);
        };
        let frameworks = cluster.frameworks().await?;
        Ok(named_framework(&frameworks, name)?
            .framework_info
            .id
            .clone())
    }

    /// Returns the master's tasks of that framework, or else all of them.
    pub(crate) async fn candidates(&self, cluster: &Cluster) -> Result<GetTasks, Box<dyn Error>> {
        let mut tasks = cluster.tasks().await?;
        if let Some(id) = self.framework_id(cluster).await? {
            let is_wanted = |task: &Task| task.framework_id == id;
            tasks.tasks.retain(is_wanted);
            tasks.unreachable_tasks.retain(is_wanted);
            tasks.completed_tasks.retain(is_wanted);
        }
        Ok(tasks)
    }

    /// Finds the task among the result of [`Self::candidates`], or else in the log of a detached batch, or at the agents.
    pub(crate) async fn find_among(
        &self,
        cluster: &Cluster,
        mut tasks: GetTasks,
    ) -> Result<Task, Box<dyn Error>> {
        match task(&tasks, &self.task) {
            Err(FindError::None { .. }) => {}
            found => return Ok(found?.clone()),
        }
        if !self.has_framework()
            && let Some(task) = results::command(cluster, &self.task).await?
        {
            return Ok(task);
        }
        let framework_id = self.framework_id(cluster).await?;
        let is_wanted = |it: &Task| {
            framework_id
                .as_ref()
                .is_none_or(|id| *id == it.framework_id)
        };
        let ended = ask_agents::ended_tasks(cluster).await?;
        tasks
            .completed_tasks
            .extend(ended.tasks.into_iter().filter(is_wanted));
        let found = task(&tasks, &self.task).map_err(|error| {
            let suggestion = suggest_task(&tasks, &self.task);
            match ended.silent_agents {
                0 => format!("{error}{suggestion}"),
                count => format!("{error}{suggestion}\nIt may be on one of {count} agents that could not be asked."),
            }
        });
        Ok(found?.clone())
    }
}

/// Iterates over all tasks, the active ones first.
pub(crate) fn all_tasks(tasks: &GetTasks) -> impl Iterator<Item = &Task> {
    let all = [
        &tasks.tasks,
        &tasks.unreachable_tasks,
        &tasks.completed_tasks,
    ];
    all.into_iter().flatten()
}

/// Returns the sentence that suggests a service, job or task for a name that none has, as
/// [`did_you_mean`] does. It also suggests a service or job whose group was left out.
pub(crate) fn suggest_task(tasks: &GetTasks, typed: &str) -> String {
    let name = |task: &Task| TaskName::of(task).map_or_else(|| task.name.clone(), |it| it.workload);
    let names = Vec::from_iter(all_tasks(tasks).map(name));
    let last_parts = format!("/{typed}");
    let whole = names.iter().find(|it| it.ends_with(&last_parts));
    did_you_mean(
        whole.map_or(typed, String::as_str),
        names.iter().map(String::as_str),
    )
}

/// Returns the task of the same name that has ended last before this one.
pub(crate) fn predecessor<'a>(tasks: &'a GetTasks, task: &Task) -> Option<&'a Task> {
    let is_earlier = |it: &&Task| is_active(task) || last_time(it) < last_time(task);
    let namesakes = tasks
        .completed_tasks
        .iter()
        .filter(|it| it.name == task.name);
    (namesakes.filter(is_earlier)).max_by(|a, b| last_time(a).total_cmp(&last_time(b)))
}

/// Returns the names of all frameworks, the registered ones first.
pub(crate) fn framework_names(frameworks: &GetFrameworks) -> impl Iterator<Item = &str> {
    let all = frameworks
        .frameworks
        .iter()
        .chain(&frameworks.completed_frameworks);
    all.map(|it| it.framework_info.name.as_str())
}

/// Finds a framework that the user has named. The error suggests the nearest name.
pub(crate) fn named_framework<'a>(
    frameworks: &'a GetFrameworks,
    text: &str,
) -> Result<&'a Framework, String> {
    framework(frameworks, text).map_err(|error| match error {
        FindError::None { .. } => {
            format!("{error}{}", did_you_mean(text, framework_names(frameworks)))
        }
        FindError::Several { .. } => error.to_string(),
    })
}

/// Finds a task. Prefers active tasks. Of several tasks that have ended, returns the latest.
///
/// # Errors
///
/// If there is none, or several are active.
pub fn task<'a>(tasks: &'a GetTasks, text: &str) -> Result<&'a Task, FindError> {
    let active = tasks.tasks.iter().chain(&tasks.unreachable_tasks);
    let mut ended: Vec<_> = tasks.completed_tasks.iter().collect();
    ended.sort_by(|a, b| last_time(b).total_cmp(&last_time(a)));
    let line = |task: &Task| {
        let (framework, id) = (&task.framework_id.value, &task.task_id.value);
        format!("{id}  {}  --framework={framework}", shown(task))
    };
    let id_and_name = |task: &'a Task| (task.task_id.value.as_str(), task.name.as_str());
    let found = find(active.collect(), ended, text, id_and_name, line);
    found?.ok_or_else(|| FindError::None {
        kind: "task",
        name: text.to_owned(),
        list: "ps --all",
    })
}

/// Finds a framework. Prefers registered ones.
///
/// # Errors
///
/// If there is none, or several are registered.
pub fn framework<'a>(
    frameworks: &'a GetFrameworks,
    text: &str,
) -> Result<&'a Framework, FindError> {
    let registered = frameworks.frameworks.iter().collect();
    let completed = frameworks.completed_frameworks.iter().rev().collect();
    let id_and_name = |framework: &'a Framework| {
        let info = &framework.framework_info;
        let id = info.id.as_ref().map_or("", |id| &id.value);
        (id, info.name.as_str())
    };
    let line = |framework: &'a Framework| {
        let (id, name) = id_and_name(framework);
        format!("{id}  {name}")
    };
    let found = find(registered, completed, text, id_and_name, line);
    found?.ok_or_else(|| FindError::None {
        kind: "framework",
        name: text.to_owned(),
        list: "frameworks --all",
    })
}

/// Finds what has this ID, else what has this name, else what has it at the start or end of its ID.
/// Framework IDs of one master differ only in their ends. `ended` begins with the latest.
fn find<'a, T>(
    active: Vec<&'a T>,
    ended: Vec<&'a T>,
    text: &str,
    id_and_name: impl Fn(&'a T) -> (&'a str, &'a str),
    line: impl Fn(&'a T) -> String,
) -> Result<Option<&'a T>, FindError> {
    let text = crate::table::pasted(text);
    let rules: [fn(&str, &str, &str) -> bool; 3] = [
        |id, _, text| id == text,
        |_, name, text| name == text,
        |id, name, text| {
            let is_part = !text.is_empty() && (id.starts_with(text) || id.ends_with(text));
            is_part && !has_other_number(name, text)
        },
    ];
    for is_match in rules {
        let matches = |it: &&'a T| {
            let (id, name) = id_and_name(it);
            is_match(id, name, text)
        };
        let candidates: Vec<_> = active.iter().copied().filter(matches).collect();
        let found = only(&candidates, text, &line)?;
        if let Some(found) = found.or_else(|| ended.iter().copied().find(matches)) {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Returns whether a name goes on with the number that ends a text. `build-1` is not short for
/// `build-12`, even if the master has forgotten it.
fn has_other_number(name: &str, text: &str) -> bool {
    let is_digit = |it: char| it.is_ascii_digit();
    let rest = name.strip_prefix(text);
    text.ends_with(is_digit) && rest.is_some_and(|rest| rest.starts_with(is_digit))
}

/// Returns the only candidate, or `None` if there are none.
fn only<'a, T>(
    candidates: &[&'a T],
    name: &str,
    line: impl Fn(&'a T) -> String,
) -> Result<Option<&'a T>, FindError> {
    if let [] | [_] = candidates {
        return Ok(candidates.first().copied());
    }
    let mut lines = String::new();
    for candidate in candidates.iter().take(MAX_CANDIDATES) {
        let _ = write!(lines, "\n  {}", line(candidate));
    }
    if candidates.len() > MAX_CANDIDATES {
        let _ = write!(lines, "\n  … {} in all", candidates.len());
    }
    Err(FindError::Several {
        name: name.to_owned(),
        candidates: lines,
    })
}

/// Returns the time of a task's last status, in seconds since 1970.
pub fn last_time(task: &Task) -> f64 {
    let times = task.statuses.iter().filter_map(|status| status.timestamp);
    times.fold(0.0, f64::max)
}

/// Returns whether a task has not ended.
pub fn is_active(task: &Task) -> bool {
    !task.state().is_terminal()
}

#[cfg(test)]
mod tests {
    use messages::v1::{TaskId, TaskState, TaskStatus};

    use super::*;

    fn made(id: &str, name: &str, state: TaskState, time: f64) -> Task {
        Task {
            task_id: TaskId { value: id.into() },
            name: name.into(),
            state: state.into(),
            statuses: vec![TaskStatus {
                timestamp: Some(time),
                ..TaskStatus::default()
            }],
            ..Task::default()
        }
    }

    #[test]
    fn the_name_of_a_forgotten_task_selects_no_other() {
        let tasks = GetTasks {
            tasks: vec![made("w-1100.1100", "w-1100", TaskState::TaskRunning, 1.0)],
            ..GetTasks::default()
        };
        assert!(matches!(task(&tasks, "w-1"), Err(FindError::None { .. })));
        for part in ["w-", "w-1100", "w-1100.1"] {
            assert!(task(&tasks, part).is_ok(), "{part}");
        }
    }

    #[test]
    fn active_tasks_are_preferred_and_must_be_unique() {
        let tasks = GetTasks {
            tasks: vec![
                made("web-1", "web", TaskState::TaskRunning, 1.0),
                made("web-2", "web", TaskState::TaskRunning, 2.0),
                made("web-20", "large", TaskState::TaskRunning, 2.0),
                made("job-10", "large", TaskState::TaskRunning, 2.0),
                made("db-1", "db", TaskState::TaskRunning, 3.0),
            ],
            completed_tasks: vec![
                made("db-0", "db", TaskState::TaskFailed, 9.0),
                made("job-1", "job", TaskState::TaskFailed, 1.0),
                made("job-2", "job", TaskState::TaskFinished, 5.0),
            ],
            ..GetTasks::default()
        };
        let find = |name| task(&tasks, name).map(|task| task.task_id.value.as_str());
        assert_eq!(find("db"), Ok("db-1"));
        assert_eq!(find("job"), Ok("job-2"));
        assert_eq!(find("web-2"), Ok("web-2"));
        // An exact ID or name is better than a part of another ID.
        assert_eq!(find("web-20"), Ok("web-20"));
        assert_eq!(find("job-1"), Ok("job-1"));
        let error = find("web").unwrap_err().to_string();
        assert!(
            error.contains("web-1") && error.contains("web-2"),
            "{error}"
        );
        let error = find("other").unwrap_err().to_string();
        assert!(error.contains("mesos ps --all"), "{error}");
    }
}
