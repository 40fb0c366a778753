//! The commands that set closed clusters up.
//!
//! `mesos init` creates a certificate *authority*, and prints *tokens*. With a token, `mesos join` gets a certificate for its
//! machine, and `mesos login` a password. Both `init` and `join` then write ordinary configuration files, and start
//! ordinary daemons. One of these, `mesos-membership`, keeps the files up to date. Its crate has their formats.

mod checks;
pub mod commands;

pub use membership::authority::{new_key, parse_name};
pub use membership::token::TokenKind;
pub use membership::{Result, Secret, api, date, defaults, people, protocol, roster, store, teams};
use membership::{
    authority, cluster, config, files, list, machine, now, relay, services, token, upgrade,
    zookeeper,
};
