//! Runs the master, agents and scheduler driver of Apache Mesos 1.11.0 from its PyPI package, to
//! test mixed clusters.

mod driver;
pub mod ear;
mod install;
mod native;
mod openssl;
mod shims;
pub mod storage;

pub use driver::{Driver, command_task, executor_task, small_task};
pub use install::Mesos;
pub use native::{Agents, Master};
