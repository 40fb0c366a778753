//! The port through which `mesos-membership` reaches its machine.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;

use crate::cluster::Cluster;
use crate::update::{LocalState, Update};

/// Time between two looks at the clock and the machine's files.
pub(crate) const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// Work on a machine. Its error is a message for the operator.
pub type Work = LocalBoxFuture<'static, Result<(), String>>;

/// A machine's disk, its supervisor, and its connections to other programs than `mesos-membership`.
pub trait Host: Send {
    /// Reads a few small files.
    fn local_state(&self) -> LocalState;

    /// Stores a server's copy of the keys and the roster durably.
    fn store(&self, cluster: Arc<Cluster>) -> Work;

    /// Writes the files that the other daemons read. An interrupted update can be repeated.
    fn apply(&self, update: Update) -> Work;

    /// Restarts ZooKeeper, which then shows the machine's present certificate.
    fn restart_zookeeper(&self) -> Work;

    /// Stops the master, the scheduler and ZooKeeper, also for the next boot. It can be repeated.
    fn step_down(&self) -> Work;

    /// Returns whether the ZooKeeper of a server is part of its ensemble. One whose certificate has expired can't be asked,
    /// but still votes, so an open port counts. If that one answers after all, the report of its expiry is outdated, and
    /// it doesn't count.
    fn zookeeper_serves(
        &self,
        server: Ipv4Addr,
        has_expired: bool,
    ) -> LocalBoxFuture<'static, bool>;

    /// Returns whether a port accepts connections.
    fn accepts(&self, address: Ipv4Addr, port: u16) -> LocalBoxFuture<'static, bool>;
}
