//! `mesos logs`.

mod batch;
mod collection;
mod file;
mod follow;
mod hosted;
mod output;
mod results;

use std::error::Error;
use std::path::PathBuf;

use clap::Args;
use client::cluster::Cluster;
use futures_util::future::{join_all, try_join};
use messages::v1::Task;
use messages::v1::master::response::GetTasks;
use task_names::{TaskName, shown};

use self::collection::Collection;
use self::file::SandboxFile;
use self::output::{Closed, Output, Stream};
use crate::batches::{self, precedence};
use crate::commands::batch_log;
use crate::find::{self, TaskArguments};
use crate::output::note;
use crate::scheduler::by_name::{self, Named};

/// Maximum number of tasks whose output is merged.
const MAX_MERGED: usize = 100;

const MISSING_OUTPUT: &str = "The output of some instances is missing.";

/// Prints the output of a task.
#[derive(Debug, Clone, Args)]
#[command(
    after_help = "The standard error of a service, job or batch is passed on as standard error. For a detached batch, --output and \
    --follow fail if a command has failed or a result is missing."
)]
pub(crate) struct Logs {
    #[command(flatten)]
    pub(super) task: TaskArguments,
    /// Keeps printing new output until the task, run or batch ends. Follows a service through its restarts.
    #[arg(short, long)]
    follow: bool,
    /// Prints the instance of a service that has ended last, or the task before the latest one.
    #[arg(short, long, conflicts_with = "follow")]
    previous: bool,
    /// Prints only the standard error, as standard output.
    #[arg(long, conflicts_with = "file")]
    stderr: bool,
    /// Prints another file of the sandbox.
    #[arg(long)]
    file: Option<String>,
    /// Prints only this many lines from the end of each file.
    #[arg(short = 'n', long, alias = "tail")]
    lines: Option<usize>,
    /// Finds the task, by its name or number, in this log of `mesos run`.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["previous", "framework"])]
    log: Option<PathBuf>,
    #[command(flatten)]
    collection: Collection,
    /// Whether the tasks are the commands of a whole batch.
    #[arg(skip)]
    is_of_batch: bool,
}

impl Logs {
    /// Creates the arguments that print one file.
    pub(crate) fn of_file(task: TaskArguments, file: String, follow: bool) -> Self {
        Self {
            task,
            follow,
            previous: false,
            stderr: false,
            file: Some(file),
            lines: None,
            log: None,
            collection: Collection::default(),
            is_of_batch: false,
        }
    }

    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        match self.print_named(cluster).await {
            Err(error) if error.is::<Closed>() => Ok(()),
            result => result,
        }
    }

    async fn print_named(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if let Some(log) = &self.log {
            let (_, task) = batch_log::find(log, &self.task.task)?;
            return self.print(cluster, &task, false, self.lines).await;
        }
        let named = by_name::resolve(cluster, &self.task).await?;
        if let Some(target) = precedence::meant(cluster, &self.task, &named).await? {
            return hosted::print(self, cluster, target).await;
        }
        let batch = batches::meant(cluster, &self.task, &named).await?;
        if self.collection.is_wanted() {
            return self
                .collection
                .run_former(cluster, batch, self.follow)
                .await;
        } else if let Some(batch) = batch.filter(|_| !self.previous) {
            return batch::print(self, cluster, batch).await;
        }
        let mut selected = match named {
            Named::Workloads(selected) => selected,
            Named::Other(tasks) => {
                let task = self.find_task(cluster, tasks).await?;
                return self.print(cluster, &task, false, self.lines).await;
            }
        };
        if self.previous && selected.previous().is_err() {
            (selected.add_forgotten(cluster, cluster.tasks().await?)).await?;
        }
        let count = selected.present().map_or(0, |it| it.len());
        if count > MAX_MERGED && !self.previous {
            note(&format!("Showing {MAX_MERGED} of {count} instances."));
        }
        let tasks = match (self.follow, self.previous) {
            (true, _) => return follow::follow(self, cluster, selected).await,
            (_, true) => selected.previous()?,
            _ => selected.present()?,
        };
        if let [task] = tasks[..] {
            return self.print(cluster, task, false, self.lines).await;
        }
        let tasks = tasks.into_iter().take(MAX_MERGED);
        let results = join_all(tasks.map(|it| self.print_or_note(cluster, it, true, self.lines)));
        let results: Result<Vec<_>, _> = results.await.into_iter().collect();
        match results?.contains(&false) {
            true => Err(MISSING_OUTPUT.into()),
            false => Ok(()),
        }
    }

    /// Finds a task by its ID or its own name. With `--previous`, finds its predecessor.
    async fn find_task(&self, cluster: &Cluster, tasks: GetTasks) -> Result<Task, Box<dyn Error>> {
        if !self.previous {
            return self.task.find_among(cluster, tasks).await;
        }
        let latest = self.task.find_among(cluster, tasks.clone()).await?;
        let none = || format!("The master knows no earlier task of '{}'.", shown(&latest));
        Ok(find::predecessor(&tasks, &latest).ok_or_else(none)?.clone())
    }

    /// Prints one of several tasks. Returns whether that has worked, and says why not.
    async fn print_or_note(
        &self,
        cluster: &Cluster,
        task: &Task,
        is_marked: bool,
        lines: Option<usize>,
    ) -> Result<bool, Closed> {
        match self.print(cluster, task, is_marked, lines).await {
            Ok(()) => Ok(true),
            Err(error) if error.is::<Closed>() => Err(Closed),
            Err(error) => {
                note(&format!("{}: {error}", shown(task)));
                Ok(false)
            }
        }
    }

    async fn print(
        &self,
        cluster: &Cluster,
        task: &Task,
        is_marked: bool,
        lines: Option<usize>,
    ) -> Result<(), Box<dyn Error>> {
        let print = async |name: &str, stream: Stream| {
            let file = SandboxFile {
                task,
                name,
                is_rotated: self.file.is_none(),
                lines,
                follow: self.follow,
            };
            let mark = is_marked.then(|| shown(task).into_owned());
            file.print(cluster, Output::new(stream, mark)).await
        };
        match (&self.file, self.stderr) {
            (Some(file), _) => print(file, Stream::Stdout).await,
            (None, true) => print("stderr", Stream::Stdout).await,
            _ if TaskName::of(task).is_none() && !self.is_of_batch => {
                print("stdout", Stream::Stdout).await
            }
            _ if self.follow => {
                let (output, errors) = (
                    print("stdout", Stream::Stdout),
                    print("stderr", Stream::Stderr),
                );
                try_join(output, errors).await.map(drop)
            }
            _ => {
                print("stdout", Stream::Stdout).await?;
                print("stderr", Stream::Stderr).await
            }
        }
    }
}
