//! Tests with Apache Mesos 1.11.0 itself.

mod agents;
mod authentication;
mod authorization;
mod driver;
mod encryption;
mod golden;
mod java;
mod kit;
mod master;
mod migration;
mod mixed;
mod parity;
mod same_answers;
mod scheduler;
mod volumes;
mod zookeeper;
