//! `mesos kill` and `mesos teardown`.

mod hosted;

use std::error::Error;
use std::io::{self, Write as _};
use std::time::Duration;

use crate::find::{self, TaskArguments};
use bytes::Bytes;
use clap::Args;
use client::cluster::{Cluster, ClusterError};
use extensions::task_names::TaskName;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::Method;
use messages::v1::master::Call;
use messages::v1::master::call::{KillTask, Teardown as Removal, Type};
use messages::v1::{DurationInfo, KillPolicy, Task};
use model::task_reason;
use scheduler_core::Name;
use scheduler_core::spec::units::parse_duration;
use serde::de::IgnoredAny;

use crate::batches::target::Target;
use crate::batches::{self, Batch, precedence};
use crate::meaning::{self, Meaning};
use crate::output::hints::quote;
use crate::output::{note, print_text};
use crate::scheduler::by_name::{self, Named};
use crate::scheduler::owners::owner;
use crate::scheduler::{Scheduler, Workloads as _};

/// Interval for checking whether a task has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Number of checks after which the user is told why nothing happens.
const POLLS_BEFORE_NOTE: u32 = 50;

/// Maximum number of commands whose ends are awaited at a time.
const MAX_KILLS_AT_ONCE: usize = 16;

const GRACE_FOR_BATCH: &str = "--grace-period is for one task, and not for a whole batch.";

/// The error for a task or batch that needs no kill. Among several, it is only a note.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct HasEnded(String);

/// Kills tasks, or cancels batches.
#[derive(Debug, Args)]
pub(crate) struct Kill {
    #[command(flatten)]
    task: TaskArguments,
    /// More tasks or batches to kill.
    #[arg(value_name = "MORE")]
    more: Vec<String>,
    /// Cancels only the waiting commands of a detached batch. Running ones go on.
    #[arg(long, conflicts_with_all = ["grace_period", "framework"])]
    waiting: bool,
    /// Time between SIGTERM and SIGKILL, such as `10secs`. By default the task's own, or 3 seconds.
    #[arg(long, value_parser = parse_duration)]
    grace_period: Option<Duration>,
}

impl Kill {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let names: Vec<_> = [&self.task.task]
            .into_iter()
            .chain(&self.more)
            .cloned()
            .collect();
        let found = if self.task.has_framework() {
            names.iter().map(|_| Ok(None)).collect()
        } else {
            let tasks = cluster.tasks().await?;
            precedence::find_all(
                cluster,
                &names,
                &find::all_tasks(&tasks).collect::<Vec<_>>(),
            )
            .await?
        };
        let (mut cancelled, mut failures) = (Vec::new(), 0);
        for (name, found) in names.iter().zip(found) {
            let result = match found {
                Ok(Some(target)) => self
                    .kill_hosted(cluster, target)
                    .await
                    .map(|it| cancelled.extend(it)),
                Ok(None) => self.kill_other(cluster, &self.task.with_name(name)).await,
                Err(ambiguity) => Err(ambiguity.into()),
            };
            match result {
                Ok(()) => {}
                Err(error) if self.more.is_empty() => return Err(error),
                Err(error) => {
                    note(&error.to_string());
                    failures += usize::from(!error.is::<HasEnded>());
                }
            }
        }
        hosted::await_ends(cluster, cancelled.iter().map(Target::key).collect()).await;
        match failures {
            0 => Ok(()),
            _ => Err(format!("{failures} of {} could not be killed.", names.len()).into()),
        }
    }

    /// Kills a task, or cancels a batch that is a framework of its own.
    async fn kill_other(
        &self,
        cluster: &Cluster,
        arguments: &TaskArguments,
    ) -> Result<(), Box<dyn Error>> {
        let text = &arguments.task;
        if self.waiting {
            return Err(format!("--waiting needs a detached batch, and '{text}' is none.").into());
        }
        if let Ok(id) = text.parse()
            && let Some(commands) = batches::unknown::list(cluster).await?.remove(&id)
        {
            return self.kill_commands(cluster, commands).await;
        }
        let named = match meaning::resolve(cluster, arguments).await? {
            Meaning::Hosted(target) => return self.kill_hosted(cluster, *target).await.map(drop),
            Meaning::Batch(batch, _) => return self.cancel(cluster, *batch, text).await,
            Meaning::Tasks(named) => named,
        };
        if matches!(&named, Named::Workloads(selected) if selected.is_job)
            && let Ok(job) = text.parse()
            && cancel_due_runs(cluster, &job).await?
        {
            return print_text(&format!("Cancelled the runs of {job} that were due\n"));
        }
        let task = by_name::task_to_kill(cluster, arguments, named).await?;
        // A removed batch's name may be the start of the IDs of another batch's tasks.
        if precedence::is_hosted(&task) && task.task_id.value != *text && !arguments.has_framework()
        {
            let id = &task.task_id.value;
            return Err(format!(
                "No batch is called '{text}'. If you mean the task {id}, give its whole ID."
            )
            .into());
        }
        self.kill_task(cluster, task, text).await
    }

    /// Kills the commands of a batch that no scheduler has.
    async fn kill_commands(
        &self,
        cluster: &Cluster,
        tasks: Vec<Task>,
    ) -> Result<(), Box<dyn Error>> {
        let kill = async |task: Task| {
            let id = task.task_id.value.clone();
            self.kill_task(cluster, task, &id).await
        };
        let kills = stream::iter(tasks).map(kill);
        kills
            .buffer_unordered(MAX_KILLS_AT_ONCE)
            .try_collect()
            .await
    }

    /// Kills a task, and waits until it has ended.
    async fn kill_task(
        &self,
        cluster: &Cluster,
        task: Task,
        text: &str,
    ) -> Result<(), Box<dyn Error>> {
        if !find::is_active(&task) {
            let last = task.statuses.last().map(task_reason::describe);
            let last = last.unwrap_or_default();
            return Err(HasEnded(format!("'{text}' has ended already. {last}")).into());
        }
        let kill_policy = self.grace_period.map(|grace| KillPolicy {
            grace_period: Some(DurationInfo {
                nanoseconds: i64::try_from(grace.as_nanos()).unwrap_or(i64::MAX),
            }),
        });
        let kill = Call {
            r#type: Some(Type::KillTask.into()),
            kill_task: Some(KillTask {
                framework_id: task.framework_id.clone(),
                task_id: task.task_id.clone(),
                kill_policy,
            }),
            ..Call::default()
        };
        match cluster.call(kill).await {
            // The master's rule would cover all tasks of the scheduler. The scheduler's own is for one group.
            Err(ClusterError::Refused { status: 403, .. }) if TaskName::of(&task).is_some() => {
                self.ask_scheduler(cluster, &task).await?;
            }
            result => _ = result?,
        }
        let mut polls = 0;
        while cluster.is_active(&task).await? {
            tokio::time::sleep(POLL_INTERVAL).await;
            polls += 1;
            if polls == POLLS_BEFORE_NOTE {
                let _ = writeln!(
                    io::stderr(),
                    "The task has not ended yet. Is its agent busy? Waiting"
                );
            }
        }
        let tasks = cluster.tasks().await?;
        let ended = tasks.completed_tasks.iter().chain(&tasks.tasks);
        let ended = ended
            .filter(|it| it.task_id == task.task_id && it.framework_id == task.framework_id)
            .last();
        let last = ended.and_then(|task| task.statuses.last());
        let text = last.map_or_else(|| "It has ended.".to_owned(), task_reason::describe);
        print_text(&format!("{text}\n"))?;
        if let Some(name) = TaskName::of(&task)
            .filter(|it| !it.is_job && it.workload != scheduler_core::proxy::NAME)
        {
            let service = quote(&name.workload);
            note(&format!(
                "Its scheduler replaces it. `mesos stop {service}` stops the service."
            ));
        }
        Ok(())
    }

    async fn cancel(
        &self,
        cluster: &Cluster,
        batch: Batch,
        text: &str,
    ) -> Result<(), Box<dyn Error>> {
        if self.grace_period.is_some() {
            return Err(GRACE_FOR_BATCH.into());
        } else if batch.is_over() {
            return Err(HasEnded(format!("'{}' has ended already.", batch.name)).into());
        }
        batch.check_name(cluster, text).await?;
        batch.cancel(cluster).await?;
        print_text(&format!("Cancelled {}\n", batch.name))
    }

    async fn ask_scheduler(&self, cluster: &Cluster, task: &Task) -> Result<(), Box<dyn Error>> {
        if self.grace_period.is_some() {
            return Err("You may kill this task only through its scheduler, which uses the task's own grace period. \
                        Leave --grace-period out."
                .into());
        }
        let scheduler = match Scheduler::new(cluster) {
            named if named.is_named_by_url() => named,
            _ => Scheduler::chosen(cluster, task.framework_id.value.clone()),
        };
        Ok(scheduler.kill(&task.task_id.value).await?)
    }
}

/// Cancels the runs of a job that has no task. Returns whether it had any.
async fn cancel_due_runs(cluster: &Cluster, job: &Name) -> Result<bool, Box<dyn Error>> {
    let scheduler = owner(cluster, job, true).await?;
    if scheduler.status(job).await?.active_runs.is_empty() {
        return Ok(false);
    }
    let path = format!("kill/{job}");
    let IgnoredAny = scheduler.call(Method::POST, &path, Bytes::new()).await?;
    Ok(true)
}

/// Removes a framework.
#[derive(Debug, Args)]
pub(crate) struct Teardown {
    /// The framework's name, or the start or end of its ID.
    framework: String,
}

impl Teardown {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let frameworks = cluster.frameworks().await?;
        let framework = find::named_framework(&frameworks, &self.framework)?;
        let info = &framework.framework_info;
        if framework.unregistered_time.is_some() {
            return Err(format!("'{}' has ended already", self.framework).into());
        }
        let framework_id = info.id.clone().unwrap_or_default();
        let text = format!(
            "Removed '{}' ({}) and its tasks\n",
            info.name, framework_id.value
        );
        cluster
            .call(Call {
                r#type: Some(Type::Teardown.into()),
                teardown: Some(Removal { framework_id }),
                ..Call::default()
            })
            .await?;
        print_text(&text)
    }
}
