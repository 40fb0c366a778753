//! Serves the requests of clients.

use std::collections::BTreeSet;

use model::values::HIDDEN;
use scheduler_core::access::Rights;

use super::admission::check_user;
use super::batch::{Batch, TaskName};
use super::{Answer, BatchRequest, Host, Refusal, Reply, Request, last_part};
use crate::Needs;
use crate::api::{BatchId, BatchStatus, Cancellation, Collected, CommandStatus, State};

/// The reason of a command that a user has cancelled by itself.
const CANCELLED: &str = "Cancelled by a user";

impl Host {
    pub(super) fn serve(&mut self, request: Request, rights: &Rights) -> Answer {
        let (id, request) = match request {
            Request::List(names) => return Ok(self.list(&names, rights)),
            Request::Uncollected(agents) => return Ok(self.uncollected(&agents, rights)),
            Request::Submit(submission) => {
                let id = submission.id;
                self.submit(*submission, rights)?;
                return self.settled_status(id, rights);
            }
            Request::Batch(id, request) => (id, request),
        };
        let visible = self
            .batches
            .get(&id)
            .filter(|it| rights.may_view(&it.header.name));
        let batch = visible.ok_or(Refusal::Unknown)?;
        if request.is_change() && !rights.may_change(&batch.header.name) {
            let name = &batch.header.name;
            return Err(Refusal::Forbidden(format!(
                "You may look at '{name}', but are not authorized to change it"
            )));
        }
        match request {
            BatchRequest::Status => {}
            BatchRequest::Commands { from, limit, state } => {
                let mut commands = self.commands(batch, from, limit, state);
                hide_commands(&mut commands, batch, rights);
                return Ok(Reply::Commands(commands));
            }
            BatchRequest::Results(after) => {
                let mut results = self.results(batch, after);
                hide_commands(&mut results.commands, batch, rights);
                results.batch = visible_status(results.batch, rights);
                return Ok(Reply::Results(Box::new(results)));
            }
            BatchRequest::Cancel(which) => self.cancel(id, which)?,
            BatchRequest::Retry { needs, command } => {
                let user = batch.commands.settings().user.as_deref();
                check_user(user.filter(|_| batch.header.is_confined), rights)?;
                self.retry(id, needs, command)?;
            }
            BatchRequest::Collected(report) => self.collected(id, &report)?,
            BatchRequest::Remove => {
                self.remove(id);
                return Ok(Reply::Removed);
            }
        }
        self.settled_status(id, rights)
    }

    fn settled_status(&mut self, id: BatchId, rights: &Rights) -> Answer {
        self.settle_batches();
        let batch = self.batches.get(&id).ok_or(Refusal::Unknown)?;
        Ok(Reply::Batch(Box::new(visible_status(
            self.status(batch),
            rights,
        ))))
    }

    fn list(&self, names: &[String], rights: &Rights) -> Reply {
        let mut found: Vec<&Batch> = if names.is_empty() {
            self.batches.values().collect()
        } else {
            let ids: BTreeSet<_> = names.iter().flat_map(|it| self.called(it)).collect();
            ids.iter().filter_map(|it| self.batches.get(it)).collect()
        };
        found.retain(|it| rights.may_view(&it.header.name));
        found.sort_by_key(|it| it.header.created);
        Reply::Batches(
            found
                .into_iter()
                .map(|batch| visible_status(self.status(batch), rights))
                .collect(),
        )
    }

    fn uncollected(&self, agents: &[String], rights: &Rights) -> Reply {
        let is_there = |batch: &Batch| {
            let mut counts = batch.results.by_agent.iter();
            counts.any(|(id, count)| {
                *count > 0
                    && agents
                        .iter()
                        .any(|asked| asked == self.agents.present_id(id))
            })
        };
        let found = (self.batches.values()).filter(|it| {
            !it.header.is_collected && is_there(it) && rights.may_view(&it.header.name)
        });
        Reply::Batches(
            found
                .map(|batch| visible_status(self.status(batch), rights))
                .collect(),
        )
    }

    /// Iterates over the batches that have this ID, or this name with or without their groups.
    fn called(&self, text: &str) -> impl Iterator<Item = BatchId> {
        let namesakes = self.names.get(last_part(text)).into_iter().flatten();
        let named = namesakes.filter(move |(name, _)| {
            let groups = name.as_str().strip_suffix(text);
            groups.is_some_and(|it| it.is_empty() || it.ends_with('/'))
        });
        named.map(|it| *it.1).chain(text.parse().ok())
    }

    fn cancel(&mut self, id: BatchId, which: Cancellation) -> Result<(), Refusal> {
        let batch = self.edit(id).ok_or(Refusal::Unknown)?;
        match which {
            Cancellation::All => batch.cancel(true),
            Cancellation::Waiting => batch.cancel(false),
            Cancellation::One(number) if (1..=batch.commands.count()).contains(&number) => {
                if batch.task_of(number - 1).is_some() {
                    return Err(Refusal::Conflict(format!(
                        "Command {number} has just started. `mesos kill` ends a running one"
                    )));
                }
                batch.commands.fail(number - 1, CANCELLED);
            }
            Cancellation::One(number) => return Err(no_command(batch, number)),
        }
        Ok(())
    }

    fn retry(
        &mut self,
        id: BatchId,
        needs: Option<Needs>,
        command: Option<usize>,
    ) -> Result<(), Refusal> {
        let batch = self.batches.get(&id).ok_or(Refusal::Unknown)?;
        needs
            .iter()
            .try_for_each(|it| self.check_needs(&batch.pool, it))?;
        let chosen = match command {
            Some(number) => one_to_retry(batch, number)?,
            None => self.all_to_retry(batch)?,
        };
        let now = self.now;
        self.edit(id)
            .ok_or(Refusal::Unknown)?
            .retry(&chosen, needs, now);
        Ok(())
    }

    /// Returns the indexes of the commands that have failed or are lost.
    fn all_to_retry(&self, batch: &Batch) -> Result<BTreeSet<usize>, Refusal> {
        if self.counts(batch).done == batch.commands.count() {
            let name = &batch.header.name;
            return Err(Refusal::Conflict(format!(
                "All commands of '{name}' are done, so none runs again. `mesos trigger {name}:NUMBER` repeats one all the same"
            )));
        }
        let is_undone =
            |index: &usize| matches!(self.state_of(batch, *index), State::Failed | State::Lost);
        Ok((0..batch.commands.count()).filter(is_undone).collect())
    }

    fn collected(&mut self, id: BatchId, report: &Collected) -> Result<(), Refusal> {
        let batch = self.edit(id).ok_or(Refusal::Unknown)?;
        batch.header.is_collected = report.is_complete && batch.header.ended.is_some();
        for task in report.missing.iter().filter_map(|it| TaskName::parse(it)) {
            // A later task may have made the result again.
            if let Some(index) = batch.commands.index(task.command)
                && (batch.commands.jobs().get(index))
                    .is_some_and(|it| task.batch == id && it.last_launch == task.launch)
            {
                batch.lose_result(index);
            }
        }
        Ok(())
    }
}

/// Hides the command of a batch from those who may only look, since it can hold a password.
fn visible_status(mut status: BatchStatus, rights: &Rights) -> BatchStatus {
    if !rights.may_read_values(&status.name) {
        HIDDEN.clone_into(&mut status.command);
    }
    status
}

/// Does the same for single commands, and for their lines of the list.
fn hide_commands(commands: &mut [CommandStatus], batch: &Batch, rights: &Rights) {
    if rights.may_read_values(&batch.header.name) {
        return;
    }
    for command in commands {
        HIDDEN.clone_into(&mut command.command);
        command.input = None;
    }
}

/// Returns the index of a command, unless that has no result yet. So a repeated request changes nothing.
fn one_to_retry(batch: &Batch, number: usize) -> Result<BTreeSet<usize>, Refusal> {
    let index = number.wrapping_sub(1);
    let job = batch
        .commands
        .jobs()
        .get(index)
        .ok_or_else(|| no_command(batch, number))?;
    // A retry ends the stop, which would start the other commands too.
    if let Some(stop) = batch.header.stop.filter(|_| batch.commands.count() > 1) {
        let name = &batch.header.name;
        return Err(Refusal::Invalid(format!(
            "'{name}' starts no commands, since {stop}. `mesos trigger {name}` continues it"
        )));
    }
    Ok(job.result.iter().map(|_| index).collect())
}

fn no_command(batch: &Batch, number: usize) -> Refusal {
    Refusal::Invalid(format!("'{}' has no command {number}", batch.header.name))
}
