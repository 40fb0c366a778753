//! The trait of all ways to detect the leading master.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use runtime::Node;
use runtime_core::libprocess::Peer;

/// A future that resolves to the leading master, or to `None` if there is none.
pub type Detection = Pin<Box<dyn Future<Output = Option<Peer>>>>;

/// Detects the leading master.
pub trait Detector: Send + Sync + fmt::Debug {
    /// Waits until the leader is no longer `previous`. `node` is the node of the asking actor, and
    /// provides the sockets.
    fn detect(&self, node: &Node, previous: Option<&Peer>) -> Detection;
}

impl<D: Detector + ?Sized> Detector for Arc<D> {
    fn detect(&self, node: &Node, previous: Option<&Peer>) -> Detection {
        (**self).detect(node, previous)
    }
}
