//! The doubt about the runs of jobs after a restore. Agents remember what has run, so it lasts only while one is missing.

use std::collections::BTreeMap;

use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};

use super::{Run, State};
use crate::{Timestamp, Version};

/// The gaps in the knowledge about a lost state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Doubt {
    /// The revision of the restored state. The lost state's launches have higher ones.
    pub revision: Timestamp,
    /// The latest version that the restored state had.
    pub version: Version,
    /// The time by which the lost state had ended.
    pub began: Timestamp,
    /// The hosts of the agents that have not told all that they have run. `None` until all have been asked.
    pub unheard: Option<BTreeMap<AgentId, String>>,
    /// Whether the lost state may have had launches that no agent remembers, because an earlier release made them.
    pub lacks_notes: bool,
    /// Whether an agent is gone that had not told.
    pub has_lost_agent: bool,
}

/// A leader's takeover of the state. It is stored if that leader launches before all agents have answered, since its
/// launches would hide from the next leader that the state was old.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Takeover {
    /// The time of the leader's election.
    pub elected: Timestamp,
    /// The revision that it has inherited.
    pub revision: Timestamp,
    /// The latest version that it has inherited.
    pub version: Version,
    /// The revision of its first launch. Only a lost state can have launched between `revision` and this one.
    pub first_launch: Timestamp,
}

/// The lost state's part in a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunDoubt {
    /// It may have started the run.
    MayHaveRun,
    /// It has launched this attempt, which runs on this agent.
    Running(TaskId, AgentId),
    /// It has gone on to a later run, and no agent remembers this one's end.
    Over,
}

impl Doubt {
    /// Returns whether all agents have told, so that any other run has certainly not started.
    pub fn is_resolved(&self) -> bool {
        !self.is_open() && !self.has_lost_agent
    }

    /// Returns whether runs wait for an agent or for a person.
    pub fn is_open(&self) -> bool {
        self.lacks_notes
            || self
                .unheard
                .as_ref()
                .is_none_or(|unheard| !unheard.is_empty())
    }

    /// Returns the host of an agent that could end the doubt.
    pub fn awaited_host(&self) -> Option<&String> {
        self.unheard
            .as_ref()
            .filter(|_| !self.lacks_notes)?
            .values()
            .next()
    }
}

impl Run {
    /// Returns whether it must not start, because that may repeat it.
    pub fn is_held(&self, doubt: Option<&Doubt>) -> bool {
        match &self.doubt {
            None => false,
            Some(RunDoubt::MayHaveRun) => doubt.is_some_and(|doubt| !doubt.is_resolved()),
            Some(RunDoubt::Running(..) | RunDoubt::Over) => true,
        }
    }
}

impl State {
    /// Returns the doubt of the latest restore. `abandon` gives up tasks and volumes, and doesn't end this.
    pub fn doubt(&self) -> Option<&Doubt> {
        self.restored.as_ref()?.doubt.as_ref()
    }
}
