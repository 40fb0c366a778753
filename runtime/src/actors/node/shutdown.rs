//! Shutting a node down.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::SetOnce;

use super::Node;
use crate::actors::mailbox::Mailbox;

/// Maximum time for which a shutdown waits for the last messages to leave.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The progress of a node's shutdown.
#[derive(Default)]
pub(super) struct Shutdown {
    has_begun: AtomicBool,
    ended: SetOnce<()>,
}

impl Node {
    /// Ends all actors, writes their last messages for at most 5 seconds, and frees the node's port, connections and
    /// threads. That begins at once, and the future only waits until it is done.
    ///
    /// Each actor finishes its present event and runs `finalize`. An actor that is spawned afterwards never starts.
    ///
    /// ```
    /// use runtime::{Node, NodeConfig, NodeError};
    ///
    /// #[tokio::main(flavor = "current_thread")]
    /// async fn main() -> Result<(), NodeError> {
    ///     let node = Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into())).await?;
    ///     node.shutdown().await;
    ///     Node::start(NodeConfig::new(node.address())).await?;
    ///     Ok(())
    /// }
    /// ```
    pub fn shutdown(&self) -> impl Future<Output = ()> + Send + use<> {
        if !self.inner.shutdown.has_begun.swap(true, Ordering::SeqCst) {
            // The caller may be a call of one of the actors, which is dropped with it.
            (self.inner.threads).spawn_unowned(self.clone().free_everything());
        }
        let node = self.clone();
        async move { _ = node.inner.shutdown.ended.wait().await }
    }

    /// Returns whether [`Self::shutdown`] has been called.
    pub(crate) fn is_shutting_down(&self) -> bool {
        self.inner.shutdown.has_begun.load(Ordering::SeqCst)
    }

    async fn free_everything(self) {
        Mailbox::end_all(self.mailboxes()).await;
        self.inner.requests.fail_all();
        self.flush(FLUSH_TIMEOUT).await;
        // The connections can't end in order if their thread has ended.
        let _ = tokio::time::timeout(FLUSH_TIMEOUT, self.inner.peers.close()).await;
        self.inner.threads.stop().await;
        self.close();
        // Only the first call of `shutdown` gets here.
        let _ = self.inner.shutdown.ended.set(());
    }
}
