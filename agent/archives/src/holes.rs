//! Writing and copying of files without giving space to their zeros.
//!
//! Docker's builders write sparse files out in full. After `useradd` with a high ID, `lastlog` has gigabytes of zeros.

use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::MetadataExt as _;

use rustix::io::Errno;

use crate::budget::Budget;

/// Size and alignment of the runs of zeros that become holes.
const HOLE_BYTES: usize = 64 << 10;
static ZEROS: [u8; HOLE_BYTES] = [0; HOLE_BYTES];

/// Writes a stream to a new file. Returns its length.
pub fn write(mut content: impl Read, file: &mut File, budget: &mut Budget) -> io::Result<u64> {
    let (mut piece, mut length) = (Vec::with_capacity(HOLE_BYTES), 0);
    let mut ends_with_hole = false;
    loop {
        piece.clear();
        let mut next = content.by_ref().take(HOLE_BYTES as u64);
        let read = next.read_to_end(&mut piece)? as u64;
        if read == 0 {
            break;
        }
        length += read;
        ends_with_hole = piece == ZEROS;
        if ends_with_hole {
            budget.take_zeros(read)?;
            file.seek(SeekFrom::Start(length))?;
        } else {
            budget.take_bytes(read)?;
            file.write_all(&piece)?;
        }
    }
    if ends_with_hole {
        file.set_len(length)?;
    }
    Ok(length)
}

/// Copies a file to a new one, and keeps its holes.
pub fn copy(mut from: &File, to: &mut File) -> io::Result<()> {
    let original = from.metadata()?;
    if original.blocks() * 512 >= original.len() {
        return io::copy(&mut from, to).map(drop);
    }
    let mut end = 0;
    loop {
        let start = match rustix::fs::seek(from, rustix::fs::SeekFrom::Data(end)) {
            Err(Errno::NXIO) => return to.set_len(original.len()),
            start => start?,
        };
        end = rustix::fs::seek(from, rustix::fs::SeekFrom::Hole(start))?;
        from.seek(SeekFrom::Start(start))?;
        to.seek(SeekFrom::Start(start))?;
        io::copy(&mut from.take(end - start), to)?;
    }
}
