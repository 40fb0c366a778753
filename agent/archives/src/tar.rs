//! Tar archives.
//!
//! The crate `tar` can't serve here: it knows neither the sparse files of pax archives, which `bsdtar` writes by
//! default, nor records that contain a line break.

mod header;
mod sparse;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, Read, Seek as _, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

use rustix::fs::FileType;

use self::header::{BLOCK_BYTES, Header, Records, text};
use self::sparse::Map;
use super::entry::{Dialect, Entry, Kind, Privileges, Sink};
use super::holes;

/// Mode of entries that don't specify one.
const MODE: u32 = 0o644;
/// Maximum size of an entry's headers. They contain its name, and are read into memory.
const MAX_HEADERS_BYTES: u64 = 1 << 20;

/// Returns whether a stream that starts with these bytes is a tar archive. It may be empty.
pub fn is_start(mut head: &[u8]) -> bool {
    Header::read(&mut head).is_ok()
}

/// Extracts an archive that is not compressed.
pub fn unpack<S: Sink>(mut archive: impl BufRead, writer: &mut S) -> io::Result<()> {
    let is_layer = S::DIALECT == Dialect::Go;
    while let Some((header, records)) = read_headers(&mut archive)? {
        if is_layer && !matches!(header.kind(), 0 | b'0'..=b'7' | b'D' | b'S') {
            let kind = header.kind().escape_ascii();
            return Err(damaged(&format!("an entry has the unknown type '{kind}'")));
        }
        let entry = entry(&header, &records)?;
        let size = content_size(&entry, &header, &records)?;
        let gnu_map = (header.kind() == b'S').then(|| Map::read_gnu(&header, &mut archive));
        let gnu_map = gnu_map.transpose()?;
        let mut content = (&mut archive).take(size);
        writer.add(&entry, |file, budget| {
            match gnu_map.or(Map::read_pax(&records, &mut content)?) {
                Some(map) => {
                    if is_layer {
                        budget.take_zeros(map.size.saturating_sub(size))?;
                    }
                    map.write(budget.meter(&mut content), file)
                }
                None if is_layer => holes::write(&mut content, file, budget).map(drop),
                None => copy(budget.meter(&mut content), size, file),
            }
        })?;
        let rest = content.limit();
        copy(writer.budget().meter(content), rest, &mut io::sink())?;
        // umoci has written layers that end with the last byte of their last file.
        if skip_padding(&mut archive, size)? > 0 && !is_layer {
            return Err(damaged("it is cut off"));
        }
    }
    match is_layer {
        true => check_end(archive),
        false => Ok(()),
    }
}

/// Fails if data follows the first of the two empty blocks that end an archive. Its files would be lost.
fn check_end(archive: impl Read) -> io::Result<()> {
    let mut block = Vec::new();
    archive.take(BLOCK_BYTES as u64).read_to_end(&mut block)?;
    match block.iter().all(|byte| *byte == 0) {
        true => Ok(()),
        false => Err(damaged("data follows an empty block")),
    }
}

/// Calls `visit` with each entry of a file, and with the place of its content. Reads only the headers.
pub fn list(
    mut archive: &File,
    mut visit: impl FnMut(Entry, Range<u64>) -> io::Result<()>,
) -> io::Result<()> {
    archive.rewind()?;
    while let Some((header, records)) = read_headers(&mut archive)? {
        let entry = entry(&header, &records)?;
        let size = content_size(&entry, &header, &records)?;
        let start = archive.stream_position()?;
        let end = start.saturating_add(size);
        if end > archive.metadata()?.len() {
            return Err(damaged("it is cut off"));
        }
        archive.seek(SeekFrom::Start(end.next_multiple_of(BLOCK_BYTES as u64)))?;
        visit(entry, start..end)?;
    }
    Ok(())
}

fn content_size(entry: &Entry, header: &Header, records: &Records) -> io::Result<u64> {
    // Links and folders have no content, whatever their size says. GNU's `D` is a folder with a listing.
    match matches!(entry.kind, Kind::File) || header.kind() == b'D' {
        true => records.size("size")?.map_or_else(|| header.size(), Ok),
        false => Ok(0),
    }
}

/// Reads the header of the next entry, with the records and long names that come before it.
fn read_headers(archive: &mut impl Read) -> io::Result<Option<(Header, Records)>> {
    let (mut records, mut bytes) = (Records::default(), 0_u64);
    while let Some(header) = Header::read(archive)? {
        if !b"xXLKgVA".contains(&header.kind()) {
            return Ok(Some((header, records)));
        }
        let size = header.size()?;
        bytes = bytes.saturating_add(size + BLOCK_BYTES as u64);
        if bytes > MAX_HEADERS_BYTES {
            return Err(io::Error::other("the headers of an entry are too long"));
        }
        let mut content = Vec::new();
        copy(&mut *archive, size, &mut content)?;
        if skip_padding(archive, size)? > 0 {
            return Err(damaged("it is cut off"));
        }
        match header.kind() {
            b'x' | b'X' => {
                let parsed = records.parse(&content);
                parsed.ok_or_else(|| damaged("a pax header is invalid"))?;
            }
            b'L' => records.add(b"path", text(&content)),
            b'K' => records.add(b"linkpath", text(&content)),
            // The comment of `git archive`, the label of a tape, or an ACL of Solaris.
            _ => {}
        }
    }
    Ok(None)
}

fn entry(header: &Header, records: &Records) -> io::Result<Entry> {
    let to_path = |bytes| PathBuf::from(OsString::from_vec(bytes));
    let path = records.get("GNU.sparse.name").or(records.get("path"));
    let path = path.map_or_else(|| header.path(), <[u8]>::to_vec);
    let target = records.get("linkpath");
    let target = || to_path(target.map_or_else(|| header.target(), <[u8]>::to_vec));
    let kind = match header.kind() {
        b'1' => Kind::HardLink(target()),
        b'2' => Kind::Symlink(target()),
        b'3' => Kind::Device(FileType::CharacterDevice, header.device()),
        b'4' => Kind::Device(FileType::BlockDevice, header.device()),
        b'5' | b'D' => Kind::Folder,
        b'6' => Kind::Pipe,
        b'M' => return Err(damaged("it is one of several volumes")),
        // The oldest format has no type for folders.
        _ if path.ends_with(b"/") => Kind::Folder,
        // POSIX asks for this with unknown types, too.
        _ => Kind::File,
    };
    Ok(Entry {
        path: to_path(path),
        kind,
        mode: header.mode().unwrap_or(MODE),
        modified: records.modified().or(header.modified()),
        privileges: Privileges {
            user: records.id("uid").unwrap_or_else(|| header.user()),
            group: records.id("gid").unwrap_or_else(|| header.group()),
            attributes: records.attributes(),
        },
    })
}

/// Reads the padding after a content. Returns the number of bytes that were missing.
fn skip_padding(archive: &mut impl Read, size: u64) -> io::Result<u64> {
    let padding = size.wrapping_neg() % BLOCK_BYTES as u64;
    Ok(padding - io::copy(&mut archive.take(padding), &mut io::sink())?)
}

/// Copies exactly this number of bytes.
fn copy(from: impl Read, bytes: u64, to: &mut impl Write) -> io::Result<()> {
    match io::copy(&mut from.take(bytes), to)? == bytes {
        true => Ok(()),
        false => Err(damaged("it is cut off")),
    }
}

fn damaged(reason: &str) -> io::Error {
    io::Error::other(format!("the tar archive is damaged: {reason}"))
}
