//! A hosted batch, or one of its commands, that a user has named.

use std::error::Error;

use messages::v1::Task;
use scheduler_batch::api::{CommandStatus, State};

use super::hosted::Hosted;
use crate::output::hosted::command_headline;
use crate::output::note;

pub(crate) struct Target<'a> {
    pub(crate) batch: Hosted<'a>,
    /// `None` if the whole batch is meant.
    pub(crate) command: Option<CommandStatus>,
    /// The batch's name or ID, as the user has given it.
    pub(super) typed: String,
}

impl Target<'_> {
    /// Returns a text that names it and nothing else, even after a later batch has taken the name.
    pub(crate) fn key(&self) -> String {
        let number = self.command.as_ref().map(|it| format!(":{}", it.number));
        format!("{}{}", self.batch.status.id, number.unwrap_or_default())
    }

    pub(crate) fn headline(&self) -> String {
        match &self.command {
            Some(command) => command_headline(&self.batch.status, command),
            None => self.batch.headline(),
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        match &self.command {
            Some(command) => !matches!(command.state, State::Waiting | State::Running),
            None => self.batch.status.is_over(),
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.is_over()
            && self
                .command
                .as_ref()
                .map_or(self.batch.status.state, |it| it.state)
                == State::Done
    }

    /// Returns whether a task belongs to it.
    pub(crate) fn owns(&self, task: &Task) -> bool {
        self.batch.owns(task) && self.command.as_ref().is_none_or(|it| it.name == task.name)
    }

    /// Checks the name by which a user wants to change it.
    pub(crate) async fn check_name(&self) -> Result<(), Box<dyn Error>> {
        let status = &self.batch.status;
        if self.typed == status.id.to_string() {
            return Ok(());
        }
        super::check_name(
            self.batch.scheduler.cluster,
            status.name.as_str(),
            &self.typed,
        )
        .await
    }

    /// Returns the command's task. Of a whole batch, prefers a running command, and says which it takes.
    pub(crate) async fn task(&self) -> Result<Task, Box<dyn Error>> {
        let (batch, status) = (&self.batch, &self.batch.status);
        let command = match &self.command {
            Some(command) => command.clone(),
            None => match batch.commands(Some(State::Running), 1, 1).await?.pop() {
                Some(running) => running,
                None => batch.command(1).await?,
            },
        };
        let total = status.counts.total();
        if self.command.is_none() && total > 1 {
            note(&format!(
                "Using {}:{}, one of {total} commands.",
                status.name, command.number
            ));
        }
        let none = || format!("There is no task: {}", command_headline(status, &command));
        Ok(batch.task_of(&command).await?.ok_or_else(none)?)
    }
}
