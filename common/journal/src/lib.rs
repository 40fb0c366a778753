//! The durable log of a daemon. The master keeps its registry in one, the scheduler its state,
//! and `libmesos.so` the logs of Java frameworks.
//!
//! A [`Log`] has one writer at a time. It appends entries, and replaces the oldest ones by a snapshot
//! when [`Compaction`] says so. The log treats entries as bytes: [`Contents`] gives them a meaning.
//!
//! | log | use |
//! | --- | --- |
//! | [`RedbLog`] | a single daemon, in its work directory |
//! | [`ZooKeeperLog`] | several daemons. A [`Copier`] keeps a [`LocalCopy`] on each machine |
//! | [`MemoryLog`], [`LeasedLog`] | contents that may end with the process |
//!
//! [`export`] reads a log without taking it over, and [`restore`] writes an export to a new one.
//! A [`Follower`] reads one in ZooKeeper again whenever it has changed.

mod compaction;
mod contents;
#[cfg(test)]
mod example;
pub mod export;
mod log;
mod memory_log;
mod redb_log;
pub mod restore;
mod zookeeper;

pub use self::compaction::Compaction;
pub use self::contents::{Contents, FormerHead, Predecessor, Stamp, Subject};
pub use self::log::{Log, LogError, Pending, Position};
pub use self::memory_log::MemoryLog;
pub use self::redb_log::RedbLog;
pub use self::zookeeper::{Copier, Follower, LeasedLog, LocalCopy, ZooKeeperLog};
