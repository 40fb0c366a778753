//! Accepting connections.

use std::io;
use std::time::Duration;

use runtime_core::libprocess::write_response;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tracing::{error, info, warn};

use crate::http::app::{App, Scope};
use crate::http::connection;
use crate::limits::Limits;
use crate::node::Node;
use crate::open_files;
use crate::world::{Listener, Socket, World};

/// Time for which no connections are accepted after an error, such as too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

const NO_PLACE: &str = "All connections are in use. Try again, or raise --max_connections and the \
                        limit on open files of the server.\n";

/// Returns the number of connections that a node may accept.
pub(crate) fn connection_limit(limits: &Limits, world: &World) -> usize {
    match world.has_threads() {
        true => limits.connections.min(open_files::max_connections()),
        false => limits.connections,
    }
}

/// Serves a node's port. Each thread accepts connections and serves them to their end. A simulation
/// has one thread.
pub(crate) fn serve(node: &Node, listener: Listener, threads: usize) -> io::Result<()> {
    let limit = node.inner.places.limit();
    if limit < node.limits().connections {
        info!(
            limit,
            "the limit on open files (ulimit -n) limits connections"
        );
    }
    match listener {
        Listener::Real(listener) => {
            let listener = listener.into_std()?;
            for _ in 0..threads.max(1) {
                let (listener, owner) = (listener.try_clone()?, node.clone());
                node.run_on_thread(move || match TcpListener::from_std(listener) {
                    Ok(listener) => {
                        actix_rt::spawn(accept(owner, Listener::Real(listener), Scope::All));
                    }
                    Err(error) => error!(%error, "can't listen on another thread"),
                });
            }
        }
        listener => {
            actix_rt::spawn(accept(node.clone(), listener, Scope::All));
        }
    }
    Ok(())
}

/// Accepts connections for as long as the thread lives.
pub(super) async fn accept(node: Node, listener: Listener, scope: Scope) {
    let _release = Release(node.clone());
    let Some(app) = App::new(&node, scope).await else {
        return error!("can't create the HTTP service");
    };
    loop {
        if node.inner.places.is_full() {
            // An evicted connection frees its file only when its task runs.
            tokio::task::yield_now().await;
        }
        match listener.accept().await {
            Ok((socket, peer)) => {
                let Some((mut place, evicted)) = node.inner.places.take(peer.map(|it| it.ip()))
                else {
                    refuse(socket).await;
                    continue;
                };
                let (node, app) = (node.clone(), app.clone());
                actix_rt::spawn(async move {
                    tokio::select! {
                        biased;
                        _ = evicted => warn!(
                            client = peer.map(|it| it.ip().to_string()),
                            limit = node.max_connections(),
                            "closing a connection of the client with the most: all are in use. \
                             Raise --max_connections and the limit on open files"
                        ),
                        () = connection::serve(&node, socket, peer, &mut place, &app) => {}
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
async fn refuse(mut socket: Socket) {
    let mut response = Vec::new();
    write_response(503, NO_PLACE, true, &mut response);
    // The buffer of a new socket has room, and it is closed in any case.
    let _ = socket.write_all(&response).await;
}

/// Releases a node when its server ends.
struct Release(Node);

impl Drop for Release {
    fn drop(&mut self) {
        self.0.release();
    }
}
