//! The configuration of a node.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use runtime_core::ActorId;
use thiserror::Error;

use crate::actors::filter::MessageFilter;
use crate::machine::limits::Limits;
use crate::machine::world::World;
use crate::server::connection_check::ConnectionCheck;
use crate::tls::{Tls, TlsError};

/// The configuration of a node.
#[derive(Debug)]
pub struct NodeConfig {
    /// The address to listen on. Port 0 takes any free port.
    pub listen: SocketAddr,
    /// The address in pids, if it differs from `listen`. Port 0 is the port that the node listens
    /// on. Without it, a node on `0.0.0.0` takes the address in `LIBPROCESS_ADVERTISE_IP` or `LIBPROCESS_IP`, or else
    /// that of the machine's default route.
    pub advertise: Option<SocketAddr>,
    /// The name by which clients reach this machine, if it differs from the system's.
    pub hostname: Option<String>,
    /// The actor that paths without an actor's name belong to: with `master`, `/state` is
    /// `/master/state`.
    pub delegate: Option<ActorId>,
    /// Number of threads that serve connections. With 0, and in a simulation, the node's own thread does, and no
    /// endpoint responds while one of its actors hangs.
    pub http_threads: usize,
    /// Refuse messages whose sender's address is not that of the connection.
    pub require_peer_address_match: bool,
    /// Decides who may connect. Without it, everybody who reaches the port may.
    pub connection_check: Option<Arc<dyn ConnectionCheck>>,
    /// Limits on what clients and peers can make this node hold.
    pub limits: Limits,
    /// The encryption of connections, if it is not that of the process.
    pub tls: Option<Arc<Tls>>,
    /// A filter for the messages that the node's actors send, for tests.
    pub filter: Option<Arc<dyn MessageFilter>>,
    /// The machine, or a simulation.
    pub world: World,
}

impl NodeConfig {
    /// Creates the default configuration of a node on this machine.
    pub fn new(listen: SocketAddr) -> Self {
        Self {
            listen,
            advertise: None,
            hostname: None,
            delegate: None,
            http_threads: if cfg!(feature = "http") { 2 } else { 0 },
            require_peer_address_match: false,
            connection_check: None,
            limits: Limits::default(),
            tls: None,
            filter: None,
            world: World::Real,
        }
    }
}

/// The reason why a node did not start.
#[derive(Debug, Error)]
pub enum NodeError {
    /// The address can't be listened on.
    #[error("cannot listen on {address}: {source}{}", hint(source))]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// Connections can't be encrypted as the process's environment asks for.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Suggests what to do about an address that can't be listened on.
fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => {
            "; choose another port, or 0 for a free one (daemons take --port, and mesos-local also --agent_port)"
        }
        io::ErrorKind::AddrNotAvailable => "; the IP address must be one of this machine's",
        _ => "",
    }
}
