//! The descriptions that agents store with the copies of a scheduler's volumes.
//!
//! A scheduler's state can be restored from a backup, but the machines keep their disks. So each copy tells whose it is,
//! and whether a later copy has replaced it. An agent that lacks the actor, such as one of Apache Mesos, tells nothing.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The name of the agent's actor that takes [`Describe`].
pub const ACTOR: &str = "volume-copies";

/// The facts that a copy of a volume has about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// The name of the scheduler that has created it.
    pub scheduler: String,
    /// The group, service or job that owns the volume.
    pub owner: String,
    /// The instance that owns the volume, unless it is a group's.
    pub instance: Option<String>,
    /// The volume's name in its group, or its path in the instance's sandbox.
    pub name: String,
    /// Its rank among the volume's copies. 0 for one that release 1.13 has left behind.
    pub generation: u32,
    /// The copy that has taken its place.
    pub replaced_by: Option<Successor>,
}

/// The later copy that has taken the place of another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Successor {
    /// Its generation.
    pub generation: u32,
    /// The host name of its agent. Empty if release 1.13 has made the move, and has not stored that.
    pub host: String,
}

/// A scheduler's request to store descriptions, by the IDs of their copies. Without any, it only asks for [`Described`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Describe {
    /// The descriptions. The agent ignores those of copies that it doesn't have, or that [say nothing new](Description::adds_to).
    pub copies: BTreeMap<String, Description>,
}

/// An agent's answer to [`Describe`], once the descriptions are on its disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Described {
    /// All its persistent volumes by their IDs, each with its description if it has one.
    pub copies: BTreeMap<String, Option<Description>>,
}

runtime_core::message!(
    Describe = "mesos.volumes.v1.Describe",
    Described = "mesos.volumes.v1.Described",
);

impl Description {
    /// Returns whether it is later than a stored description. So a scheduler with an old state can't bring a replaced copy
    /// back into use.
    pub fn adds_to(&self, stored: &Self) -> bool {
        match (&self.replaced_by, &stored.replaced_by) {
            (Some(_), None) => self.generation >= stored.generation,
            (None, Some(successor)) => self.generation > successor.generation,
            _ => self.generation > stored.generation,
        }
    }
}
