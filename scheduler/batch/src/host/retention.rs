//! The time that counts for expiry, and the removed batches.
//!
//! *Leader time* passes only while a scheduler leads, so no wall clock shortens it. Only a *tombstone* lets agents delete
//! results: a batch that the state doesn't know may be newer than the state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use scheduler_core::records::Write;

use super::records;
use crate::api::BatchId;

/// Leader time for which a removed batch's results are released, and its tasks are killed, if they turn up.
pub(super) const TOMBSTONE_LIFETIME: Duration = Duration::from_hours(30 * 24);

/// Maximum number of tombstones. The oldest are forgotten.
const MAX_TOMBSTONES: usize = 50_000;

/// Interval at which the leader time is stored. A failover delays expiry by at most this much.
const STORE_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Debug)]
pub(super) struct Retention {
    /// The host's time and the leader time at the election.
    elected: (Duration, Duration),
    /// The host's time at which the leader time is stored next. `None` while it has no record.
    next_store: Option<Duration>,
    /// The leader times of the removals.
    tombstones: BTreeMap<BatchId, Duration>,
    by_age: BTreeSet<(Duration, BatchId)>,
}

impl Retention {
    /// Continues from stored records. The first leader time is the host's.
    pub(super) fn new(stored: &records::Stored, now: Duration) -> Self {
        let waiting = stored.batches.iter();
        let waiting = waiting.filter_map(|batch| batch.header.expirable_since);
        let latest = waiting
            .map(|since| Duration::from_millis(since.0))
            .chain(stored.tombstones.values().copied())
            .chain(stored.leader_time)
            .max();
        let by_age = stored.tombstones.iter().map(|(id, time)| (*time, *id));
        Self {
            elected: (now, latest.unwrap_or(now)),
            next_store: stored.leader_time.map(|_| now + STORE_INTERVAL),
            by_age: by_age.collect(),
            tombstones: stored.tombstones.clone(),
        }
    }

    pub(super) fn leader_time(&self, now: Duration) -> Duration {
        self.elected.1 + now.saturating_sub(self.elected.0)
    }

    /// Returns the host's time at which a leader time comes, if this scheduler goes on leading.
    pub(super) fn host_time(&self, leader_time: Duration) -> Duration {
        (self.elected.0 + leader_time).saturating_sub(self.elected.1)
    }

    pub(super) fn is_removed(&self, id: BatchId) -> bool {
        self.tombstones.contains_key(&id)
    }

    pub(super) fn record_removal(&mut self, id: BatchId, now: Duration, writes: &mut Vec<Write>) {
        let time = self.leader_time(now);
        self.tombstones.insert(id, time);
        self.by_age.insert((time, id));
        writes.push(records::tombstone(id, Some(time)));
    }

    pub(super) const fn next_tick(&self) -> Option<Duration> {
        self.next_store
    }

    /// Forgets old tombstones, and stores the leader time for as long as anything can expire.
    pub(super) fn tick(&mut self, has_batches: bool, now: Duration, writes: &mut Vec<Write>) {
        let time = self.leader_time(now);
        while let Some(&(removed, id)) = self.by_age.first()
            && (removed + TOMBSTONE_LIFETIME <= time || self.by_age.len() > MAX_TOMBSTONES)
        {
            self.by_age.pop_first();
            self.tombstones.remove(&id);
            writes.push(records::tombstone(id, None));
        }
        if !has_batches && self.tombstones.is_empty() {
            writes.extend(self.next_store.take().map(|_| records::leader_time(None)));
        } else if self.next_store.is_none_or(|due| due <= now) {
            self.next_store = Some(now + STORE_INTERVAL);
            writes.push(records::leader_time(Some(time)));
        }
    }
}
