//! Further attempts after failures that may pass.

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::time::{Duration, Instant};

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};
use images::WaitCause;

use super::context::PullContext;

/// Delay after the first failure. It doubles with each further one.
const MIN_DELAY: Duration = Duration::from_millis(100);
/// Maximum delay, unless the server asks for more.
const MAX_DELAY: Duration = Duration::from_secs(8);

/// A failure after which another attempt may succeed. It travels inside an [`io::Error`].
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(super) struct Transient {
    pub(super) text: String,
    pub(super) cause: WaitCause,
    /// The delay that the server asks for.
    pub(super) retry_after: Option<Duration>,
}

impl Transient {
    /// Returns the error for a connection that has failed.
    pub(super) fn connection(text: String) -> io::Error {
        io::Error::other(Self {
            text,
            cause: WaitCause::Connection,
            retry_after: None,
        })
    }

    pub(super) fn find(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }
}

/// The delays of a series of failures without progress between them.
pub(super) struct Backoff {
    first_failure: Option<Instant>,
    delays: ExponentialBackoff,
    last_delay: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        let delays = ExponentialBuilder::new()
            .with_min_delay(MIN_DELAY)
            .with_max_delay(MAX_DELAY);
        Self {
            first_failure: None,
            delays: delays.without_max_times().build(),
            last_delay: Duration::ZERO,
        }
    }
}

impl Backoff {
    /// Waits for the next attempt. Returns the error if it is permanent, or if the time is up.
    pub(super) fn wait(&mut self, context: &PullContext, error: io::Error) -> io::Result<()> {
        let Some(failure) = Transient::find(&error) else {
            return Err(error);
        };
        let limit = context.order.registries.retry_timeout;
        let Some(delay) = self.next_delay(Instant::now(), failure.retry_after, limit) else {
            return Err(io::Error::other(format!(
                "{error}; a pull waits at most {} seconds for that to pass (--docker_pull_retry_timeout)",
                limit.as_secs_f64()
            )));
        };
        context.warn(&format!("waiting to try again, because {error}"));
        // Keeps the agents of a cluster from returning all at once.
        let jitter = f64::from(RandomState::new().hash_one(()) as u8) / 1024.0;
        let delay = delay.saturating_add(self.last_delay.mul_f64(jitter));
        context.wait(failure.cause, delay);
        Ok(())
    }

    fn next_delay(
        &mut self,
        now: Instant,
        asked: Option<Duration>,
        limit: Duration,
    ) -> Option<Duration> {
        let left = limit.saturating_sub(now - *self.first_failure.get_or_insert(now));
        let asked = asked.unwrap_or_default();
        self.last_delay = self.delays.next()?.min(left);
        (!left.is_zero() && asked <= left).then(|| self.last_delay.max(asked))
    }
}

/// Repeats work until it succeeds, fails permanently, or the time is up.
pub(super) fn retrying<T>(
    context: &PullContext,
    work: impl Fn() -> io::Result<T>,
) -> io::Result<T> {
    let mut backoff = Backoff::default();
    loop {
        match work() {
            Ok(result) => return Ok(result),
            Err(error) => backoff.wait(context, error)?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns all delays in milliseconds for a server that always fails.
    fn delays(asked_seconds: Option<u64>, limit_seconds: u64) -> Vec<u128> {
        let (mut backoff, mut now) = (Backoff::default(), Instant::now());
        let asked = asked_seconds.map(Duration::from_secs);
        let next = || {
            let delay = backoff.next_delay(now, asked, Duration::from_secs(limit_seconds))?;
            now += delay;
            Some((delay.as_micros() + 500) / 1000)
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn delays_grow_follow_the_server_and_end_at_the_limit() {
        let growing = [100, 200, 400, 800, 1600, 3200, 6400, 8000, 8000, 1300];
        assert_eq!(delays(None, 30), growing);
        assert_eq!(delays(Some(0), 30), growing);
        assert_eq!(delays(Some(25), 60), [25_000, 25_000]);
        assert_eq!(delays(Some(60), 60), [60_000]);
        assert!(delays(Some(u64::MAX), 60).is_empty());
        assert!(delays(None, 0).is_empty());
    }
}
