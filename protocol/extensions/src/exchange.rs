//! The timing of a scheduler's requests of one kind to one agent.
//!
//! Messages can be lost, so a request is repeated until it has an answer. The owner of an [`Exchange`] keeps the
//! request and the answer, and passes in the time of a monotonic clock.

use std::time::Duration;

/// Interval at which an agent that lacks an extension is asked again, since it may have been upgraded.
const UPGRADE_INTERVAL: Duration = Duration::from_secs(600);

/// The intervals for one kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Intervals {
    /// Delay before the first repetition. Each further one doubles it.
    pub first_retry: Duration,
    /// The longest delay before a repetition.
    pub max_retry: Duration,
    /// Time without an answer after which the agent counts as silent.
    pub timeout: Duration,
}

/// The state of an exchange.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// The agent has not answered yet, and still has time.
    Waiting,
    /// The agent has answered, and any later request still has time.
    Answered,
    /// The agent has not answered in time.
    Silent,
    /// The agent has no actor for these requests.
    Unsupported,
}

/// The requests of one kind to one agent. The first is due at once.
#[derive(Debug, Clone)]
pub struct Exchange {
    intervals: Intervals,
    status: Status,
    /// Time of the first request that has no answer.
    waiting_since: Option<Duration>,
    /// Time of the next request, if one is wanted.
    due: Option<Duration>,
    /// Delay between that request and its repetition.
    retry: Duration,
}

impl Intervals {
    /// Returns intervals without a backoff.
    pub const fn constant(retry: Duration, timeout: Duration) -> Self {
        Self {
            first_retry: retry,
            max_retry: retry,
            timeout,
        }
    }
}

impl Exchange {
    /// Begins an exchange.
    pub const fn new(intervals: Intervals) -> Self {
        Self {
            intervals,
            status: Status::Waiting,
            waiting_since: None,
            due: Some(Duration::ZERO),
            retry: intervals.first_retry,
        }
    }

    /// Returns its state as of the latest answer or [`Self::check_timeout`].
    pub const fn status(&self) -> Status {
        self.status
    }

    /// Returns whether nobody should wait for the agent's answer.
    pub const fn has_failed(&self) -> bool {
        matches!(self.status, Status::Silent | Status::Unsupported)
    }

    /// Returns the time for which requests have had no answer.
    pub fn silence(&self, now: Duration) -> Duration {
        now.saturating_sub(self.waiting_since.unwrap_or(now))
    }

    /// Makes a request due at once, because there is something new to ask.
    pub const fn ask_now(&mut self) {
        (self.due, self.retry) = (Some(Duration::ZERO), self.intervals.first_retry);
    }

    /// Sets the time of the next request. With `None`, none is due before [`Self::ask_now`].
    pub const fn ask_at(&mut self, time: Option<Duration>) {
        self.due = time;
    }

    /// Stops waiting for the answers to earlier requests.
    pub const fn cancel(&mut self) {
        self.waiting_since = None;
    }

    /// Returns whether a request should be sent.
    pub fn is_due(&self, now: Duration) -> bool {
        self.due.is_some_and(|due| due <= now)
    }

    /// Records a request, and schedules its repetition.
    pub fn record_request(&mut self, now: Duration) {
        self.waiting_since.get_or_insert(now);
        self.due = Some(now + self.retry);
        self.retry = (self.retry * 2).min(self.intervals.max_retry);
    }

    /// Records a request if one is due. Returns whether the caller must send it.
    pub fn take_due(&mut self, now: Duration) -> bool {
        let is_due = self.is_due(now);
        if is_due {
            self.record_request(now);
        }
        is_due
    }

    /// Records an answer. The repetition stays scheduled, since the answer may not be the final one.
    pub const fn record_answer(&mut self) {
        (self.status, self.waiting_since) = (Status::Answered, None);
    }

    /// Records that the agent has no actor for these requests.
    pub fn record_unsupported(&mut self, now: Duration) {
        (self.status, self.waiting_since) = (Status::Unsupported, None);
        self.due = Some(now + UPGRADE_INTERVAL);
    }

    /// Notices a timeout. Returns whether the agent has just become silent.
    pub fn check_timeout(&mut self, now: Duration) -> bool {
        let has_timed_out = self.deadline().is_some_and(|deadline| deadline <= now);
        if has_timed_out {
            self.status = Status::Silent;
        }
        has_timed_out
    }

    /// Returns the time of the next request or timeout.
    pub fn next_time(&self) -> Option<Duration> {
        self.due.into_iter().chain(self.deadline()).min()
    }

    fn deadline(&self) -> Option<Duration> {
        let since = self.waiting_since.filter(|_| !self.has_failed())?;
        Some(since + self.intervals.timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn exchange() -> Exchange {
        Exchange::new(Intervals {
            first_retry: SECOND,
            max_retry: SECOND * 4,
            timeout: SECOND * 5,
        })
    }

    #[test]
    fn a_request_is_repeated_with_a_backoff_and_the_agent_becomes_silent_once() {
        let (mut exchange, mut sent, mut silent) = (exchange(), Vec::new(), Vec::new());
        while let Some(now) = exchange.next_time().filter(|time| *time < SECOND * 12) {
            sent.extend(exchange.take_due(now).then_some(now.as_secs()));
            silent.extend(exchange.check_timeout(now).then_some(now.as_secs()));
        }
        assert_eq!((sent, silent), (vec![0, 1, 3, 7, 11], vec![5]));
        assert_eq!(exchange.silence(SECOND * 12), SECOND * 12);

        exchange.record_answer();
        exchange.ask_at(None);
        assert_eq!(
            (exchange.status(), exchange.next_time()),
            (Status::Answered, None)
        );
    }

    #[test]
    fn an_agent_without_the_actor_is_asked_again_after_a_long_time() {
        let mut exchange = exchange();
        exchange.record_request(Duration::ZERO);
        exchange.record_unsupported(SECOND);
        assert!(exchange.has_failed());
        assert_eq!(exchange.next_time(), Some(SECOND + UPGRADE_INTERVAL));
    }
}
