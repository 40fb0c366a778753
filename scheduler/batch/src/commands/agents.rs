//! Avoids the agents on which launches fail or executors end.
//!
//! Such an agent always has room, so it would take nearly all commands. It gets none for a pause that
//! doubles with each failure, and then one at a time until one has run.
//!
//! A busy agent makes no offers. So only the master's list tells whether one is left that is worth
//! waiting for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::tasks::{Task, Tasks};

const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The pause while a command saves its free repeats for a busy agent.
const LONG_PAUSE: Duration = Duration::from_secs(600);

/// The pause of an agent whose disk is full.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(5);

/// Time for which a command must run to show that its agent works again.
const PROOF_TIME: Duration = Duration::from_secs(3);

/// Number of failures in a row after which an agent is not expected to recover soon.
const LASTING_FAILURES: u32 = 4;

/// Number of failing agents that speak for the busy ones, which may never have room.
const CONVINCING_AGENTS: usize = 3;

/// The use that a batch makes of an agent, the preferred one first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trust {
    /// It gets as many commands as fit.
    Sound,
    /// It gets one command.
    OnTrial,
    /// It gets none.
    Avoided,
}

/// The agents that have failed and not recovered. A new process starts without any.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Agents {
    /// By agent ID.
    failing: BTreeMap<String, Failing>,
    /// IDs of the agents that have room for a command when they are idle. `None` until the master tells.
    suitable: Option<BTreeSet<String>>,
    /// Whether an agent has gained trust since offers were last asked for.
    needs_revival: bool,
}

#[derive(Debug, Clone, PartialEq)]
struct Failing {
    /// Number of failures in a row. Those of tasks that were there at the same time count as one.
    failures: u32,
    stage: Stage,
}

#[derive(Debug, Clone, PartialEq)]
enum Stage {
    /// It gets no command until this time.
    Paused(Duration),
    /// It may get a command.
    Ready,
    /// It has got the command with this name.
    Trying(String),
}

impl Agents {
    pub(super) fn trust(&self, agent: &str) -> Trust {
        match self.failing.get(agent).map(|it| &it.stage) {
            None => Trust::Sound,
            Some(Stage::Ready) => Trust::OnTrial,
            Some(Stage::Paused(_) | Stage::Trying(_)) => Trust::Avoided,
        }
    }

    /// Iterates over the agents that get no command now.
    pub(super) fn avoided(&self) -> impl Iterator<Item = &String> {
        (self.failing.keys()).filter(|agent| self.trust(agent) == Trust::Avoided)
    }

    /// Returns whether one of the tasks is on a sound agent, which will have room when that ends.
    pub(super) fn has_sound_one(&self, tasks: &Tasks) -> bool {
        let mut agents = tasks.iter().map(|(_, task)| &task.agent);
        agents.any(|agent| self.trust(agent) == Trust::Sound)
    }

    /// Returns whether agents fail, and no sound one has a task.
    pub(super) fn are_stuck(&self, tasks: &Tasks) -> bool {
        !self.failing.is_empty() && !self.has_sound_one(tasks)
    }

    pub(super) fn set_suitable(&mut self, agents: BTreeSet<String>) {
        self.suitable = Some(agents);
    }

    /// Returns whether a suitable agent has not failed, or `None` if that is not known.
    pub(super) fn has_alternative(&self) -> Option<bool> {
        let mut suitable = self.suitable.as_ref()?.iter();
        Some(suitable.any(|agent| self.failing.get(agent).is_none_or(|it| it.failures == 0)))
    }

    /// Returns whether enough agents fail to expect the same of the others.
    pub(super) fn are_many_failing(&self) -> bool {
        self.failing.values().filter(|it| it.failures > 0).count() >= CONVINCING_AGENTS
    }

    /// Returns whether launches keep failing, and are not expected to succeed on any agent.
    pub(super) fn are_hopeless(&self, tasks: &Tasks) -> bool {
        let mut all = self.failing.values();
        all.any(|it| it.failures >= LASTING_FAILURES)
            && (self.are_many_failing() || self.has_alternative() == Some(false))
            && self.are_stuck(tasks)
    }

    /// Notes that an agent gets the command with this name.
    pub(super) fn placed(&mut self, agent: &str, name: String) {
        if let Some(failing) = self.failing.get_mut(agent) {
            failing.stage = Stage::Trying(name);
        }
    }

    /// Notes that an agent has failed a task. Returns the pause that begins, if this is news.
    pub(super) fn failed(&mut self, task: &Task, now: Duration) -> Option<Duration> {
        let before = match self.failing.get(&task.agent) {
            Some(failing) if !failing.is_tried_by(task) => return None,
            known => known.map_or(0, |it| it.failures),
        };
        let pause = MIN_PAUSE.saturating_mul(2u32.saturating_pow(before));
        let pause = pause.min(MAX_PAUSE);
        let failing = Failing {
            failures: before + 1,
            stage: Stage::Paused(now + pause),
        };
        self.failing.insert(task.agent.clone(), failing);
        Some(pause)
    }

    /// Pauses an agent whose disk is full. That says nothing about the commands, so it never makes a batch hopeless.
    pub(super) fn lacks_space(&mut self, agent: &str, now: Duration) {
        let failing = Failing {
            failures: 0,
            stage: Stage::Paused(now + FULL_DISK_PAUSE),
        };
        self.failing.insert(agent.to_owned(), failing);
    }

    /// Prolongs the pause that an agent has just begun. Returns its length.
    pub(super) fn pause_long(&mut self, agent: &str, now: Duration) -> Duration {
        if let Some(failing) = self.failing.get_mut(agent) {
            failing.stage = Stage::Paused(now + LONG_PAUSE);
        }
        LONG_PAUSE
    }

    /// Notes that a task has run to its own end. Only one that started after the failure is a proof.
    pub(super) fn worked(&mut self, task: &Task) {
        let failing = self.failing.get(&task.agent);
        if failing.is_some_and(|it| it.is_tried_by(task)) {
            self.failing.remove(&task.agent);
            self.needs_revival = true;
        }
    }

    /// Notes that a task was lost, which says nothing about its agent.
    pub(super) fn lost(&mut self, task: &Task) {
        let failing = self.failing.get_mut(&task.agent);
        if let Some(failing) = failing.filter(|it| it.is_tried_by(task)) {
            failing.stage = Stage::Ready;
            self.needs_revival = true;
        }
    }

    /// Ends the pauses and trials whose time has come.
    pub(super) fn tick(&mut self, tasks: &Tasks, now: Duration) {
        self.failing.retain(|_, failing| {
            if failing.deadline(tasks).is_none_or(|time| now < time) {
                return true;
            }
            self.needs_revival = true;
            // A pause leads to a trial, and a trial that lasts restores the agent.
            matches!(
                std::mem::replace(&mut failing.stage, Stage::Ready),
                Stage::Paused(_)
            )
        });
    }

    /// Returns the time when the next pause or trial ends.
    pub(super) fn next(&self, tasks: &Tasks) -> Option<Duration> {
        let all = self.failing.values();
        all.filter_map(|it| it.deadline(tasks)).min()
    }

    pub(super) fn take_revival(&mut self) -> bool {
        std::mem::take(&mut self.needs_revival)
    }
}

impl Failing {
    fn is_tried_by(&self, task: &Task) -> bool {
        matches!(&self.stage, Stage::Trying(name) if *name == task.name)
    }

    /// Returns the time when its stage ends by itself.
    fn deadline(&self, tasks: &Tasks) -> Option<Duration> {
        match &self.stage {
            Stage::Paused(until) => Some(*until),
            Stage::Ready => None,
            Stage::Trying(name) => Some(tasks.of(name).next()?.1.started? + PROOF_TIME),
        }
    }
}
