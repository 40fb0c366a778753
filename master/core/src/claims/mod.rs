//! Claims: the room that the master collects for frameworks on a full cluster.
//!
//! Each message with claims is planned anew (`planner`), on what the agents have (`room`) and what quota allows (`budget`).
//! The result is a [`Hold`] for each task, which the allocator enforces. None of this is stored: frameworks repeat their
//! claims every second.

mod budget;
mod holds;
mod planner;
mod room;
mod starvation;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messages::v1::FrameworkInfo;
use model::claims::{ClaimReport, KEEP_PLACES_LABEL, has_label};
use model::{AgentId, Quantities};

pub(crate) use holds::{Hold, Holds, Purpose};
pub(crate) use planner::{Decisions, Planner};
pub(crate) use starvation::Starvation;

/// A framework that has sent claims, or that an earlier master has kept places for.
#[derive(Debug, Default)]
pub(crate) struct Claimant {
    pub(crate) histories: BTreeMap<String, ClaimHistory>,
    /// Time of its latest message.
    pub(crate) renewed: Duration,
    /// The answer to that message, until it is sent.
    pub(crate) report: Option<ClaimReport>,
    pub(crate) per_new_agent: Quantities,
    /// Whether it has ever made an urgent claim. If not, it counts as a batch.
    pub(crate) is_urgent: bool,
}

impl Claimant {
    /// Returns whether it is a batch that waits for room.
    pub(crate) fn wants_share(&self) -> bool {
        !self.is_urgent && !self.histories.is_empty()
    }
}

/// The part of a claim's state that lasts from one message to the next.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClaimHistory {
    since: Duration,
    /// The last agent that was examined. On a large cluster, the next search goes on after it.
    cursor: AgentId,
    /// The agents on which the framework has left the room unused, and the time until which that counts.
    unused: BTreeSet<AgentId>,
    unused_until: Duration,
    has_preempted: bool,
}

/// Returns whether a framework asks for the first refusal of what its tasks free.
pub(crate) fn keeps_places(info: &FrameworkInfo) -> bool {
    has_label(info.labels.as_ref(), KEEP_PLACES_LABEL)
}
