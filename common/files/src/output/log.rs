//! One stream of a task as one range of bytes. The present file begins at offset 0, and its rotated parts lie before it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use extensions::output::Stream;
use task::times::{LogLock, Note};

use super::{Open, Start};
use crate::FilesError;

/// Maximum number of rotated parts that a reader who has fallen behind goes back.
const MAX_PARTS: usize = 100;

const SCAN_BLOCK_BYTES: i64 = 64 << 10;

/// Maximum number of bytes that are searched for the last lines.
const MAX_SCAN_BYTES: i64 = 256 << 20;

pub(super) struct RotatedLog {
    pub(super) stream: Stream,
    /// The files that are open so far, the newest first.
    parts: Vec<Part>,
    size: i64,
    _lock: LogLock<File>,
}

struct Part {
    file: File,
    start: i64,
    end: i64,
}

/// The bytes of one note.
pub(super) struct Span {
    /// The index of the note. `None` for the bytes before the first one.
    pub(super) note: Option<usize>,
    pub(super) start: i64,
    pub(super) end: i64,
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

impl RotatedLog {
    pub(super) fn new(stream: Stream, file: File) -> Result<Self, FilesError> {
        let failed = |error| FilesError::new(stream.file(), error);
        let lock = LogLock::shared(file.try_clone().map_err(failed)?);
        let end = signed(file.metadata().map_err(failed)?.len());
        Ok(Self {
            stream,
            parts: vec![Part {
                file,
                start: 0,
                end,
            }],
            size: end,
            _lock: lock,
        })
    }

    /// Returns the offset at which a client wants to begin. Its bytes may be gone.
    pub(super) fn find(&mut self, start: Start, notes: &[Note], open: Open<'_>) -> io::Result<i64> {
        match start {
            Start::Beginning => self.reach_previous(open),
            Start::Lines(count) => self.find_lines(count, open),
            Start::Since(micros) => {
                let oldest = self.reach_previous(open)?;
                let is_older = |span: &Span| {
                    let note = span.note.and_then(|index| notes.get(index));
                    note.is_some_and(|note| note.micros < micros)
                };
                let last_older = self.spans(oldest, notes).into_iter().rfind(is_older);
                Ok(last_older.map_or(oldest, |span| span.end))
            }
            Start::Cursor(mut cursor) => {
                let since = cursor.rotated;
                let rotations = (notes.iter()).filter(|note| {
                    note.stream == self.stream && note.is_rotation && note.micros > since
                });
                let offset = rotations.fold(*cursor.offset_mut(self.stream), |offset, note| {
                    offset.saturating_sub(signed(note.offset))
                });
                if offset <= self.size {
                    return Ok(offset);
                }
                // It was emptied without a note.
                Ok((offset + self.reach_previous(open)?).min(0))
            }
        }
    }

    /// Returns the start of the newest rotated part, or 0.
    fn reach_previous(&mut self, open: Open<'_>) -> io::Result<i64> {
        self.reach_back(-1, open)?;
        Ok(self.parts.get(1).map_or(0, |part| part.start))
    }

    /// Opens rotated parts back to an offset. Returns that offset, or the first later one that is kept.
    pub(super) fn reach_back(&mut self, offset: i64, open: Open<'_>) -> io::Result<i64> {
        let mut end = self.parts.last().map_or(0, |part| part.start);
        while offset < end
            && self.parts.len() <= MAX_PARTS
            && let Some(file) = open(&format!("{}.{}", self.stream.file(), self.parts.len()))
        {
            let start = end.saturating_sub(signed(file.metadata()?.len()));
            self.parts.push(Part { file, start, end });
            end = start;
        }
        Ok(offset.max(end))
    }

    /// Returns the start of the last lines. It reads only those.
    fn find_lines(&mut self, count: u64, open: Open<'_>) -> io::Result<i64> {
        if count == 0 {
            return Ok(self.size);
        }
        let limit = self.reach_previous(open)?.max(self.size - MAX_SCAN_BYTES);
        let mut found = 0;
        // The last byte ends a line, whatever it is.
        let mut end = self.size - 1;
        while end > limit {
            let start = limit.max(end - SCAN_BLOCK_BYTES);
            for (byte, after) in self
                .read(start, end)?
                .into_iter()
                .rev()
                .zip((start + 1..=end).rev())
            {
                found += u64::from(byte == b'\n');
                if found == count {
                    return Ok(after);
                }
            }
            end = start;
        }
        Ok(limit)
    }

    /// Divides the bytes from `first` on by their notes. Ignores a note that contradicts a later one.
    pub(super) fn spans(&self, first: i64, notes: &[Note]) -> Vec<Span> {
        let mut spans = Vec::new();
        let mut end = self.size;
        // The sum of the sizes that were rotated away after a note.
        let mut rotated = 0_i64;
        let own = notes
            .iter()
            .enumerate()
            .filter(|(_, note)| note.stream == self.stream);
        for (index, note) in own.rev() {
            let start = signed(note.offset).saturating_sub(rotated).max(first);
            if note.is_rotation {
                rotated = rotated.saturating_add(signed(note.offset));
            } else if start < end {
                spans.push(Span {
                    note: Some(index),
                    start,
                    end,
                });
                end = start;
            }
        }
        if first < end {
            spans.push(Span {
                note: None,
                start: first,
                end,
            });
        }
        spans.reverse();
        spans
    }

    /// Reads a range of the parts that are open.
    pub(super) fn read(&self, start: i64, end: i64) -> io::Result<Vec<u8>> {
        let mut data = Vec::new();
        for part in self.parts.iter().rev() {
            let from = start.max(part.start);
            let length = usize::try_from(end.min(part.end).saturating_sub(from)).unwrap_or(0);
            let mut bytes = vec![0; length];
            part.file
                .read_exact_at(&mut bytes, from.abs_diff(part.start))?;
            data.append(&mut bytes);
        }
        Ok(data)
    }
}
