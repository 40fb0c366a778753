//! The terms on which commands, agents and the fetcher copy the data of persistent volumes.
//!
//! A command asks an agent for an export or import. The agent checks the request, and passes the archive from or to
//! `mesos-fetcher`, which alone reads and writes its format.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The agent's endpoint that responds with a volume's [`Usage`]. All take the parameters `id` and `role`.
pub const USAGE_PATH: &str = "volumes/usage";
/// The endpoint that responds with a volume's archive.
pub const EXPORT_PATH: &str = "volumes/export";
/// The endpoint that takes an archive in RecordIO records, and responds with the [`Losses`].
pub const IMPORT_PATH: &str = "volumes/import";
/// The endpoint that takes the list of an upload with `subpath`, `target` and `replace`, and responds with the files that
/// would keep it out of the volume, or `null`.
pub const COMPARE_PATH: &str = "volumes/compare";

/// Maximum size of a record of an archive.
pub const MAX_RECORD_BYTES: usize = 256 << 10;

/// The folder in a volume into which an import unpacks. Only the agent's user can enter it.
pub const STAGING_FOLDER: &str = ".mesos-import";
/// The folder in [`STAGING_FOLDER`] that stands for the volume's own.
pub const STAGED_ROOT: &str = "volume";
/// The name that a volume contains while an import exchanges its data. No task gets such a volume.
pub const UNFINISHED_MARK: &str = ".mesos-import-unfinished";
/// The file in an imported folder whose owner is only the person who has imported it. The first task takes its files over.
pub const OWNERLESS_MARK: &str = ".mesos-imported";

/// The argument of `mesos-fetcher` that comes before an [`Order`] as JSON.
pub const FETCHER_ARGUMENT: &str = "--volume";

/// A job for `mesos-fetcher`. It ends with a `Result` as JSON on standard error.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Order {
    /// Returns the [`Contents`] of this folder.
    Measure(PathBuf),
    /// Writes the archive of this folder to standard output.
    Pack(PathBuf),
    /// Unpacks and verifies the archive on standard input, and returns the [`Losses`].
    Unpack {
        /// The volume, in which it creates the [`STAGING_FOLDER`].
        folder: PathBuf,
        /// Maximum size of the data.
        max_bytes: u64,
        /// The rights of the archive's sender.
        sender: Sender,
    },
}

/// The rights of an archive's sender on the machine.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Sender {
    /// May run commands as any user, so files keep all their privileges.
    Administrator,
    /// May run commands as this user. No file gets the privileges of another.
    User(String),
}

/// The amount of data in a volume.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Contents {
    /// The room that the data needs in another volume.
    pub bytes: u64,
    /// Number of files, folders and links.
    pub entries: u64,
    /// The approximate size of its archive.
    pub archive_bytes: u64,
    /// Number of sockets and devices, which no archive has.
    pub special_files: u64,
    /// Time of the latest change of any entry, in seconds since 1970.
    pub modified: u64,
}

/// The state of a volume.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Usage {
    /// Its present data.
    pub contents: Contents,
    /// Whether an import would replace any files.
    pub has_data: bool,
    /// Whether a task has it.
    pub is_in_use: bool,
    /// Its size, or [`u64::MAX`] if it has none.
    pub size_bytes: u64,
    /// The most that an import may write: its size, or less if its disk is short of space.
    pub room_bytes: u64,
    /// The free inodes of its disk, if their number is limited.
    pub room_entries: Option<u64>,
}

/// The numbers of properties that an import has not restored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Losses {
    /// Files that have lost a setuid or setgid bit.
    pub setuid_bits: u64,
    /// Files that belong to the agent's user, because that is not root.
    pub owners: u64,
    /// Extended attributes that the sender may not set, or that the file system refuses.
    pub attributes: u64,
    /// Devices in an archive from another program, which no volume gets.
    pub devices: u64,
}
