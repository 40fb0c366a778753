//! The reasons why a change of a network fails.

use std::io;
use std::path::{Path, PathBuf};

/// A failure, in words for the task's user.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file can't be read or written.
    #[error("cannot {action} '{}': {reason}", path.display())]
    File {
        /// The failed action.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: io::Error,
    },
    /// The kernel refuses a step.
    #[error("cannot {action}: {reason}")]
    System {
        /// The failed step.
        action: String,
        /// The cause.
        reason: io::Error,
    },
    /// The request is invalid, or a program has failed.
    #[error("{0}")]
    Invalid(String),
    /// A stored state has an unknown format.
    #[error("cannot use the stored state of a network: {0}")]
    State(#[from] serde_json::Error),
}

pub(crate) fn invalid(text: impl Into<String>) -> Error {
    Error::Invalid(text.into())
}

pub(crate) fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |reason| Error::File {
        action,
        path,
        reason,
    }
}
