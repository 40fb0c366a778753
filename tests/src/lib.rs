//! Helpers for tests with several processes: real daemons, a simple HTTP client and a scheduler
//! that uses the v1 API directly.

pub mod agent;
pub mod browser;
pub mod cluster;
pub mod cni;
pub mod docker;
pub mod encryption;
pub mod gated;
pub mod groups;
pub mod guide;
pub mod ha_cluster;
pub mod hosts;
pub mod http;
pub mod images;
pub mod leftovers;
pub mod machines;
pub mod masters;
pub mod once;
pub mod page;
mod part;
pub mod process;
pub mod scheduler;
pub mod spark;
pub mod stateful;
pub mod workload;
pub mod zookeeper;

pub use part::{Part, leave_out};

/// Returns the name of the user who runs the tests. Only root's agents can run the tasks of another user.
pub fn user() -> String {
    let output = std::process::Command::new("id").arg("-un").output();
    String::from_utf8_lossy(output.unwrap().stdout.trim_ascii()).into_owned()
}
