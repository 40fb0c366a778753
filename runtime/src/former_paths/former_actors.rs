//! The parts of the crate `runtime-actors` that have no other public path.

#![allow(missing_docs)]

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::limits::Limits;
use crate::metrics::registry::{Registry, Unpublished};
use crate::node::{Node, Ports};
use crate::observe::Recorder;
use crate::platform::{Machine, Platform};
use crate::server::{Scope, Start};
use crate::world::Listener;

pub mod inspect {
    pub use crate::mailbox::{Declared, Mailbox, Queued};
    pub use crate::observe::inspect::Dropped;
    pub use crate::observe::{
        Activity, Drops, Flow, Flows, Handled, Kind, Pending, Place, Reason, Slowest, Waiting,
        name_of,
    };
    pub use crate::peer::{PeerView, Peers};
}

pub mod mark {
    pub use crate::observe::mark::{Causes, Mark, Sampler, current, replace, within};
}

pub mod metrics {
    pub use crate::metrics::registry::{Counter, Registry};
}

pub mod platform {
    pub use crate::platform::{IoFuture, Machine, Platform, Transport};
}

pub mod server {
    pub use crate::server::accept;
    pub use crate::server::bodies::{Bodies, Held};
    pub use crate::server::connection::{
        BAD_SENDER, Connection, LINGER_TIME, deliver, sender, wait_for_room,
    };
    pub use crate::server::places::Place;
}

pub mod sync {
    pub use crate::sync::{lock, read, write};
}

pub mod trace {
    pub use crate::observe::{Handling, Notes, Recorder};
}

/// The configuration of a node that takes nothing but plain messages.
#[derive(Clone)]
pub struct NodeConfig {
    pub address: SocketAddr,
    pub require_peer_address_match: bool,
    pub limits: Limits,
    pub connections_setting: &'static str,
    pub platform: Arc<dyn Platform>,
}

impl NodeConfig {
    pub fn new(address: SocketAddr) -> Self {
        Self {
            address,
            require_peer_address_match: false,
            limits: Limits::default(),
            connections_setting: "Limits::connections",
            platform: Arc::new(Machine),
        }
    }
}

impl Start for NodeConfig {
    type Started = io::Result<Node>;

    fn start(mut self) -> io::Result<Node> {
        let listener = Machine::listen(self.address)?;
        self.address = crate::server::reachable(listener.local_addr()?);
        let node = Node::new(self, &Unpublished, None);
        crate::server::serve(&node, Listener::Real(listener), 0, Scope::Messages)?;
        Ok(node)
    }
}

impl Node {
    #[doc(hidden)]
    pub fn new(
        config: NodeConfig,
        metrics: &dyn Registry,
        recorder: Option<Arc<dyn Recorder>>,
    ) -> Self {
        let ports = Ports {
            platform: config.platform,
            metrics,
            recorder,
            connections_setting: config.connections_setting,
        };
        let settings = crate::node::NodeConfig {
            require_peer_address_match: config.require_peer_address_match,
            limits: config.limits,
            ..crate::node::NodeConfig::new(config.address)
        };
        Self::create(settings, config.address, Some(ports))
    }
}
