//! The log's entries as one stream, which is cut into the parts in ZooKeeper.
//!
//! Each entry is a member of a gzip file. Its header marks where an entry begins, and its checksum
//! detects damage.

use std::io::{self, Read as _, Write as _};

use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use thiserror::Error;
use tokio::task::yield_now;

use crate::LogError;
use crate::log::MAX_LOG_BYTES;

/// Number of bytes to compress before other tasks run.
const CHUNK_BYTES: usize = 256 << 10;

/// An entry that can't be decompressed.
#[derive(Debug, Error)]
#[error("{reason}")]
pub(super) struct Damage {
    /// The entry's position in the stream.
    pub(super) offset: usize,
    reason: io::Error,
}

/// Compresses an entry.
pub(super) async fn compress(entry: &[u8]) -> Result<Vec<u8>, LogError> {
    let failed = |error: io::Error| LogError::Storage(error.to_string());
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    for chunk in entry.chunks(CHUNK_BYTES) {
        encoder.write_all(chunk).map_err(failed)?;
        yield_now().await;
    }
    encoder.finish().map_err(failed)
}

/// Returns the entries of a stream.
pub(super) fn decompress(stream: &[u8]) -> Result<Vec<Vec<u8>>, Damage> {
    let mut entries = Vec::new();
    let mut rest = stream;
    let mut limit = MAX_LOG_BYTES;
    while !rest.is_empty() {
        let (entry, after) = next(rest, limit).map_err(|reason| Damage {
            offset: stream.len() - rest.len(),
            reason,
        })?;
        limit -= entry.len() as u64;
        entries.push(entry);
        rest = after;
    }
    Ok(entries)
}

fn next(stream: &[u8], limit: u64) -> io::Result<(Vec<u8>, &[u8])> {
    let mut limited = GzDecoder::new(stream).take(limit);
    let mut entry = Vec::new();
    limited.read_to_end(&mut entry)?;
    if limited.limit() == 0 {
        return Err(io::Error::other("the log is too large"));
    }
    Ok((entry, limited.into_inner().into_inner()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn entries_are_found_again_and_damage_is_located() {
        let large = vec![7; 2 * CHUNK_BYTES];
        let mut stream = compress(b"a").await.unwrap();
        let first = stream.len();
        stream.extend(compress(b"").await.unwrap());
        stream.extend(compress(&large).await.unwrap());
        assert_eq!(decompress(&stream).unwrap(), [&b"a"[..], b"", &large]);

        // Anything but the end of an entry is noticed.
        assert_eq!(decompress(&stream[..first - 1]).unwrap_err().offset, 0);
        stream[first] ^= 1;
        assert_eq!(decompress(&stream).unwrap_err().offset, first);
    }
}
