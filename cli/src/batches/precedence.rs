//! Decides whether a name means a hosted batch, in commands that also take services, jobs, groups and tasks.
//!
//! A service or job wins, and so does the ID of another framework's task. A group wins against a name without its
//! team. Any batch wins against the command of another batch.

use std::error::Error;

use client::cluster::Cluster;
use extensions::results::Mark;
use extensions::task_names::TaskName;
use messages::v1::Task;
use messages::v1::master::response::GetFrameworks;
use scheduler_core::Name;
use scheduler_formats::status::Status;

use super::hosted::Hosted;
use super::lookup::{Found, Hosts, is_whole};
use super::target::Target;
use super::{Batch, has_framework, is_called, list, several};
use crate::find::{TaskArguments, all_tasks, is_active};
use crate::scheduler::by_name::{Named, is_listed};

/// The name of the framework that runs a team's batches, without the team.
const TEAM_FRAMEWORK: &str = "batches";

/// Returns whether a task runs a command of a hosted batch.
pub(crate) fn is_hosted(task: &Task) -> bool {
    Mark::of(task.labels.as_ref()).is_some()
}

/// Returns the hosted batch or command that a command for tasks was given.
pub(crate) async fn meant<'a>(
    cluster: &'a Cluster,
    arguments: &TaskArguments,
    named: &Named,
) -> Result<Option<Target<'a>>, Box<dyn Error>> {
    let tasks: Vec<_> = match named {
        _ if arguments.has_framework() => return Ok(None),
        Named::Workloads(selected) => selected.launches.iter().flat_map(|it| &it.tasks).collect(),
        Named::Other(tasks) => all_tasks(tasks).collect(),
    };
    find(cluster, &arguments.task, &tasks).await
}

/// Returns the hosted batch or command that a text means, beside these tasks of the master.
pub(crate) async fn find<'a>(
    cluster: &'a Cluster,
    text: &str,
    tasks: &[&Task],
) -> Result<Option<Target<'a>>, Box<dyn Error>> {
    Ok(find_all(cluster, &[text.to_owned()], tasks)
        .await?
        .pop()
        .transpose()?
        .flatten())
}

/// Does the same for each of many texts. Other names must work while no scheduler answers, so this waits for one only
/// if the cluster runs batches, and the master can't explain a text.
pub(crate) async fn find_all<'a>(
    cluster: &'a Cluster,
    texts: &[String],
    tasks: &[&Task],
) -> Result<Vec<Found<'a>>, Box<dyn Error>> {
    let others: Vec<_> = tasks.iter().copied().filter(|it| !is_hosted(it)).collect();
    let nothing = || texts.iter().map(|_| Ok(None)).collect();
    if texts.iter().all(|it| is_taken(it, &others)) {
        return Ok(nothing());
    }
    let hosts = Hosts::connected(cluster).await?;
    if let Ok(found) = settle(cluster, &hosts, texts, &others).await {
        return Ok(found);
    }
    let frameworks = cluster.frameworks().await.unwrap_or_default();
    let is_explained = |text: &String| {
        tasks.iter().any(|it| it.task_id.value == *text)
            || others
                .iter()
                .any(|it| is_listed(text, &it.task_id.value, &it.name, TaskName::of(it)))
            || crate::find::framework(&frameworks, text).is_ok()
            || has_framework(&frameworks, text)
    };
    let runs_batches =
        crate::find::framework_names(&frameworks).any(|it| is_called(it, TEAM_FRAMEWORK));
    if !runs_batches || texts.iter().all(is_explained) {
        return Ok(nothing());
    }
    settle(cluster, &hosts.patient(), texts, &others).await
}

/// Returns the whole batch that a user wants to change.
pub(crate) async fn find_to_change<'a>(
    cluster: &'a Cluster,
    name: &Name,
) -> Result<Option<Hosted<'a>>, Box<dyn Error>> {
    let hosts = Hosts::connected(cluster).await?;
    let found = if hosts.0.len() > 1 {
        find(cluster, name.as_str(), &[]).await?
    } else {
        // The command needs this scheduler, whatever the name means.
        settle(cluster, &hosts.patient(), &[name.to_string()], &[])
            .await?
            .pop()
            .transpose()?
            .flatten()
    };
    let Some(target) = found.filter(|it| it.command.is_none()) else {
        return Ok(None);
    };
    target.check_name().await?;
    Ok(Some(target.batch))
}

/// Returns whether the master's tasks already show that a text means no hosted batch.
fn is_taken(text: &str, others: &[&Task]) -> bool {
    let is_selected =
        |it: &Task| is_active(it) && TaskName::of(it).is_some_and(|it| it.is_selected_by(text));
    text.contains('@')
        || others
            .iter()
            .any(|it| it.task_id.value == text || is_selected(it))
}

/// Looks the texts up, and drops the matches against which something else wins.
async fn settle<'a>(
    cluster: &Cluster,
    hosts: &Hosts<'a>,
    texts: &[String],
    others: &[&Task],
) -> Result<Vec<Found<'a>>, Box<dyn Error>> {
    let found = hosts.find(texts).await?;
    if found.iter().all(|it| matches!(it, Ok(None))) {
        return Ok(found);
    }
    let mut workloads = Vec::new();
    for scheduler in &hosts.0 {
        workloads.extend(scheduler.get::<Vec<Status>>("workloads").await?);
    }
    // With the scheduler's URL, commands need no master.
    let frameworks: GetFrameworks = cluster.frameworks().await.unwrap_or_default();
    let rivals = Rivals {
        batches: list(&frameworks),
        workloads,
        tasks: others,
    };
    Ok(texts
        .iter()
        .zip(found)
        .map(|(text, found)| rivals.judge(text, found))
        .collect())
}

/// The other things that a name may mean.
struct Rivals<'t> {
    workloads: Vec<Status>,
    /// The attached batches.
    batches: Vec<Batch>,
    /// The tasks of other frameworks.
    tasks: &'t [&'t Task],
}

impl Rivals<'_> {
    fn judge<'a>(&self, text: &str, found: Found<'a>) -> Found<'a> {
        let group = format!("{text}/");
        let is_exact =
            matches!(&found, Ok(Some(it)) if it.command.is_none() && is_whole(&it.batch, text));
        let wins = |it: &Status| it.name == text || (!is_exact && it.name.starts_with(&group));
        if is_taken(text, self.tasks) || self.workloads.iter().any(wins) {
            return Ok(None);
        }
        let Some(target) = found? else {
            return Ok(None);
        };
        if target.command.is_some()
            && (self.batches.iter().any(|it| is_called(&it.name, text))
                || self.tasks.iter().any(|it| it.name == text && is_active(it)))
        {
            return Ok(None);
        }
        let namesakes = self
            .batches
            .iter()
            .filter(|it| is_called(&it.name, &target.typed));
        let mut names: Vec<_> = namesakes
            .filter(|batch| !batch.is_over())
            .map(|batch| batch.framework_id().to_owned())
            .collect();
        if names.is_empty() || is_whole(&target.batch, &target.typed) {
            return Ok(Some(target));
        }
        names.push(target.batch.status.name.to_string());
        Err(several(&target.typed, &names))
    }
}
