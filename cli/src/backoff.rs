//! A polling interval that grows, so that short work is noticed soon and long work costs few requests.

use std::time::Duration;

const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Backoff {
    delay: Duration,
}

impl Backoff {
    /// Returns a delay that is a quarter longer than the last one.
    pub(crate) fn next_delay(&mut self) -> Duration {
        self.delay = (self.delay + self.delay / 4).clamp(FIRST_DELAY, MAX_DELAY);
        self.delay
    }
}
