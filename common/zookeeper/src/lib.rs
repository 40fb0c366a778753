//! ZooKeeper: the few operations that leader election and the registry need.
//!
//! [`ZooKeeper`] opens a [`Session`] with an ensemble. All paths are relative to the path of the
//! ensemble's URL, so that several clusters can share an ensemble. They may begin with `/`. The empty
//! path is the URL's own.
//!
//! Only requests that ZooKeeper 3.4 knows are sent.
//!
//! Sessions use the crate `zookeeper-client`. The cargo feature `zookeeper-async` replaces it by the crate
//! of that name, which keeps a processor busy while an ensemble has no majority. The environment variable
//! `ZOOKEEPER_CLIENT_CRATE` selects among the crates that a program was built with.

#[cfg(feature = "client")]
mod adapter;
#[cfg(feature = "async-adapter")]
mod async_client;
#[cfg(feature = "client")]
mod client;
mod detection;
pub mod detector;
pub mod election;
#[cfg_attr(not(feature = "client"), path = "absent.rs")]
mod ensemble;
#[cfg(feature = "client")]
pub mod health;
mod session;
#[cfg(feature = "client")]
mod settings;
#[cfg(feature = "client")]
mod watches;

#[cfg(any(test, feature = "simulator"))]
pub mod model;

use std::sync::Arc;
use std::time::Duration;

use daemon_flags::ZkUrl;

use self::ensemble::Ensemble;
pub use self::session::{Change, NodeKind, Pending, Session, Version, ZkError, ZooKeeper};

/// Returns the ensemble at a URL. Doesn't connect yet.
///
/// With credentials in the URL, the world may read new nodes, but only the same user may change them.
/// Otherwise everybody may.
pub fn open(url: &ZkUrl, session_timeout: Duration) -> Arc<dyn ZooKeeper> {
    Arc::new(Ensemble::new(url.clone(), session_timeout))
}

/// Like [`open`], but with credentials in the URL, only the same user may read the new nodes below its path.
pub fn open_private(url: &ZkUrl, session_timeout: Duration) -> Arc<dyn ZooKeeper> {
    let mut ensemble = Ensemble::new(url.clone(), session_timeout);
    ensemble.is_private = true;
    Arc::new(ensemble)
}
