//! Accepting connections, within a node's limit.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use runtime_core::libprocess::write_response;
use tokio::io::AsyncWriteExt as _;

use super::places::Place;
use crate::actors::node::Node;
use crate::machine::log::{error, warn};
use crate::machine::platform::Transport;

/// Time for which no connections are accepted after an error, such as too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Accepts connections from `next` for as long as the thread lives, within the node's limit. `serve` runs as a
/// task for each, and is dropped if the connection loses its place.
pub(crate) async fn accept<S: Transport>(
    node: Node,
    next: impl AsyncFn() -> io::Result<(S, Option<SocketAddr>)>,
    serve: impl AsyncFn(S, Option<SocketAddr>, &mut Place) + Clone + 'static,
) {
    let places = &node.peers().accepted_places;
    let limit = places.limit();
    loop {
        if places.is_full() {
            // An evicted connection frees its file only when its task runs.
            tokio::task::yield_now().await;
        }
        match next().await {
            Ok((socket, peer)) => {
                let Some((mut place, evicted)) = places.take(peer.map(|it| it.ip())) else {
                    refuse(socket).await;
                    continue;
                };
                let serve = serve.clone();
                node.threads().spawn_here(async move {
                    tokio::select! {
                        biased;
                        _ = evicted => warn!(
                            client = peer.map(|it| it.ip().to_string()),
                            limit,
                            "connection limit reached: closing a connection of the client that has the most. \
                             Raise --max_connections and the limit on open files"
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
async fn refuse(mut socket: impl Transport) {
    let text = "All connections are in use. Try again, or raise --max_connections and the limit on open files of the server.\n";
    let mut response = Vec::new();
    write_response(503, text, true, &mut response);
    // The buffer of a new socket has room, and it is closed in any case.
    let _ = socket.write_all(&response).await;
}
