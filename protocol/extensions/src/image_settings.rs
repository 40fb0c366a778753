//! The settings of an image with Docker's rules for which Mesos' protocol has no field. They travel as JSON in a label.
//!
//! Any framework can set that label, so no setting in it may give a task more rights.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

use messages::v1::Labels;
use serde::{Deserialize, Serialize};

use crate::images::FilesId;

const LABEL: &str = "image_settings";

/// The label of [`KeptVersion`]. Agents of release 1.15 ignore it, where they would refuse a further key in the other.
const VERSION_LABEL: &str = "mesos.kept_version";

/// A URI that agents since 1.13 leave out. Earlier ones ignore the label but fail to fetch this, so no task starts
/// without its settings, even if the scheduler doesn't know the agent's release.
pub const REQUIREMENT_URI: &str = "/this-task-needs-an-agent-of-mesos-1.13-or-later";

/// The file in a task's sandbox with a [`LeftFiles`] on each line.
pub const LEFT_FILES: &str = ".mesos-left-files";

/// The name that stands for all capabilities.
pub const ALL_CAPABILITIES: &str = "ALL";

/// The address that stands for a container's machine.
const HOST_GATEWAY: &str = "host-gateway";

const MAX_HOST_NAME_BYTES: usize = 253;

/// Maximum number of folders in memory.
const MAX_TMPFS: usize = 32;

/// Maximum number of uploads in volumes.
const MAX_KEPT: usize = 100;

/// The content of the label. An agent refuses keys that it doesn't know, so later ones are left out unless they are set.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ImageSettings {
    /// Whether the task's command is process 1 of the container, in place of the executor.
    pub is_process_1: bool,
    /// Whether the image keeps its own user beside public files of the host, such as `/etc/localtime`.
    pub keeps_user: bool,
    /// Whether the task can't change the image's files.
    pub read_only: bool,
    /// The folders in memory, by their paths.
    pub tmpfs: BTreeMap<PathBuf, Tmpfs>,
    /// The uploads to put into its persistent volumes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<Kept>,
    /// The folder in which the command starts, in place of the image's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub working_dir: Option<String>,
    /// The ID under which its changes to the image outlive the task. The next task of the same framework and role that
    /// names the ID gets them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lasting: Option<FilesId>,
    /// The capabilities that its root loses, by Docker's names without `CAP_`, or [`ALL_CAPABILITIES`].
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub dropped_capabilities: BTreeSet<String>,
    /// Maximum number of its processes and threads. The agent's own limit holds, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_processes: Option<u32>,
    /// The signal that asks it to end, in place of the image's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_signal: Option<String>,
    /// Further lines of its `/etc/hosts`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub extra_hosts: Vec<ExtraHost>,
    /// Whether its private network keeps it from other members, or from the outside. The agents that would not do that
    /// refuse this key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_separated: bool,
}

/// A host name with its address. Its text is `NAME:ADDRESS`, as with `docker run --add-host`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct ExtraHost {
    name: String,
    /// `None` stands for the container's machine.
    address: Option<IpAddr>,
}

/// A text that is no [`ExtraHost`].
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("must be NAME:ADDRESS, with an IP address or '{HOST_GATEWAY}'")]
pub struct InvalidExtraHost;

impl ExtraHost {
    /// Returns its line for `/etc/hosts` in a container that reaches its machine at `gateway`.
    pub fn line(&self, gateway: IpAddr) -> String {
        format!("{} {}\n", self.address.unwrap_or(gateway), self.name)
    }
}

impl TryFrom<String> for ExtraHost {
    type Error = InvalidExtraHost;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let (name, address) = text.split_once([':', '=']).ok_or(InvalidExtraHost)?;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if !(1..=MAX_HOST_NAME_BYTES).contains(&name.len()) || !name.bytes().all(is_plain) {
            return Err(InvalidExtraHost);
        }
        let address = match address.trim_matches(['[', ']']) {
            HOST_GATEWAY => None,
            address => Some(address.parse().map_err(|_| InvalidExtraHost)?),
        };
        let name = name.to_owned();
        Ok(Self { name, address })
    }
}

impl From<ExtraHost> for String {
    fn from(ExtraHost { name, address }: ExtraHost) -> Self {
        match address {
            Some(address) => format!("{name}:{address}"),
            None => format!("{name}:{HOST_GATEWAY}"),
        }
    }
}

/// The options of a folder in memory. The defaults are those of `docker run --tmpfs`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Tmpfs {
    /// Its size. By default half of the machine's memory.
    pub megabytes: Option<u32>,
    /// Its permission bits. By default those of the folder that it hides, or else 1777.
    pub mode: Option<u32>,
    /// The ID of its owner.
    pub uid: u32,
    /// The ID of its group.
    pub gid: u32,
    /// Whether programs in it can be executed.
    pub exec: bool,
}

/// An uploaded file or folder that lives in a persistent volume, where containers may change it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Kept {
    /// An ID that changes with its content.
    pub upload: String,
    /// The path in the sandbox at which the fetcher has unpacked it.
    pub source: PathBuf,
    /// Its path in the container, at or below that of a persistent volume.
    pub target: PathBuf,
    /// Whether it also removes the files that it no longer has, and replaces those that a container has changed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaces: bool,
}

/// The version of a service or job that brings a task's uploads. A volume records which version has added each file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptVersion {
    /// A number that grows with each version. `None` if the framework sends none.
    pub number: Option<u64>,
    /// Set if the version is a rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<Undo>,
}

/// The part of a rollback that removes the files which later versions have added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undo {
    /// The number of the version to which it returns.
    pub after: u64,
    /// The folders in the container that only the later versions have uploaded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub emptied: Vec<PathBuf>,
}

/// An upload that a dry run compares with its volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedUpload {
    /// Its path in the volume.
    pub subpath: PathBuf,
    /// Its path in the container.
    pub target: PathBuf,
    /// The change to try.
    pub change: TriedChange,
}

/// The change of a volume's files that a dry run tries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TriedChange {
    /// A deployment.
    Upload {
        /// The hashes of its files, in the format of the manifest in the volume.
        list: Vec<u8>,
        /// See [`Kept::replaces`].
        replaces: bool,
    },
    /// The removals of a rollback to the version with this number.
    Undo(u64),
}

/// The files in a volume that differ from an upload after it was tried, and those that it has removed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LeftFiles {
    /// The first of those that stay as they are, by their paths in the container.
    pub paths: Vec<(String, LeftCause)>,
    /// The number of the others.
    pub further: usize,
    /// Set if these files keep the upload from being applied: the number of its new and changed entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub withheld: Option<usize>,
    /// The first of the files and folders that it removes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<String>,
    /// The number of the others.
    pub further_removed: usize,
}

/// The reason why a file in a volume differs from its upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeftCause {
    /// The upload no longer has it.
    Removed,
    /// Both the upload and a container have changed it.
    Changed,
    /// The upload would replace it, but no earlier upload has put it there.
    Foreign,
}

impl fmt::Display for LeftCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Removed => "this version doesn't have it",
            Self::Changed => "the program has changed it",
            Self::Foreign => "no deployment has put it there, so delete it in the volume first",
        })
    }
}

/// Returns the value of the label.
pub fn label(labels: Option<&Labels>) -> Option<&str> {
    crate::find(labels, LABEL)
}

impl KeptVersion {
    /// Adds its label to those of a task.
    pub fn mark(&self, labels: &mut Option<Labels>) {
        // Only paths that are no texts fail.
        let text = serde_json::to_string(self).unwrap_or_default();
        crate::add(labels, VERSION_LABEL, text);
    }

    /// Reads the label of a task. Without a valid one, no file is removed.
    pub fn of(labels: Option<&Labels>) -> Self {
        let text = crate::find(labels, VERSION_LABEL);
        let parsed = text.and_then(|text| serde_json::from_str::<Self>(text).ok());
        let is_small = |undo: &Undo| undo.emptied.len() <= MAX_KEPT;
        (parsed.filter(|version| version.undo.iter().all(is_small))).unwrap_or_default()
    }
}

impl ImageSettings {
    /// Adds the label to those of a task.
    pub fn mark(&self, labels: &mut Option<Labels>) {
        // Only paths that are no texts fail.
        crate::add(
            labels,
            LABEL,
            serde_json::to_string(self).unwrap_or_default(),
        );
    }

    /// Parses the value of the label.
    ///
    /// # Errors
    ///
    /// Returns a message for users if a setting is unknown or invalid.
    pub fn parse(text: &str) -> Result<Self, String> {
        let invalid = |reason| format!("the label '{LABEL}' {reason}");
        let parsed = serde_json::from_str::<Self>(text);
        let settings = parsed.map_err(|error| invalid(format!("is invalid: {error}")))?;
        let is_below_root = |path: &PathBuf| path.is_absolute() && path.file_name().is_some();
        if settings.tmpfs.len() > MAX_TMPFS || !settings.tmpfs.keys().all(is_below_root) {
            return Err(invalid(format!(
                "may have at most {MAX_TMPFS} 'tmpfs', each at an absolute path below /"
            )));
        }
        if settings.kept.len() > MAX_KEPT {
            return Err(invalid(format!("may have at most {MAX_KEPT} 'kept'")));
        }
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_setting_and_a_path_outside_of_the_image_are_refused() {
        let parsed = ImageSettings::parse(r#"{"tmpfs": {"/run": {"exec": true}}}"#).unwrap();
        assert!(parsed.tmpfs.values().all(|it| it.exec));
        for text in [
            "yes",
            r#"{"privileged": true}"#,
            r#"{"tmpfs": {"run": {}}}"#,
            r#"{"tmpfs": {"/": {}}}"#,
            r#"{"tmpfs": {"/run": {"suid": true}}}"#,
            r#"{"lasting": "../other"}"#,
        ] {
            let error = ImageSettings::parse(text).unwrap_err();
            assert!(error.contains(LABEL), "{error}");
        }
    }

    #[test]
    fn the_defaults_have_only_keys_that_release_1_13_knows() {
        let mut labels = None;
        ImageSettings::default().mark(&mut labels);
        let expected = r#"{"is_process_1":false,"keeps_user":false,"read_only":false,"tmpfs":{}}"#;
        assert_eq!(label(labels.as_ref()), Some(expected));
    }
}
