//! Startup and shutdown of a daemon: common flags, addresses, `/version`, `/flags` and signals.

mod address;
mod authentication;
mod authorization;
mod build;
mod credentials;
mod files;
mod flags;
mod launch;
mod modules;
mod reload;
pub mod unimplemented;

pub use address::{Address, AddressError};
pub use authentication::{
    AUTHENTICATION, Authentication, AuthenticationError, MASTER_AUTHENTICATION,
};
pub use authorization::{AUTHORIZATION, Authorization, AuthorizationError, refusal};
pub use build::{Build, VERSION};
pub use credentials::{Credentials, CredentialsError, CredentialsFile, read_secret};
pub use files::{FileRoots, Files, FilesError};
pub use flags::{COMMON, publish_flags};
pub use launch::{
    ExitReason, interrupted, load_flags, log_ignored, main, notify_ready, reload_flags,
};
pub use modules::{MODULES, Module, Modules};
