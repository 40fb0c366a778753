//! Explains a service or job with what its scheduler, the master and its agents know.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Write as _;

use client::cluster::Cluster;
use messages::v1::TaskState;
use scheduler_formats::status::{Demand, InstanceState, Status};

use super::offers::explain_offers;
use super::task::{check_advice, explain_failure, explain_task};
use crate::output::hints::polish;
use crate::output::status::{details, overview};
use crate::scheduler::owners::Owners;
use crate::scheduler::{Scheduler, recorded};

/// Maximum number of further workloads that are explained: those waited for, or a group's members.
const MAX_FURTHER: usize = 10;

/// Explains the services and jobs of one name, and those that they wait for.
pub(super) async fn explain_all(owners: &Owners<'_>) -> String {
    let mut texts = Vec::new();
    for (scheduler, status) in owners.workloads() {
        let mut text = match owners.found.len() {
            1 => String::new(),
            _ => format!("Scheduler {}\n", scheduler.title()),
        };
        text += &details(status);
        text += &causes(scheduler, status).await;
        let done = BTreeSet::from([status.name.clone()]);
        text += &explain_further(scheduler, status.waits_for.iter().cloned().collect(), done).await;
        texts.push(text);
    }
    texts.join("\n")
}

/// Lists the members of a group, and explains those that fail or wait.
pub(super) async fn explain_group(owners: &Owners<'_>) -> String {
    let mut text = overview(owners.members().map(|(_, it)| it.clone()).collect());
    for (scheduler, _) in &owners.found {
        let own = owners
            .members()
            .filter(|(it, _)| it.choice() == scheduler.choice());
        let unwell = own.map(|(_, it)| it).filter(|it| {
            let is_short = it.availability.is_some_and(|it| it.available < it.wanted);
            is_short || it.is_troubled || it.deployment.is_some() || it.demand.is_some()
        });
        let names = unwell.map(|it| it.name.clone()).collect();
        text += &explain_further(scheduler, names, BTreeSet::new()).await;
    }
    text
}

/// Explains the workloads in `open` and those that they wait for, except those in `done`.
async fn explain_further(
    scheduler: &Scheduler<'_>,
    mut open: VecDeque<String>,
    mut done: BTreeSet<String>,
) -> String {
    let mut text = String::new();
    while let Some(name) = open.pop_front() {
        if !done.insert(name.clone()) {
            continue;
        }
        if done.len() > MAX_FURTHER {
            let _ = writeln!(text, "\n… and more, such as {name}.");
            break;
        }
        match scheduler.get::<Status>(&format!("workloads/{name}")).await {
            Ok(status) => {
                let _ = writeln!(text, "\n{name} {}", polish(&status.summary));
                let problem = status.instances.iter().find_map(|it| it.problem.as_ref());
                text.extend(problem.map(|it| format!("A health check fails: {it}\n")));
                text += causes(scheduler, &status).await.trim_start_matches('\n');
                text.extend(status.advice.map(|it| polish(&it) + "\n"));
                open.extend(status.waits_for);
            }
            Err(error) => drop(writeln!(text, "\n{name} can't be shown: {error}")),
        }
    }
    text
}

/// Returns the reasons of a workload's waits, and its last failure. Each part follows an empty line.
pub(super) async fn causes(scheduler: &Scheduler<'_>, status: &Status) -> String {
    let (cluster, mut text) = (scheduler.cluster, String::new());
    if !status.reasons.is_empty() {
        let _ = writeln!(text, "\n{}", polish(&status.reasons.join("\n")));
    }
    let problem = status.instances.iter().find_map(|it| it.problem.as_deref());
    text.extend(problem.map(check_advice));
    if let Some(demand) = &status.demand {
        text += &explain_demand(scheduler, demand).await;
    }
    if let Some(starting) = explain_starting(cluster, status).await {
        let _ = write!(text, "\n{starting}");
    }
    if let Some(failure) = &status.last_failure {
        let explanation = explain_failure(cluster, failure, &recorded::tasks(status)).await;
        let _ = write!(text, "\n{explanation}");
    }
    text
}

/// Explains why the master makes no better offers, such as because of quota.
async fn explain_demand(scheduler: &Scheduler<'_>, demand: &Demand) -> String {
    let explanation = async {
        let all = scheduler.cluster.frameworks().await?;
        let framework = scheduler.framework().await;
        let framework = framework.ok_or("it is not clear which framework the scheduler is")?;
        explain_offers(scheduler.cluster, &framework, &all, Some(demand)).await
    };
    (explanation.await).unwrap_or_else(|error| format!("The offers can't be explained: {error}\n"))
}

/// Explains one of the tasks that their agents still prepare, if there are any.
async fn explain_starting(cluster: &Cluster, status: &Status) -> Option<String> {
    let starting = status
        .instances
        .iter()
        .filter(|it| it.state == InstanceState::Starting);
    let ids = BTreeSet::from_iter(starting.map(|it| it.task_id.as_str()));
    ids.first()?;
    let tasks = cluster.tasks().await.ok()?.tasks;
    let task = tasks.iter().find(|it| {
        matches!(it.state(), TaskState::TaskStaging | TaskState::TaskStarting)
            && ids.contains(it.task_id.value.as_str())
    })?;
    explain_task(cluster, task).await.ok()
}
