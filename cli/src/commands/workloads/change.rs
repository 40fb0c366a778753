//! `mesos scale`, `restart`, `promote`, `rollback`, `remove`, `abandon` and `trigger`.

use std::error::Error;

use bytes::Bytes;
use clap::Args;
use client::scheduler::SchedulerError;
use http::Method;
use scheduler_core::Name;
use scheduler_formats::status::{CopyAtStake, Receipt, RunInputs, Status};
use tokio::time::sleep;

use super::batch::{self, Resize};
use super::left_files;
use super::rollout::Watch;
use super::sources::assignment;
use super::subject::{Subject, whole};
use super::versions::parse_version;
use crate::batches;
use crate::batches::hosted::{self, Hosted};
use crate::commands::operator::POLL_INTERVAL;
use crate::output::ask_user;
use crate::output::hints::quote;
use crate::output::status::{headline, overview};
use crate::output::{print_hint, print_text};
use crate::scheduler::{Scheduler, Selection, Workloads as _};

const FIXED_INPUTS: &str =
    "A batch keeps its command and its variables. For others, start a new one.";

#[derive(Debug, Args)]
pub(crate) struct Scale {
    /// The service.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    /// The number of instances.
    instances: u32,
    #[command(flatten)]
    watch: Watch,
}

#[derive(Debug, Args)]
pub(crate) struct Restart {
    /// The service or group.
    #[arg(value_name = "NAME")]
    pub(super) subject: Subject,
    #[command(flatten)]
    watch: Watch,
}

#[derive(Debug, Args)]
pub(crate) struct Promote {
    /// The service or group.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    #[command(flatten)]
    watch: Watch,
}

#[derive(Debug, Args)]
pub(crate) struct Rollback {
    /// The service or job, or a group, whose last deployed change is then undone.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    /// The number or the time of a version that `mesos history NAME` lists. By default the latest one that has not
    /// failed, and differs in more than the number of instances. The instance count is kept, and a disabled job stays disabled.
    #[arg(id = "to", value_name = "VERSION", value_parser = parse_version)]
    version: Option<String>,
    /// Shows the versions and the files that would go, and changes nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    watch: Watch,
}

#[derive(Debug, Args)]
pub(crate) struct Remove {
    /// The service, job, detached batch or group.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    /// More of these.
    #[arg(value_name = "MORE", value_parser = whole)]
    pub(super) more: Vec<Name>,
    /// Confirms that the data in its persistent volumes is destroyed.
    #[arg(long)]
    destroy_volumes: bool,
    /// Leaves the volumes. A deployment under the same names gets them back.
    #[arg(long, conflicts_with = "destroy_volumes")]
    keep_volumes: bool,
    /// Doesn't ask about the results of batches that nobody has collected.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    watch: Watch,
}

#[derive(Debug, Args)]
pub(crate) struct Abandon {
    /// The service or job. If its old task still runs somewhere, it then runs twice.
    #[arg(value_parser = whole)]
    pub(super) name: Name,
    /// Goes on without the data of its volumes, without asking.
    #[arg(long)]
    yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Trigger {
    /// The job. A detached batch then runs the commands that have failed, were cancelled or are lost. One of its
    /// commands, such as sim:2, runs again even if it is done.
    #[arg(value_name = "NAME", value_parser = parse_triggered)]
    pub(super) subject: Triggered,
    /// Returns once the run is due.
    #[arg(long)]
    no_wait: bool,
    /// Sets a variable for this run.
    #[arg(long, value_name = "NAME=VALUE", value_parser = assignment)]
    env: Vec<(String, String)>,
    #[command(flatten)]
    resize: Resize,
    /// Words that follow the job's command. No shell expands them.
    #[arg(last = true)]
    arguments: Vec<String>,
}

/// A job, a batch, or a batch's command.
#[derive(Debug, Clone)]
pub(super) struct Triggered {
    pub(super) name: Name,
    command: Option<usize>,
}

fn parse_triggered(text: &str) -> Result<Triggered, String> {
    let numbered = text.split_once(':');
    let numbered = numbered.and_then(|(name, number)| Some((name, Some(number.parse().ok()?))));
    let (name, command) = numbered.unwrap_or((text, None));
    Ok(Triggered {
        name: whole(name)?,
        command,
    })
}

/// Makes a change that replaces any deployment in its way, and follows it.
pub(super) async fn change(
    scheduler: &Scheduler<'_>,
    verb: &str,
    name: &Name,
    query: &str,
    watch: &Watch,
) -> Result<(), Box<dyn Error>> {
    let receipt = submit(scheduler, verb, name, query).await?;
    watch.follow(scheduler, receipt.deployment).await?;
    print_state(scheduler, name).await
}

async fn submit(
    scheduler: &Scheduler<'_>,
    verb: &str,
    name: &Name,
    query: &str,
) -> Result<Receipt, Box<dyn Error>> {
    let path = format!("{verb}/{name}?force=true&{query}");
    let receipt: Receipt = scheduler.call(Method::POST, &path, Bytes::new()).await?;
    (receipt.changes.iter()).try_for_each(|line| print_text(&format!("{line}\n")))?;
    Ok(receipt)
}

async fn print_state(scheduler: &Scheduler<'_>, name: &Name) -> Result<(), Box<dyn Error>> {
    print_text(&match scheduler.select(name).await? {
        Selection::One(status) => headline(&status),
        Selection::Group(members) => overview(members),
    })
}

impl Scale {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let query = format!("instances={}", self.instances);
        change(scheduler, "scale", &self.name, &query, &self.watch).await
    }
}

impl Restart {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let Subject { name, instance } = &self.subject;
        let selection = scheduler.select(name).await?;
        let is_service = matches!(&selection, Selection::One(it) if !it.is_job);
        if let Some(instance) = instance.as_deref().filter(|_| is_service) {
            return Err(format!(
                "`mesos kill {}` stops this instance, and the scheduler then replaces it.\n\
                 `mesos restart {name}` replaces all instances in a rollout.",
                quote(instance)
            )
            .into());
        }
        let verb = match selection {
            Selection::Group(_) if instance.is_some() => {
                return Err(format!("'{name}' is a group, and has no instances of its own").into());
            }
            Selection::One(_) => "restart",
            Selection::Group(_) => "restart-group",
        };
        change(scheduler, verb, name, "", &self.watch).await
    }
}

impl Promote {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        change(scheduler, "promote", &self.name, "", &self.watch).await
    }
}

impl Rollback {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let version = self
            .version
            .as_deref()
            .map(|version| format!("&version={version}"));
        let query = format!("dryRun={}{}", self.dry_run, version.unwrap_or_default());
        let receipt = submit(scheduler, "rollback", &self.name, &query).await?;
        if self.dry_run {
            for (name, version) in &receipt.returns {
                // The receipt of a group has these lines.
                if receipt.changes.is_empty() {
                    print_text(&format!("{name}: returns to {version}\n"))?;
                }
                left_files::preview_rollback(scheduler, name, *version).await?;
            }
            return print_text("That was a dry run: nothing was changed.\n");
        }
        let followed = self
            .watch
            .follow(scheduler, receipt.deployment.clone())
            .await;
        let mut restored = Ok(());
        if receipt.deployment.is_some() && !self.watch.no_wait {
            restored = left_files::after_rollback(scheduler, &receipt).await;
        }
        followed?;
        print_state(scheduler, &self.name).await?;
        Ok(restored?)
    }
}

impl Remove {
    pub(super) async fn remove_batch(&self, batch: Hosted<'_>) -> Result<(), Box<dyn Error>> {
        let only = std::slice::from_ref(&batch.status);
        batch::confirm_removal(only, self.yes)?;
        batch::remove(batch.scheduler(), only).await
    }

    /// Removes a service, a job, or a group with its batches.
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let name = &self.name;
        let selected = scheduler.select(name).await;
        let mut in_group = Vec::new();
        if let Ok(Selection::Group(_)) | Err(SchedulerError::Refused { status: 404, .. }) = selected
        {
            in_group = hosted::list(scheduler).await?;
            in_group.retain(|workload| workload.name.is_within(name));
        }
        if selected.is_err() {
            if !in_group.is_empty() {
                batch::confirm_removal(&in_group, self.yes)?;
                return batch::remove(scheduler, &in_group).await;
            }
            refuse_attached(scheduler, name).await?;
        }
        let (route, all) = match selected? {
            Selection::One(status) => ("workloads", vec![*status]),
            Selection::Group(members) => ("groups", members),
        };
        // The volumes of a group go only with the group.
        let loses_data =
            |it: &&Status| it.has_volumes && (route == "groups" || !it.has_only_group_volumes);
        let mut with_data = all.iter().filter(loses_data);
        let has_decided = self.destroy_volumes || self.keep_volumes;
        if let Some(status) = with_data.next().filter(|_| !has_decided) {
            let is_shared = status.has_only_group_volumes || status.is_volume;
            let name = if is_shared {
                name.as_str()
            } else {
                &status.name
            };
            return Err(format!(
                "Removing '{name}' destroys the data in its persistent volumes: add --destroy-volumes, or --keep-volumes."
            )
            .into());
        }
        batch::confirm_removal(&in_group, self.yes)?;
        let (method, route) = if self.keep_volumes {
            (Method::POST, "retire")
        } else {
            (Method::DELETE, route)
        };
        let path = format!(
            "{route}/{name}?force=true&destroy_volumes={}",
            !self.keep_volumes
        );
        let receipt: Receipt = scheduler.call(method, &path, Bytes::new()).await?;
        batch::remove(scheduler, &in_group).await?;
        self.watch.follow(scheduler, receipt.deployment).await?;
        let mut removed = all
            .iter()
            .filter(|status| !(status.is_volume && self.keep_volumes));
        removed.try_for_each(|status| print_text(&format!("Removed {}\n", status.shown_name())))
    }
}

/// Fails with advice if the name is that of an attached batch.
async fn refuse_attached(scheduler: &Scheduler<'_>, name: &Name) -> Result<(), Box<dyn Error>> {
    match batches::find(scheduler.cluster, name.as_str()).await? {
        Some(_) => Err(format!("'{name}' is a batch without --detach. `mesos kill {name}` cancels it, and `mesos run --retry-failed` repeats its failures").into()),
        None => Ok(()),
    }
}

impl Abandon {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let (name, mut body) = (&self.name, Bytes::new());
        let status = scheduler.status(name).await?;
        if status.has_volumes {
            let path = format!("preview-abandon/{name}");
            let copies: Vec<CopyAtStake> =
                scheduler.call(Method::POST, &path, Bytes::new()).await?;
            // Without either, the scheduler says that nothing waits.
            if !copies.is_empty() || status.advice.is_some() {
                ask_user(&self.warning(&copies), self.yes, "--yes")?;
            }
            let ids: Vec<_> = copies.iter().map(|it| &it.id).collect();
            body = serde_json::json!({"copies": ids}).to_string().into();
        }
        let () = scheduler
            .call(Method::POST, &format!("abandon/{name}"), body)
            .await?;
        print_text(&headline(&scheduler.status(name).await?))
    }

    /// Names the data that the service would go on without.
    fn warning(&self, copies: &[CopyAtStake]) -> String {
        let describe = |CopyAtStake {
                            name, path, host, ..
                        }: &_| match path {
            Some(path) => format!("\n  '{path}' of {name}, on {host}"),
            None => format!("\n  {name}, on {host}"),
        };
        let (name, list) = (&self.name, copies.iter().map(describe).collect::<String>());
        if list.is_empty() {
            return format!(
                "{name} may start on an empty volume, although a machine that is away has its data."
            );
        }
        format!(
            "{name} will go on without the data in:{list}\nThat stays listed. `mesos volumes import` would start it on an export instead."
        )
    }
}

impl Trigger {
    const fn has_inputs(&self) -> bool {
        !self.arguments.is_empty() || !self.env.is_empty()
    }

    pub(super) async fn retry_batch(&self, batch: Hosted<'_>) -> Result<(), Box<dyn Error>> {
        if self.has_inputs() {
            return Err(FIXED_INPUTS.into());
        }
        batch::trigger(batch, self.subject.command, &self.resize, self.no_wait).await
    }

    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let name = &self.subject.name;
        if let Err(unknown) = scheduler.select(name).await {
            refuse_attached(scheduler, name).await?;
            return Err(unknown.into());
        }
        if self.subject.command.is_some() {
            return Err(format!(
                "No detached batch is called '{name}'. `mesos status` lists them."
            )
            .into());
        }
        if self.resize.is_given() {
            return Err(
                "--mem and --cpus need a detached batch. For a job, change its file.".into(),
            );
        }
        let inputs = RunInputs {
            arguments: self.arguments.clone(),
            env: self.env.iter().cloned().collect(),
        };
        let body = serde_json::to_vec(&inputs)?.into();
        let receipt: Receipt = scheduler
            .call(Method::POST, &format!("trigger/{name}"), body)
            .await?;
        let number = receipt.run.unwrap_or_default();
        print_text(&format!("Run {number} of {name} is due.\n"))?;
        if self.no_wait {
            return Ok(());
        }
        loop {
            let status = scheduler.status(name).await?;
            if let Some(run) = status.runs.iter().find(|it| it.number == number) {
                let is_latest = status.instances.is_empty()
                    && status.runs.first().is_some_and(|it| it.number == number);
                let run_name = match is_latest {
                    true => name.to_string(),
                    false => format!("{name}@{number}"),
                };
                let (result, run_name) = (&run.result, quote(&run_name));
                let text = format!("It {result}. `mesos logs {run_name}` shows its output.");
                return if run.has_succeeded {
                    print_hint(&format!("{text}\n"))
                } else {
                    Err(text.into())
                };
            }
            if let Some(reason) = status.never_fits {
                return Err(
                    format!("It can't fit, and waits for a suitable agent: {reason}").into(),
                );
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
