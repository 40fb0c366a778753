//! The scheduler's message to an agent, and the answer.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::FrameworkId;
use serde::{Deserialize, Serialize};

use super::{GroupName, List, PublicKey, Subnet};

/// Changes an agent's lists, and asks for a [`Report`]. Without changes, it only asks.
///
/// The versions belong to the agent, so they need no clock and outlast a restore of the scheduler. Changes count only
/// if they are based on the agent's current version, so a late message or a former leader can't undo newer ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// Any number. The report repeats it.
    pub id: u64,
    /// The sender's framework. Each framework has its own groups, versions and reports.
    pub framework: FrameworkId,
    /// The subnet that the report compares with the machine's routes.
    pub subnet: Subnet,
    /// The [`Report::version`] on which the changes are based.
    pub based_on: u64,
    /// New lists. `None` removes one; containers that still run keep their network as it is.
    pub changes: BTreeMap<GroupName, Option<List>>,
    /// Whether the report should have the lists, for a leader that doesn't know them.
    pub wants_lists: bool,
}

/// The answer to an [`Update`]. It is sent when the changes are stored and in effect, or have failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The ID of the update.
    pub id: u64,
    /// Whether the update was based on the current version, so that its changes were taken.
    pub is_accepted: bool,
    /// It differs after each change of the framework's lists, and after each restart of the agent.
    pub version: u64,
    /// The reason why no container can join any network here.
    pub obstacle: Option<Obstacle>,
    /// The machine's key, or the reason why it can't have a tunnel. A group on one machine needs none.
    pub key: Result<PublicKey, Obstacle>,
    /// The framework's groups of which the agent has a list, or has refused one in this update.
    pub groups: BTreeMap<GroupName, GroupReport>,
}

/// The state of a group's network on one agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupReport {
    /// The stored list, if the update has asked for it.
    pub list: Option<List>,
    /// The reason why the latest list is not in effect, in words for users. Unless the list is invalid or beyond a
    /// limit, the agent tries again by itself.
    pub failure: Option<String>,
    /// The machines with which the tunnel has had no handshake: for 15 seconds at first, later for 3 minutes.
    pub silent: BTreeSet<IpAddr>,
    /// The machines without a handshake right now, also those that have only just joined.
    pub unanswered: BTreeSet<IpAddr>,
}

/// Something that a machine lacks. Its text has the remedy.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, thiserror::Error,
)]
pub enum Obstacle {
    /// The agent doesn't run as root.
    #[error("the agent does not run as root; start it as root")]
    NoRoot,
    /// The agent doesn't have the isolator `network/cni` in the Mesos containerizer.
    #[error("the agent gives containers no networks; start it with --image_providers=docker")]
    NoIsolator,
    /// A program is not installed.
    #[error("the program {program} is missing; install the package {package}")]
    MissingProgram {
        /// The program's name.
        program: String,
        /// Its package in Debian.
        package: String,
    },
    /// The machine has a route into the subnet, so containers could not reach those addresses.
    #[error(
        "the subnet {subnet} collides with the machine's route to {route}; give the schedulers another \
         --network_subnet"
    )]
    Collision {
        /// The subnet of the update.
        subnet: Subnet,
        /// The route's destination and interface.
        route: String,
    },
    /// The agent has no actor for these messages. Only a scheduler concludes that.
    #[error("the agent's release has no networks for groups; upgrade it to 1.15 or later")]
    OldRelease,
    /// Anything else, in words.
    #[error("{0}")]
    Failed(String),
}

runtime_core::message!(
    Update = "mesos.networks.v1.Update",
    Report = "mesos.networks.v1.Report",
);
