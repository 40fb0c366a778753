//! The chassis of master, agent and scheduler.
//!
//! | part | job |
//! | --- | --- |
//! | [`run`], [`serve`] | the process: flags, logging, readiness, signals and the exit code |
//! | [`start()`] | the node: addresses, HTTP settings, TLS, logins, rules, `/version`, `/flags` and common metrics |
//! | [`Batch`], [`BatchActor`] | the loop around a core: collect effects, store writes, publish a snapshot, act |
//!
//! `src/example.rs` is a whole daemon that uses all three.

mod address;
mod authentication;
mod authorization;
mod batch;
mod build;
mod common_flags;
pub mod cram_md5;
mod credentials;
#[cfg(test)]
mod example;
mod launch;
mod local_users;
pub mod metrics;
mod modules;
mod reload;
mod roles;
mod start;
pub mod store;
pub mod unimplemented;
pub mod v1_api;

pub use address::{Address, AddressError};
pub use authentication::{
    AUTHENTICATION, Authentication, AuthenticationError, MASTER_AUTHENTICATION, OtherLogins,
    basic as basic_credentials,
};
pub use authorization::{AUTHORIZATION, Authorization, AuthorizationError, refusal};
pub use batch::{Batch, BatchActor, SharedSnapshot};
pub use build::{Build, VERSION};
pub use common_flags::{COMMON, publish_flags};
pub use credentials::{Credentials, CredentialsError, CredentialsFile, read_secret};
pub use daemon_flags as flags;
pub use daemon_flags::text_file;
pub use daemon_logging as logging;
pub use launch::{
    ExitReason, interrupted, load_flags, load_flags_with_help, log_ignored, main,
    next_interruption, notify_ready, reload_flags, run, serve,
};
pub use local_users::{LOCAL_USERS, LocalUsers};
pub use model::certificate_role::CertificateRole;
pub use model::{host_secret, release};
pub use modules::{MODULES, Module, Modules};
pub use reload::reload;
pub use roles::CertificateRoles;
pub use start::{Chassis, Common, Exemption, Profile, Surroundings, start};
