//! Prints the output of tasks. That of several is merged line by line.

use std::error::Error;
use std::io::{self, Write as _};

/// Length from which an unfinished line is printed anyway.
const MAX_LINE_BYTES: usize = 64 << 10;

/// The error that nobody reads the output any more, as after `| head`.
#[derive(Debug, thiserror::Error)]
#[error("the output is closed")]
pub(super) struct Closed;

/// A stream of this program.
#[derive(Debug, Clone, Copy)]
pub(super) enum Stream {
    Stdout,
    Stderr,
}

/// The destination of one file of one task.
pub(super) struct Output {
    stream: Stream,
    /// Precedes each line. `None` passes the output on unchanged.
    mark: Option<String>,
    unfinished: String,
}

impl Output {
    pub(super) const fn new(stream: Stream, mark: Option<String>) -> Self {
        Self {
            stream,
            mark,
            unfinished: String::new(),
        }
    }

    pub(super) fn write(&mut self, text: &str) -> Result<(), Box<dyn Error>> {
        if self.mark.is_none() {
            return self.print(text);
        }
        self.unfinished.push_str(text);
        match self.unfinished.rfind('\n') {
            Some(end) => self.print_up_to(end + 1),
            None if self.unfinished.len() >= MAX_LINE_BYTES => self.finish(),
            None => Ok(()),
        }
    }

    /// Prints an unfinished line.
    pub(super) fn finish(&mut self) -> Result<(), Box<dyn Error>> {
        self.print_up_to(self.unfinished.len())
    }

    fn print_up_to(&mut self, end: usize) -> Result<(), Box<dyn Error>> {
        let mark = self.mark.as_deref().unwrap_or_default();
        let text = String::from_iter(self.unfinished.drain(..end));
        let lines = text.lines().map(|line| format!("{mark} | {line}\n"));
        self.print(&String::from_iter(lines))
    }

    fn print(&self, text: &str) -> Result<(), Box<dyn Error>> {
        let result = match self.stream {
            Stream::Stdout => {
                let mut stdout = io::stdout().lock();
                (stdout.write_all(text.as_bytes())).and_then(|()| stdout.flush())
            }
            Stream::Stderr => io::stderr().write_all(text.as_bytes()),
        };
        result.map_err(|error| match error.kind() {
            io::ErrorKind::BrokenPipe => Closed.into(),
            _ => error.into(),
        })
    }
}
