//! `mesos logs`.

mod batch;
mod collection;
mod file;
mod follow;
mod former_batch;
mod hosted;
mod order;
mod output;
mod results;
mod timed;

use std::error::Error;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use client::cluster::Cluster;
use extensions::output::Stream;
use extensions::task_names::{TaskName, shown};
use futures_util::future::{join_all, try_join_all};
use messages::v1::Task;
use messages::v1::master::response::GetTasks;
use scheduler_core::spec::units::parse_duration;

use self::collection::Collection;
use self::file::SandboxFile;
use self::order::Order;
use self::output::{Closed, Output};
use self::timed::TimedOutput;
use crate::commands::batch_log;
use crate::find::{self, TaskArguments};
use crate::meaning::{self, Meaning};
use crate::output::note;
use crate::scheduler::by_name::Named;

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
    /// Prints only the output of this last span of time, such as 10m.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, conflicts_with_all = ["file", "lines", "output"])]
    since: Option<Duration>,
    /// Begins each line with the time at which it was written, in UTC.
    #[arg(short, long, conflicts_with_all = ["file", "output"])]
    timestamps: bool,
    /// Finds the task, by its name or number, in this log of `mesos run`.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["previous", "framework"])]
    log: Option<PathBuf>,
    #[command(flatten)]
    collection: Collection,
    /// Whether the tasks are the commands of a whole batch.
    #[arg(skip)]
    is_of_batch: bool,
    #[arg(skip)]
    order: Rc<Order>,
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
            since: None,
            timestamps: false,
            log: None,
            collection: Collection::default(),
            is_of_batch: false,
            order: Rc::default(),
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
        let (batch, named) = match meaning::resolve(cluster, &self.task).await? {
            Meaning::Hosted(target) => return hosted::print(self, cluster, *target).await,
            Meaning::Batch(batch, named) => (Some(*batch), named),
            Meaning::Tasks(named) => (None, named),
        };
        if self.collection.is_wanted() {
            return former_batch::collect(&self.collection, cluster, &self.task.task).await;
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

    /// Prints the tasks of a batch in the order of their commands. Returns the number of those that can't be read.
    async fn print_commands(
        &self,
        cluster: &Cluster,
        mut tasks: Vec<Task>,
        is_marked: bool,
    ) -> Result<usize, Closed> {
        sort_commands(&mut tasks);
        let mut unreadable = 0;
        for task in &tasks {
            unreadable += usize::from(
                !self
                    .print_or_note(cluster, task, is_marked, self.lines)
                    .await?,
            );
        }
        Ok(unreadable)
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
        let mark = is_marked.then(|| shown(task).into_owned());
        let to = |stream| Output::new(stream, mark.clone(), self.timestamps);
        let file = |name| SandboxFile {
            task,
            name,
            is_rotated: self.file.is_none(),
            lines,
            follow: self.follow,
        };
        if let Some(name) = &self.file {
            let mut output = to(Stream::Stdout);
            return file(name)
                .print(cluster, &mut output)
                .await
                .and(output.finish());
        }
        let mut outputs = if self.stderr {
            vec![(Stream::Stderr, to(Stream::Stdout))]
        } else if TaskName::of(task).is_none() && !self.is_of_batch {
            vec![(Stream::Stdout, to(Stream::Stdout))]
        } else {
            Stream::BOTH.map(|stream| (stream, to(stream))).into()
        };
        let timed = TimedOutput {
            task,
            lines,
            since: self.since,
            follow: self.follow,
            order: &self.order,
        };
        let printed = async {
            if timed.print(cluster, &mut outputs).await? {
                return Ok(());
            } else if self.since.is_some() {
                note(&format!(
                    "{} has no times, so --since has no effect.",
                    shown(task)
                ));
            }
            let files = (outputs.iter_mut())
                .map(async |(stream, output)| file(stream.file()).print(cluster, output).await);
            if self.follow {
                return try_join_all(files).await.map(drop);
            }
            for printing in files {
                printing.await?;
            }
            Ok(())
        };
        let printed = printed.await;
        printed.and(
            outputs
                .iter_mut()
                .try_for_each(|(_, output)| output.finish()),
        )
    }
}

/// Sorts the tasks of a batch by the numbers at the ends of their names.
fn sort_commands(tasks: &mut [Task]) {
    tasks.sort_by(|a, b| (a.name.len(), &a.name).cmp(&(b.name.len(), &b.name)));
}
