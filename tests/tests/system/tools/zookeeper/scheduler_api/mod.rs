//! Schedulers that keep their state in ZooKeeper.

mod backup;
mod encryption;
mod failover;
