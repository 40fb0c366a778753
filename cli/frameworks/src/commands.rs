//! The [`Plan`] of `mesos run`. The engine decides; `options` reads what the user wants, and `doubts` warns of it.

pub(crate) mod doubts;
mod help;
mod list_file;
mod options;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use daemon::flags::{Flags, Program};
use messages::v1::{self, Label, Offer, TaskInfo, TaskStatus};
use model::AgentId;
use model::uploads::Upload;
use scheduler_batch::batch_log::Record;
pub use scheduler_batch::commands::{AT_MOST_LABEL, Commands, MAINTENANCE_LABEL, OtherCommands};
use scheduler_batch::definition::Settings;
use scheduler_batch::{Circumstances, Ended, Needs, Run, Tally, Task, Tasks};

pub(crate) use self::options::{read_list, read_settings};
use crate::detached;
use crate::flags::COMMON;
use crate::plan::{Plan, program};

/// The settings of a batch that no flag gives.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Setup {
    /// The files of `--file`.
    pub(crate) upload: Option<Upload>,
    /// Whether the master holds it to the rights of a team's member.
    pub(crate) is_confined: bool,
    /// The Unix user of its commands, unless that is the framework's.
    pub(crate) user: Option<String>,
    /// In a detached batch of release 1.13: the values of `--collect`, the copy of its list, and its job's run.
    pub(crate) collect: Vec<String>,
    pub(crate) input: Option<PathBuf>,
    pub(crate) job_run: Option<u64>,
}

impl Setup {
    /// Prepares a plan for its flags.
    pub(crate) fn apply(self, plan: &mut Commands) {
        (plan.terminal.input, plan.terminal.job_run) = (self.input, self.job_run);
        plan.configure(Settings {
            upload: self.upload,
            is_confined: self.is_confined,
            user: self.user,
            collect: self.collect,
            ..Settings::default()
        });
    }
}

/// Returns the help of `mesos run` or `mesos submit`, and `None` for any other name.
pub fn help_of(command: &str) -> Option<String> {
    match command {
        "run" => Some(help::text(&Commands::PROGRAM)),
        "submit" => Some(help::of_submit(&Commands::PROGRAM)),
        _ => None,
    }
}

impl Plan for Commands {
    const PROGRAM: Program = Program {
        arguments: "[SHELL_COMMAND | -- PROGRAM [ARGUMENT...]]",
        ..program("mesos-run", &[options::FLAGS, COMMON])
    };
    const RUNS_FOREVER: bool = false;
    const IS_BATCH: bool = true;

    fn help() -> Option<String> {
        let is_submit = std::env::args_os().any(|it| it == "--script");
        help_of(if is_submit { "submit" } else { "run" })
    }

    fn resume(&mut self, tasks: &Tasks) {
        self.inherit(tasks);
    }

    fn update(&mut self, flags: &Flags) -> Result<(), Box<dyn Error>> {
        options::apply(self, flags)
    }

    fn report(&self) -> (String, bool) {
        (self.table(), self.succeeded())
    }

    fn take_records(&mut self) -> Vec<Record> {
        Self::take_records(self)
    }

    fn tally(&self, tasks: &Tasks) -> Option<Tally> {
        (self.count() > 1).then(|| self.counts(tasks))
    }

    fn labels(&self, tasks: &Tasks) -> Vec<Label> {
        let mut labels = Self::labels(self, tasks);
        labels.extend(self.terminal.job_run.map(|_| Label {
            key: detached::LABEL.to_owned(),
            value: Some("true".to_owned()),
        }));
        labels
    }

    fn unusable_agents(&self) -> BTreeSet<AgentId> {
        Self::unusable_agents(self)
    }

    fn may_claim(&self) -> bool {
        Self::may_claim(self)
    }

    fn max_task_time(&self) -> Option<Duration> {
        Self::max_task_time(self)
    }

    fn failed_in_sandbox(&self) -> Option<v1::Task> {
        Self::failed_in_sandbox(self)
    }

    fn shows_output(&self) -> bool {
        // The login of a driver opens no sandbox.
        self.count() == 1 && self.terminal.job_run.is_none()
    }

    fn shows_only_output(&self) -> bool {
        self.terminal.shows_only_output
    }

    fn complete(&self, task: &mut TaskInfo) {
        Self::complete(self, task);
    }

    fn tick(&mut self, tasks: &Tasks, now: Duration) {
        self.advance(tasks, now);
    }

    fn next(&self, tasks: &Tasks, _now: Duration) -> Option<Duration> {
        self.deadline(tasks)
    }

    fn asks_for_agents(&self, tasks: &Tasks) -> bool {
        self.needs_agents(tasks)
    }

    fn set_agents(&mut self, suitable: BTreeSet<String>) {
        self.set_suitable_agents(suitable);
    }

    fn take_revival(&mut self) -> bool {
        self.take_need_of_offers()
    }

    fn wanted(&self, tasks: &Tasks, _now: Duration) -> Vec<Run> {
        Self::each_wanted(self, tasks).collect()
    }

    fn each_wanted(&self, tasks: &Tasks, _now: Duration) -> impl Iterator<Item = Run> {
        Self::each_wanted(self, tasks)
    }

    fn place(
        &mut self,
        tasks: &Tasks,
        offers: &[Offer],
        now: Duration,
        take: impl FnMut(&Run, usize) -> bool,
    ) -> Option<Vec<Run>> {
        let left = self.place_some(tasks, offers, usize::MAX, now, take);
        Some(left.into_iter().collect())
    }

    fn needs(&self) -> Vec<&Needs> {
        self.command_needs().into_iter().collect()
    }

    fn updated(&mut self, status: &TaskStatus) -> bool {
        self.task_updated(status)
    }

    fn ended(&mut self, task: &Task, end: &Ended, now: Duration) {
        self.task_ended(task, end, &Circumstances::unknown(end), now);
    }

    fn ended_with(&mut self, task: &Task, end: &Ended, details: &Circumstances, now: Duration) {
        self.task_ended(task, end, details, now);
    }

    fn is_over(&self, tasks: &Tasks) -> bool {
        Self::is_over(self, tasks)
    }
}
