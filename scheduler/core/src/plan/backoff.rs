//! The delay before a service's next launch.

use std::time::Duration;

use crate::Timestamp;
use crate::spec::Backoff;
use crate::state::Delay;

/// Uptime from which the end of an instance causes no delay.
pub(crate) const STABLE_UPTIME: Duration = Duration::from_secs(60);

/// Returns the delay after an instance has ended unasked. Instances that end during a delay were
/// launched together, and don't lengthen it.
pub fn delay_after_end(
    delay: Option<Delay>,
    backoff: Backoff,
    uptime: Duration,
    now: Timestamp,
) -> Option<Delay> {
    if delay.is_some_and(|delay| now < delay.until) {
        return delay;
    }
    if uptime >= STABLE_UPTIME {
        return None;
    }
    let before = delay.map_or(0, |delay| delay.failures);
    let seconds = backoff.initial.as_secs_f64() * backoff.factor.powf(before.into());
    let pause = Duration::try_from_secs_f64(seconds).map_or(backoff.max, |it| it.min(backoff.max));
    Some(Delay {
        failures: before.saturating_add(1),
        until: now + pause,
    })
}
