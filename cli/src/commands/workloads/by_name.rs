//! Lets `mesos logs`, `why` and `exec` take the name of a service or job.

use std::collections::HashSet;
use std::error::Error;

use client::cluster::Cluster;
use messages::v1::{Task, TaskState};
use model::TaskId;
use scheduler_formats::status::{FailureStatus, Status};

use super::scheduler::{Scheduler, Selection};
use super::status::details;
use crate::ask_agents::ended_tasks;
use crate::commands::explain_task::explain_task;
use crate::commands::operator::note;
use crate::find::{self, TaskArguments, is_active};

/// Returns the service or job with this name, if a scheduler answers and has one.
async fn status(cluster: &Cluster, name: &str) -> Option<Status> {
    Scheduler::optional(cluster)
        .status(&name.parse().ok()?)
        .await
        .ok()
}

/// Returns the services and jobs of the group with this name, or the one that has it.
async fn select(cluster: &Cluster, name: &str) -> Option<Vec<Status>> {
    let scheduler = Scheduler::optional(cluster);
    let members = match scheduler.select(&name.parse().ok()?).await.ok()? {
        Selection::One(status) => return Some(vec![*status]),
        Selection::Group(members) => members,
    };
    let mut all = Vec::new();
    for member in members {
        all.extend(scheduler.status(&member.name.parse().ok()?).await);
    }
    Some(all)
}

/// Returns the active tasks of a workload, or else its latest one.
fn task_ids(status: &Status) -> Vec<&TaskId> {
    let active = status.instances.iter().filter(|it| it.state != "stopped");
    let mut ids = Vec::from_iter(active.map(|it| &it.task_id));
    if ids.is_empty() {
        let last_run = status.runs.iter().find_map(|it| it.task_id.as_ref());
        let last_failure = status.last_failure.as_ref().map(|it| &it.task_id);
        let stopped = status.instances.first().map(|it| &it.task_id);
        ids.extend(last_run.or(stopped).or(last_failure));
    }
    ids
}

/// Finds the tasks of a service or job, or its latest one if none is active. Any other name must
/// identify one task, or else a group.
pub(crate) async fn tasks(
    cluster: &Cluster,
    arguments: &TaskArguments,
) -> Result<Vec<Task>, Box<dyn Error>> {
    let name = &arguments.task;
    let selected = match arguments.has_framework() {
        true => None,
        false => select(cluster, name).await,
    };
    let Some(selected) = selected else {
        return Ok(vec![arguments.find(cluster).await?]);
    };
    let is_group = selected.iter().all(|it| it.name != name.trim_matches('/'));
    if is_group
        && let Ok(task) = arguments.find(cluster).await
        && [&task.name, &task.task_id.value].contains(&name)
    {
        return Ok(vec![task]);
    }
    let ids: HashSet<_> = selected.iter().flat_map(task_ids).collect();
    let all = cluster.tasks().await?;
    let all = all.tasks.into_iter().chain(all.completed_tasks);
    let mut tasks: Vec<_> = all
        .filter(|it| ids.contains(&TaskId::from(&it.task_id)))
        .collect();
    if tasks.is_empty() && !ids.is_empty() {
        tasks = ended_tasks(cluster).await?.tasks;
        tasks.retain(|it| ids.contains(&TaskId::from(&it.task_id)));
    }
    tasks.sort_by(|a, b| a.task_id.value.cmp(&b.task_id.value));
    match selected.first().filter(|_| tasks.is_empty()) {
        Some(it) => Err(format!("'{}' has no task: {}", it.name, it.summary).into()),
        None => Ok(tasks),
    }
}

/// Finds one task. Of a service's instances, takes an active one and says which.
pub(crate) async fn one_task(
    cluster: &Cluster,
    arguments: &TaskArguments,
) -> Result<Task, Box<dyn Error>> {
    let mut tasks = tasks(cluster, arguments).await?;
    tasks.sort_by_key(|it| (is_active(it), it.state() == TaskState::TaskRunning));
    let task = tasks.pop().ok_or("there is no such task")?;
    if !tasks.is_empty() {
        note(&format!(
            "Using {}, one of {} tasks.",
            task.task_id.value,
            tasks.len() + 1
        ));
    }
    Ok(task)
}

/// Explains the state of the service or job with this name, if there is one.
pub(crate) async fn explain(cluster: &Cluster, name: &str) -> Option<String> {
    let status = status(cluster, name).await?;
    let mut text = details(&status);
    if let Some(failure) = &status.last_failure {
        text.push('\n');
        text.push_str(&explain_failure(cluster, failure).await);
    }
    if let Some(staging) = explain_staging(cluster, &status).await {
        text.push('\n');
        text.push_str(&staging);
    }
    Some(text)
}

/// Explains one of the tasks that their agents still prepare, if there are any.
async fn explain_staging(cluster: &Cluster, status: &Status) -> Option<String> {
    let ids: HashSet<_> = status.instances.iter().map(|it| &it.task_id).collect();
    let tasks = cluster.tasks().await.ok()?.tasks;
    let mut staging = tasks
        .iter()
        .filter(|it| it.state() == TaskState::TaskStaging);
    let task = staging.find(|it| ids.contains(&TaskId::from(&it.task_id)))?;
    explain_task(cluster, task).await.ok()
}

/// Explains a failure, with the end of the task's standard error if that can still be read.
pub(super) async fn explain_failure(cluster: &Cluster, failure: &FailureStatus) -> String {
    let explanation = async {
        let tasks = cluster.tasks().await.ok()?;
        let task = find::task(&tasks, failure.task_id.as_str()).ok()?;
        let has_failed = task.state() == TaskState::TaskFailed;
        explain_task(cluster, Some(task).filter(|_| has_failed)?)
            .await
            .ok()
    };
    let short = || format!("Task {} has failed {}\n", failure.task_id, failure.message);
    explanation.await.unwrap_or_else(short)
}
