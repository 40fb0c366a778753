//! Starting a node with a port: its built-in endpoints, its page and its server.

use crate::node::{Node, NodeConfig, NodeError};
use crate::{http, introspection, page};

impl Node {
    /// Starts a node that listens on a port, inside [`crate::run`] or a simulated host.
    ///
    /// # Errors
    ///
    /// If the address can't be listened on.
    pub async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        let listen = config.listen;
        let listen_error = |source| NodeError::Listen {
            address: listen,
            source,
        };
        let listener = config.world.listen(listen).await.map_err(listen_error)?;
        let bound = listener.local_addr().map_err(listen_error)?;
        // Port 0 was asked for, or the simulator's any-address.
        let mut address = config.advertise.unwrap_or(config.listen);
        if address.port() == 0 || config.advertise.is_none() {
            address.set_port(bound.port());
        }
        let http_threads = config.http_threads;
        let node = Self::new(config, address);
        if let Some(tls) = node.inner.network.tls.clone()? {
            tls.check_server()?;
        }
        introspection::install(&node);
        page::install(&node);
        http::serve(&node, listener, http_threads).map_err(listen_error)?;
        Ok(node)
    }
}
