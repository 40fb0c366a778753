//! Selects the client crate that opens sessions.

use std::time::Duration;

use daemon_flags::ZkUrl;

use super::{Session, ZkError};

/// The environment variable that names the crate. It lets one build test both.
const VARIABLE: &str = "ZOOKEEPER_CLIENT_CRATE";

/// The crate to use without that variable.
const DEFAULT: &str = if cfg!(feature = "zookeeper-async") {
    "zookeeper-async"
} else {
    "zookeeper-client"
};

/// A session of one of the client crates.
pub(super) trait Adapter: Session + Sized + 'static {
    /// Opens a session whose paths are relative to the root of the ensemble. Its tasks run until the
    /// current runtime is dropped.
    async fn open(url: &ZkUrl, requested_timeout: Duration) -> Result<Self, ZkError>;

    /// Returns the session timeout that the server has granted.
    fn granted_timeout(&self) -> Duration;

    /// Makes all paths relative to this node.
    fn set_root(&mut self, root: &str);

    /// Lets only the user in the URL read the nodes that are created from now on, if the URL has one.
    fn make_private(&mut self);
}

/// The client crates of this build.
#[derive(Debug, Clone, Copy)]
pub(super) enum ClientCrate {
    ZookeeperClient,
    #[cfg(feature = "async-adapter")]
    ZookeeperAsync,
}

impl ClientCrate {
    /// Returns the crate that the environment or the cargo feature selects.
    pub(super) fn selected() -> Result<Self, ZkError> {
        match std::env::var(VARIABLE).as_deref().unwrap_or(DEFAULT) {
            "zookeeper-client" => Ok(Self::ZookeeperClient),
            #[cfg(feature = "async-adapter")]
            "zookeeper-async" => Ok(Self::ZookeeperAsync),
            other => Err(ZkError::Other(format!(
                "{VARIABLE} is '{other}': set it to 'zookeeper-client', or to 'zookeeper-async' \
                 in a program that was built with the cargo feature of that name"
            ))),
        }
    }
}
