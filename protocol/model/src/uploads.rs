//! Names and limits of uploads: tar archives that the schedulers store, and agents unpack into sandboxes.

use std::fmt;
use std::path::{Component, Path};
use std::str::FromStr;

use messages::v1::command_info::Uri;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Maximum size of the files in an upload together.
pub const MAX_CONTENT_BYTES: u64 = 256 << 20;

/// Maximum number of files, folders and links in an upload.
pub const MAX_ENTRIES: usize = 50_000;

/// Maximum size of an archive, which also has a header for each entry.
pub const MAX_ARCHIVE_BYTES: u64 = MAX_CONTENT_BYTES + (64 << 20);

/// Maximum size of the part of an archive in one request or message.
pub const MAX_PART_BYTES: usize = 1 << 20;

/// The names of the messages that an agent sends to its master and to a scheduler to get an upload.
#[doc(hidden)]
pub const AGENT_MESSAGES: [&str; 3] = [
    "mesos.uploads.v1.FindStores",
    "mesos.uploads.v1.Read",
    "mesos.uploads.v1.Verify",
];

/// The label in which a scheduler tells the master the addresses of the stores, separated by commas.
#[doc(hidden)]
pub const STORES_LABEL: &str = "upload_stores";

/// The label by which a service or job keeps an upload of its group without fetching it. Its value is an [`ArchiveId`].
pub const KEEP_LABEL: &str = "mesos.upload";

const URI_PREFIX: &str = "upload:";

/// Maximum length of a group's name.
const MAX_GROUP_BYTES: usize = 200;

/// The SHA-256 hash and the size of an archive. Its text is `HASH-BYTES`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ArchiveId {
    hash: String,
    bytes: u64,
}

/// An archive with its owner. Its text is `GROUP/HASH-BYTES`, or `HASH-BYTES` without an owner.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Upload {
    group: Option<String>,
    archive: ArchiveId,
}

/// The error that a text names no upload.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BadUpload {
    /// The hash or the size is invalid.
    #[error(
        "an upload's name is its SHA-256 hash, '-', and its size of 1 to {MAX_ARCHIVE_BYTES} bytes"
    )]
    Archive,
    /// The owner is invalid.
    #[error("an upload's owner must be a team, or another top-level group")]
    Group,
}

/// A scheduler's response to a part of an upload.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadProgress {
    /// The offset of the next part. It is the archive's size once this scheduler has all.
    pub received: u64,
    /// The bytes that the other servers have copied, together.
    pub copied: u64,
    /// Whether most servers have the upload on their disks.
    pub is_confirmed: bool,
    /// The reasons why other servers have no copy.
    pub obstacles: Vec<String>,
}

// === impl ArchiveId ===

impl ArchiveId {
    /// Creates the ID of an archive with this SHA-256 hash and size.
    pub fn new(hash: &[u8], bytes: u64) -> Self {
        let hash = hex::encode(hash);
        Self { hash, bytes }
    }

    /// Returns the archive's size.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl FromStr for ArchiveId {
    type Err = BadUpload;

    fn from_str(text: &str) -> Result<Self, BadUpload> {
        let (hash, size) = text.split_once('-').ok_or(BadUpload::Archive)?;
        let bytes = size.parse().map_err(|_| BadUpload::Archive)?;
        let is_hex = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if hash.len() != 64
            || !hash.bytes().all(is_hex)
            || !(1..=MAX_ARCHIVE_BYTES).contains(&bytes)
        {
            return Err(BadUpload::Archive);
        }
        let hash = hash.to_owned();
        Ok(Self { hash, bytes })
    }
}

impl fmt::Display for ArchiveId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.hash, self.bytes)
    }
}

impl TryFrom<String> for ArchiveId {
    type Error = BadUpload;

    fn try_from(text: String) -> Result<Self, BadUpload> {
        text.parse()
    }
}

impl From<ArchiveId> for String {
    fn from(id: ArchiveId) -> Self {
        id.to_string()
    }
}

// === impl Upload ===

impl Upload {
    /// Names the archive of a top-level group, or of none.
    ///
    /// # Errors
    ///
    /// If no group can have that name.
    pub fn new(group: Option<&str>, archive: ArchiveId) -> Result<Self, BadUpload> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_. #".contains(&byte);
        let is_valid = |name: &str| {
            !matches!(name, "" | "." | "..")
                && name.len() <= MAX_GROUP_BYTES
                && name.bytes().all(is_plain)
        };
        if !group.is_none_or(is_valid) {
            return Err(BadUpload::Group);
        }
        let group = group.map(str::to_owned);
        Ok(Self { group, archive })
    }

    /// Returns the top-level group that owns it. The name is valid as that of a file.
    pub fn group(&self) -> Option<&str> {
        self.group.as_deref()
    }

    /// Returns the ID of its content.
    pub const fn archive(&self) -> &ArchiveId {
        &self.archive
    }

    /// Returns the URI that unpacks it into a task's sandbox. Set `output_file` for another place in there.
    pub fn uri(&self) -> Uri {
        Uri {
            value: format!("{URI_PREFIX}{self}"),
            ..Uri::default()
        }
    }

    /// Returns the upload that a URI names, if it names one.
    pub fn of_uri(uri: &Uri) -> Option<Self> {
        uri.value.strip_prefix(URI_PREFIX)?.parse().ok()
    }
}

impl FromStr for Upload {
    type Err = BadUpload;

    fn from_str(text: &str) -> Result<Self, BadUpload> {
        match text.split_once('/') {
            Some((group, archive)) => Self::new(Some(group), archive.parse()?),
            None => Self::new(None, text.parse()?),
        }
    }
}

impl fmt::Display for Upload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.group {
            Some(group) => write!(f, "{group}/{}", self.archive),
            None => self.archive.fmt(f),
        }
    }
}

impl TryFrom<String> for Upload {
    type Error = BadUpload;

    fn try_from(text: String) -> Result<Self, BadUpload> {
        text.parse()
    }
}

impl From<Upload> for String {
    fn from(upload: Upload) -> Self {
        upload.to_string()
    }
}

/// Returns whether a URI names an upload. Equal URIs then give equal files.
pub fn is_upload(uri: &Uri) -> bool {
    Upload::of_uri(uri).is_some()
}

/// Returns whether a link at the relative path `link` points into the folder where that path starts.
/// A target may have `..` only at its start, since a name before `..` could be another link.
pub fn link_stays_inside(link: &Path, target: &Path) -> bool {
    let is_step = |it: &Component<'_>| *it != Component::CurDir;
    let steps = || target.components().filter(is_step);
    let ups = steps().take_while(|it| *it == Component::ParentDir).count();
    ups < link.components().filter(is_step).count()
        && steps()
            .skip(ups)
            .all(|it| matches!(it, Component::Normal(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_of_an_upload_leads_out_of_a_folder() {
        let id = ArchiveId::new(&[7; 32], 5);
        for text in [format!("{id}"), format!("shop/{id}")] {
            let upload: Upload = text.parse().unwrap();
            assert_eq!(Upload::of_uri(&upload.uri()).unwrap().to_string(), text);
        }
        for text in ["../ID", "/ID", "a/b/ID", "ID/..", "ID000000000", "0ID", ""] {
            let text = text.replace("ID", &id.to_string());
            assert!(text.parse::<Upload>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_link_climbs_no_higher_than_its_folder() {
        for (link, target, is_inside) in [
            ("a", "./b/c", true),
            ("bin/a", "../lib/a", true),
            ("./a", "..", false),
            ("bin/a", "../..", false),
            ("bin/a", "up/..", false),
            ("a", "/a", false),
            (".", "a", false),
        ] {
            assert_eq!(
                link_stays_inside(link.as_ref(), target.as_ref()),
                is_inside,
                "{link} {target}"
            );
        }
    }
}
