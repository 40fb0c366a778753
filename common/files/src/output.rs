//! `/files/output`: merges `stdout` and `stderr` of a sandbox by the notes of [`task::times`].
//!
//! The notes only divide and order the bytes. Without them, or if they are damaged, each byte is still returned once.

mod log;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, Read as _};

use extensions::output::{OutputPage, Piece, Stream, TIMES_FILE};
use runtime::http::{Request, Response};
use task::times::{MAX_TIMES_BYTES, Note, now_micros};

use self::log::{RotatedLog, Span};
use crate::{FileRoots, FilesError, check_kind, wanted};

const MAX_PAGE_BYTES: i64 = 1 << 20;
const MAX_PAGE_PIECES: usize = 10_000;

/// The place at which a client begins to read.
#[derive(Debug, Clone, Copy)]
enum Start {
    /// The beginning of `stdout.1` and `stderr.1`.
    Beginning,
    /// This number of lines before the end of each stream.
    Lines(u64),
    /// The first output at or after this time, in microseconds since 1970.
    Since(u64),
    Cursor(Cursor),
}

/// A place in both streams, such as `120,-7,1799118043123456`.
#[derive(Debug, Clone, Copy, Default)]
struct Cursor {
    /// The offsets in `stdout` and `stderr`. Negative ones lie in the rotated parts.
    offsets: [i64; 2],
    /// The time of the last rotation that the offsets account for.
    rotated: u64,
}

impl Cursor {
    fn parse(text: &str) -> Option<Self> {
        let (stdout, rest) = text.split_once(',')?;
        let (stderr, rotated) = rest.split_once(',')?;
        Some(Self {
            offsets: [stdout.parse().ok()?, stderr.parse().ok()?],
            rotated: rotated.parse().ok()?,
        })
    }

    fn offset_mut(&mut self, stream: Stream) -> &mut i64 {
        let [stdout, stderr] = &mut self.offsets;
        match stream {
            Stream::Stdout => stdout,
            Stream::Stderr => stderr,
        }
    }
}

pub(crate) fn serve(roots: &FileRoots, request: &Request) -> Response {
    let sandbox = match wanted(request) {
        Ok(sandbox) => sandbox.trim_end_matches('/'),
        Err(response) => return *response,
    };
    let Some((start, streams)) = parse_query(request) else {
        let usage = "Expecting whole numbers in 'lines' and 'since', an earlier 'next' in 'cursor', and stdout or stderr in 'file'.\n";
        return Response::text(400, usage);
    };
    let open = |name: &str| {
        let (file, metadata) = roots.open(request.principal(), &format!("{sandbox}/{name}"))?;
        check_kind(&metadata).map(|()| file)
    };
    let logs = (streams.into_iter()).map(|stream| RotatedLog::new(stream, open(stream.file())?));
    let page = logs.collect::<Result<_, _>>().and_then(|logs| {
        read_page(logs, start, &|name| open(name).ok())
            .map_err(|error| FilesError::new(sandbox, error))
    });
    page.map_or_else(|error| error.response(), |page| Response::json(&page))
}

fn parse_query(request: &Request) -> Option<(Start, Vec<Stream>)> {
    let start = if let Some(cursor) = request.query("cursor") {
        Start::Cursor(Cursor::parse(cursor)?)
    } else if let Some(lines) = request.query("lines") {
        Start::Lines(lines.parse().ok()?)
    } else if let Some(seconds) = request.query("since") {
        let micros = seconds.parse::<u64>().ok()?.saturating_mul(1_000_000);
        Start::Since(now_micros().saturating_sub(micros))
    } else {
        Start::Beginning
    };
    let streams = match request.query("file") {
        Some(name) => vec![Stream::of_file(name)?],
        None => Stream::BOTH.to_vec(),
    };
    Some((start, streams))
}

/// Opens another file of the sandbox.
type Open<'a> = &'a dyn Fn(&str) -> Option<File>;

fn read_page(mut logs: Vec<RotatedLog>, start: Start, open: Open<'_>) -> io::Result<OutputPage> {
    // A note is written before its piece, and the logs' sizes were taken before this. So no piece lacks its note.
    let mut times = Vec::new();
    if let Some(file) = open(TIMES_FILE) {
        file.take(2 * MAX_TIMES_BYTES).read_to_end(&mut times)?;
    }
    let notes = Note::parse_all(&times);
    let rotations = notes.iter().filter(|note| note.is_rotation);
    let mut next = Cursor {
        rotated: rotations.map(|note| note.micros).max().unwrap_or(0),
        ..Cursor::default()
    };
    let mut page = OutputPage::default();
    let mut spans: Vec<(Span, usize)> = Vec::new();
    for (index, log) in logs.iter_mut().enumerate() {
        let wanted = log.find(start, &notes, open)?;
        let first = log.reach_back(wanted, open)?;
        page.dropped_bytes += first.abs_diff(wanted);
        *next.offset_mut(log.stream) = first;
        spans.extend(
            log.spans(first, &notes)
                .into_iter()
                .map(|span| (span, index)),
        );
    }
    spans.sort_by_key(|(span, _)| span.note);
    let mut room = MAX_PAGE_BYTES;
    for (span, index) in spans {
        page.has_more = room == 0 || page.pieces.len() == MAX_PAGE_PIECES;
        let Some(log) = logs.get(index).filter(|_| !page.has_more) else {
            break;
        };
        let end = span.end.min(span.start + room);
        page.has_more = end < span.end;
        page.pieces.push(Piece {
            stream: log.stream,
            micros: span
                .note
                .and_then(|note| notes.get(note))
                .map(|note| note.micros),
            data: log.read(span.start, end)?,
        });
        room -= end - span.start;
        *next.offset_mut(log.stream) = end;
    }
    let [stdout, stderr] = next.offsets;
    page.next = format!("{stdout},{stderr},{}", next.rotated);
    Ok(page)
}
