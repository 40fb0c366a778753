//! Measures a volume, and writes its archive.

use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io::{self, BufReader, Read as _, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;

use extensions::transfers::{Contents, OWNERLESS_MARK};
use rustix::fs::{fgetxattr, flistxattr, readlinkat};
use rustix::io::Errno;
use tar::{Builder, EntryType};

use super::envelope::{BLOCK_BYTES, Envelope};
use super::headers;
use super::walk::{Found, walk};
use super::{BUFFER_BYTES, ENTRY_BYTES};
use crate::entry::is_portable;

/// Size of an entry's headers, unless it has a long path or extended attributes.
const HEADERS_BYTES: u64 = 3 * BLOCK_BYTES as u64;
/// Maximum size of an extended attribute, and of the list of their names, in Linux.
const MAX_ATTRIBUTE_BYTES: usize = 64 << 10;

/// Adds up the data in a volume, which may be in use.
///
/// # Errors
///
/// If a file can't be read.
pub fn measure(volume: &Path) -> io::Result<Contents> {
    let mut contents = Contents::default();
    walk(volume, |found| {
        let Some(kind) = kind(&found) else {
            contents.special_files += 1;
            return Ok(());
        };
        let size = content_size(kind, found.metadata);
        let bytes = ENTRY_BYTES + size.min(found.metadata.blocks() * 512);
        contents.entries += 1;
        contents.modified = (contents.modified).max(found.metadata.mtime().try_into().unwrap_or(0));
        contents.bytes = contents.bytes.saturating_add(bytes);
        let bytes = HEADERS_BYTES + size.next_multiple_of(BLOCK_BYTES as u64);
        contents.archive_bytes = contents.archive_bytes.saturating_add(bytes);
        Ok(())
    })?;
    Ok(contents)
}

/// Writes the archive of a volume. After an error it has no checksum, so no import takes it.
///
/// # Errors
///
/// If a file can't be read or changes meanwhile, or the archive can't be written.
pub fn pack(volume: &Path, archive: impl Write) -> io::Result<()> {
    append_all(volume, archive)?.into_inner()?.seal()
}

/// Writes the archive of a folder with the [`OWNERLESS_MARK`].
///
/// # Errors
///
/// The same as for [`pack`].
pub fn pack_ownerless(folder: &Path, archive: impl Write) -> io::Result<()> {
    let mut builder = append_all(folder, archive)?;
    if folder.join(OWNERLESS_MARK).symlink_metadata().is_err() {
        let mut mark = headers::header(EntryType::Regular, OWNERLESS_MARK.as_bytes(), 0);
        mark.set_uid(folder.metadata()?.uid().into());
        mark.set_cksum();
        builder.append(&mark, io::empty())?;
    }
    builder.into_inner()?.seal()
}

fn append_all<W: Write>(volume: &Path, archive: W) -> io::Result<Builder<Envelope<W>>> {
    let mut builder = Builder::new(Envelope::create(archive)?);
    let mut buffer = vec![0; MAX_ATTRIBUTE_BYTES];
    walk(volume, |found| match kind(&found) {
        Some(kind) => append(&mut builder, kind, &found, &mut buffer),
        None => Ok(()),
    })?;
    Ok(builder)
}

/// Returns the type of an entry, or `None` for a socket or a device.
fn kind(found: &Found<'_>) -> Option<EntryType> {
    let kind = match found.metadata.file_type() {
        it if it.is_dir() => EntryType::Directory,
        it if it.is_file() => EntryType::Regular,
        it if it.is_symlink() => EntryType::Symlink,
        it if it.is_fifo() => EntryType::Fifo,
        _ => return None,
    };
    Some(found.first_link.as_ref().map_or(kind, |_| EntryType::Link))
}

fn content_size(kind: EntryType, metadata: &Metadata) -> u64 {
    if kind.is_file() { metadata.len() } else { 0 }
}

/// Writes an entry. All that may not fit into its header goes into pax records.
fn append(
    builder: &mut Builder<impl Write>,
    kind: EntryType,
    found: &Found<'_>,
    buffer: &mut [u8],
) -> io::Result<()> {
    let (metadata, size) = (found.metadata, content_size(kind, found.metadata));
    let time = format!("{}.{:09}", metadata.mtime(), metadata.mtime_nsec());
    let mut records = vec![
        (
            "path".to_owned(),
            found.path.as_os_str().as_bytes().to_vec(),
        ),
        ("size".to_owned(), size.to_string().into()),
        ("uid".to_owned(), metadata.uid().to_string().into()),
        ("gid".to_owned(), metadata.gid().to_string().into()),
        ("mtime".to_owned(), time.into()),
    ];
    let target = match &found.first_link {
        Some(first) => first.as_os_str().as_bytes().to_vec(),
        None if kind.is_symlink() => readlinkat(found.file, c"", Vec::new())?.into_bytes(),
        None => Vec::new(),
    };
    if !target.is_empty() {
        records.push(("linkpath".to_owned(), target.clone()));
    } else if !kind.is_fifo() {
        records.extend(attributes(found.file, buffer)?);
    }
    headers::append_records(builder, &records)?;

    let mut header = headers::header(kind, found.path.as_os_str().as_bytes(), size);
    headers::describe(&mut header, metadata, &target);
    let capacity = usize::try_from(size).map_or(BUFFER_BYTES, |it| it.min(BUFFER_BYTES));
    let mut content = BufReader::with_capacity(capacity, found.file).take(size);
    builder.append(&header, &mut content)?;
    if content.limit() > 0 {
        return Err(io::Error::other("it has changed while it was read"));
    }
    Ok(())
}

/// Returns the pax records for a file's extended attributes, which include its ACL.
fn attributes(file: &File, buffer: &mut [u8]) -> io::Result<Vec<(String, Vec<u8>)>> {
    let length = match flistxattr(file, &mut *buffer) {
        Err(Errno::NOTSUP) => 0,
        length => length?,
    };
    let (names, mut records) = (
        buffer.get(..length).unwrap_or_default().to_vec(),
        Vec::new(),
    );
    let names = names.split(|byte| *byte == 0).map(OsStr::from_bytes);
    for name in names.filter(|it| !it.is_empty() && is_portable(it)) {
        let key = name.to_str().filter(|it| !it.contains('='));
        let key =
            key.ok_or_else(|| io::Error::other("tar can't name one of its extended attributes"))?;
        let length = fgetxattr(file, name, &mut *buffer)?;
        let value = buffer.get(..length).unwrap_or_default().to_vec();
        records.push((format!("SCHILY.xattr.{key}"), value));
    }
    Ok(records)
}
