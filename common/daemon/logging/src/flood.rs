//! A limit on repeated warnings. Clients cause many of them, and could otherwise fill the disk.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;

/// Maximum number of warnings from one place in the code in each [`PERIOD`].
const MAX_WARNINGS: usize = 1000;
const PERIOD: Duration = Duration::from_secs(60);

/// The text at the end of the last warning that is written.
pub(crate) const NOTICE: &str = " (further warnings like this are left out for up to a minute)";

/// The decision about a warning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Write,
    WriteLast,
    Drop,
}

/// The start of the present period and the number of warnings in it, for each place in the code.
#[derive(Default)]
pub(crate) struct Warnings(Mutex<HashMap<Identifier, (Instant, usize)>>);

impl Warnings {
    /// Counts a warning.
    pub(crate) fn count(&self, place: Identifier, now: Instant) -> Verdict {
        let mut places = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (start, count) = places.entry(place).or_insert((now, 0));
        if now.duration_since(*start) >= PERIOD {
            (*start, *count) = (now, 0);
        }
        *count += 1;
        match *count {
            ..MAX_WARNINGS => Verdict::Write,
            MAX_WARNINGS => Verdict::WriteLast,
            _ => Verdict::Drop,
        }
    }
}
