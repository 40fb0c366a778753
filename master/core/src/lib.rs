// Clients still use parts of the protocol that Apache Mesos marks as deprecated.
#![allow(deprecated)]
//! The master's decision logic, without clocks, sockets, threads or files.
//!
//! [`Master`] is a deterministic state machine: [`Master::handle`] takes one [`Input`] and appends
//! the resulting [`Effect`]s, which the master's actor executes. The state is in persistent maps,
//! grouped by subject ([`agents`], [`frameworks`], [`offers`] …). This makes [`Master::snapshot`]
//! cheap, and any thread can read the snapshots. `handle` contains the input handlers, with one
//! file for each kind of exchange.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

pub mod agents;
pub mod allocator;
mod amounts;
pub mod bounded;
mod checks;
mod claims;
mod config;
mod confinement;
pub mod connection;
mod counts;
mod description;
mod effect;
mod events;
mod executor;
pub mod frameworks;
mod handle;
mod input;
pub mod inverse_offers;
pub mod limits;
mod logins;
pub mod maintenance;
mod master;
mod metrics;
pub mod offers;
mod operation_checks;
pub mod operations;
mod operators;
mod pings;
mod quotas;
pub mod registry;
mod removals;
mod report;
mod roles;
mod snapshot;
mod status;
mod task;
mod team_usage;
#[cfg(test)]
mod testing;
mod turn;
pub mod views;
mod visibility;
mod writes;

pub use config::Config;
pub use confinement::LoginVerdict;
pub use connection::{Connection, Outcome, StreamId, Token};
pub use counts::TaskCounts;
pub use description::Description;
pub use effect::{DriverDetail, Effect, ToFramework};
pub use executor::Executor;
pub use input::{Change, HostAnswer, Input, OperatorCall, Timer, Unanswered};
pub use logins::Login;
pub use master::Master;
pub use metrics::Metrics;
pub use quotas::Quotas;
pub use report::Reregistration;
pub use roles::{RoleUsage, RoleView};
pub use snapshot::Snapshot;
pub use task::{Task, TaskDetails};
