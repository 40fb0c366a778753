//! The parts of the scheduler's state. Each has private fields and keeps its own invariants. None changes another.
//!
//! Only [`Store`] is stored. A new leader rebuilds the others from it, and from what the master, the agents and the proxies report.

pub(super) mod agents;
pub(super) mod claims;
pub(super) mod descriptions;
mod failures;
mod image_requests;
mod known_agent;
pub(super) mod launch_queue;
mod plan_queue;
mod ports;
mod recovery;
mod routers;
pub(super) mod session;
pub(super) mod settings;
pub(super) mod store;
pub(super) mod volumes;

use std::collections::BTreeSet;

pub(crate) use agents::{Agents, DrainCause, ListState};
pub(crate) use claims::OpenClaims;
pub(crate) use descriptions::{Descriptions, Testimony};
pub(crate) use failures::Failures;
pub(crate) use image_requests::{ImageRequests, Question, Reply};
pub(crate) use known_agent::{KnownAgent, Presence};
pub(crate) use launch_queue::{Demand, LaunchQueue};
pub(crate) use plan_queue::PlanQueue;
pub(crate) use ports::Ports;
pub(crate) use recovery::Recovery;
pub use recovery::RecoveryState;
pub(crate) use routers::{RouterAgent, Routers};
pub(crate) use session::{REPORT_TIME, Session};
pub(crate) use settings::Settings;
pub(crate) use store::Store;
pub(crate) use volumes::Volumes;

/// Adds a name to a set, or removes it.
fn set_member<T: Ord + Clone>(set: &mut BTreeSet<T>, name: &T, is_member: bool) {
    if is_member {
        set.insert(name.clone())
    } else {
        set.remove(name)
    };
}
