//! The errors of a [`Runner`](super::Runner).

use client::login::LoginError;
use daemon::flags::LocatorError;
use runtime::{NodeError, SpawnError};
use thiserror::Error;

use super::user::UnknownUser;
use crate::scheduler_driver::Refusal;

/// The reason why a framework could not run to its end.
#[derive(Debug, Error)]
pub enum RunError {
    /// The master's address is invalid.
    #[error(transparent)]
    Address(#[from] LocatorError),
    /// The framework names no user, and the current one has no name.
    #[error(transparent)]
    User(#[from] UnknownUser),
    /// The actor could not be started.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
    /// The master refused or removed the framework, or choosing its team or uploading its files has failed.
    #[error("{0}")]
    Refused(Refusal),
    /// Ctrl-C was pressed, the process was terminated, or a [`Stopper`](super::Stopper) was used. The framework and its
    /// tasks were ended.
    #[error("the framework was interrupted")]
    Interrupted,
}

/// The reason why [`Runner::serve`](super::Runner::serve) has failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The address can't be listened on.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The framework could not start, or the master refused it.
    #[error(transparent)]
    Run(#[from] RunError),
}

/// The reason why [`Runner::from_settings`](super::Runner::from_settings) has failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// The file of `mesos login`, or `MESOS_LOGIN`, is invalid, or the user must name one of several clusters.
    #[error(transparent)]
    File(#[from] client::settings::SettingsError),
    /// The login is invalid.
    #[error(transparent)]
    Login(#[from] LoginError),
}
