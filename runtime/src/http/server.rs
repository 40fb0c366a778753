//! A node's port. Messages of other nodes come first on a connection, if there are any, and the small runtime
//! reads them. Whatever else comes is served by actix-web, to the end of the connection.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use runtime_actors::server::{self, Connection, Place};
use tokio::net::TcpListener;
use tracing::{debug, error, info};

use crate::http::app::{App, Scope};
use crate::http::gate::Gate;
use crate::node::Node;
use crate::tls::PeerCertificate;
use crate::world::{Listener, Socket};

/// The response to plain requests if only encrypted ones are allowed.
const PLAIN_REFUSED: &str = "This port only accepts encrypted connections. Use https, and set \
                             LIBPROCESS_SSL_ENABLED=true for programs of Mesos.\n";

/// Serves a node's port. Each thread accepts connections and serves them to their end. Without threads, as in a
/// simulation, the node's own thread does.
pub(crate) fn serve(node: &Node, listener: Listener, threads: usize) -> io::Result<()> {
    let limit = node.max_connections();
    if limit < node.limits().connections {
        info!(
            limit,
            "the limit on open files (ulimit -n) limits connections"
        );
    }
    match listener {
        Listener::Real(listener) if threads > 0 => {
            let listener = listener.into_std()?;
            for _ in 0..threads {
                let (listener, owner) = (listener.try_clone()?, node.clone());
                node.actors()
                    .run_on_thread(move || match TcpListener::from_std(listener) {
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
    let actors = node.actors().clone();
    let serve = async move |socket, peer, place: &mut Place| {
        serve_connection(&node, socket, peer, place, &app).await;
    };
    server::accept(actors, async || listener.accept().await, serve).await;
}

/// Serves a connection until it ends. `peer` is `None` on a domain socket.
async fn serve_connection(
    node: &Node,
    socket: Socket,
    peer: Option<SocketAddr>,
    place: &mut Place,
    app: &App,
) {
    let network = &node.inner.network;
    let socket = match network.accept(socket, peer).await {
        Ok(socket) => socket,
        Err(error) => {
            return debug!(peer = peer.map(display), %error, "a connection could not be encrypted");
        }
    };
    let lacks_encryption = network.lacks_required_encryption(&socket);
    let certificate = PeerCertificate::of(&socket).map(Arc::new);
    let check = |message: &_| node.check_message(certificate.as_deref(), message);
    let mut connection = Connection::new(node.actors(), socket, peer, place).checked(&check);
    if lacks_encryption {
        connection.reject(426, PLAIN_REFUSED).await;
    } else if connection.serve().await {
        let (socket, buffer) = connection.into_parts();
        let gate = Gate::new(socket, buffer, certificate.clone(), node);
        app.serve(gate, peer).await;
    }
}

/// Releases a node when its server ends.
struct Release(Node);

impl Drop for Release {
    fn drop(&mut self) {
        self.0.release();
    }
}
