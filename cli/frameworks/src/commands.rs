//! Runs commands until they end, as many in parallel as the cluster has room for.
//!
//! This file decides what runs next and what an end costs. `agents` decides which agents are avoided,
//! `job` has the stored part of a command, and `launch` makes its task. `options` and `template` read
//! what the user wants, `doubts` warns of it, and `report` tells the results.

mod agents;
mod doubts;
mod help;
mod job;
mod launch;
mod maintenance;
mod options;
mod report;
mod template;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use daemon::flags::{Flags, Program};
use messages::v1::{self, Label, Offer, TaskInfo};
use model::AgentId;
use model::uploads::Upload;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tracing::warn;

use self::agents::{Agents, Trust};
use self::job::Job;
use self::launch::Launch;
use self::maintenance::Maintenance;
pub(crate) use self::options::given_env;
use self::report::Hints;
use crate::batch_log::Record;
use crate::detached;
use crate::ended::{Cause, Circumstances, Ended};
use crate::flags::COMMON;
use crate::plan::{Needs, Plan, Run, Tally, program};
use crate::tasks::{Task, Tasks};

/// The framework's label with the value of `--at_most`, for `mesos why`.
pub const AT_MOST_LABEL: &str = "mesos.at_most";

/// The framework's label while it avoids agents because of their maintenance.
pub const MAINTENANCE_LABEL: &str = "mesos.avoids_maintenance";

/// Version of the stored plan. The first had no number.
const FORMAT: u32 = 2;

/// Number of its free repeats that a command may spend on failing agents while others do the work.
const MAX_TRIALS: u32 = 3;

/// The commands and their results.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Commands {
    #[serde(default)]
    format: Format,
    /// Beginning of the names of the tasks.
    #[serde(default = "default_prefix")]
    prefix: String,
    needs: Needs,
    /// Number of its own failures after which a command has failed.
    attempts: u32,
    /// Maximum number of commands that run at the same time. `None` for as many as there is room for.
    at_most: Option<usize>,
    /// The directory in which the commands run. `None` for their sandboxes.
    #[serde(default)]
    workdir: Option<String>,
    jobs: Vec<Job>,
    /// The run of its job for which a detached batch has last worked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    job_run: Option<u64>,
    /// Number of commands with a result.
    done: usize,
    /// Number of those that have failed. [`Self::set`] counts those of a stored state.
    #[serde(skip)]
    failed: usize,
    /// Number of failed commands after which no further ones start.
    #[serde(skip)]
    max_failures: Option<usize>,
    /// The commands to launch, as their [rank](Job::rank) and their index in `jobs`. After a restart,
    /// it also has those that still run.
    #[serde(skip)]
    queue: BTreeSet<(u32, usize)>,
    /// Indexes of the commands that had a task when the state was loaded.
    #[serde(skip)]
    inherited: BTreeSet<usize>,
    /// Indexes of the commands whose results [`Plan::take_records`] has not returned.
    #[serde(skip)]
    unrecorded: Vec<usize>,
    #[serde(skip)]
    agents: Agents,
    #[serde(skip)]
    maintenance: Maintenance,
    #[serde(skip)]
    launch: Launch,
    #[serde(skip)]
    setup: Setup,
    #[serde(skip)]
    phase: Phase,
    #[serde(skip)]
    hints: Hints,
    #[serde(skip)]
    shows_only_output: bool,
}

/// The settings of a batch that no flag gives.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Setup {
    /// The files of `--file`.
    pub(crate) upload: Option<Upload>,
    /// Whether the master holds it to the rights of a team's member.
    pub(crate) is_confined: bool,
    /// Whether the user of a detached batch has given `--collect`.
    pub(crate) collects: bool,
    /// A copy to read in place of the file of `--commands` or `--each_line`.
    pub(crate) input: Option<PathBuf>,
    /// The number of its job's run, if it is detached.
    pub(crate) job_run: Option<u64>,
}

/// The life of a batch in one process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    /// The stored changes are being applied.
    #[default]
    Loading,
    /// No command is known to have started, so a launch may fail because of the user's flags.
    Starting,
    /// A command has run, so a failed launch is the fault of its agent.
    Running,
    /// No agent could start any command.
    Refused,
}

/// Stores [`FORMAT`], and refuses a later one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "u32", into = "u32")]
struct Format;

impl TryFrom<u32> for Format {
    type Error = String;

    fn try_from(format: u32) -> Result<Self, String> {
        let checked = model::release::check_format(format, FORMAT);
        checked.map(|()| Self).map_err(|it| it.to_string())
    }
}

impl From<Format> for u32 {
    fn from(_: Format) -> Self {
        FORMAT
    }
}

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

impl Commands {
    pub(crate) fn set_up(&mut self, setup: Setup) {
        self.setup = setup;
    }

    /// Returns the number of commands.
    pub(crate) const fn count(&self) -> usize {
        self.jobs.len()
    }

    /// Returns `--workdir` as an absolute path.
    pub(crate) fn workdir(&self) -> Option<&str> {
        self.workdir.as_deref()
    }

    const fn is_detached(&self) -> bool {
        self.setup.job_run.is_some()
    }

    fn counts(&self, tasks: &Tasks) -> Tally {
        Tally {
            total: self.jobs.len(),
            done: self.done,
            failed: self.failed,
            running: tasks.len(),
        }
    }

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
        self.set_jobs(commands.into_iter().map(Job::new).collect(), false)
    }

    /// Like [`Self::set`]. With `retries_failed`, the commands that have not finished may have been
    /// corrected, and the failed ones start anew.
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
        let jobs = self.jobs.iter().enumerate();
        let waiting = jobs.clone().filter(|(_, job)| job.result.is_none());
        self.queue = waiting.map(|(index, job)| (job.rank(), index)).collect();
        let done = jobs.filter(|(_, job)| job.result.is_some());
        self.unrecorded = done.map(|(index, _)| index).collect();
        self.done = self.unrecorded.len();
        self.failed = self.jobs.iter().filter(|job| job.has_failed()).count();
        self.phase = Phase::Starting;
        Ok(())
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
                _ if !retries_failed => "--retry_failed is missing",
                _ => return None,
            };
            Some(format!("Command {} has changed, but {reason}.", index + 1))
        })
    }

    /// Returns whether every command has succeeded.
    pub fn succeeded(&self) -> bool {
        self.jobs.iter().all(Job::has_finished)
    }

    /// Returns the name of a command's tasks.
    fn name(&self, index: usize) -> String {
        format!("{}-{}", self.prefix, index + 1)
    }

    fn index(&self, name: &str) -> Option<usize> {
        let number = name.strip_prefix(self.prefix.as_str())?;
        let number: usize = number.strip_prefix('-')?.parse().ok()?;
        number.checked_sub(1)
    }

    /// Returns whether the commands without a result will not be launched.
    fn is_stopped(&self) -> bool {
        self.phase == Phase::Refused || self.max_failures.is_some_and(|most| self.failed >= most)
    }

    /// Returns the number of commands that may be launched now.
    fn room(&self, tasks: &Tasks) -> usize {
        let most = self.at_most.unwrap_or(usize::MAX);
        match self.is_stopped() {
            true => 0,
            false => most.saturating_sub(tasks.len()),
        }
    }

    /// Returns the task that a command needs, unless it has one.
    fn run(&self, index: usize, tasks: &Tasks) -> Option<Run> {
        let (job, name) = (self.jobs.get(index)?, self.name(index));
        let is_idle = tasks.of(&name).next().is_none();
        is_idle.then(|| Run {
            name,
            command: self.launch.script(job, self.workdir.as_deref()),
            needs: self.needs.clone(),
        })
    }

    /// Returns the rank and the task of the next command. Drops those before it, which run already.
    fn first_in_queue(&mut self, tasks: &Tasks) -> Option<(u32, Run)> {
        loop {
            let &(rank, index) = self.queue.first()?;
            if let Some(run) = self.run(index, tasks) {
                return Some((rank, run));
            }
            self.queue.pop_first();
        }
    }

    /// Counts the result that a command has just got.
    fn count_result(&mut self, index: usize, has_failed: bool) {
        self.done += 1;
        self.failed += usize::from(has_failed);
        self.unrecorded.push(index);
    }

    /// Stops a batch of which no command can start, as with a wrong image. Those that were tried fail.
    fn give_up(&mut self) {
        self.phase = Phase::Refused;
        for (_, index) in std::mem::take(&mut self.queue) {
            if self.jobs.get_mut(index).is_some_and(Job::fail_if_refused) {
                self.count_result(index, true);
            }
        }
    }

    /// Learns from the end of a task whether its agent works.
    fn judge_agent(&mut self, task: &Task, end: &Ended, cause: Cause, now: Duration) {
        if self.phase == Phase::Starting && matches!(cause, Cause::Command | Cause::Executor) {
            self.phase = Phase::Running;
        }
        match cause {
            Cause::Command => self.agents.worked(task),
            Cause::Launch | Cause::Executor => self.avoid_agent(task, end, cause, now),
            Cause::Cluster => self.agents.lost(task),
        }
    }

    fn avoid_agent(&mut self, task: &Task, end: &Ended, cause: Cause, now: Duration) {
        let Some(mut pause) = self.agents.failed(task, now) else {
            return;
        };
        let (name, host, mut reason) = (&task.name, &task.host, job::message(end));
        let is_convinced = self.phase == Phase::Starting && self.agents.are_many_failing();
        if cause == Cause::Launch && !is_convinced && self.agents.has_alternative() == Some(true) {
            let job = self.index(name).and_then(|index| self.jobs.get(index));
            if job.is_some_and(|job| job.rank() >= MAX_TRIALS) {
                pause = self.agents.pause_long(&task.agent, now);
            }
            reason.push_str(". It waits for room on another agent");
        }
        warn!("avoiding the agent on {host} for {pause:?}: {name}: {reason}");
    }

    /// Returns whether the user's flags, and not some agents, seem to keep all commands from starting.
    fn starts_nowhere(&self, tasks: &Tasks) -> bool {
        self.phase == Phase::Starting && self.agents.are_hopeless(tasks)
    }
}

fn default_prefix() -> String {
    "command".to_owned()
}

impl Plan for Commands {
    const PROGRAM: Program = Program {
        arguments: "[SHELL_COMMAND | -- PROGRAM [ARGUMENT...]]",
        ..program("mesos-run", &[options::FLAGS, COMMON])
    };
    const RUNS_FOREVER: bool = false;
    const IS_BATCH: bool = true;

    fn help() -> Option<String> {
        Some(help::text(&Self::PROGRAM))
    }

    fn resume(&mut self, tasks: &Tasks) {
        let indexes = tasks.iter().filter_map(|(_, task)| self.index(&task.name));
        self.inherited = indexes.collect();
    }

    fn update(&mut self, flags: &Flags) -> Result<(), Box<dyn Error>> {
        self.read_settings(flags)?;
        // The commands are read only once: they may come from a pipe.
        match self.phase {
            Phase::Loading => self.read_commands(flags),
            _ => Ok(()),
        }
    }

    fn report(&self) -> (String, bool) {
        (self.table(), self.succeeded())
    }

    fn take_records(&mut self) -> Vec<Record> {
        let indexes = std::mem::take(&mut self.unrecorded).into_iter();
        let record = |index| self.jobs.get::<usize>(index)?.record(self.name(index));
        indexes.filter_map(record).collect()
    }

    fn tally(&self, tasks: &Tasks) -> Option<Tally> {
        (self.jobs.len() > 1).then(|| self.counts(tasks))
    }

    fn labels(&self, tasks: &Tasks) -> Vec<Label> {
        let mut labels = vec![self.counts(tasks).progress().label()];
        labels.extend(
            self.is_detached()
                .then(|| launch::label(detached::LABEL, "true")),
        );
        labels.extend(
            self.at_most
                .map(|it| launch::label(AT_MOST_LABEL, &it.to_string())),
        );
        if !self.maintenance.agents.is_empty() {
            labels.push(launch::label(MAINTENANCE_LABEL, "true"));
        }
        labels
    }

    fn unusable_agents(&self) -> BTreeSet<AgentId> {
        self.maintenance.agents.clone()
    }

    fn failed_in_sandbox(&self) -> Option<v1::Task> {
        let index = self.jobs.iter().rposition(Job::has_failed)?;
        let record = self.jobs.get(index)?.record(self.name(index))?;
        record
            .task()
            .filter(|_| self.workdir.is_none() && record.exit().is_some())
    }

    fn shows_output(&self) -> bool {
        // The login of a detached batch opens no sandbox.
        self.jobs.len() == 1 && !self.is_detached()
    }

    fn shows_only_output(&self) -> bool {
        self.shows_only_output
    }

    fn complete(&self, task: &mut TaskInfo) {
        if let Some(index) = self.index(&task.name)
            && let Some(job) = self.jobs.get(index)
        {
            self.launch.complete(task, index + 1, job, &self.setup);
        }
    }

    fn tick(&mut self, tasks: &Tasks, now: Duration) {
        self.agents.tick(tasks, now);
        if tasks.is_empty() && self.starts_nowhere(tasks) {
            self.give_up();
        }
    }

    fn next(&self, tasks: &Tasks, _now: Duration) -> Option<Duration> {
        self.agents.next(tasks)
    }

    fn asks_for_agents(&self, tasks: &Tasks) -> bool {
        self.agents.are_stuck(tasks)
    }

    fn set_agents(&mut self, suitable: BTreeSet<String>) {
        self.agents.set_suitable(suitable);
    }

    fn take_revival(&mut self) -> bool {
        self.agents.take_revival()
    }

    fn wanted(&self, tasks: &Tasks, now: Duration) -> Vec<Run> {
        self.each_wanted(tasks, now).collect()
    }

    fn each_wanted(&self, tasks: &Tasks, _now: Duration) -> impl Iterator<Item = Run> {
        let idle = self.jobs.len().saturating_sub(self.done + tasks.len());
        let runs = self.queue.iter().filter_map(|it| self.run(it.1, tasks));
        runs.take(self.room(tasks).min(idle))
    }

    fn place(
        &mut self,
        tasks: &Tasks,
        offers: &[Offer],
        now: Duration,
        mut take: impl FnMut(&Run, usize) -> bool,
    ) -> Option<Vec<Run>> {
        let usable = offers
            .iter()
            .enumerate()
            .filter(|(_, offer)| self.maintenance.allows(offer, self.launch.timeout, now));
        let mut agents: Vec<_> = usable
            .map(|(index, it)| (index, &it.agent_id.value))
            .collect();
        agents.sort_by_key(|(_, agent)| self.agents.trust(agent));
        let (mut room, mut has_placed, mut left) = (self.room(tasks), false, None);
        for (offer, agent) in agents {
            while room > 0
                && let trust @ (Trust::Sound | Trust::OnTrial) = self.agents.trust(agent)
                && let Some((rank, run)) = self.first_in_queue(tasks)
            {
                let is_spared = trust == Trust::OnTrial
                    && (self.starts_nowhere(tasks)
                        || rank >= MAX_TRIALS && (has_placed || self.agents.has_sound_one(tasks)));
                if is_spared {
                    break;
                }
                if !take(&run, offer) {
                    left = Some(run);
                    break;
                }
                self.queue.pop_first();
                self.agents.placed(agent, run.name);
                (room, has_placed) = (room - 1, true);
            }
        }
        Some(left.into_iter().collect())
    }

    fn needs(&self) -> Vec<&Needs> {
        self.jobs.first().map(|_| &self.needs).into_iter().collect()
    }

    fn ended(&mut self, task: &Task, end: &Ended, now: Duration) {
        self.ended_with(task, end, &Circumstances::unknown(end), now);
    }

    fn ended_with(&mut self, task: &Task, end: &Ended, details: &Circumstances, now: Duration) {
        let (end, cause) = launch::interpret(end, details, self.workdir.as_deref());
        let end = &end;
        if self.phase != Phase::Loading {
            self.judge_agent(task, end, cause, now);
        }
        let Some(index) = self.index(&task.name) else {
            return;
        };
        let Some(job) = self.jobs.get_mut(index).filter(|it| it.result.is_none()) else {
            return;
        };
        self.queue.remove(&(job.rank(), index));
        job.note_run(task, details, now);
        if details.is_preempted {
            job.count_preemption();
        } else {
            job.charge(end, cause, self.attempts);
        }
        match job.result.as_ref().map(|result| result.finished) {
            Some(finished) => self.count_result(index, !finished),
            None => self.queue.extend([(job.rank(), index)]),
        }
    }

    fn is_over(&self, tasks: &Tasks) -> bool {
        (self.done == self.jobs.len() || self.is_stopped()) && tasks.is_empty()
    }
}
