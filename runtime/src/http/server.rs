//! Accepting connections.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tracing::{error, info};

use crate::http::app::{App, Scope};
use crate::http::connection;
use crate::node::Node;
use crate::open_files;
use crate::world::Listener;

/// Time for which no connections are accepted after an error, such as too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Serves a node's port. Each thread accepts connections and serves them to their end. A simulation
/// has one thread.
pub(crate) fn serve(node: &Node, listener: Listener, threads: usize) -> io::Result<()> {
    let mut limit = node.limits().connections;
    let possible = open_files::max_connections();
    if node.world().has_threads() && limit > possible {
        info!(
            limit = possible,
            "the limit on open files (ulimit -n) limits connections"
        );
        limit = possible;
    }
    let free = Arc::clone(&node.inner.free_connections);
    free.add_permits(limit);
    node.metrics().pull_gauge("runtime/connections", move || {
        limit.saturating_sub(free.available_permits()) as f64
    });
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
        // Further connections wait in the system's backlog.
        drop(node.inner.free_connections.acquire().await);
        match listener.accept().await {
            Ok((socket, peer)) => {
                let (node, app) = (node.clone(), app.clone());
                actix_rt::spawn(async move {
                    let _place = node.inner.free_connections.acquire().await;
                    connection::serve(&node, socket, peer, &app).await;
                });
            }
            Err(error) => {
                error!(%error, "can't accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Releases a node when its server ends.
struct Release(Node);

impl Drop for Release {
    fn drop(&mut self) {
        self.0.release();
    }
}
