//! `mesos status`.

use std::error::Error;

use clap::Args;
use client::cluster::Cluster;
use scheduler_batch::api::BatchStatus;
use scheduler_core::{BadName, Name};
use scheduler_formats::status::Status;

use super::words;
use crate::batches::target::Target;
use crate::batches::{self, Batch, precedence};
use crate::output::batch::BatchView;
use crate::output::status::{details, row};
use crate::output::{hosted, note, print_hint, print_text};
use crate::scheduler::owners::{candidates, workload_of};
use crate::scheduler::volumes::resolve_folders;
use crate::scheduler::{Scheduler, SchedulerError, Selection, Workloads as _, teams};
use crate::table::table;

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// A service, a job, an instance of one, a group, a batch, or a batch's command such as sim:2. Without one, lists all.
    #[arg(value_name = "NAME", value_parser = parse_subject)]
    subject: Option<Subject>,
    /// Prints JSON.
    #[arg(long)]
    json: bool,
    /// Lists all batches that have ended, and not only the last 10. So does --json.
    #[arg(short, long)]
    all: bool,
    /// Prints a line for each of these detached batches: running (also while it waits), success, failed or unknown. An
    /// unknown one makes the exit status 1.
    #[arg(long, value_name = "ID", num_args = 1.., conflicts_with_all = ["subject", "json", "all"])]
    word: Vec<String>,
    #[command(flatten)]
    polling: words::Polling,
}

#[derive(Debug, Clone)]
enum Subject {
    /// A service, job, group or batch, or a command such as `sim-2`.
    Named(Name),
    /// A command such as `sim:2`.
    Command(String),
}

/// The hosted batches of a list.
#[derive(Default)]
struct Listed {
    shown: Vec<BatchStatus>,
    /// Number of those that have ended earlier, and are left out.
    hidden: usize,
}

fn parse_subject(text: &str) -> Result<Subject, BadName> {
    match text.split_once(':') {
        Some((_, number)) if number.parse::<usize>().is_ok() => {
            Ok(Subject::Command(text.to_owned()))
        }
        _ => workload_of(text).map(Subject::Named),
    }
}

impl Show {
    const fn name(&self) -> Option<&Name> {
        match &self.subject {
            Some(Subject::Named(name)) => Some(name),
            _ => None,
        }
    }

    pub(super) const fn name_mut(&mut self) -> Option<&mut Name> {
        match &mut self.subject {
            Some(Subject::Named(name)) => Some(name),
            _ => None,
        }
    }

    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        if !self.word.is_empty() {
            return self.polling.print(scheduler.cluster, &self.word).await;
        }
        if let Some(Subject::Command(text)) = &self.subject {
            let found = precedence::find(scheduler.cluster, text, &[]).await?;
            return self
                .show_hosted(
                    found.ok_or_else(|| format!("No detached batch has the command '{text}'."))?,
                )
                .await;
        }
        match &candidates(scheduler.cluster).await?[..] {
            [] | [_] => self.show(scheduler).await,
            several => self.show_all(scheduler.cluster, several).await,
        }
    }

    /// Lists the workloads of several schedulers, or shows the only one with the name.
    async fn show_all(
        &self,
        cluster: &Cluster,
        schedulers: &[Scheduler<'_>],
    ) -> Result<(), Box<dyn Error>> {
        let (mut all, mut batches, mut is_complete) = (Vec::new(), Vec::new(), true);
        let mut hidden = 0;
        if let Some(name) = self.name()
            && let Ok(Some(target)) = precedence::find(cluster, name.as_str(), &[]).await
        {
            return self.show_hosted(target).await;
        }
        for scheduler in schedulers {
            let lists = async {
                Ok::<_, SchedulerError>((
                    scheduler.get::<Vec<Status>>("workloads").await?,
                    self.batches(scheduler).await?,
                ))
            };
            match lists.await {
                Ok((workloads, own)) => {
                    all.extend(workloads.into_iter().map(|it| (scheduler, it)));
                    batches.extend(own.shown.into_iter().map(|it| (scheduler, it)));
                    hidden += own.hidden;
                }
                Err(error) => {
                    note(&format!("{}: {error}", scheduler.title()));
                    is_complete = false;
                }
            }
        }
        if let Some(name) = self.name() {
            all.retain(|(_, it)| it.name.parse().is_ok_and(|it: Name| it.is_within(name)));
            let exact = Vec::from_iter(all.iter().filter(|(_, it)| it.name == name.as_str()));
            match exact[..] {
                [(scheduler, _)] => return self.show(scheduler).await,
                _ if all.is_empty() && batches.is_empty() => {
                    let found = batches::find(cluster, name.as_str()).await?;
                    return self
                        .show_batch(
                            cluster,
                            found.ok_or_else(|| format!("No scheduler has '{name}'."))?,
                        )
                        .await;
                }
                _ => {}
            }
        }
        all.sort_by(|a, b| a.1.name.cmp(&b.1.name));
        if self.json {
            let all = all.iter().map(|(_, it)| it);
            print_list(all, batches.iter().map(|(_, it)| it))?;
        } else {
            let rows = all.into_iter().map(|(scheduler, it)| (scheduler, row(it)));
            let rows = rows.chain(
                batches
                    .iter()
                    .map(|(scheduler, batch)| (*scheduler, hosted::brief(batch).row())),
            );
            let rows: Vec<_> = rows
                .map(|(scheduler, [name, kind, state])| {
                    [name, kind, scheduler.name().to_owned(), state]
                })
                .collect();
            print_text(&table(["NAME", "KIND", "SCHEDULER", "STATE"], &rows))?;
            note_hidden(hidden);
        }
        match is_complete {
            true => Ok(()),
            false => Err("The list is incomplete.".into()),
        }
    }

    async fn show(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        self.show_subject(scheduler).await?;
        if !self.json {
            teams::warn(scheduler, self.name().map(Name::top_group)).await;
        }
        Ok(())
    }

    async fn show_subject(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let cluster = scheduler.cluster;
        let Some(name) = self.name() else {
            let all = scheduler.get("workloads").await?;
            return self
                .list(cluster, all, self.batches(scheduler).await?)
                .await;
        };
        let selected = match scheduler.select(name).await {
            Ok(Selection::One(mut status)) => {
                resolve_folders(cluster, &mut status.volumes).await;
                return print_text(&match self.json {
                    true => format!("{:#}\n", serde_json::json!(status)),
                    false => details(&status),
                });
            }
            Err(error @ SchedulerError::Master(_)) => return Err(error.into()),
            selected => selected,
        };
        let has_no_workload = matches!(
            selected,
            Ok(Selection::Group(_)) | Err(SchedulerError::Refused { status: 404, .. })
        );
        if has_no_workload
            && let Some(target) = precedence::find(cluster, name.as_str(), &[]).await?
        {
            return self.show_hosted(target).await;
        }
        let in_group = if has_no_workload {
            self.batches(scheduler).await?
        } else {
            Listed::default()
        };
        match selected {
            Ok(Selection::Group(members)) => self.list(cluster, members, in_group).await,
            _ if !in_group.shown.is_empty() => self.list(cluster, Vec::new(), in_group).await,
            selected => match batches::find(cluster, name.as_str()).await? {
                Some(batch) => self.show_batch(cluster, batch).await,
                None => Err(selected.map_or_else(Into::into, |_| "It was just removed.".into())),
            },
        }
    }

    /// Returns the hosted batches of the group, or of all groups.
    async fn batches(&self, scheduler: &Scheduler<'_>) -> Result<Listed, SchedulerError> {
        let mut shown = batches::hosted::list(scheduler).await?;
        shown.retain(|it| self.name().is_none_or(|group| it.name.is_within(group)));
        let hidden = if self.all || self.json {
            0
        } else {
            hosted::shorten(&mut shown)
        };
        Ok(Listed { shown, hidden })
    }

    async fn show_hosted(
        &self,
        Target { batch, command, .. }: Target<'_>,
    ) -> Result<(), Box<dyn Error>> {
        print_text(&match (command, self.json) {
            (Some(command), true) => format!("{:#}\n", serde_json::json!(command)),
            (Some(command), false) => hosted::command_details(&batch.status, &command),
            (None, true) => hosted::to_json(&batch).await? + "\n",
            (None, false) => hosted::details(&batch).await?.to_string(),
        })
    }

    async fn show_batch(&self, cluster: &Cluster, batch: Batch) -> Result<(), Box<dyn Error>> {
        let failures = batch.failures(cluster).await?;
        if !self.json {
            return print_text(&BatchView::full(&batch, &failures).to_string());
        }
        let failed: Vec<_> = failures.iter().map(|failure| &failure.name).collect();
        let json = serde_json::json!({
            "name": batch.name, "is_over": batch.is_over(), "progress": batch.progress(), "failed": failed,
        });
        print_text(&format!("{json:#}\n"))
    }

    async fn list(
        &self,
        cluster: &Cluster,
        all: Vec<Status>,
        listed: Listed,
    ) -> Result<(), Box<dyn Error>> {
        if self.json {
            return print_list(all.iter(), listed.shown.iter());
        }
        // With the scheduler's URL, this command needs no master.
        let mut batches = batches::list(&cluster.frameworks().await.unwrap_or_default());
        let is_within = |name: &str| {
            self.name()
                .is_none_or(|group| name.parse().is_ok_and(|name: Name| name.is_within(group)))
        };
        batches.retain(|batch| is_within(&batch.name) && !batch.is_over());
        let mut rows: Vec<_> = all.into_iter().map(row).collect();
        rows.extend(batches.iter().map(|batch| BatchView::brief(batch).row()));
        rows.extend(listed.shown.iter().map(|batch| hosted::brief(batch).row()));
        if rows.is_empty() {
            return print_hint(
                "There are no services or jobs. `mesos deploy FILE` creates them.\n",
            );
        }
        print_text(&table(["NAME", "KIND", "STATE"], &rows))?;
        note_hidden(listed.hidden);
        Ok(())
    }
}

/// Prints services, jobs and batches as one list in JSON.
fn print_list<'a>(
    workloads: impl Iterator<Item = &'a Status>,
    batches: impl Iterator<Item = &'a BatchStatus>,
) -> Result<(), Box<dyn Error>> {
    let all: serde_json::Value = workloads
        .map(|it| serde_json::json!(it))
        .chain(batches.map(hosted::entry))
        .collect();
    print_text(&format!("{all:#}\n"))
}

fn note_hidden(count: usize) {
    if count > 0 {
        note(&format!(
            "… and {count} more that have ended earlier. --all lists all batches."
        ));
    }
}
