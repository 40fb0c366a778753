//! The top layer, which puts a node together from its core and its attachments, and opens its port.

mod address;
mod attachments;
mod config;

use std::net::SocketAddr;
use std::sync::Arc;

use self::address::reachable;
use self::attachments::ToNode;
pub use self::config::{NodeConfig, NodeError};
use crate::actors::node::{Node, Parts};
use crate::machine::metrics::Metrics;
use crate::machine::world::World;
use crate::remote::{Admission, Identity};
use crate::server::{Scope, serve};
use crate::tls::{Tls, TlsError};

impl Node {
    /// Starts a node that listens on a port: inside [`run`](crate::run), any runtime of tokio, or a simulated host.
    ///
    /// ```
    /// use runtime::{Node, NodeConfig, NodeError};
    ///
    /// #[tokio::main(flavor = "current_thread")]
    /// async fn main() -> Result<(), NodeError> {
    ///     let node = Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into())).await?;
    ///     assert_ne!(node.address().port(), 0);
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// If the address can't be listened on, or connections can't be encrypted as the environment asks for.
    pub async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        let listen = config.listen;
        let threads = config.http_threads;
        let listen_error = |source| NodeError::Listen {
            address: listen,
            source,
        };
        let listener = config.world.listen(listen).await.map_err(listen_error)?;
        let bound = listener.local_addr().map_err(listen_error)?;
        let address = match config.advertise {
            Some(address) if address.port() == 0 => SocketAddr::new(address.ip(), bound.port()),
            Some(address) => address,
            None if config.world.has_threads() => reachable(bound),
            None => SocketAddr::new(listen.ip(), bound.port()),
        };
        let node = Self::create(config, address);
        if let Some(tls) = node.attached().network.tls.clone()? {
            tls.check_server()?;
        }
        #[cfg(feature = "http")]
        crate::observe::install(&node);
        serve(&node, listener, threads, Scope::All).map_err(listen_error)?;
        Ok(node)
    }

    /// Creates a node [without a port](Self::without_port), for clients, workers and executors.
    pub fn offline(world: World) -> Self {
        Self::offline_in(world, None)
    }

    /// Creates a node without a port, whose encryption is not that of the process.
    pub fn offline_with(tls: Tls) -> Self {
        Self::offline_in(World::Real, Some(Arc::new(tls)))
    }

    /// Creates a node without a port, whose connections are not encrypted even if those of the process are.
    pub fn offline_unencrypted() -> Self {
        let config = NodeConfig::new(([0, 0, 0, 0], 0).into());
        let address = config.listen;
        Self::create_with(config, Ok(None), address)
    }

    fn offline_in(world: World, tls: Option<Arc<Tls>>) -> Self {
        Self::without_port(NodeConfig {
            world,
            tls,
            ..NodeConfig::new(([0, 0, 0, 0], 0).into())
        })
    }

    /// Creates a node that doesn't listen, whatever addresses `config` has. Its actors can ask and link, and are
    /// reached by the nodes that it has a connection to. Its address is unique, and has the port 0.
    pub fn without_port(config: NodeConfig) -> Self {
        Self::create(config, ([0, 0, 0, 0], 0).into())
    }

    /// Creates a node that doesn't listen yet.
    fn create(mut config: NodeConfig, address: SocketAddr) -> Self {
        let tls = match config.tls.take() {
            None if config.world.has_threads() => Tls::of_process(),
            tls => Ok(tls),
        };
        Self::create_with(config, tls, address)
    }

    fn create_with(
        mut config: NodeConfig,
        tls: Result<Option<Arc<Tls>>, TlsError>,
        address: SocketAddr,
    ) -> Self {
        config.limits = config.limits.with_finite_times();
        let metrics = Metrics::new();
        if config.world.has_threads() {
            crate::observe::system::publish(&metrics);
            #[cfg(feature = "http")]
            metrics.pull_gauge("runtime/log_lines_dropped", || {
                daemon_logging::dropped_lines() as f64
            });
        }
        let identity = Identity::new(config.world.secret(), address.port() == 0);
        let requires_address_match = config.require_peer_address_match;
        let limits = config.limits.clone();
        let filter = config.filter.take().or_else(|| config.world.filter());
        let attached = ToNode::new(config, tls, &metrics);
        let parts = Parts {
            address,
            identity,
            admission: Admission {
                requires_address_match,
                senders: attached.network.clone(),
            },
            limits,
            filter,
            metrics,
            platform: attached.network.clone(),
            recorder: attached.recorder(),
            attached,
        };
        Self::assemble(parts)
    }
}
