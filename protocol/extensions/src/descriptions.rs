//! The descriptions that agents store with the copies of a scheduler's volumes.
//!
//! A scheduler's state can be restored from a backup, but the machines keep their disks. So each copy tells whose it is,
//! and whether a later copy has replaced it. An agent that lacks the actor, such as one of Apache Mesos, tells nothing.

use std::collections::{BTreeMap, BTreeSet};

use messages::v1::Label;
use model::Resource;
use serde::{Deserialize, Serialize};

/// The name of the agent's actor that takes [`Describe`].
pub const ACTOR: &str = "volume-copies";

/// The key of the label with a [`Birth`].
const BIRTH_LABEL: &str = "mesos-scheduler-copy";

/// The name that a copy gets from the operation that creates it. It stands in a label of the copy's reservation.
///
/// Other frameworks can read reservations, so it has no name of a service or job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Birth {
    /// The name of the scheduler that creates it.
    pub scheduler: String,
    /// A hash of [`Description::owner`].
    pub owner_hash: u64,
    /// The UUID in [`Description::instance`].
    pub instance: Option<String>,
    /// As [`Description::name`].
    pub name: String,
    /// As [`Description::generation`].
    pub generation: u32,
    /// Whether a move or an import is to fill it. It is complete only once its agent has a description of it.
    pub is_incoming: bool,
}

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
    /// The copies whose folders the agent should look for.
    #[serde(default)]
    pub suspects: BTreeSet<String>,
}

/// An agent's answer to [`Describe`], once the descriptions are on its disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Described {
    /// All its persistent volumes by their IDs, each with its description if it has one.
    pub copies: BTreeMap<String, Option<Description>>,
    /// Those of the [suspects](Describe::suspects) whose folders are gone. Release 1.14 names none.
    #[serde(default)]
    pub lost: BTreeSet<String>,
}

runtime_core::message!(
    Describe = "mesos.volumes.v1.Describe",
    Described = "mesos.volumes.v1.Described",
);

impl Birth {
    /// Returns the label for the reservation.
    pub fn to_label(&self) -> Label {
        Label {
            key: BIRTH_LABEL.to_owned(),
            value: serde_json::to_string(self).ok(),
        }
    }

    /// Reads it from a volume. Earlier releases gave none, and disk space that the role had already has no labels of ours.
    pub fn of(volume: &Resource) -> Option<Self> {
        let labels = volume.reservations().last()?.labels.as_ref();
        serde_json::from_str(crate::find(labels, BIRTH_LABEL)?).ok()
    }
}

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
