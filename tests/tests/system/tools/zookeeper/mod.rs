//! Tests with real servers of ZooKeeper.

mod earlier_releases;
mod encryption;
mod ensemble;
mod example;
mod failover;
mod programs;
mod regions;
mod registry;
mod scheduler_api;
