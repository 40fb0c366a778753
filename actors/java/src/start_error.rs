//! The reasons why a driver can't start.

use std::io;

use actors::executor_driver::EnvironmentError;
use actors::framework::UnknownUser;
use client::http_client::AuthorizationError;
use daemon::flags::LocatorError;
use runtime::SpawnError;
use thiserror::Error;

use crate::host::HostError;
use crate::settings::SettingsError;

/// The reason why a driver did not start. Its text reaches the user's `error` method.
#[derive(Debug, Error)]
pub(crate) enum StartError {
    #[error(transparent)]
    Master(#[from] LocatorError),
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error(transparent)]
    User(#[from] UnknownUser),
    #[error("the credential is invalid: {0}")]
    Credential(#[from] AuthorizationError),
    #[error(transparent)]
    Environment(#[from] EnvironmentError),
    #[error("can't start a thread: {0}")]
    Thread(#[from] io::Error),
    #[error(transparent)]
    Host(#[from] HostError),
    #[error(transparent)]
    Spawn(#[from] SpawnError),
}
