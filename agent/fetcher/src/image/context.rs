//! The state that all threads of a pull share.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use images::protocol::{PullOrder, Report};
use images::{Progress, WaitCause};

use super::{Reporter, lock};

/// Maximum number of warnings that a pull writes to the agent's log.
const MAX_WARNINGS: usize = 32;

/// A pull's settings, and its way to report to the store.
pub(super) struct PullContext {
    pub(super) order: PullOrder,
    pub(super) reporter: Arc<Reporter>,
    pub(super) progress: Mutex<Progress>,
    /// One cause for each thread that waits.
    waits: Mutex<Vec<WaitCause>>,
    warnings: Mutex<HashSet<String>>,
}

impl PullContext {
    pub(super) fn new(order: PullOrder, reporter: Arc<Reporter>) -> Self {
        Self {
            order,
            reporter,
            progress: Mutex::default(),
            waits: Mutex::default(),
            warnings: Mutex::default(),
        }
    }

    pub(super) fn report_progress(&self) {
        let mut progress = *lock(&self.progress);
        progress.wait = lock(&self.waits).first().copied();
        self.reporter.send(&Report::Progress(progress));
    }

    /// Writes a warning to the agent's log, unless this pull has written it before.
    pub(super) fn warn(&self, text: &str) {
        let mut warnings = lock(&self.warnings);
        if warnings.len() < MAX_WARNINGS && warnings.insert(text.to_owned()) {
            let name = &self.order.name;
            self.reporter.warn(&format!("pulling {name}: {text}"));
        }
    }

    /// Sleeps, and shows the cause in the progress meanwhile. The store cancels this by ending the program.
    pub(super) fn wait(&self, cause: WaitCause, delay: Duration) {
        lock(&self.waits).push(cause);
        thread::sleep(delay);
        let mut waits = lock(&self.waits);
        if let Some(place) = waits.iter().position(|it| *it == cause) {
            waits.remove(place);
        }
    }
}
