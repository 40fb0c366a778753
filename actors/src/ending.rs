//! The end of a program's main actor, and of its node.

use std::ops::Deref;

use runtime::{ExitReason, Node, World};

/// Continues an actor's panic on this thread, so that the program fails.
pub(crate) fn pass_on_panic(reason: ExitReason) {
    if let ExitReason::Panicked(message) = reason {
        std::panic::resume_unwind(Box::new(message));
    }
}

/// A node that ends with its owner. Inside tokio, nodes run in the background, and would outlive a dropped future.
#[derive(Debug)]
pub(crate) struct OwnedNode(Node);

impl OwnedNode {
    pub(crate) fn new(node: Node) -> Self {
        Self(node)
    }

    /// Shuts the node down, and waits until its port is free.
    pub(crate) async fn shut_down(self) {
        self.0.shutdown().await;
    }
}

impl Deref for OwnedNode {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.0
    }
}

impl Drop for OwnedNode {
    fn drop(&mut self) {
        // The tasks of a simulated node are dropped with its host.
        if matches!(self.0.world(), World::Real) {
            drop(self.0.shutdown());
        }
    }
}
