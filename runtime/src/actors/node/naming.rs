//! The addresses of a node and its actors.

use std::io;
use std::net::SocketAddr;

use runtime_core::libprocess::Peer;
use runtime_core::{ActorId, Pid};

use super::Node;

impl Node {
    /// Returns the address in the pids of this node's actors.
    pub fn address(&self) -> SocketAddr {
        self.inner.address
    }

    /// Returns the pid of an actor of this node, whether it exists or not.
    pub fn pid(&self, id: impl Into<ActorId>) -> Pid {
        Pid::new(id, self.address())
    }

    /// Parses `id@host:port`, and looks the host up if it is a name.
    ///
    /// ```
    /// # use runtime::{Node, World};
    /// # runtime::run(async {
    /// # let node = Node::offline(World::Real);
    /// let bank = node.resolve("bank@localhost:7000").await.unwrap();
    /// assert_eq!(bank.to_string(), "bank@127.0.0.1:7000");
    /// # });
    /// ```
    ///
    /// # Errors
    ///
    /// If the text has another form, or the name has no address.
    pub async fn resolve(&self, text: &str) -> io::Result<Pid> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
        self.resolve_peer(&text.parse().map_err(invalid)?).await
    }

    pub(crate) async fn resolve_peer(&self, peer: &Peer) -> io::Result<Pid> {
        match peer {
            Peer::Resolved(pid) => Ok(pid.clone()),
            Peer::Named { id, host, port } => match self.platform().resolve(host, *port).await {
                Ok(address) => Ok(Pid::new(id.clone(), address)),
                Err(error) => {
                    let text = format!("can't find the host of {peer}: {error}");
                    Err(io::Error::new(error.kind(), text))
                }
            },
        }
    }
}
