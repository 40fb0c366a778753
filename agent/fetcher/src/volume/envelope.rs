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
use tar::{EntryType, Header};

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
        let hex: String = hash.as_ref().iter().map(|it| format!("{it:02x}")).collect();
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

impl<R: BufRead> Envelope<R> {
    /// Reads the start of an archive. Fails unless it is that of a volume, in a known format.
    pub(super) fn open(stream: R) -> io::Result<Self> {
        let (mut envelope, mut blocks) = (Self::new(stream), Vec::new());
        let length = 2 * BLOCK_BYTES as u64;
        (&mut envelope).take(length).read_to_end(&mut blocks)?;
        let record = String::from_utf8_lossy(blocks.get(BLOCK_BYTES..).unwrap_or_default());
        let format = record
            .split_once(COMMENT)
            .and_then(|(_, rest)| rest.lines().next()?.parse().ok());
        let format = format.ok_or_else(|| {
            io::Error::other(
                "it is not from `mesos volumes export`. If it is compressed, decompress it first. \
                 Unpack any other archive through a running instance: `mesos exec NAME tar -x -C PATH < FILE`",
            )
        })?;
        check_format(format, FORMAT).map_err(io::Error::other)?;
        Ok(envelope)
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

/// Returns the first two blocks of an archive.
pub(super) fn start(format: u32) -> Vec<u8> {
    let rest = format!("{COMMENT}{format}\n");
    // A record starts with its own length, which has two digits.
    let record = format!("{}{rest}", rest.len() + 2);
    let mut header = Header::new_ustar();
    header.set_entry_type(EntryType::XGlobalHeader);
    header.set_size(record.len() as u64);
    header.set_cksum();
    [header.as_bytes().to_vec(), padded(record)].concat()
}

fn padded(text: String) -> Vec<u8> {
    let mut block = text.into_bytes();
    block.resize(BLOCK_BYTES, 0);
    block
}
