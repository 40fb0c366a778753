//! `mesos logs --output`: copies the output and the results of a detached batch to a folder.

use std::error::Error;
use std::path::PathBuf;

use clap::Args;
use run::collect::{Folder, Pattern};
use scheduler_batch::api::{Collected, State};
use tokio::sync::mpsc::unbounded_channel;

use super::results::{ResultReader, conclude};
use crate::batches::hosted::Hosted;
use crate::output::{note, some_of};

pub(super) const NEEDS_BATCH: &str = "--output needs the name of a detached batch. `mesos status` lists them. For another batch, give it to `mesos run`";

/// The flags that copy a batch's output to a folder.
#[derive(Debug, Clone, Default, Args)]
pub(super) struct Collection {
    /// Copies the output and the results of a detached batch to this folder, with a table of its commands in
    /// commands.tsv. Skips what is there already.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["previous", "stderr", "file", "lines", "log"])]
    output: Option<PathBuf>,
    /// Copies this file or folder of each command, besides those that `mesos run --collect` has named.
    #[arg(long, value_name = "PATH", requires = "output")]
    collect: Vec<Pattern>,
    /// Gives the numbers in --output leading zeros.
    #[arg(long, alias = "keep_order", requires = "output")]
    keep_order: bool,
}

impl Collection {
    pub(super) const fn is_wanted(&self) -> bool {
        self.output.is_some()
    }

    /// Opens the folder for a batch with these values of `mesos run --collect`, and this number of commands.
    pub(super) fn open(
        &self,
        collect: &[String],
        commands: usize,
    ) -> Result<Folder, Box<dyn Error>> {
        let mut patterns = self.collect.clone();
        for text in collect {
            patterns.push(text.parse()?);
        }
        let mut folder = Folder::open(self.output.clone().ok_or(NEEDS_BATCH)?, patterns)?;
        if self.keep_order {
            folder.keep_order(commands);
        }
        Ok(folder)
    }

    pub(super) async fn run(&self, batch: Hosted<'_>, follow: bool) -> Result<(), Box<dyn Error>> {
        let folder = self.open(&batch.status.collect, batch.status.counts.total())?;
        let first = batch.command(1).await?.name;
        let name = first.rsplit_once('-').unwrap_or_default().0;
        folder.claim(&name.replace('/', "_"), batch.status.id)?;
        let cluster = batch.scheduler().cluster;
        let mut reader = ResultReader::new(batch, follow);
        let (sender, receiver) = unbounded_channel();
        let read = async {
            let sender = sender;
            while let Some(results) = reader.next().await? {
                // A lost command has no sandbox to wait for. Nor has one that was cancelled while it waited.
                let kept = results.iter().filter(|it| {
                    it.state == State::Done || (it.state == State::Failed && it.run.is_some())
                });
                kept.for_each(|it| drop(sender.send(it.record())));
            }
            Ok::<_, Box<dyn Error>>(())
        };
        let (read, gaps) = tokio::join!(read, folder.fetch_each(receiver, cluster));
        read?;
        let mut batch = reader.batch;
        let mut collected = Collected::default();
        let (mut lost, mut unreadable, mut empty) = (0, 0, Vec::new());
        let mut table = folder.table(name)?;
        batch
            .each_command(|mut command| {
                match (command.state, gaps.get(&command.name)) {
                    (State::Lost, _) => lost += usize::from(!folder.has(&command.record())),
                    (State::Done, Some(gap)) if gap.is_lost => {
                        lost += 1;
                        command.state = State::Lost;
                        collected.missing.extend(gap.task.clone());
                    }
                    (State::Done | State::Failed, Some(gap)) if !gap.is_lost => unreadable += 1,
                    (State::Done, None) if folder.has_empty_results(&command.name) => {
                        empty.push(command.name.clone());
                    }
                    _ => {}
                }
                Ok(table.add(&command)?)
            })
            .await?;
        table.finish()?;
        collected.is_complete = batch.status.is_over() && lost + unreadable + empty.len() == 0;
        if let Err(error) = batch.report(&collected).await {
            note(&format!(
                "warning: the scheduler doesn't know of this collection: {error}"
            ));
        }
        conclude(&batch, lost, unreadable)?;
        if empty.is_empty() {
            return Ok(());
        }
        Err(format!(
            "--collect has found nothing of {}. To try another path, give --collect and a new folder.",
            some_of(&empty)
        )
        .into())
    }
}
