//! The configuration of a node.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::limits::Limits;
use crate::platform::{Machine, Platform};

/// The configuration of a node.
#[derive(Clone)]
pub struct NodeConfig {
    /// The address in the pids of the node's actors.
    pub address: SocketAddr,
    /// Refuse messages whose sender's address is not that of the connection.
    pub require_peer_address_match: bool,
    /// Limits on what peers can make this node hold.
    pub limits: Limits,
    /// The name by which the program's users know [`Limits::connections`]. Warnings advise to raise it.
    pub connections_setting: &'static str,
    /// The machine, or a simulation.
    pub platform: Arc<dyn Platform>,
}

impl NodeConfig {
    /// Creates the default configuration of a node on this machine.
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
