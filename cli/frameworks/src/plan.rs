//! The interface between a framework and its decisions.

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use daemon::flags::{Flag, Flags, Program};
use messages::v1::{self, Label, Offer, TaskInfo, TaskStatus};
use model::AgentId;
use scheduler_batch::batch_log::Record;
use scheduler_batch::{Circumstances, Ended, Needs, Run, Tally, Task, Tasks};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Decides what to run. The framework stores the plan after each change.
///
/// `now` is always the time since 1970.
pub trait Plan:
    Serialize + DeserializeOwned + Default + Clone + PartialEq + Send + 'static
{
    /// Description of the program that runs this plan.
    const PROGRAM: Program;

    /// Whether the program runs until it is stopped. If so, it needs a `--state`, so that others can
    /// take its tasks over, and logs its progress.
    const RUNS_FOREVER: bool = true;

    /// Whether all its tasks need the same resources, and only their ends change what is stored of
    /// it. Then the framework's work for a task does not depend on the size of the plan.
    const IS_BATCH: bool = false;

    /// Returns the text of `--help`, if the program has its own. Such a program also words its errors itself.
    fn help() -> Option<String> {
        None
    }

    /// Tells a stored plan which tasks it has, before the first [`Self::update`].
    fn resume(&mut self, _tasks: &Tasks) {}

    /// Applies the user's flags.
    ///
    /// # Errors
    ///
    /// Fails if the flags are invalid or don't match the stored plan.
    fn update(&mut self, flags: &Flags) -> Result<(), Box<dyn Error>>;

    /// Returns warnings about the parts of the flags that have no effect.
    fn doubts(_flags: &Flags) -> Vec<String> {
        Vec::new()
    }

    /// Updates the plan. Called whenever time has passed or tasks have changed.
    fn tick(&mut self, _tasks: &Tasks, _now: Duration) {}

    /// Returns the tasks to launch in addition to `tasks`, the most urgent first.
    fn wanted(&self, tasks: &Tasks, now: Duration) -> Vec<Run>;

    /// Iterates over the same tasks as [`Self::wanted`], for a caller that may not need all.
    fn each_wanted(&self, tasks: &Tasks, now: Duration) -> impl Iterator<Item = Run> {
        self.wanted(tasks, now).into_iter()
    }

    /// Chooses an offer for each wanted task, and returns those that are left. `take` gets a task
    /// and the index of an offer, and has it launched there if it fits.
    ///
    /// `None` leaves the choice to the framework, which prefers agents with few tasks of the same name.
    fn place(
        &mut self,
        _tasks: &Tasks,
        _offers: &[Offer],
        _now: Duration,
        _take: impl FnMut(&Run, usize) -> bool,
    ) -> Option<Vec<Run>> {
        None
    }

    /// Tells the plan before each tick whether the framework has a master.
    fn set_connected(&mut self, _is_connected: bool, _now: Duration) {}

    /// Returns the IDs of the tasks to ask the master about, each once.
    fn take_questions(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// Returns whether it needs calls of [`Self::set_agents`] now.
    fn asks_for_agents(&self, _tasks: &Tasks) -> bool {
        false
    }

    /// Tells the plan the IDs of the agents that have room for its tasks when they are idle.
    fn set_agents(&mut self, _suitable: BTreeSet<String>) {}

    /// Returns whether offers that were declined may now be of use, once for each such change.
    fn take_revival(&mut self) -> bool {
        false
    }

    /// Returns the results of commands that it has not returned before, including the stored ones.
    fn take_records(&mut self) -> Vec<Record> {
        Vec::new()
    }

    /// Adds to a task what [`Run`] does not describe.
    fn complete(&self, _task: &mut TaskInfo) {}

    /// Returns whether the program prints the output of the plan's last task.
    fn shows_output(&self) -> bool {
        false
    }

    /// Returns whether nothing but that output goes to the standard output.
    fn shows_only_output(&self) -> bool {
        false
    }

    /// Returns the resources that the tasks need, for `mesos why`.
    fn needs(&self) -> Vec<&Needs>;

    /// Returns further labels of the framework. Those of a batch may change.
    fn labels(&self, _tasks: &Tasks) -> Vec<Label> {
        Vec::new()
    }

    /// Returns the agents on which room would be of no use.
    fn unusable_agents(&self) -> BTreeSet<AgentId> {
        BTreeSet::new()
    }

    /// Returns whether room should be claimed for the tasks that wait.
    fn may_claim(&self) -> bool {
        true
    }

    /// Returns the longest time for which one of its tasks can hold its room, if that is limited.
    fn max_task_time(&self) -> Option<Duration> {
        None
    }

    /// Returns the task of a command that has failed, and has run in its sandbox.
    fn failed_in_sandbox(&self) -> Option<v1::Task> {
        None
    }

    /// Returns the IDs of the tasks to kill.
    fn unwanted(&self, _tasks: &Tasks) -> Vec<String> {
        Vec::new()
    }

    /// Returns whether a task is about to be replaced. Such tasks don't count for spreading.
    fn is_leaving(&self, _task: &Task) -> bool {
        false
    }

    /// Learns from any status of a known task. Returns whether the plan must be stored again.
    fn updated(&mut self, _status: &TaskStatus) -> bool {
        false
    }

    /// Records the end of a task, which has already been removed from the tasks.
    fn ended(&mut self, task: &Task, end: &Ended, now: Duration);

    /// Like [`Self::ended`], for an end that a status has reported.
    fn ended_with(&mut self, task: &Task, end: &Ended, _: &Circumstances, now: Duration) {
        self.ended(task, end, now);
    }

    /// Returns the next time when [`Self::tick`] is needed even without a change of the tasks.
    fn next(&self, _tasks: &Tasks, _now: Duration) -> Option<Duration> {
        None
    }

    /// Returns whether the plan is complete.
    fn is_over(&self, _tasks: &Tasks) -> bool {
        false
    }

    /// Returns the progress to show in a terminal, if the plan has an end that is worth waiting for.
    fn tally(&self, _tasks: &Tasks) -> Option<Tally> {
        None
    }

    /// Returns the final text to print, and whether everything succeeded.
    fn report(&self) -> (String, bool) {
        (String::new(), true)
    }
}

/// Describes a program whose flags are its own and the common ones.
pub(crate) const fn program(name: &'static str, flags: &'static [&'static [Flag]; 2]) -> Program {
    Program {
        name,
        version: concat!("mesos ", env!("CARGO_PKG_VERSION")),
        environment_prefix: "FRAMEWORK_",
        arguments: "",
        flags,
    }
}
