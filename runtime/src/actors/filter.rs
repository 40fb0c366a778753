//! Filters for tests, which see every message that a node's actors send, and may drop, delay,
//! change or replace it.

mod rules;

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use runtime_core::Pid;

pub use self::rules::{Pattern, Rule, Rules};
use crate::actors::node::Node;
use crate::machine::world::World;

/// A filter between the actors of a node and the actors that they send to, on the same node or on
/// others. Set by [`NodeConfig::filter`](crate::NodeConfig) or, in a simulation, by
/// [`World::filtered`](crate::World). [`Rules`] is one that suits most tests.
pub trait MessageFilter: Debug + Send + Sync + 'static {
    /// Returns whether a message is sent, which it may change before. Messages that the filter
    /// sends itself go through [`Node::send_unfiltered`].
    fn passes(&self, mail: &Mail<'_>, message: &mut dyn Any) -> bool;

    /// Returns by how much a message that passes is delayed. Others overtake it.
    fn delay(&self, _mail: &Mail<'_>) -> Duration {
        Duration::ZERO
    }
}

/// The envelope of a message.
#[derive(Debug, Clone, Copy)]
pub struct Mail<'a> {
    /// The sender's node.
    pub node: &'a Node,
    /// The sender.
    pub from: &'a Pid,
    /// The receiver.
    pub to: &'a Pid,
    /// The message's name.
    pub name: &'static str,
}

impl World {
    /// Adds a filter for the messages that the node's actors send.
    #[cfg(feature = "simulator")]
    #[must_use]
    pub fn filtered(mut self, filter: impl MessageFilter) -> Self {
        if let Self::Simulated(simulated) = &mut self {
            let filter: Arc<dyn MessageFilter> = Arc::new(filter);
            simulated.filter = Some(Box::new(filter));
        }
        self
    }

    /// Returns the filter that was added.
    pub(crate) fn filter(&self) -> Option<Arc<dyn MessageFilter>> {
        match self {
            Self::Real => None,
            #[cfg(feature = "simulator")]
            Self::Simulated(simulated) => simulated.filter.as_ref()?.downcast_ref().cloned(),
        }
    }
}
