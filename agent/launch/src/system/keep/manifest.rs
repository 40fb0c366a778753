//! The list of what the last upload has put into a volume.
//!
//! It is a file at the top of the volume, so that it follows the data through exports and moves. Containers can change it.
//! Each of its records ends with a NUL, since a path may have any other byte:
//!
//! ```text
//! mesos-kept 2
//! upload ID                    only when the update is complete
//! entry MODE CONTENT PATH
//! pending 0 CONTENT PATH       only during an update
//! added VERSION PATH           the version that has brought an entry, if that is known
//! left PATH                    an entry that only earlier uploads had
//! ```
//!
//! Format 1 lacks the last two kinds. A manifest without them is written in that format.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fmt::{self, Write as _};
use std::fs;
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, FileType, Mode, OFlags, fstat, fsync, openat, renameat, unlinkat};
use sha2::{Digest as _, Sha256};

use super::tree::open_entry;
use crate::system::volume::{give, open_folder, path_of};

/// The start of the names of manifests and temporary files.
pub(super) const PREFIX: &str = ".mesos-kept";

/// The start of the first record, which ends with the format's version.
const HEADER: &str = "mesos-kept ";
const FORMAT: u32 = 2;

/// Maximum size of a manifest.
const MAX_BYTES: usize = 32 << 20;

/// The first half of a SHA-256 hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Hash(u128);

/// The thing at a path.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Content {
    #[default]
    Absent,
    Folder,
    File(Hash),
    Link(Hash),
    /// Something that no upload has, such as a socket or a very large file.
    Other,
}

/// The content of a path with its permission bits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Version {
    pub(super) content: Content,
    pub(super) mode: u32,
}

/// The entries of an upload. The empty path is the uploaded file or folder itself.
pub(super) type Versions = BTreeMap<PathBuf, Version>;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Manifest {
    /// The ID of the upload, unless an update is under way.
    pub(super) upload: Option<String>,
    /// The entries of the last upload that was applied to its end, and those that earlier ones have left.
    pub(super) entries: Versions,
    /// The paths of the latter.
    pub(super) left: BTreeSet<PathBuf>,
    /// The number of the version that has brought each entry. Release 1.15 has recorded none.
    pub(super) added: BTreeMap<PathBuf, u64>,
    /// The paths that may have changed since, each with its intended content.
    pub(super) pending: BTreeMap<PathBuf, Content>,
}

/// The state of a manifest's file.
pub(super) enum Stored {
    Missing,
    Damaged,
    Valid(Manifest),
}

/// The file of the manifest for one path in a volume.
pub(super) struct File<'a> {
    volume: &'a OwnedFd,
    name: String,
}

// === impl Hash ===

impl Hash {
    pub(super) fn of(bytes: &[u8]) -> Self {
        Self::finish(Sha256::new_with_prefix(bytes))
    }

    pub(super) fn of_file(mut file: impl io::Read) -> io::Result<Self> {
        let (mut hash, mut buffer) = (Sha256::new(), [0; 16 << 10]);
        loop {
            match file.read(&mut buffer)? {
                0 => return Ok(Self::finish(hash)),
                count => hash.update(buffer.get(..count).unwrap_or_default()),
            }
        }
    }

    fn finish(hash: Sha256) -> Self {
        let half = hash.finalize().first_chunk().copied();
        Self(u128::from_be_bytes(half.unwrap_or_default()))
    }
}

// === impl Content ===

impl Content {
    pub(super) fn empty_file() -> Self {
        Self::File(Hash::of(&[]))
    }

    /// Returns whether both are files, or both are folders.
    pub(super) const fn is_like(self, other: Self) -> bool {
        matches!(
            (self, other),
            (Self::Folder, Self::Folder) | (Self::File(_), Self::File(_))
        )
    }

    fn parse(text: &str) -> Option<Self> {
        let hash = |digits| u128::from_str_radix(digits, 16).ok().map(Hash);
        match text.split_once(':') {
            Some(("file", digits)) => hash(digits).map(Self::File),
            Some(("link", digits)) => hash(digits).map(Self::Link),
            _ if text == "folder" => Some(Self::Folder),
            _ => (text == "absent").then_some(Self::Absent),
        }
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent | Self::Other => f.write_str("absent"),
            Self::Folder => f.write_str("folder"),
            Self::File(hash) => write!(f, "file:{:032x}", hash.0),
            Self::Link(hash) => write!(f, "link:{:032x}", hash.0),
        }
    }
}

impl Version {
    /// Returns the version that an upload has of a path, which may be absent.
    pub(super) fn of(upload: &Versions, path: &Path) -> Self {
        upload.get(path).copied().unwrap_or_default()
    }
}

// === impl Manifest ===

impl Manifest {
    pub(super) fn complete(upload: &str, entries: Versions) -> Self {
        Self {
            upload: Some(upload.to_owned()),
            entries,
            ..Self::default()
        }
    }

    /// Returns the manifest after an update. `wanted` has the `new` upload, which `version` brings, and the entries that stay.
    pub(super) fn after(
        &self,
        upload: &str,
        version: Option<u64>,
        new: &Versions,
        wanted: Versions,
    ) -> Self {
        let mut next = Self::complete(upload, wanted);
        for path in next.entries.keys() {
            let is_left = !new.contains_key(path);
            let added = if self.entries.contains_key(path) {
                // No rollback may take an entry of unknown age for an addition, once an upload has lacked it.
                self.added.get(path).copied().or(is_left.then_some(0))
            } else {
                version
            };
            next.added.extend(added.map(|added| (path.clone(), added)));
            next.left.extend(is_left.then(|| path.clone()));
        }
        next
    }

    /// Records that these paths are about to get the content of a `new` upload.
    pub(super) fn announce(&mut self, paths: &BTreeSet<PathBuf>, new: &Versions) {
        self.upload = None;
        for path in paths {
            let content = Version::of(new, path).content;
            if content != Version::of(&self.entries, path).content {
                self.pending.insert(path.clone(), content);
            }
        }
    }

    /// Returns the paths that a `new` upload changes, and those of an update that broke off.
    pub(super) fn changed_by(&self, new: &Versions) -> BTreeSet<PathBuf> {
        let paths = self.entries.keys().chain(new.keys());
        let differing = paths.filter(|path| self.entries.get(*path) != new.get(*path));
        differing.chain(self.pending.keys()).cloned().collect()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let is_plain = self.added.is_empty() && self.left.is_empty();
        let format = if is_plain { 1 } else { FORMAT };
        let mut start = format!("{HEADER}{format}\0");
        if let Some(upload) = &self.upload {
            // Writing to a text can't fail.
            let _ = write!(start, "upload {upload}\0");
        }
        let mut bytes = start.into_bytes();
        let entries = self.entries.iter();
        let entries = entries.map(|(path, it)| ("entry", it.mode, it.content, path));
        let pending = self.pending.iter();
        let pending = pending.map(|(path, it)| ("pending", 0, *it, path));
        let contents = (entries.chain(pending))
            .map(|(kind, mode, content, path)| (format!("{kind} {mode:o} {content} "), path));
        let added = (self.added.iter()).map(|(path, version)| (format!("added {version} "), path));
        let left = self.left.iter().map(|path| ("left ".to_owned(), path));
        for (fields, path) in contents.chain(added).chain(left) {
            bytes.extend(fields.bytes());
            bytes.extend(path.as_os_str().as_bytes());
            bytes.push(0);
        }
        bytes
    }

    /// Parses a manifest. Fails if a later release has written it.
    pub(super) fn parse(bytes: &[u8]) -> io::Result<Stored> {
        let whole = bytes
            .strip_suffix(&[0])
            .filter(|_| bytes.len() <= MAX_BYTES);
        let mut records = whole.unwrap_or_default().split(|byte| *byte == 0);
        let header = records
            .next()
            .and_then(|record| str::from_utf8(record).ok());
        match header.and_then(|text| text.strip_prefix(HEADER)?.parse::<u32>().ok()) {
            Some(1..=FORMAT) => Ok(Self::decode(records).map_or(Stored::Damaged, Stored::Valid)),
            Some(format) if format > FORMAT => Err(io::Error::other(format!(
                "has format {format}, and this release reads format {FORMAT}: upgrade this agent"
            ))),
            _ => Ok(Stored::Damaged),
        }
    }

    /// Parses the records that follow the header.
    fn decode<'a>(records: impl Iterator<Item = &'a [u8]>) -> Option<Self> {
        let mut manifest = Self::default();
        for record in records {
            if let Some(id) = record.strip_prefix(b"upload ") {
                manifest.upload = Some(str::from_utf8(id).ok()?.to_owned());
                continue;
            }
            if let Some(path) = record.strip_prefix(b"left ") {
                manifest.left.insert(relative_path(path)?);
                continue;
            }
            if let Some(rest) = record.strip_prefix(b"added ") {
                let mut fields = rest.splitn(2, |byte| *byte == b' ');
                let version = str::from_utf8(fields.next()?).ok()?.parse().ok()?;
                manifest
                    .added
                    .insert(relative_path(fields.next()?)?, version);
                continue;
            }
            let mut fields = record.splitn(4, |byte| *byte == b' ');
            let mut text = || str::from_utf8(fields.next()?).ok();
            let (kind, mode) = (text()?, u32::from_str_radix(text()?, 8).ok()?);
            let content = Content::parse(text()?)?;
            let path = relative_path(fields.next()?)?;
            match kind {
                "entry" => drop(manifest.entries.insert(path, Version { content, mode })),
                "pending" => drop(manifest.pending.insert(path, content)),
                _ => return None,
            }
        }
        Some(manifest)
    }
}

/// Returns `None` for a path that leaves its folder.
fn relative_path(bytes: &[u8]) -> Option<PathBuf> {
    let path = PathBuf::from(OsStr::from_bytes(bytes));
    let is_inside = (path.components()).all(|part| matches!(part, Component::Normal(_)));
    is_inside.then_some(path)
}

// === impl File ===

impl<'a> File<'a> {
    pub(super) fn new(volume: &'a OwnedFd, subpath: &Path) -> Self {
        let subpath: PathBuf = subpath.components().collect();
        let hash = Hash::of(subpath.as_os_str().as_bytes());
        let name = format!("{PREFIX}-{:016x}", hash.0 >> 64);
        Self { volume, name }
    }

    /// Reads the manifest. Fails if a later release has written it.
    pub(super) fn read(&self) -> io::Result<Stored> {
        let Some(entry) = open_entry(self.volume, self.name.as_ref())? else {
            return Ok(Stored::Missing);
        };
        let mut bytes = Vec::new();
        if FileType::from_raw_mode(fstat(&entry)?.st_mode).is_file() {
            let file = fs::File::open(path_of(&entry))?;
            file.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        }
        let parsed = Manifest::parse(&bytes);
        parsed.map_err(|error| io::Error::other(format!("'{}' in the volume {error}", self.name)))
    }

    /// Replaces the manifest, and waits until the disk has it.
    pub(super) fn write(&self, manifest: &Manifest) -> io::Result<()> {
        let (bytes, fresh) = (manifest.encode(), format!("{}.new", self.name));
        if bytes.len() > MAX_BYTES {
            return Err(io::Error::other(format!(
                "the list of its paths is larger than {MAX_BYTES} bytes: keep fewer files"
            )));
        }
        // Only a power cut leaves one.
        let _ = unlinkat(self.volume, &fresh, AtFlags::empty());
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let mut file = fs::File::from(openat(self.volume, &fresh, flags, Mode::RUSR)?);
        // A backup that the volume's owner makes must be able to read it.
        let top = fstat(self.volume)?;
        give(&file, (top.st_uid, top.st_gid))?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        renameat(self.volume, &fresh, self.volume, &self.name)?;
        Ok(fsync(open_folder(self.volume, c".")?)?)
    }

    pub(super) fn remove(&self) -> io::Result<()> {
        Ok(unlinkat(self.volume, &self.name, AtFlags::empty())?)
    }
}
