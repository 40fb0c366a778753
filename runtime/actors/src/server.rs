//! Accepting connections, and reading the messages that they bring.

mod connection;
mod delivery;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use runtime_wire::libprocess::write_response;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tracing::{error, warn};

pub use self::connection::{Connection, LINGER_TIME};
pub use self::delivery::{BAD_SENDER, deliver, sender, wait_for_room};
pub use crate::bodies::{Bodies, Held};
use crate::config::NodeConfig;
use crate::metrics::Unpublished;
use crate::node::Node;
pub use crate::places::Place;
use crate::platform::{Machine, Transport};

/// Time for which no connections are accepted after an error, such as too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

impl Node {
    /// Starts a node that takes messages at its address on this machine, inside [`crate::run`]. Port 0
    /// takes any free port. Other requests get a 404.
    ///
    /// # Errors
    ///
    /// If the address can't be listened on.
    pub fn start(mut config: NodeConfig) -> io::Result<Self> {
        let listener = Machine::listen(config.address)?;
        config.address = listener.local_addr()?;
        let node = Self::new(config, &Unpublished, None);
        let next = async move || {
            let (socket, peer) = Machine::accept(&listener).await?;
            Ok((socket, Some(peer)))
        };
        let here = node.clone();
        let serve = async move |socket: TcpStream, peer, place: &mut Place| {
            let mut connection = Connection::new(&here, socket, peer, place);
            if connection.serve().await {
                connection
                    .reject(404, "This port only takes messages.\n")
                    .await;
            }
        };
        actix_rt::spawn(accept(node.clone(), next, serve));
        Ok(node)
    }
}

/// Accepts connections from `next` for as long as the thread lives, within the node's limit. `serve` runs as a
/// task for each, and is dropped if the connection loses its place.
pub async fn accept<S: Transport>(
    node: Node,
    next: impl AsyncFn() -> io::Result<(S, Option<SocketAddr>)>,
    serve: impl AsyncFn(S, Option<SocketAddr>, &mut Place) + Clone + 'static,
) {
    let (places, setting) = (&node.inner.places, node.inner.config.connections_setting);
    let limit = places.limit();
    loop {
        if places.is_full() {
            // An evicted connection frees its file only when its task runs.
            tokio::task::yield_now().await;
        }
        match next().await {
            Ok((socket, peer)) => {
                let Some((mut place, evicted)) = places.take(peer.map(|it| it.ip())) else {
                    refuse(socket, setting).await;
                    continue;
                };
                let serve = serve.clone();
                actix_rt::spawn(async move {
                    tokio::select! {
                        biased;
                        _ = evicted => warn!(
                            client = peer.map(|it| it.ip().to_string()),
                            limit,
                            "closing a connection of the client with the most: all are in use. \
                             Raise {setting} and the limit on open files"
                        ),
                        () = serve(socket, peer, &mut place) => {}
                    }
                });
            }
            Err(error) => {
                error!(%error, "can't accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Tells a client that there is no place for it. Waiting for its request would hold up the others.
async fn refuse(mut socket: impl Transport, setting: &str) {
    let text = format!(
        "All connections are in use. Try again, or raise {setting} and the limit on open files of \
         the server.\n"
    );
    let mut response = Vec::new();
    write_response(503, &text, true, &mut response);
    // The buffer of a new socket has room, and it is closed in any case.
    let _ = socket.write_all(&response).await;
}
