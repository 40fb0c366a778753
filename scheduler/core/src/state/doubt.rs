//! The stored part of a recovery: the doubt after a restore. Agents remember what has run, so it lasts only while one is missing.

use std::collections::BTreeMap;

use extensions::launches::Lineage;
use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};

use super::{Run, State};
use crate::{Timestamp, Version};

/// The gaps in the knowledge about a lost state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Doubt {
    /// The latest time in the IDs of the restored state's tasks.
    #[serde(alias = "revision")]
    pub launched: Timestamp,
    /// The latest version that the restored state had.
    pub version: Version,
    /// The time by which the lost state had ended.
    pub began: Timestamp,
    /// The lost state's launches that agents have told. They join the state's lineage when the restore ends.
    pub lost: Lineage,
    /// The agents that may know more. `None` until the master has named the unreachable ones.
    #[serde(rename = "agents")]
    pub unheard: Option<BTreeMap<AgentId, UnheardAgent>>,
    /// Whether all agents have had their time to answer. Until then, no run gets a number.
    pub has_asked: bool,
    /// Whether the lost state may have had launches that no agent remembers, because an earlier release made them.
    pub lacks_notes: bool,
    /// Whether an agent is gone that had not told.
    pub has_lost_agent: bool,
}

/// An agent that has not told all that it has run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnheardAgent {
    /// Its host name.
    pub host: String,
    /// Whether the master has not seen it since the restore, so that it may also have unknown tasks and volumes.
    pub is_absent: bool,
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
        self.lacks_notes || !self.has_asked || self.unheard_agents().next().is_some()
    }

    /// Returns the host of an agent that could end the doubt.
    pub fn awaited_host(&self) -> Option<&String> {
        let (_, agent) = self.unheard_agents().next().filter(|_| !self.lacks_notes)?;
        Some(&agent.host)
    }

    pub(super) fn unheard_agents(&self) -> impl Iterator<Item = (&AgentId, &UnheardAgent)> {
        self.unheard.iter().flatten()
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
