//! The answers about batches and their commands.

use std::cmp::Reverse;
use std::time::Duration;

use model::claims::{ClaimState, within};
use scheduler_core::Timestamp;

use super::admission::check_disk;
use super::batch::Batch;
use super::pool::{Connection, Pool};
use super::{Host, Refusal};
use crate::api::{
    BatchId, BatchStatus, CommandStatus, Counts, Cursor, MAX_PAGE, Results, State, Wait,
};
use crate::batch_log::LastRun;
use crate::definition::Settings;

/// Maximum number of characters of a command in an answer.
const MAX_COMMAND_CHARS: usize = 1_000;

impl Host {
    pub(super) fn status(&self, batch: &Batch) -> BatchStatus {
        let (header, settings, counts) =
            (&batch.header, batch.commands.settings(), self.counts(batch));
        let state = match header.ended {
            None if counts.running > 0 => State::Running,
            None => State::Waiting,
            Some(_) if counts.failed > 0 => State::Failed,
            Some(_) if counts.lost > 0 => State::Lost,
            Some(_) if counts.cancelled > 0 => State::Cancelled,
            Some(_) => State::Done,
        };
        let framework = self
            .pools
            .get(&batch.pool)
            .and_then(|it| it.framework.as_ref());
        BatchStatus {
            id: batch.id,
            name: header.name.clone(),
            owner: header.owner.clone(),
            command: batch.title.clone(),
            resources: header.needs.clone(),
            state,
            counts,
            exit_code: exit_code(batch, 0).filter(|_| counts.total() == 1),
            wait: (counts.waiting > 0).then(|| self.wait(batch)).flatten(),
            stop: header
                .stop
                .filter(|_| counts.cancelled + counts.running > 0),
            preemptions: batch.commands.preemptions().cloned(),
            created: header.created,
            ended: header.ended,
            expires: batch.expiry.map(Timestamp::from),
            collect: settings.collect.clone(),
            workdir: settings.workdir.clone(),
            is_collected: header.is_collected,
            framework: framework.map(ToString::to_string),
        }
    }

    pub(super) fn counts(&self, batch: &Batch) -> Counts {
        let progress = batch.commands.counts(&batch.tasks).progress();
        let away = batch
            .results
            .by_agent
            .iter()
            .filter(|it| self.agents.is_away(it.0));
        let lost = if batch.header.is_collected {
            0
        } else {
            away.map(|it| it.1).sum::<usize>() + batch.results.removed.len()
        };
        let cancelled = if batch.header.stop.is_some() {
            progress.waiting
        } else {
            0
        };
        Counts {
            done: progress.done.saturating_sub(lost),
            running: progress.running,
            waiting: progress.waiting - cancelled,
            failed: progress.failed,
            cancelled,
            lost,
        }
    }

    fn wait(&self, batch: &Batch) -> Option<Wait> {
        let pool = self.pools.get(&batch.pool)?;
        match &pool.connection {
            _ if batch.lacks_variables() => return Some(Wait::VariablesLost),
            Connection::Closed(_, wait) => return Some(wait.clone()),
            Connection::Subscribing => return Some(Wait::NoMaster),
            Connection::Subscribed if self.surveys.is_active() => return Some(Wait::Recovering),
            Connection::Subscribed => {}
        }
        match check_disk(self.teams.as_deref(), &batch.pool) {
            Ok(()) => {}
            Err(Refusal::LimitsUnknown) => return Some(Wait::NoMaster),
            Err(refusal) => return Some(Wait::for_limit(refusal.to_string())),
        }
        batch.commands.wait(&batch.tasks).or_else(|| {
            let place = batch.queued.as_ref()?;
            let next = pool.queue.first_of(&place.line.class);
            let ahead = next.filter(|next| batch.tasks.is_empty() && *next != batch.id);
            let mut claim = pool.report.claims.get(&place.line.class).cloned();
            if let Some(claim) = claim.as_mut().filter(|_| batch.tasks.is_empty())
                && let Some(colleague) = self.colleague(pool, batch, ahead)
            {
                // The master speaks of the team as a whole.
                match claim.state {
                    ClaimState::NoRoom => claim.message = colleague,
                    ClaimState::OverQuota => claim.message += &format!("; {colleague}"),
                    _ => {}
                }
            }
            Some(Wait::Room {
                is_queued: ahead.is_some(),
                claim,
            })
        })
    }

    /// Says which batch of its pool a batch waits for: the one `ahead` in the queue, or else the one whose command
    /// makes room soonest.
    fn colleague(&self, pool: &Pool, batch: &Batch, ahead: Option<BatchId>) -> Option<String> {
        let name = |other: &Batch| match &other.header.owner {
            owner if *owner == batch.header.owner => format!("'{}'", other.header.name),
            Some(owner) if batch.header.is_confined => {
                format!("'{}' by {owner}", other.header.name)
            }
            _ => "another user's batch".to_owned(),
        };
        if let Some(ahead) = ahead {
            return Some(format!("{} is next", name(self.batches.get(&ahead)?)));
        }
        let needs = batch.header.needs.resources().quantities();
        let end = |other: &Batch| {
            let first = other.tasks.iter().map(|(_, task)| task.launched).min()?;
            let is_enough = other.header.needs.resources().quantities().contains(&needs);
            is_enough.then_some(first.saturating_add(other.commands.max_task_time()?))
        };
        let running = pool.running.iter().filter_map(|id| self.batches.get(id));
        let other = running.min_by_key(|other| {
            (
                end(other).unwrap_or(Duration::MAX),
                Reverse(other.tasks.len()),
            )
        })?;
        let outlook = end(other).map_or_else(
            || "none is preempted within a team".to_owned(),
            |end| {
                format!(
                    "one reaches its --timeout {}",
                    within(end.saturating_sub(self.now))
                )
            },
        );
        Some(format!(
            "it is next when commands of {} end ({outlook})",
            name(other)
        ))
    }

    pub(super) fn state_of(&self, batch: &Batch, index: usize) -> State {
        let result = batch
            .commands
            .jobs()
            .get(index)
            .and_then(|it| it.result.as_ref());
        let is_away = || {
            batch
                .sandbox_of(index)
                .is_some_and(|it| self.agents.is_away(&it.0))
        };
        match result.map(|it| it.finished) {
            Some(true) if batch.header.is_collected => State::Done,
            Some(true) if batch.results.removed.contains(&index) || is_away() => State::Lost,
            Some(true) => State::Done,
            Some(false) => State::Failed,
            None if batch.task_of(index).is_some() => State::Running,
            None if batch.header.stop.is_some() => State::Cancelled,
            None => State::Waiting,
        }
    }

    pub(super) fn commands(
        &self,
        batch: &Batch,
        from: usize,
        limit: usize,
        state: Option<State>,
    ) -> Vec<CommandStatus> {
        let indexes = from.saturating_sub(1)..batch.commands.count();
        let wanted =
            indexes.filter(|index| state.is_none_or(|it| self.state_of(batch, *index) == it));
        wanted
            .take(limit.min(MAX_PAGE))
            .filter_map(|it| self.command(batch, it))
            .collect()
    }

    pub(super) fn results(&self, batch: &Batch, after: Cursor) -> Results {
        let (all, order) = (&batch.results.order, batch.results.generation);
        let start = if after.order == order {
            after.position.min(all.len())
        } else {
            0
        };
        let position = all.len().min(start + MAX_PAGE);
        let page = all.get(start..position).unwrap_or_default().iter();
        let commands = page.filter_map(|it| self.command(batch, *it));
        Results {
            // An adopted task may have started a failed command again.
            commands: commands
                .filter(|it| matches!(it.state, State::Done | State::Failed | State::Lost))
                .collect(),
            cursor: Cursor { order, position },
            has_more: position < all.len(),
            batch: self.status(batch),
        }
    }

    fn command(&self, batch: &Batch, index: usize) -> Option<CommandStatus> {
        let job = batch.commands.jobs().get(index)?;
        let (mut host, mut run) = (job.host.clone(), job.run.as_deref().cloned());
        if let Some((id, task)) = batch.task_of(index) {
            let framework = self
                .pools
                .get(&batch.pool)
                .and_then(|it| it.framework.as_ref());
            let (start, now) = (Timestamp::from(task.launched), Timestamp::from(self.now));
            host = Some(task.host);
            run = Some(LastRun {
                task: id,
                framework: framework.map(ToString::to_string).unwrap_or_default(),
                agent: task.agent,
                executor: None,
                start_millis: start.0,
                millis: now.0.saturating_sub(start.0),
            });
        }
        Some(CommandStatus {
            number: index + 1,
            name: batch.commands.name(index),
            input: job.input.clone(),
            command: shown(batch.commands.settings(), &job.command),
            state: self.state_of(batch, index),
            exit_code: exit_code(batch, index),
            reason: (job.result.as_ref().filter(|it| !it.finished)).map(|it| it.message.clone()),
            host,
            attempts: job.attempts(),
            repeats: job.free_repeats(),
            run: run.map(|it| LastRun {
                task: batch.task_id(&it.task),
                agent: self.agents.present_id(&it.agent).to_owned(),
                ..it
            }),
        })
    }
}

fn exit_code(batch: &Batch, index: usize) -> Option<u8> {
    batch
        .commands
        .jobs()
        .get(index)?
        .result
        .as_ref()?
        .exit_code()
}

/// Returns a command as its user knows it.
pub(super) fn shown(settings: &Settings, command: &str) -> String {
    let whole = match &settings.script {
        // A script that finds its input in a variable has no arguments to show.
        Some(script) if command.starts_with(crate::template::INPUT_VARIABLE) => {
            format!("{command}{}", script.name)
        }
        Some(script) => format!("{} {command}", script.name),
        None => command.chars().take(MAX_COMMAND_CHARS + 1).collect(),
    };
    match whole.char_indices().nth(MAX_COMMAND_CHARS) {
        Some((end, _)) => format!("{}…", whole.get(..end).unwrap_or_default()),
        None => whole.trim_end().to_owned(),
    }
}
