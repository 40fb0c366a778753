//! Prints the output of tasks. That of several is merged line by line.

use std::error::Error;
use std::io::{self, Write as _};

use extensions::output::Stream;
use jiff::Timestamp;

/// Length from which an unfinished line is printed anyway.
const MAX_LINE_BYTES: usize = 64 << 10;

/// The error that nobody reads the output any more, as after `| head`.
#[derive(Debug, thiserror::Error)]
#[error("the output is closed")]
pub(super) struct Closed;

/// The destination of one file of one task.
pub(super) struct Output {
    /// The stream of this program.
    stream: Stream,
    /// The task's name, which precedes each line.
    mark: Option<String>,
    shows_times: bool,
    /// The beginning of a line that gets a mark or a time, with the time of its first byte.
    unfinished: (Vec<u8>, Option<u64>),
}

impl Output {
    pub(super) const fn new(stream: Stream, mark: Option<String>, shows_times: bool) -> Self {
        Self {
            stream,
            mark,
            shows_times,
            unfinished: (Vec::new(), None),
        }
    }

    /// Prints bytes that were written at one time, in microseconds since 1970.
    pub(super) fn write(&mut self, data: &[u8], micros: Option<u64>) -> Result<(), Box<dyn Error>> {
        if self.mark.is_none() && !self.shows_times {
            return self.print(data);
        }
        let mut lines = Vec::new();
        for part in data.split_inclusive(|byte| *byte == b'\n') {
            let (line, started) = &mut self.unfinished;
            if line.is_empty() {
                *started = micros;
            }
            line.extend(part);
            if line.ends_with(b"\n") || line.len() >= MAX_LINE_BYTES {
                lines.extend(self.take_line());
            }
        }
        self.print(&lines)
    }

    /// Prints an unfinished line.
    pub(super) fn finish(&mut self) -> Result<(), Box<dyn Error>> {
        let line = self.take_line();
        self.print(&line)
    }

    fn take_line(&mut self) -> Vec<u8> {
        let (line, micros) = std::mem::take(&mut self.unfinished);
        if line.is_empty() {
            return line;
        }
        let mut prefix = self
            .mark
            .as_ref()
            .map(|mark| format!("{mark} | "))
            .unwrap_or_default();
        if self.shows_times {
            prefix += micros.and_then(timestamp).as_deref().unwrap_or("-");
            prefix.push(' ');
        }
        [
            prefix.as_bytes(),
            line.strip_suffix(b"\n").unwrap_or(&line),
            b"\n",
        ]
        .concat()
    }

    fn print(&self, data: &[u8]) -> Result<(), Box<dyn Error>> {
        let result = match self.stream {
            Stream::Stdout => {
                let mut stdout = io::stdout().lock();
                stdout.write_all(data).and_then(|()| stdout.flush())
            }
            Stream::Stderr => io::stderr().write_all(data),
        };
        result.map_err(|error| match error.kind() {
            io::ErrorKind::BrokenPipe => Closed.into(),
            _ => error.into(),
        })
    }
}

/// Formats a time as RFC 3339, in UTC.
fn timestamp(micros: u64) -> Option<String> {
    let time = Timestamp::from_microsecond(micros.try_into().ok()?).ok()?;
    Some(format!("{time:.6}"))
}
