//! Computes the ID of an archive while it is written.

use std::io::{self, Write};

use model::uploads::ArchiveId;
use sha2::{Digest as _, Sha256};

/// A writer that hashes and counts the bytes that it passes on.
pub struct Hashing<W> {
    inner: W,
    hash: Sha256,
    bytes: u64,
}

impl<W> Hashing<W> {
    /// Wraps a writer.
    pub fn new(inner: W) -> Self {
        Self {
            inner,
            hash: Sha256::new(),
            bytes: 0,
        }
    }

    /// Returns the number of bytes so far.
    pub const fn written(&self) -> u64 {
        self.bytes
    }

    /// Returns the ID of the bytes so far.
    pub fn id(&self) -> ArchiveId {
        ArchiveId::new(&self.hash.clone().finalize(), self.bytes)
    }
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.inner.write_all(bytes)?;
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
