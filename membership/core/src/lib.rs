//! The decisions about a closed cluster's machines, logins, teams and certificates. It has no clock, socket or file.
//!
//! | part | job |
//! | --- | --- |
//! | [`authority`], [`roster`], [`token`] | the data: the cluster's keys, its machines and logins, and invitations |
//! | [`cluster`], [`machine`] | the state of a server, and of every machine |
//! | [`teams`], [`people`], [`defaults`] | the rules and settings that follow from the roster |
//! | `restore` | the new servers of a restored cluster, and the new keys of a rehearsal |
//! | [`protocol`] | the calls that servers take |
//! | [`server`], [`agent`] | the decision cores of `mesos-membership` on a server, and on any other machine |
//! | [`update`] | the files that both cores keep up to date |
//!
//! Only keys, secrets and signatures use the system's randomness, and no decision depends on their bytes.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

pub mod agent;
pub mod authority;
pub mod cluster;
pub mod defaults;
pub mod machine;
pub mod people;
pub mod protocol;
mod restore;
pub mod roster;
#[allow(clippy::disallowed_methods)]
pub mod secret;
pub mod server;
pub mod teams;
pub mod token;
pub mod update;

use std::time::Duration;

pub use secret::Secret;

/// The result of a step. Its error is a message for the operator, with the remedy.
pub type Result<T, E = Box<dyn std::error::Error>> = std::result::Result<T, E>;

/// Formats seconds since 1970, such as `2027-01-31T12:00:00Z`.
pub fn date(seconds: u64) -> String {
    let time = jiff::Timestamp::from_second(seconds.try_into().unwrap_or(i64::MAX));
    time.map_or_else(|_| "an impossible time".to_owned(), |it| it.to_string())
}

/// Joins items by commas.
pub fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|it| it.to_string())).join(", ")
}

/// Returns the time since 1970.
const fn wall_time(env: &runtime_core::Env<'_>) -> Duration {
    Duration::from_nanos(env.time.nanoseconds())
}
