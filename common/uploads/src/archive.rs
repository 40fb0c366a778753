//! Packs local files into the archive of an upload.
//!
//! The archive has no times and no owners, and its entries are sorted. So the same content always has the same ID.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, BufWriter, Read as _, Write};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Component, Path, PathBuf};

use model::sandbox::OUTPUT_FILES;
use model::uploads::{
    ArchiveId, MAX_ARCHIVE_BYTES, MAX_CONTENT_BYTES, MAX_ENTRIES, MAX_PART_BYTES, link_stays_inside,
};
use tar::{Builder, EntryType, Header};
use thiserror::Error;

use crate::Hashing;

/// A file or folder to pack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// Its path on this machine. If that is a link, its target is packed.
    pub source: PathBuf,
    /// Its relative path in the upload. `.` is the place at which the upload is unpacked.
    pub name: PathBuf,
}

/// The modes that packed files get. Folders have 755.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Modes {
    /// The permission bits on this machine.
    Kept,
    /// 755 if the owner may execute the file, and else 644, whatever the umask was.
    Plain,
    /// This mode for all files.
    Fixed(u32),
}

/// The reason why a file or folder can't be packed.
#[derive(Debug, Error)]
#[error("can't use {}: {reason}", path.display())]
pub struct PackError {
    path: PathBuf,
    reason: String,
}

/// A packed archive, in a temporary file without a name.
#[derive(Debug)]
pub struct Archive {
    file: File,
    id: ArchiveId,
}

/// The entries of an archive by their names, each with its source.
#[derive(Default)]
struct Listing {
    entries: BTreeMap<PathBuf, (PathBuf, Metadata)>,
    content_bytes: u64,
    /// The devices and inodes of the entries to leave out of folders.
    excluded: Vec<(u64, u64)>,
    /// Whether folders have their modes on this machine, in place of 755.
    keeps_folder_modes: bool,
}

fn unusable(path: &Path, reason: impl ToString) -> PackError {
    PackError {
        path: path.to_owned(),
        reason: reason.to_string(),
    }
}

fn too_large(path: &Path) -> PackError {
    let megabytes = MAX_CONTENT_BYTES >> 20;
    unusable(
        path,
        format!(
            "an upload may have {megabytes} MB in {MAX_ENTRIES} files. Put more into an image, an object store or a shared file system"
        ),
    )
}

// === impl Archive ===

impl Archive {
    /// Packs files and folders for a task's working folder, with their modes. Blocks on disk I/O.
    ///
    /// # Errors
    ///
    /// If one is missing, too large or a special file, or if a name or a link leads out.
    pub fn pack(items: &[Item]) -> Result<Self, PackError> {
        Self::pack_without(items, &[])
    }

    /// Does the same, but leaves some files and folders out of the folders that contain them.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::pack`].
    pub fn pack_without(items: &[Item], excluded: &[PathBuf]) -> Result<Self, PackError> {
        let excluded = excluded.iter().flat_map(fs::metadata);
        let mut listing = Listing {
            excluded: excluded.map(|it| (it.dev(), it.ino())).collect(),
            ..Listing::default()
        };
        items.iter().try_for_each(|item| listing.add_item(item))?;
        let mut names = listing.entries.iter();
        match names.find(|(name, _)| OUTPUT_FILES.iter().any(|it| name.starts_with(it))) {
            Some((_, (source, _))) => Err(unusable(source, "the task's output has that name")),
            None => listing.pack(Modes::Kept),
        }
    }

    /// Packs one file or folder, which gets the name of the place at which it is unpacked.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::pack`].
    pub fn pack_one(source: PathBuf, modes: Modes) -> Result<Self, PackError> {
        Listing::default().pack_one(source, modes)
    }

    /// Does the same with the modes that files and folders have on this machine.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::pack`].
    pub fn pack_as_it_is(source: PathBuf) -> Result<Self, PackError> {
        let listing = Listing {
            keeps_folder_modes: true,
            ..Listing::default()
        };
        listing.pack_one(source, Modes::Kept)
    }

    /// Returns its hash and size.
    pub const fn id(&self) -> &ArchiveId {
        &self.id
    }

    /// Reads the part at `offset`. It is empty at the end.
    pub(crate) fn part(&self, offset: u64) -> io::Result<Vec<u8>> {
        let rest = self.id.bytes().saturating_sub(offset);
        let mut part = vec![0; MAX_PART_BYTES.min(rest as usize)];
        self.file.read_exact_at(&mut part, offset)?;
        Ok(part)
    }
}

// === impl Listing ===

impl Listing {
    fn pack_one(mut self, source: PathBuf, modes: Modes) -> Result<Archive, PackError> {
        let name = PathBuf::new();
        self.add_item(&Item { source, name })?;
        self.pack(modes)
    }

    fn add_item(&mut self, Item { source, name }: &Item) -> Result<(), PackError> {
        let name: PathBuf = name
            .components()
            .filter(|it| *it != Component::CurDir)
            .collect();
        if !name
            .components()
            .all(|it| matches!(it, Component::Normal(_)))
        {
            return Err(unusable(
                source,
                format!("the name '{}' leads out of the sandbox", name.display()),
            ));
        }
        let metadata = fs::metadata(source).map_err(|error| unusable(source, error))?;
        self.add(source, source, &name, metadata)
    }

    /// Adds `source`, which is `top` or lies below it, with all that it contains.
    fn add(
        &mut self,
        top: &Path,
        source: &Path,
        name: &Path,
        metadata: Metadata,
    ) -> Result<(), PackError> {
        let failed = |error: io::Error| unusable(source, error);
        if source != top && self.excluded.contains(&(metadata.dev(), metadata.ino())) {
            return Ok(());
        }
        if let Some((other, known)) = self.entries.get(name) {
            if (known.dev(), known.ino()) == (metadata.dev(), metadata.ino()) {
                return Ok(());
            }
            return Err(unusable(
                source,
                format!("{} gets the same name", other.display()),
            ));
        }
        let kind = metadata.file_type();
        if kind.is_file() {
            self.content_bytes += metadata.len();
        } else if kind.is_symlink() {
            let link = source.strip_prefix(top).unwrap_or(Path::new(""));
            if !link_stays_inside(link, &fs::read_link(source).map_err(failed)?) {
                return Err(unusable(
                    source,
                    format!(
                        "it is a link that is absolute or leads out of {}. Replace it by a copy, or name only the \
                         files and folders that the task needs",
                        top.display()
                    ),
                ));
            }
        } else if !kind.is_dir() {
            return Err(unusable(source, "it is a special file, such as a pipe"));
        }
        if self.content_bytes > MAX_CONTENT_BYTES || self.entries.len() >= MAX_ENTRIES {
            return Err(too_large(top));
        }
        self.entries
            .insert(name.to_owned(), (source.to_owned(), metadata));
        if kind.is_dir() {
            for entry in fs::read_dir(source).map_err(failed)? {
                let entry = entry.map_err(failed)?;
                self.add(
                    top,
                    &entry.path(),
                    &name.join(entry.file_name()),
                    entry.metadata().map_err(failed)?,
                )?;
            }
        }
        Ok(())
    }

    fn pack(&self, modes: Modes) -> Result<Archive, PackError> {
        let failed = |error: io::Error| unusable(&std::env::temp_dir(), error);
        let file = tempfile::tempfile().map_err(failed)?;
        let mut builder = Builder::new(Hashing::new(BufWriter::new(&file)));
        for (name, (source, metadata)) in &self.entries {
            let is_plain = metadata.is_dir() && !self.keeps_folder_modes;
            let modes = if is_plain { Modes::Fixed(0o755) } else { modes };
            append(&mut builder, name, source, metadata, modes).map_err(|error| {
                match error.kind() {
                    io::ErrorKind::StorageFull => failed(error),
                    _ => unusable(source, error),
                }
            })?;
            if builder.get_ref().written() > MAX_ARCHIVE_BYTES {
                return Err(too_large(source));
            }
        }
        let id = builder
            .into_inner()
            .and_then(|mut it| it.flush().map(|()| it.id()))
            .map_err(failed)?;
        Ok(Archive { file, id })
    }
}

fn append(
    builder: &mut Builder<impl Write>,
    name: &Path,
    source: &Path,
    metadata: &Metadata,
    modes: Modes,
) -> io::Result<()> {
    let name = if name.as_os_str().is_empty() {
        Path::new(".")
    } else {
        name
    };
    let mut header = Header::new_gnu();
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(0);
    header.set_mode(match modes {
        _ if metadata.is_symlink() => 0o755,
        Modes::Kept => metadata.mode() & 0o777,
        Modes::Plain if metadata.mode() & 0o100 != 0 => 0o755,
        Modes::Plain => 0o644,
        Modes::Fixed(mode) => mode,
    });
    if metadata.is_dir() {
        header.set_entry_type(EntryType::Directory);
        return builder.append_data(&mut header, name, io::empty());
    }
    if metadata.is_symlink() {
        header.set_entry_type(EntryType::Symlink);
        return builder.append_link(&mut header, name, fs::read_link(source)?);
    }
    header.set_entry_type(EntryType::Regular);
    header.set_size(metadata.len());
    let mut content = File::open(source)?.take(metadata.len());
    builder.append_data(&mut header, name, &mut content)?;
    if content.limit() > 0 {
        return Err(io::Error::other("it has shrunk while it was read"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};
    use std::time::UNIX_EPOCH;

    use super::*;

    fn pack(source: &Path, name: &str) -> Result<ArchiveId, String> {
        let item = Item {
            source: source.into(),
            name: name.into(),
        };
        Archive::pack(&[item])
            .map(|it| it.id)
            .map_err(|it| it.to_string())
    }

    #[test]
    fn the_id_follows_content_and_modes_but_not_times() {
        let folder = tempfile::tempdir().unwrap();
        let mut file = File::create(folder.path().join("a")).unwrap();
        let id = || pack(folder.path(), "app").unwrap();
        let first = id();
        file.set_modified(UNIX_EPOCH).unwrap();
        assert_eq!(id(), first);
        file.set_permissions(fs::Permissions::from_mode(0o700))
            .unwrap();
        let second = id();
        assert_ne!(second, first);
        file.write_all(b"x").unwrap();
        assert_ne!(id(), second);
    }

    #[test]
    fn bad_input_is_refused_with_its_path() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        File::create(path("small")).unwrap();
        File::create(path("large"))
            .unwrap()
            .set_len(MAX_CONTENT_BYTES + 1)
            .unwrap();
        fs::create_dir(path("linked")).unwrap();
        symlink("../small", path("linked/out")).unwrap();
        std::os::unix::net::UnixListener::bind(path("socket")).unwrap();
        for (source, name, words) in [
            ("missing", "a", "missing: No such file"),
            ("large", "a", "large: an upload may have 256 MB"),
            ("linked", "a", "linked/out: it is a link"),
            ("socket", "a", "special file"),
            ("small", "a/../../b", "leads out"),
            ("small", "./stdout", "output has that name"),
        ] {
            let error = pack(&path(source), name).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
