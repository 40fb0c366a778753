//! Leader election. Each master registers a node in ZooKeeper, and the oldest one leads.
//!
//! The nodes are those of Apache Mesos, so that its agents and drivers, and the clients that read them
//! directly, find the leader.

mod apache;
mod candidacy;
mod detector;
mod nodes;

pub use apache::{LOG_REPLICAS, apache_leader};
pub use candidacy::Candidacy;
pub use detector::ZooKeeperDetector;
pub use nodes::{Masters, NodeError, registered};
