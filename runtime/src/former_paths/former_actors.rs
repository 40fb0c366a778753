//! The parts of the crate `runtime-actors` that have no other public path.

#![allow(missing_docs)]

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::actors::hooks::Recorder;
use crate::actors::node::{Node, Ports};
use crate::machine::limits::Limits;
use crate::machine::metrics::registry::{Registry, Unpublished};
use crate::machine::platform::{Machine, Platform};
use crate::machine::socket::Listener;
use crate::server::Scope;
use crate::start::Start;

pub mod inspect {
    pub use crate::actors::mailbox::{Declared, Mailbox, Queued};
    pub use crate::actors::records::{
        Activity, Drops, Flow, Flows, Handled, Kind, Pending, Place, Reason, Slowest, Waiting,
        name_of,
    };
    pub use crate::observe::inspect::Dropped;
    pub use crate::remote::{PeerView, Peers};
}

pub mod mark {
    pub use crate::actors::hooks::mark::{Causes, Mark, Sampler, current, replace, within};
}

pub mod metrics {
    pub use crate::machine::metrics::registry::{Counter, Registry};
}

pub mod platform {
    pub use crate::machine::platform::{IoFuture, Machine, Platform, Transport};
}

pub mod server {
    pub use crate::remote::bodies::{Bodies, Held};
    pub use crate::remote::incoming::{
        BAD_SENDER, Connection, LINGER_TIME, deliver, sender, wait_for_room,
    };
    pub use crate::remote::listener::accept;
    pub use crate::remote::places::Place;
}

pub mod sync {
    pub use crate::machine::sync::{lock, read, write};
}

pub mod trace {
    pub use crate::actors::hooks::{Handling, Notes, Recorder};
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
        self.address = crate::start::reachable(listener.local_addr()?);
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
        let settings = crate::start::NodeConfig {
            require_peer_address_match: config.require_peer_address_match,
            limits: config.limits,
            ..crate::start::NodeConfig::new(config.address)
        };
        Self::create(settings, config.address, Some(ports))
    }
}
