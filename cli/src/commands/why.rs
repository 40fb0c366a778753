//! `mesos why`.

mod batch;
mod hosted;
mod offers;
pub(super) mod task;
mod workload;

use std::error::Error;
use std::path::PathBuf;

use clap::Args;
use client::cluster::Cluster;
use messages::v1::master::response::GetTasks;
use serde_json::{Value, json};

use self::offers::explain_framework;
use self::task::explain_task;
use crate::ask_agents::ended_tasks;
use crate::batches::results;
use crate::commands::batch_log;
use crate::find::{self, TaskArguments};
use crate::meaning::{self, Meaning};
use crate::output::{note, print_pretty, print_text};
use crate::scheduler::by_name::{Named, Selected};
use crate::scheduler::owners::Owners;
use crate::scheduler::{Scheduler, SchedulerError, Workloads as _};
use crate::suggest::did_you_mean;

/// Maximum number of tasks that are explained for one name.
const MAX_TASKS: usize = 5;

/// Explains why a task failed, or why a framework gets no offers.
#[derive(Debug, Args)]
pub(crate) struct Why {
    /// The name of a service, job, instance, group, batch, task or framework, or the start or end of an ID.
    pub(super) name: String,
    /// Finds the task, by its name or number, in this log of `mesos run`.
    #[arg(long, value_name = "FILE")]
    log: Option<PathBuf>,
    /// Prints JSON: the explanation, and the facts that `mesos status --json` has.
    #[arg(long)]
    json: bool,
}

impl Why {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let (explanation, status) = self.explain(cluster).await?;
        if self.json {
            return print_pretty(
                &json!({"name": self.name, "explanation": explanation, "status": status}),
            );
        }
        print_text(&explanation)
    }

    /// Returns the explanation, and the scheduler's facts if it has any.
    async fn explain(&self, cluster: &Cluster) -> Result<(String, Value), Box<dyn Error>> {
        if let Some(log) = &self.log {
            let (record, task) = batch_log::find(log, &self.name)?;
            return Ok((
                record.describe() + &explain_task(cluster, &task).await?,
                Value::Null,
            ));
        }
        let owners = Owners::of(cluster, &self.name).await;
        let members: Vec<_> = owners.members().map(|(_, status)| status).collect();
        let facts = match owners.workloads().next() {
            Some((_, status)) => json!(status),
            None => json!((!members.is_empty()).then_some(&members)),
        };
        if !self.name.contains('@') && owners.workloads().next().is_some() {
            return Ok((workload::explain_all(&owners).await, facts));
        }
        let named = match meaning::resolve(cluster, &TaskArguments::named(self.name.clone()))
            .await?
        {
            Meaning::Hosted(target) => {
                let facts = (target.command.as_ref())
                    .map_or_else(|| json!(target.batch.status), |command| json!(command));
                return Ok((hosted::explain(cluster, *target).await?, facts));
            }
            Meaning::Batch(batch, _) => return Ok((batch::explain(cluster, *batch).await?, facts)),
            Meaning::Tasks(named) => named,
        };
        let text = match named {
            Named::Other(tasks) => self.explain_other(cluster, tasks).await?,
            Named::Workloads(selected) => {
                let frameworks = cluster.frameworks().await?;
                let mut registered = frameworks.frameworks.iter();
                match registered.find(|it| it.framework_info.name == self.name) {
                    Some(framework) => explain_framework(cluster, framework, &frameworks).await?,
                    None if !members.is_empty() => workload::explain_group(&owners).await,
                    None => explain_tasks(cluster, &selected, &owners).await?,
                }
            }
        };
        Ok((text, facts))
    }

    /// Explains a task or framework.
    async fn explain_other(
        &self,
        cluster: &Cluster,
        mut tasks: GetTasks,
    ) -> Result<String, Box<dyn Error>> {
        let frameworks = cluster.frameworks().await?;
        if find::task(&tasks, &self.name).is_err()
            && find::framework(&frameworks, &self.name).is_err()
        {
            if let Some(task) = results::command(cluster, &self.name).await? {
                return explain_task(cluster, &task).await;
            }
            tasks
                .completed_tasks
                .extend(ended_tasks(cluster).await?.tasks);
        }
        match find::task(&tasks, &self.name) {
            Ok(task) => explain_task(cluster, task).await,
            Err(find::FindError::None { .. }) => {
                // The scheduler remembers a service that it has removed after its first deployment.
                if let Ok(name) = self.name.parse()
                    && let Err(error @ SchedulerError::Refused { body, .. }) =
                        &Scheduler::optional(cluster).status(&name).await
                    && body.workload.is_some()
                {
                    return Ok(format!("{error}\n"));
                }
                let framework = find::framework(&frameworks, &self.name);
                let framework = framework.map_err(|error| match error {
                    find::FindError::None { name, .. } => {
                        let mut suggestion = find::suggest_task(&tasks, &name);
                        if suggestion.is_empty() {
                            suggestion = did_you_mean(&name, find::framework_names(&frameworks));
                        }
                        format!(
                            "No task or framework has the name or ID '{name}'. `mesos ps --all` and \
                             `mesos frameworks --all` list them{suggestion}"
                        )
                    }
                    error => error.to_string(),
                })?;
                explain_framework(cluster, framework, &frameworks).await
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Explains an instance or a run, or the tasks of a workload that no scheduler tells of.
async fn explain_tasks(
    cluster: &Cluster,
    selected: &Selected,
    owners: &Owners<'_>,
) -> Result<String, Box<dyn Error>> {
    for error in owners.errors.iter().filter(|_| owners.found.is_empty()) {
        note(&format!("Only the master's view follows. {error}"));
    }
    let (tasks, mut texts) = (selected.present()?, Vec::new());
    for task in tasks.iter().take(MAX_TASKS) {
        let mut text = explain_task(cluster, task).await?;
        let instances = owners.workloads().flat_map(|(_, it)| &it.instances);
        let own = instances.filter(|it| it.task_id.as_str() == task.task_id.value);
        let problems = own.filter_map(|it| it.problem.as_ref());
        text.extend(problems.map(|it| format!("A health check fails: {it}\n")));
        texts.push(text);
    }
    if tasks.len() > MAX_TASKS {
        texts.push(format!("… and {} more tasks.\n", tasks.len() - MAX_TASKS));
    }
    Ok(texts.join("\n"))
}
