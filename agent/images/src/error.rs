//! Errors of the store. Their texts appear in the status of tasks.

use std::path::PathBuf;

/// The reason why a name or a setting can't be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidInput(pub(crate) String);

/// The reason why the store has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The name of an image is invalid.
    #[error(transparent)]
    Name(#[from] InvalidInput),
    /// The store's folder can't be used.
    #[error("cannot use the image store '{}' (--docker_store_dir): {reason}", folder.display())]
    Folder {
        /// The folder.
        folder: PathBuf,
        /// The cause.
        reason: String,
    },
    /// An image can't be pulled.
    #[error("cannot pull the image '{name}': {reason}")]
    Pull {
        /// The image's name.
        name: String,
        /// The cause.
        reason: String,
    },
    /// The layers of an image can't be copied.
    #[error("cannot copy the image's layers: {0}")]
    Copy(String),
}
