//! The periods in which a leader had a master. Timeouts count only these, so an outage neither uses up a timeout nor
//! restarts it.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// Interval at which the present period is stored while a timeout runs. An outage adds at most this to the timeout.
const RECORD_INTERVAL: Duration = Duration::from_secs(20);

/// Number of earlier periods that count.
const MAX_PERIODS: usize = 32;

/// The latest periods between outages, oldest first. Those in which no timeout ran are missing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uptime(Vec<Range<Timestamp>>);

impl Uptime {
    /// Returns the uptime from `since` until the outage that has ended at `resumed`.
    pub(crate) fn between(&self, since: Timestamp, resumed: Timestamp) -> Duration {
        let earlier = self.0.iter().rev().filter(|it| it.start < resumed);
        earlier
            .take(MAX_PERIODS)
            .map(|it| it.end.since(it.start.max(since)))
            .sum()
    }

    /// Extends the period from `resumed`, if a timeout that counts from `since` needs that. Returns the next time to do so.
    pub(crate) fn record(
        &mut self,
        since: Timestamp,
        resumed: Timestamp,
        now: Timestamp,
    ) -> Timestamp {
        let recorded = self.0.last().map_or(since, |it| it.end.max(since));
        if now < recorded + RECORD_INTERVAL {
            return recorded + RECORD_INTERVAL;
        }
        self.0.retain(|it| it.start < resumed);
        self.0.drain(..self.0.len().saturating_sub(MAX_PERIODS));
        self.0.push(resumed..now);
        now + RECORD_INTERVAL
    }

    /// Iterates over all its times, which move with a step of the clock.
    pub(crate) fn times_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        self.0
            .iter_mut()
            .flat_map(|it| [&mut it.start, &mut it.end])
    }
}
