//! Translates a project of Docker Compose into the short form. Pure: files come through [`Files`].
//!
//! | step | module | result |
//! | --- | --- | --- |
//! | parse each file, and replace its variables | `load`, `dotenv`, `interpolate` | a tree, in which each value knows its place |
//! | apply `include`, `extends` and later files | `load`, `merge` | one tree |
//! | check each key against the table | `keys` | warnings and refusals |
//! | read short and long forms | `project` | a typed [`Project`] |
//! | give it Compose's meaning | `translate` | a [`Translation`] |
//!
//! A message names file, line and key. It never quotes a value, which may come from `.env`.

mod dotenv;
mod interpolate;
mod keys;
mod load;
mod merge;
mod node;
mod origins;
mod project;
mod report;
mod scalars;
#[cfg(test)]
mod tests;
mod translate;
mod words;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

pub use dotenv::read_env_file;
pub use load::is_compose;
pub use origins::Origins;
pub use project::Project;
pub use translate::{Destination, Translation};

/// The files of the user's machine.
pub trait Files {
    /// Returns the content of a file. It may be cut off after [`scheduler_formats::MAX_DOCUMENT_BYTES`] and one more.
    ///
    /// # Errors
    ///
    /// Fails if it is missing or unreadable.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;

    /// Returns the kind of a path, or `None` if it doesn't exist.
    fn kind(&self, path: &Path) -> Option<FileKind>;
}

/// The kind of a path on the user's machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    /// Anything but a folder.
    File,
    /// A folder with entries.
    Folder,
    /// A folder without entries.
    EmptyFolder,
}

/// The arguments and the surroundings of the command.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Compose files, or folders that have one. A later one overrides the earlier ones.
    pub paths: Vec<PathBuf>,
    /// The absolute path from which relative ones start.
    pub current_dir: PathBuf,
    /// The variables of the process. They override those of `.env`.
    pub environment: BTreeMap<String, String>,
    /// The files to read in place of `.env`.
    pub env_files: Vec<PathBuf>,
    /// The project's name, perhaps after its group: `team/shop`.
    pub project_name: Option<String>,
    /// The profiles to enable, in place of `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
}
