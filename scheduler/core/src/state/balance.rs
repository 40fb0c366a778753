//! The spread of a service, and the moves that restore it. None of this is stored, so a failover ends a rebalancing.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::AgentId;

use super::{Instance, Workload};
use crate::{InstanceId, Timestamp};

/// A rebalancing in progress. It moves one instance at a time.
#[derive(Debug, Clone, PartialEq)]
pub struct Rebalance {
    /// Time of the user's request, or of the beginning of the move.
    pub since: Timestamp,
    /// `None` until the master has listed its agents anew.
    pub current: Option<Move>,
}

/// The replacement of an instance by one on an agent that spreads its service better.
#[derive(Debug, Clone, PartialEq)]
pub struct Move {
    /// The instance that stops once its replacement is available.
    pub instance: InstanceId,
    /// The agents that are better than the instance's own.
    pub targets: Arc<BTreeSet<AgentId>>,
    /// The imbalance, such as `rack a has 4 instances, and rack b has 0`.
    pub reason: String,
}

impl Workload {
    pub(crate) fn current_move(&self) -> Option<&Move> {
        self.rebalance.as_ref()?.current.as_ref()
    }

    pub(crate) fn is_moving(&self, instance: &Instance) -> bool {
        self.current_move()
            .is_some_and(|it| it.instance == instance.id)
    }
}
