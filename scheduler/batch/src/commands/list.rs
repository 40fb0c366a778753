//! Sets the commands of a batch and their settings, and compares them with the stored ones.

use thiserror::Error;

use super::{Commands, Job, Phase};
use crate::definition::{CommandList, Settings};
use crate::template::Template;
use crate::{Needs, Tasks};

/// Number of commands above which they share executors by default.
const LARGE_BATCH: usize = 100;

/// The error that the stored state belongs to other commands.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "--state belongs to {stored} different commands; use another file for these {given}. {difference}"
)]
pub struct OtherCommands {
    stored: usize,
    given: usize,
    difference: String,
}

/// The reason why a batch can't take a list.
#[derive(Debug, Error)]
pub enum ListError {
    /// The list is wrong in itself.
    #[error("{0}")]
    Invalid(String),
    /// Stored commands run under this other name.
    #[error("--state has running commands: give their --name={0}")]
    OtherName(String),
    /// The stored commands are others.
    #[error(transparent)]
    OtherCommands(#[from] OtherCommands),
}

pub(super) fn default_prefix() -> String {
    "command".to_owned()
}

impl Commands {
    /// Sets the commands of a new plan. An existing plan must have the same ones.
    ///
    /// # Errors
    ///
    /// [`OtherCommands`] if an existing plan has different commands.
    pub fn set(
        &mut self,
        commands: Vec<String>,
        needs: Needs,
        attempts: u32,
    ) -> Result<(), OtherCommands> {
        (self.needs, self.attempts) = (needs, attempts);
        let jobs = commands.into_iter().map(|it| Job::new((it, None)));
        self.set_jobs(jobs.collect(), false)
    }

    /// Applies settings to the next launches.
    pub fn configure(&mut self, settings: Settings) {
        (self.attempts, self.at_most) = (settings.attempts, settings.at_most);
        self.needs.clone_from(&settings.needs);
        self.workdir.clone_from(&settings.workdir);
        self.launch.settings = settings;
    }

    /// Returns the resources of each command, unless there is none.
    pub fn command_needs(&self) -> Option<&Needs> {
        self.jobs.first().map(|_| &self.needs)
    }

    /// Tells a stored plan which tasks it has, before it gets its list.
    pub fn inherit(&mut self, tasks: &Tasks) {
        let indexes = tasks.iter().filter_map(|(_, task)| self.index(&task.name));
        self.inherited = indexes.collect();
    }

    /// Returns whether it has got its list in this process.
    pub fn has_list(&self) -> bool {
        self.phase != Phase::Loading
    }

    /// Returns the text of its first command.
    pub fn first_command(&self) -> Option<&str> {
        self.jobs.first().map(|job| job.command.as_str())
    }

    /// Sets the commands, and the name of their tasks. With `retries_failed`, the stored commands that have not finished
    /// may have been corrected, and the failed ones start anew. Returns the number of those that have finished with
    /// another template.
    ///
    /// # Errors
    ///
    /// If the list is invalid, or can't continue the stored one.
    pub fn set_list(
        &mut self,
        name: Option<&str>,
        list: &CommandList,
        retries_failed: bool,
    ) -> Result<usize, ListError> {
        // A task's ID can't have the slash of a group.
        let own_name = name.and_then(|it| it.rsplit('/').next());
        let prefix = own_name.map_or_else(default_prefix, str::to_owned);
        if prefix != self.prefix && !self.inherited.is_empty() {
            return Err(ListError::OtherName(self.prefix.clone()));
        }
        self.prefix = prefix;
        let given = list.expand().map_err(ListError::Invalid)?;
        let given: Vec<_> = given.into_iter().map(Job::new).collect();
        let pairs = self.jobs.iter().zip(&given);
        let outdated = pairs.filter(|(job, new)| job.has_finished() && job.command != new.command);
        let outdated = outdated.count();
        let launch = &mut self.launch;
        let is_worth_sharing = given.len() > LARGE_BATCH || launch.settings.upload.is_some();
        launch.shares_executors =
            given.len() > 1 && launch.settings.shares_executors.unwrap_or(is_worth_sharing);
        launch.template = list.template().map(|it| Template::parse(it).script());
        self.set_jobs(given, retries_failed)?;
        Ok(outdated)
    }

    /// Changes commands in any way, and lets the batch start anew from the result.
    pub(crate) fn edit_jobs<R>(&mut self, edit: impl FnOnce(&mut [Job]) -> R) -> R {
        let result = edit(&mut self.jobs);
        self.agents = super::Agents::default();
        self.count_jobs();
        result
    }

    /// Lets one command that has failed run again.
    pub(crate) fn restart(&mut self, index: usize) {
        if let Some(job) = self.jobs.get_mut(index).filter(|it| it.has_failed()) {
            job.restart();
            (self.done, self.failed) = (self.done - 1, self.failed - 1);
            self.queue.insert((job.rank(), index));
        }
    }

    fn set_jobs(&mut self, given: Vec<Job>, retries_failed: bool) -> Result<(), OtherCommands> {
        if self.jobs.is_empty() {
            self.jobs = given;
        } else if let Some(difference) = self.difference(&given, retries_failed) {
            return Err(OtherCommands {
                stored: self.jobs.len(),
                given: given.len(),
                difference,
            });
        } else if retries_failed {
            for (job, given) in self.jobs.iter_mut().zip(given) {
                if job.has_failed() || (job.result.is_none() && job.command != given.command) {
                    *job = given;
                }
            }
        }
        self.count_jobs();
        Ok(())
    }

    fn count_jobs(&mut self) {
        let jobs = self.jobs.iter().enumerate();
        let waiting = jobs.clone().filter(|(_, job)| job.result.is_none());
        self.queue = waiting.map(|(index, job)| (job.rank(), index)).collect();
        let done = jobs.filter(|(_, job)| job.result.is_some());
        self.unrecorded = done.map(|(index, _)| index).collect();
        self.done = self.unrecorded.len();
        self.failed = self.jobs.iter().filter(|job| job.has_failed()).count();
        self.preemptions.runs = self.jobs.iter().map(|job| job.preemptions).sum();
        self.preemptions.lost_millis = self.jobs.iter().map(|job| job.preempted_millis).sum();
        self.phase = Phase::Starting;
    }

    /// Explains why the given commands can't continue the stored ones, if so.
    fn difference(&self, given: &[Job], retries_failed: bool) -> Option<String> {
        if given.len() != self.jobs.len() {
            return Some("A correction must keep the number of commands.".to_owned());
        }
        let pairs = self.jobs.iter().zip(given).enumerate();
        let mut changed = pairs.filter(|(_, (job, given))| job.command != given.command);
        changed.find_map(|(index, (job, given))| {
            // A corrected template changes every command, so their inputs identify them.
            let has_same_input = job.input.is_some() && job.input == given.input;
            let reason = match job.has_finished() {
                _ if self.inherited.contains(&index) => "may still run",
                true if !has_same_input => "has finished",
                _ if !retries_failed => "--retry-failed is missing",
                _ => return None,
            };
            Some(format!("Command {} has changed, but {reason}.", index + 1))
        })
    }
}
