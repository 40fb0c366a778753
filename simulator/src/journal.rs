//! The clock of a simulation, and the events that a failure shows.

use std::collections::VecDeque;
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Number of events to keep.
const MAX_EVENTS: usize = 50;

/// The time and the last events. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Journal(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    now: Duration,
    events: VecDeque<String>,
}

impl Journal {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn now(&self) -> Duration {
        self.entries().now
    }

    pub(crate) fn set_now(&self, now: Duration) {
        self.entries().now = now;
    }

    pub(crate) fn note(&self, event: impl Display) {
        let mut entries = self.entries();
        let line = format!("{:8.2}s  {event}\n", entries.now.as_secs_f64());
        tracing::info!("{}", line.trim());
        if entries.events.len() == MAX_EVENTS {
            entries.events.pop_front();
        }
        entries.events.push_back(line);
    }

    /// Returns the last events, one on each line.
    pub(crate) fn text(&self) -> String {
        self.entries().events.iter().map(String::as_str).collect()
    }
}
