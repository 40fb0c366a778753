//! The files that a definition brings into the sandbox or the image of each task.

use std::borrow::Cow;
use std::path::Path;

use model::uploads::{ArchiveId, Upload};
use serde::{Deserialize, Serialize};

use super::stable_hash;
use crate::Name;

/// Maximum number of files of a definition.
pub const MAX_FILES: usize = 100;

/// Maximum size of a definition's files together, without its uploads. Each kept version has a copy.
pub const MAX_FILES_BYTES: usize = 128 << 10;

/// The folder in the sandbox from which the files with an absolute path are mounted.
const MOUNTED_FILES: &str = ".files";

/// The folder in the sandbox for the uploads that must not mix with other files.
const SEPARATE_FILES: &str = ".separate-files";

/// A file that exists before the task starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// Its path in the sandbox, or an absolute one in the image.
    pub path: String,
    /// Its permission bits.
    pub mode: u32,
    /// Its content.
    pub content: FileContent,
    /// The fate of the task's changes to it.
    #[serde(default, skip_serializing_if = "FileChanges::are_lost")]
    pub changes: FileChanges,
    /// Whether a kept upload also removes the files that it no longer has, and replaces those that a task has changed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaces: bool,
}

/// The fate of a task's changes to one of its files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileChanges {
    /// They end with the task.
    #[default]
    Lost,
    /// The file is mounted read-only.
    Refused,
    /// The file is an upload, and is put into the persistent volume at its path.
    Kept,
}

impl FileChanges {
    fn are_lost(&self) -> bool {
        *self == Self::Lost
    }
}

/// The content of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileContent {
    /// A text.
    Text(String),
    /// A text in which each `${NAME}` is replaced by the task's variable.
    Template(String),
    /// Bytes that are no text.
    Binary(#[serde(with = "as_base64")] Vec<u8>),
    /// The value that a secret has when the task is launched.
    Secret(Name),
    /// A file or folder among the uploads of the workload's top-level group. It has its own modes.
    Upload(ArchiveId),
}

impl File {
    /// The mode of a file whose definition sets none.
    pub const DEFAULT_MODE: u32 = 0o644;

    /// Returns the secret that is its content, if any.
    pub fn secret(&self) -> Option<&Name> {
        match &self.content {
            FileContent::Secret(name) => Some(name),
            _ => None,
        }
    }

    /// Returns the upload that is its content in this workload, if any. No definition can name another group's.
    pub fn upload(&self, workload: &Name) -> Option<Upload> {
        match &self.content {
            FileContent::Upload(archive) => {
                Upload::new(Some(workload.top_group()), archive.clone()).ok()
            }
            _ => None,
        }
    }

    /// Returns whether it has an absolute path in the image.
    pub(crate) fn is_mounted(&self) -> bool {
        self.path.starts_with('/')
    }

    /// Returns the path in the sandbox to which it is written. `all` are the files of its task.
    pub(crate) fn sandbox_path(&self, all: &[Self]) -> Cow<'_, str> {
        let is_inside = |other: &Self| {
            other.is_upload()
                && other.path != self.path
                && Path::new(&self.path).starts_with(&other.path)
        };
        // An uploaded folder hides what another one has at its path.
        let is_nested = self.is_mounted() && self.is_upload() && all.iter().any(is_inside);
        if self.changes == FileChanges::Kept || is_nested {
            format!("{SEPARATE_FILES}/{:016x}", stable_hash(&self.path)).into()
        } else if self.is_mounted() {
            format!("{MOUNTED_FILES}{}", self.path).into()
        } else {
            self.path.as_str().into()
        }
    }

    pub(crate) fn is_upload(&self) -> bool {
        matches!(self.content, FileContent::Upload(_))
    }

    /// Returns the size of the content that is part of the definition.
    pub(super) fn size(&self) -> usize {
        match &self.content {
            FileContent::Text(text) | FileContent::Template(text) => text.len(),
            FileContent::Binary(bytes) => bytes.len(),
            FileContent::Secret(_) | FileContent::Upload(_) => 0,
        }
    }
}

/// Stores bytes in base64. JSON's list of numbers would be three times as large.
mod as_base64 {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<u8>, D::Error> {
        let text = String::deserialize(deserializer)?;
        BASE64_STANDARD.decode(text).map_err(D::Error::custom)
    }
}
