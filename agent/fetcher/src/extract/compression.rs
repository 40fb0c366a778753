//! Compressed streams.

use std::io::{self, BufRead, BufReader, Read};

use bzip2::bufread::BzDecoder;
use flate2::bufread::GzDecoder;
use lzma_rust2::{LzmaReader, XzReader};
use ruzstd::decoding::{FrameDecoder, StreamingDecoder};

/// Maximum memory for decoding an xz stream, in KiB. `xz -9` needs 65 MiB.
const MAX_XZ_MEMORY_KIB: u32 = 256 * 1024;
/// Maximum window of a zstd stream. Go's encoder, which builders of images use, writes none that is larger.
const MAX_ZSTD_WINDOW_BYTES: u64 = 512 << 20;

type Source = Box<dyn BufRead>;

/// A way of compressing a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Compression {
    Gzip,
    Bzip2,
    Xz,
    Lzma,
    Zstd,
}

impl Compression {
    /// Recognizes a compressed stream by its first bytes.
    pub(super) fn of(head: &[u8]) -> Option<Self> {
        match head {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => Some(Self::Bzip2),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Self::Xz),
            [0x5d, 0, 0, ..] => Some(Self::Lzma),
            // The second one is a frame to be skipped, with which `pzstd` begins.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            _ => None,
        }
    }

    /// Returns a reader of the decompressed stream.
    pub(super) fn decode(self, packed: impl Read + 'static) -> io::Result<Box<dyn Read>> {
        let packed: Source = Box::new(BufReader::new(packed));
        Ok(match self {
            Self::Gzip => Box::new(Members::<GzDecoder<Source>>(Member::begin(packed)?)),
            Self::Bzip2 => Box::new(Members::<BzDecoder<Source>>(Member::begin(packed)?)),
            Self::Zstd => Box::new(Members::<ZstdFrame>(Member::begin(packed)?)),
            Self::Xz => Box::new(XzReader::new_mem_limit(packed, true, MAX_XZ_MEMORY_KIB)),
            Self::Lzma => Box::new(LzmaReader::new_mem_limit(packed, MAX_XZ_MEMORY_KIB, None)?),
        })
    }
}

/// A decoder of one part of a stream. Parallel compressors write many parts, and so does `cat a.gz b.gz`.
trait Member: Read + Sized {
    /// Begins to decode at the position of `source`. Returns `None` if only metadata was left.
    fn begin(source: Source) -> io::Result<Option<Self>>;

    /// Returns the source, positioned after this part.
    fn end(self) -> Source;
}

/// A reader of all parts of a stream. Zeros after the last one are ignored: tar fills its last block with them.
struct Members<M>(Option<M>);

impl<M: Member> Read for Members<M> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(mut member) = self.0.take() {
            let read = member.read(buffer)?;
            if read > 0 || buffer.is_empty() {
                self.0 = Some(member);
                return Ok(read);
            }
            let mut source = member.end();
            if source.fill_buf()?.first().is_some_and(|byte| *byte != 0) {
                self.0 = M::begin(source)?;
            }
        }
        Ok(0)
    }
}

impl Member for GzDecoder<Source> {
    fn begin(source: Source) -> io::Result<Option<Self>> {
        Ok(Some(Self::new(source)))
    }

    fn end(self) -> Source {
        self.into_inner()
    }
}

impl Member for BzDecoder<Source> {
    fn begin(source: Source) -> io::Result<Option<Self>> {
        Ok(Some(Self::new(source)))
    }

    fn end(self) -> Source {
        self.into_inner()
    }
}

type ZstdFrame = StreamingDecoder<Source, FrameDecoder>;

impl Member for ZstdFrame {
    fn begin(mut source: Source) -> io::Result<Option<Self>> {
        // Frames with metadata: a number that starts like this, a length, and as many bytes.
        while matches!(source.fill_buf()?.first(), Some(0x50..=0x5f)) {
            let mut head = [0; 8];
            source.read_exact(&mut head)?;
            let [_, _, _, _, length @ ..] = head;
            let length = u32::from_le_bytes(length).into();
            io::copy(&mut (&mut source).take(length), &mut io::sink())?;
        }
        if source.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let frame = Self::new_with_max_window_size(source, MAX_ZSTD_WINDOW_BYTES);
        frame.map(Some).map_err(io::Error::other)
    }

    fn end(self) -> Source {
        self.into_inner()
    }
}
