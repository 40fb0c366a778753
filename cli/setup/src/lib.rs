//! Sets closed clusters up, and keeps them closed.
//!
//! `mesos init` creates an *authority*, and prints *tokens*. With a token, `mesos join` gets a certificate for its
//! machine, and `mesos login` a password. Both `init` and `join` then write ordinary configuration files, and start
//! ordinary daemons. One more daemon, `mesos-membership`, renews the machine's certificate and follows the logins.
//!
//! | part | job |
//! | --- | --- |
//! | `token`, `authority`, `roster` | the data: invitations, the cluster's keys, and its machines and logins |
//! | [`teams`] | the rules, roles and users that follow from a team |
//! | [`people`] | the logins of persons and programs |
//! | [`protocol`], `desk` | the calls that servers take, and the decisions about them |
//! | [`api`] | the client for these calls |
//! | [`membership`] | the daemon, which is also a server's gateway |
//! | `relay` | passes requests on, for the gateway and for `mesos relay` |
//! | `machine`, `config`, `files` | what a machine stores, and the files that follow from it |
//! | `upgrade` | brings the settings of a new release into those files, and keeps the operator's changes |
//! | [`defaults`] | the settings that older clusters get only on request |
//! | `checks`, `services`, `zookeeper` | the machine's system |
//! | [`commands`] | `init`, `join`, `login`, `leave` and `relay` |

pub mod api;
mod authority;
mod checks;
pub mod commands;
mod config;
pub mod defaults;
mod desk;
mod files;
mod machine;
pub mod membership;
pub mod people;
pub mod protocol;
mod relay;
mod roster;
mod secret;
mod services;
pub mod teams;
mod token;
mod upgrade;
mod zookeeper;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use authority::{new_key, parse_name};
pub use machine::Cluster;
pub use secret::Secret;
pub use token::TokenKind;

/// The result of a step. Its error is a message for the operator, with the remedy.
pub type Result<T, E = Box<dyn std::error::Error>> = std::result::Result<T, E>;

/// Returns the time since 1970.
fn now() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default()
}

/// Formats seconds since 1970, such as `2027-01-31T12:00:00Z`.
pub fn date(seconds: u64) -> String {
    let time = jiff::Timestamp::from_second(seconds.try_into().unwrap_or(i64::MAX));
    time.map_or_else(|_| "an impossible time".to_owned(), |it| it.to_string())
}

/// Joins items by commas.
fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|it| it.to_string())).join(", ")
}
