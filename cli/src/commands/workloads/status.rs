//! `mesos status`.

use std::error::Error;
use std::time::Duration;

use clap::Args;
use client::cluster::Cluster;
use scheduler_core::Name;
use scheduler_formats::status::Status;
use tokio::time::{Instant, timeout_at};

use crate::batches::{self, Batch};
use crate::output::status::{details, row};
use crate::output::{batch, note, print_hint, print_text};
use crate::scheduler::owners::{candidates, workload_of};
use crate::scheduler::volumes::resolve_folders;
use crate::scheduler::{Scheduler, SchedulerError, Selection, Workloads as _};
use crate::table::table;

/// Maximum time for reading the logs of all listed batches that the master has forgotten.
const LOG_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// A service, a job, an instance of one, a group, or a batch. Without one, lists all.
    #[arg(value_parser = workload_of)]
    name: Option<Name>,
    /// Prints JSON.
    #[arg(long)]
    json: bool,
}

impl Show {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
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
        let (mut all, mut is_complete) = (Vec::new(), true);
        for scheduler in schedulers {
            match scheduler.get::<Vec<Status>>("workloads").await {
                Ok(own) => all.extend(own.into_iter().map(|it| (scheduler, it))),
                Err(error) => {
                    note(&format!("{}: {error}", scheduler.title()));
                    is_complete = false;
                }
            }
        }
        if let Some(name) = &self.name {
            all.retain(|(_, it)| it.name.parse().is_ok_and(|it: Name| it.is_within(name)));
            let exact = Vec::from_iter(all.iter().filter(|(_, it)| it.name == name.as_str()));
            match exact[..] {
                [(scheduler, _)] => return self.show(scheduler).await,
                _ if all.is_empty() => {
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
            let all = Vec::from_iter(all.iter().map(|(_, it)| it));
            print_text(&format!("{:#}\n", serde_json::json!(all)))?;
        } else {
            let rows = Vec::from_iter(all.into_iter().map(|(scheduler, status)| {
                let [name, kind, state] = row(status);
                [name, kind, scheduler.name().to_owned(), state]
            }));
            print_text(&table(["NAME", "KIND", "SCHEDULER", "STATE"], &rows))?;
        }
        match is_complete {
            true => Ok(()),
            false => Err("The list is incomplete.".into()),
        }
    }

    async fn show(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        let cluster = scheduler.cluster;
        let Some(name) = &self.name else {
            return self.list(cluster, scheduler.get("workloads").await?).await;
        };
        match scheduler.select(name).await {
            Ok(Selection::Group(members)) => self.list(cluster, members).await,
            Ok(Selection::One(mut status)) if status.batch.is_none() => {
                resolve_folders(cluster, &mut status.volumes).await;
                print_text(&match self.json {
                    true => format!("{:#}\n", serde_json::json!(status)),
                    false => details(&status),
                })
            }
            Err(error @ SchedulerError::Master(_)) => Err(error.into()),
            selected => match batches::find(cluster, name.as_str()).await? {
                Some(batch) => self.show_batch(cluster, batch).await,
                None => Err(selected.map_or_else(Into::into, |_| "It was just removed.".into())),
            },
        }
    }

    async fn show_batch(&self, cluster: &Cluster, mut batch: Batch) -> Result<(), Box<dyn Error>> {
        let outcome = batch.outcome(cluster).await?;
        if !self.json {
            return print_text(&batch::details(&batch, &outcome));
        }
        let failed: Vec<_> = outcome.failures.iter().map(|it| &it.name).collect();
        let json = serde_json::json!({
            "name": batch.name, "is_over": batch.is_over(), "progress": outcome.progress, "failed": failed, "job": batch.job,
        });
        print_text(&format!("{json:#}\n"))
    }

    async fn list(&self, cluster: &Cluster, all: Vec<Status>) -> Result<(), Box<dyn Error>> {
        if self.json {
            return print_text(&format!("{:#}\n", serde_json::json!(all)));
        }
        // With the scheduler's URL, this command needs no master.
        let mut batches = batches::list(&cluster.frameworks().await.unwrap_or_default(), &all);
        batches.retain(|it| it.job.is_some() || (self.name.is_none() && !it.is_over()));
        let others = all.into_iter().filter(|it| it.batch.is_none());
        let mut rows: Vec<_> = others.map(row).collect();
        let deadline = Instant::now() + LOG_TIMEOUT;
        for batch in &mut batches {
            let mut progress = batch.progress();
            if progress.is_none()
                && let Ok(Ok(Some(logged))) =
                    timeout_at(deadline, batch.logged_outcome(cluster)).await
            {
                progress = logged.progress;
            }
            rows.push(batch::row(batch, progress));
        }
        if rows.is_empty() {
            return print_hint(
                "There are no services or jobs. `mesos deploy FILE` creates them.\n",
            );
        }
        print_text(&table(["NAME", "KIND", "STATE"], &rows))
    }
}
