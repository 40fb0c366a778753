//! Prints the output of a hosted batch, or of one of its commands.

use std::collections::HashSet;
use std::error::Error;

use client::cluster::Cluster;
use messages::v1::{Task, TaskState};
use scheduler_batch::api::{CommandStatus, State};
use tokio::time::sleep;

use super::collection::NEEDS_BATCH;
use super::results::{POLL_INTERVAL, ResultReader, conclude};
use super::{Logs, MAX_MERGED};
use crate::batches::hosted::Hosted;
use crate::batches::target::Target;
use crate::find::{self, is_active};
use crate::outage::Outage;
use crate::output::hosted::command_headline;
use crate::output::note;

pub(super) async fn print(
    logs: &Logs,
    cluster: &Cluster,
    target: Target<'_>,
) -> Result<(), Box<dyn Error>> {
    let of_batch = Logs {
        is_of_batch: true,
        ..logs.clone()
    };
    match &target.command {
        None if logs.collection.is_wanted() => logs.collection.run(target.batch, logs.follow).await,
        Some(_) if logs.collection.is_wanted() => Err(NEEDS_BATCH.into()),
        _ if logs.previous => print_previous(logs, cluster, &target).await,
        Some(command) if logs.follow => {
            let last = follow_command(logs, cluster, &target.batch, command.number).await?;
            match last.state {
                State::Done => Ok(()),
                _ => Err(not_done(&target.batch, &last).into()),
            }
        }
        Some(command) if command.state == State::Lost => {
            Err(not_done(&target.batch, command).into())
        }
        Some(_) => {
            logs.print(cluster, &target.task().await?, false, logs.lines)
                .await
        }
        None if logs.follow && target.batch.status.counts.total() == 1 => {
            let mut batch = target.batch;
            follow_command(&of_batch, cluster, &batch, 1).await?;
            batch.refresh().await?;
            conclude(&batch, batch.status.counts.lost, 0)
        }
        None if logs.follow => follow_batch(&of_batch, cluster, target.batch).await,
        None => print_batch(&of_batch, cluster, target.batch).await,
    }
}

fn not_done(batch: &Hosted<'_>, command: &CommandStatus) -> String {
    let effect = if command.state == State::Lost {
        "makes lost results again"
    } else {
        "runs the commands that are not done"
    };
    format!(
        "{}\n`mesos trigger {}` {effect}.",
        command_headline(&batch.status, command),
        batch.quoted_name()
    )
}

/// Prints the attempt before a command's latest.
async fn print_previous(
    logs: &Logs,
    cluster: &Cluster,
    target: &Target<'_>,
) -> Result<(), Box<dyn Error>> {
    let (latest, mut tasks) = (target.task().await?, cluster.tasks().await?);
    tasks.completed_tasks.retain(|it| target.owns(it));
    let none = || format!("The master knows no earlier task of '{}'.", latest.name);
    logs.print(
        cluster,
        find::predecessor(&tasks, &latest).ok_or_else(none)?,
        false,
        logs.lines,
    )
    .await
}

/// Prints each attempt of a command while it runs, and returns the command once it has ended.
async fn follow_command(
    logs: &Logs,
    cluster: &Cluster,
    batch: &Hosted<'_>,
    number: usize,
) -> Result<CommandStatus, Box<dyn Error>> {
    let (mut printed, mut outage) = (HashSet::new(), Outage::default());
    loop {
        let poll = async {
            let command = batch.command(number).await?;
            let is_new = command
                .run
                .as_ref()
                .is_some_and(|it| !printed.contains(&it.task));
            let has_output = is_new && !matches!(command.state, State::Waiting | State::Lost);
            let task = if has_output {
                batch.task_of(&command).await?
            } else {
                None
            };
            Ok::<_, Box<dyn Error>>((command, task))
        };
        match poll.await {
            Ok((command, task)) => {
                outage = Outage::default();
                if let Some(task) =
                    task.filter(|it| it.state() == TaskState::TaskRunning || !is_active(it))
                {
                    printed.insert(task.task_id.value.clone());
                    // A further attempt may follow one whose output can't be read.
                    if !logs
                        .print_or_note(cluster, &task, false, logs.lines)
                        .await?
                    {
                        let command = batch.command(number).await?;
                        if command.state == State::Done
                            && command.run.is_some_and(|it| it.task == task.task_id.value)
                        {
                            return Err("The command is done, but its output is missing.".into());
                        }
                    }
                }
                if !matches!(command.state, State::Waiting | State::Running) {
                    return Ok(command);
                }
            }
            Err(error) => outage.tolerate(error)?,
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Prints the output of each command when it has ended.
async fn follow_batch(
    logs: &Logs,
    cluster: &Cluster,
    batch: Hosted<'_>,
) -> Result<(), Box<dyn Error>> {
    let (mut reader, mut unreadable) = (ResultReader::new(batch, true), 0);
    while let Some(results) = reader.next().await? {
        unreadable += logs
            .print_commands(cluster, readable_tasks(&results).collect(), true)
            .await?;
    }
    conclude(&reader.batch, reader.batch.status.counts.lost, unreadable)
}

/// Prints the output of the running commands, of the latest results, and of those that were cancelled while they ran.
async fn print_batch(
    logs: &Logs,
    cluster: &Cluster,
    batch: Hosted<'_>,
) -> Result<(), Box<dyn Error>> {
    let (mut reader, mut tasks) = (ResultReader::new(batch, false), Vec::new());
    while let Some(results) = reader.next().await? {
        tasks.extend(readable_tasks(&results));
        tasks.drain(..tasks.len().saturating_sub(MAX_MERGED));
    }
    let (batch, mut running) = (reader.batch, cluster.tasks().await?.tasks);
    if batch.status.counts.cancelled > 0 {
        let add_cancelled = |command: CommandStatus| {
            tasks.extend(command.task().filter(|_| command.state == State::Cancelled));
            tasks.drain(..tasks.len().saturating_sub(MAX_MERGED));
            Ok(())
        };
        batch.each_command(add_cancelled).await?;
    }
    running.retain(|it| {
        batch.owns(it)
            && it.state() == TaskState::TaskRunning
            && tasks.iter().all(|ended| ended.task_id != it.task_id)
    });
    tasks.extend(running);
    tasks.drain(..tasks.len().saturating_sub(MAX_MERGED));
    let counts = batch.status.counts;
    let count = counts.done + counts.failed + counts.running;
    if count > MAX_MERGED {
        note(&format!(
            "Showing the last {MAX_MERGED} of {count} commands. --follow has no such limit."
        ));
    }
    logs.print_commands(cluster, tasks, counts.total() > 1)
        .await?;
    note(&batch.headline());
    Ok(())
}

fn readable_tasks(results: &[CommandStatus]) -> impl Iterator<Item = Task> {
    results
        .iter()
        .filter(|it| it.state != State::Lost)
        .filter_map(CommandStatus::task)
}
