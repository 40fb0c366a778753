//! Tests clusters with several masters while daemons die and hosts lose their network. Most tests run
//! a workload that must not notice.

mod agents;
mod crashes;
mod credentials;
mod ensemble;
mod lists;
mod partitions;
mod pauses;
mod sessions;
mod timeouts;
mod upgrades;
mod zookeeper_3_4;
