//! Reads files that people write. [`TextFile`] explains their form.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

pub use runtime_core::text_file::{Line, LineError, TextFile, decode};

/// Maximum size of a file in bytes. A million commands fit.
const MAX_BYTES: u64 = 256 << 20;

/// Reads a file, which may also be a pipe.
///
/// # Errors
///
/// Fails if the file can't be read, or has more than 256 MB.
pub fn read(path: &Path) -> io::Result<TextFile> {
    read_from(File::open(path)?)
}

/// Like [`read`], for a file that is open, such as the standard input.
///
/// # Errors
///
/// The same as for [`read`].
pub fn read_from(file: impl Read) -> io::Result<TextFile> {
    let mut bytes = Vec::new();
    let mut file = file.take(MAX_BYTES + 1);
    file.read_to_end(&mut bytes)?;
    match file.limit() {
        0 => Err(io::Error::other("it has more than 256 MB")),
        _ => Ok(TextFile::decode(&bytes)),
    }
}
