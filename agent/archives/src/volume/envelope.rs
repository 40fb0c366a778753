//! The start and the end of a volume's archive. Any `tar` ignores both.
//!
//! | part | content |
//! | --- | --- |
//! | two blocks | a global pax header with the comment `mesos-volume FORMAT` |
//! | the entries | a pax archive, in which each folder is followed by its content |
//! | one block | `sha256 HASH` of all that comes before |

use std::io::{self, BufRead, Read, Write};

use aws_lc_rs::digest::{Context, SHA256};
use model::release::check_format;
use tar::EntryType;

use super::headers::header;

/// The version of the archive's format.
const FORMAT: u32 = 1;
const COMMENT: &str = " comment=mesos-volume ";
pub(super) const BLOCK_BYTES: usize = 512;

/// A stream that hashes the bytes which pass through it.
pub(super) struct Envelope<S> {
    stream: S,
    hash: Context,
}

impl<S> Envelope<S> {
    fn new(stream: S) -> Self {
        let hash = Context::new(&SHA256);
        Self { stream, hash }
    }

    fn last_block(&self) -> Vec<u8> {
        let hash = self.hash.clone().finish();
        let hex = hex::encode(hash);
        padded(format!("sha256 {hex}\n"))
    }
}

impl<W: Write> Envelope<W> {
    /// Writes the start of an archive.
    pub(super) fn create(stream: W) -> io::Result<Self> {
        let mut envelope = Self::new(stream);
        envelope.write_all(&start(FORMAT))?;
        Ok(envelope)
    }

    /// Writes the end of an archive.
    pub(super) fn seal(mut self) -> io::Result<()> {
        let block = self.last_block();
        self.stream.write_all(&block)?;
        self.stream.flush()
    }
}

/// Returns whether a file is a volume's export, and not an archive of another program. Leaves its position alone.
pub fn is_export(file: &std::fs::File) -> bool {
    let mut start = [0; 2 * BLOCK_BYTES];
    std::os::unix::fs::FileExt::read_exact_at(file, &mut start, 0).is_ok()
        && is_start(&start).unwrap_or(true)
}

/// Returns whether an archive that starts with these two blocks has an envelope. Fails if that is in a later format.
pub(super) fn is_start(blocks: &[u8]) -> io::Result<bool> {
    let (header, record) = blocks.split_at_checked(BLOCK_BYTES).unwrap_or_default();
    let record = String::from_utf8_lossy(record);
    let format =
        (record.split_once(COMMENT)).and_then(|(_, rest)| rest.lines().next()?.parse().ok());
    let format = format.filter(|_| {
        tar::Header::from_byte_slice(header)
            .entry_type()
            .is_pax_global_extensions()
    });
    format.map_or(Ok(false), |it| {
        check_format(it, FORMAT)
            .map(|()| true)
            .map_err(io::Error::other)
    })
}

impl<R: BufRead> Envelope<R> {
    /// Goes on to read an archive whose first two blocks are `start`.
    pub(super) fn after(start: &[u8], stream: R) -> Self {
        let mut envelope = Self::new(stream);
        envelope.hash.update(start);
        envelope
    }

    /// Reads the end of an archive. Fails unless the archive is whole.
    pub(super) fn verify(mut self) -> io::Result<()> {
        let mut rest = Vec::new();
        let length = BLOCK_BYTES as u64 + 1;
        (&mut self.stream).take(length).read_to_end(&mut rest)?;
        if rest.len() < BLOCK_BYTES {
            Err(io::Error::other("it is cut off"))
        } else if rest != self.last_block() {
            Err(io::Error::other("it is damaged: its checksum is wrong"))
        } else {
            Ok(())
        }
    }
}

impl<W: Write> Write for Envelope<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.write_all(bytes)?;
        self.hash.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

impl<R: Read> Read for Envelope<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.stream.read(buffer)?;
        self.hash.update(buffer.get(..count).unwrap_or_default());
        Ok(count)
    }
}

/// Checks the checksum of an archive of `length` bytes, without unpacking it.
///
/// # Errors
///
/// If it is cut off, damaged, or not from an export.
pub fn verify(length: u64, archive: impl BufRead) -> io::Result<()> {
    let mut envelope = Envelope::new(archive);
    let mut hashed = (&mut envelope).take(length.saturating_sub(BLOCK_BYTES as u64));
    io::copy(&mut hashed, &mut io::sink())?;
    envelope
        .verify()
        .map_err(|_| io::Error::other("it is cut off or damaged"))
}

/// Returns the first two blocks of an archive.
pub(super) fn start(format: u32) -> Vec<u8> {
    let rest = format!("{COMMENT}{format}\n");
    // A record starts with its own length, which has two digits.
    let record = format!("{}{rest}", rest.len() + 2);
    let header = header(
        EntryType::XGlobalHeader,
        b"GlobalHeader",
        record.len() as u64,
    );
    [header.as_bytes().to_vec(), padded(record)].concat()
}

fn padded(text: String) -> Vec<u8> {
    let mut block = text.into_bytes();
    block.resize(BLOCK_BYTES, 0);
    block
}
