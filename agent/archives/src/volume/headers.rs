//! The ustar headers of an archive. Pax records have the exact values, but BusyBox's `tar` reads few of those, and
//! refuses a header with an empty name or number.

use std::fs::Metadata;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt as _;

use tar::{Builder, EntryType, Header};

/// Returns a header of a given kind, with a name that is cut to fit.
pub(super) fn header(kind: EntryType, name: &[u8], size: u64) -> Header {
    let mut header = Header::new_ustar();
    fill(&mut header.as_old_mut().name, name);
    header.set_entry_type(kind);
    header.set_size(size);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_cksum();
    header
}

/// Gives a header the properties of a file, and the target of its link.
pub(super) fn describe(header: &mut Header, metadata: &Metadata, target: &[u8]) {
    fill(&mut header.as_old_mut().linkname, target);
    header.set_mode(metadata.mode() & 0o7777);
    header.set_uid(metadata.uid().into());
    header.set_gid(metadata.gid().into());
    header.set_mtime(metadata.mtime().try_into().unwrap_or(0));
    header.set_cksum();
}

/// Writes the pax records for the next entry.
pub(super) fn append_records(
    builder: &mut Builder<impl Write>,
    records: &[(String, Vec<u8>)],
) -> io::Result<()> {
    let mut content = Vec::new();
    for (key, value) in records {
        // A record starts with its own length, including the digits of that.
        let rest = key.len() + value.len() + " =\n".len();
        let digits = |number: usize| number.to_string().len();
        write!(content, "{} {key}=", rest + digits(rest + digits(rest)))?;
        content.extend(value.iter().chain(b"\n"));
    }
    builder.append(
        &header(EntryType::XHeader, b"PaxHeader", content.len() as u64),
        &*content,
    )
}

fn fill(field: &mut [u8], text: &[u8]) {
    field
        .iter_mut()
        .zip(text)
        .for_each(|(place, byte)| *place = *byte);
}
