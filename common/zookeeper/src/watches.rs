//! Watches of `zookeeper-client` that stay until they fire.
//!
//! When a watcher is dropped early, the crate sends `removeWatches`. ZooKeeper 3.4 doesn't know this
//! request and closes the connection. So a task keeps each watcher, and callers share it.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use zookeeper_client::{Client, Error};

/// A channel that is closed when a watch has fired.
type Watch = watch::Receiver<()>;

/// The watches of a session, at most one for each node. Clones share them.
#[derive(Debug, Clone)]
pub(super) struct Watches {
    /// The runtime of the session's thread. Its tasks end with the session.
    runtime: Handle,
    by_node: Arc<Mutex<BTreeMap<String, Watch>>>,
}

impl Watches {
    /// Creates the watches of a session that runs on the current runtime.
    pub(super) fn new() -> Self {
        Self {
            runtime: Handle::current(),
            by_node: Arc::default(),
        }
    }

    /// Returns the names of a node's children, and a watch for their next change.
    pub(super) async fn children(
        self,
        client: Client,
        node: String,
    ) -> Result<(Vec<String>, Watch), Error> {
        // A task of its own receives the watcher even if the caller no longer waits.
        let listed = self.runtime.spawn(async move {
            let mut by_node = self.by_node.lock().await;
            by_node.retain(|_, watch| watch.has_changed().is_ok());
            if let Some(watch) = by_node.get(&node) {
                return Ok((client.list_children(&node).await?, watch.clone()));
            }
            let (names, watcher) = client.list_and_watch_children(&node).await?;
            let (sender, watch) = watch::channel(());
            tokio::spawn(async move {
                watcher.changed().await;
                drop(sender);
            });
            by_node.insert(node, watch.clone());
            Ok((names, watch))
        });
        listed.await.unwrap_or(Err(Error::ClientClosed))
    }
}
