//! A polling interval that grows, so that short work is noticed soon and long work costs few requests.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

/// Returns the endless series of delays.
pub(crate) fn poll_delays() -> ExponentialBackoff {
    ExponentialBuilder::new()
        .with_min_delay(Duration::from_millis(100))
        .with_max_delay(Duration::from_secs(5))
        .with_factor(1.25)
        .without_max_times()
        .build()
}
