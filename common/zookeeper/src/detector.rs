//! Detection of the leading master.

use std::future::pending;
use std::path::Path;

use runtime::Node;
use runtime_core::libprocess::{ParsePeerError, Peer};

pub use crate::detection::{Detection, Detector};

/// The file that names the cluster to which this machine belongs.
pub const MASTER_FILE: &str = "/etc/mesos/zk";

/// Returns the master that programs use by default: `MESOS_MASTER`, that of the cluster to which this machine
/// belongs, or one on this machine.
pub fn default_master() -> String {
    let configured = || daemon_flags::read_value(Path::new(MASTER_FILE)).ok();
    let master = std::env::var("MESOS_MASTER").ok().or_else(configured);
    master
        .filter(|master| !master.is_empty())
        .unwrap_or_else(|| "127.0.0.1:5050".to_owned())
}

/// Always returns the same master.
///
/// ```
/// use zookeeper::detector::FixedDetector;
///
/// assert!(FixedDetector::at("leader.example:5050").is_ok());
/// let error = FixedDetector::at("leader.example").unwrap_err();
/// assert_eq!(error.to_string(), "'leader.example' is not host:port");
/// ```
#[derive(Debug, Clone)]
pub struct FixedDetector(Peer);

impl FixedDetector {
    /// Creates a detector that returns `master`.
    pub const fn new(master: Peer) -> Self {
        Self(master)
    }

    /// Creates a detector that returns the master at `host:port`.
    ///
    /// # Errors
    ///
    /// If `address` has another form.
    pub fn at(address: &str) -> Result<Self, ParsePeerError> {
        Peer::at("master", address).map(Self)
    }
}

impl Detector for FixedDetector {
    fn detect(&self, _node: &Node, previous: Option<&Peer>) -> Detection {
        if previous.is_some() {
            return Box::pin(pending());
        }
        let leader = self.0.clone();
        Box::pin(async move { Some(leader) })
    }
}
