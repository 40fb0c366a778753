//! The operations of ZooKeeper, which the real clients and the model implement.

use std::fmt;
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;

/// A pending request to ZooKeeper.
pub type Pending<T> = Pin<Box<dyn Future<Output = Result<T, ZkError>> + Send>>;

/// Resolves when something may have changed. It may also resolve without a change.
pub type Change = Pin<Box<dyn Future<Output = ()> + Send>>;

/// An ensemble of ZooKeeper servers, and the path below which all nodes are.
pub trait ZooKeeper: Send + Sync + fmt::Debug {
    /// Opens a session. Creates the path of the URL if it doesn't exist, and leaves it as it is otherwise.
    /// Fails if no server accepts the session within the session timeout.
    fn connect(&self) -> Pending<Arc<dyn Session>>;

    /// Returns the time after which the servers end a session that they don't hear from.
    ///
    /// Servers limit what a client asks for. So this is the shortest time that they have granted to a
    /// session, and the requested one only until the first session is open.
    fn session_timeout(&self) -> Duration;
}

/// A session with the ensemble. It reconnects by itself until it expires. A request fails with
/// [`ZkError::Disconnected`] if the connection is lost, or if there is none for the session timeout.
///
/// Dropping the last reference closes the session. Before a process ends, it should wait for
/// [`ended`](Session::ended), or the session lasts until it expires.
pub trait Session: Send + Sync + fmt::Debug {
    /// Creates a node and returns its path.
    fn create(&self, path: &str, data: &[u8], kind: NodeKind) -> Pending<String>;

    /// Returns the data of a node and its version.
    fn read(&self, path: &str) -> Pending<(Vec<u8>, Version)>;

    /// Replaces the data of a node that still has this version. Returns the new version.
    fn write(&self, path: &str, data: &[u8], version: Version) -> Pending<Version>;

    /// Deletes a node without children.
    fn delete(&self, path: &str) -> Pending<()>;

    /// Deletes a node without children that still has this version.
    fn delete_version(&self, _path: &str, _version: Version) -> Pending<()> {
        let reason = "this session can't delete nodes by version".to_owned();
        Box::pin(ready(Err(ZkError::Other(reason))))
    }

    /// Lets only the user in the URL change the URL's path, if everybody could. Returns whether that was
    /// so. Does nothing without credentials.
    ///
    /// Only masters should call it: with the user of an agent or a framework, it would lock them out.
    fn protect(&self) -> Pending<bool> {
        Box::pin(ready(Ok(false)))
    }

    /// Returns the names of a node's children in no particular order, and a future that resolves
    /// when they have changed, or when the session has lost its connection or ended.
    fn children(&self, path: &str) -> Pending<(Vec<String>, Change)>;

    /// Returns a future that resolves when the session has expired or was closed. Without a
    /// connection, expiry may be noticed only after twice the session timeout.
    fn ended(&self) -> Change;
}

/// The kind of a new node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeKind {
    /// Exists until it is deleted.
    Persistent,
    /// Ends with its session. The server appends a sequence number of ten digits to the name.
    EphemeralSequential,
}

/// The version of a node's data. Each write increases it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub i32);

/// The reason why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ZkError {
    /// The node or its parent doesn't exist.
    #[error("the node doesn't exist")]
    NoNode,
    /// The node exists already.
    #[error("the node exists already")]
    NodeExists,
    /// The node's data has another version.
    #[error("the node has been changed by somebody else")]
    WrongVersion,
    /// The credentials don't allow the request.
    #[error("not allowed: check the user and password in the zk:// URL")]
    NotAllowed,
    /// The connection was lost. The request may or may not have been carried out.
    #[error("the connection was lost")]
    Disconnected,
    /// The session has ended.
    #[error("the session has expired")]
    Expired,
    /// No server accepted the session.
    #[error("no server of {0} responds")]
    Unreachable(String),
    /// Any other error.
    #[error("{0}")]
    Other(String),
}

impl ZkError {
    /// Returns whether the same request may succeed later in the same session.
    pub const fn is_temporary(&self) -> bool {
        matches!(self, Self::Disconnected)
    }
}
