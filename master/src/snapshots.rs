//! Decides when the master publishes a snapshot.
//!
//! A snapshot is cheap, but afterwards the master must copy each part of its state before it changes it. A calm
//! master publishes after each batch, so its readers never wait. A busy master saves some of these copies: it
//! publishes only when a reader waits, and at the end of each second.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use daemon::BatchActor as _;
use master_core::Effect;
use runtime::{Context, Instant, local_message};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::actor::Master;

/// Maximum number of snapshots in a period that nobody has asked for.
const UNASKED_SNAPSHOTS: usize = 200;
/// Maximum age of the published snapshot.
const PERIOD: Duration = Duration::from_secs(1);
/// Maximum time for which a reader waits. After that, it gets the snapshot that there is.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// Endpoints that need no fresh snapshot. A scheduler's call is checked again by the master.
const NEVER_WAITING: [&str; 3] = [
    "/master/api/v1/scheduler",
    "/master/health",
    "/master/redirect",
];

/// A reader waits for a snapshot, until this message is dropped.
pub(crate) struct ReaderWaits {
    _waiting: oneshot::Sender<()>,
}

local_message!(ReaderWaits = "master.ReaderWaits");

/// The master's recent snapshots.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    /// The end of the present period.
    period_end: Option<Instant>,
    /// Number of batches in that period.
    batches: usize,
    /// Whether the batch that ends next must be published.
    is_wanted: bool,
    /// Whether the published snapshot may lack a change. Set before anybody is told of the change.
    is_behind: Arc<AtomicBool>,
}

impl Snapshots {
    /// Counts a batch. Returns the rest of the period if it has had its share of snapshots.
    fn count_batch(&mut self, now: Instant) -> Option<Duration> {
        let end = self.period_end.filter(|end| now < *end).unwrap_or_else(|| {
            self.batches = 0;
            now + PERIOD
        });
        self.period_end = Some(end);
        self.batches += 1;
        (self.batches > UNASKED_SNAPSHOTS).then(|| end - now)
    }

    /// Has requests for the master's state wait for a snapshot while the published one is behind.
    pub(crate) fn hold_readers(&self, context: &Context<'_, Master>) {
        let is_behind = Arc::clone(&self.is_behind);
        let (node, master) = (context.node().clone(), context.me().clone());
        context.node().before_endpoints(move |endpoint| {
            (is_behind.load(Ordering::Acquire) && reads_state(endpoint)).then(|| {
                let (_waiting, published) = oneshot::channel();
                node.send_local(&master, &master, ReaderWaits { _waiting });
                async move { _ = timeout(MAX_WAIT, published).await }
            })
        });
    }
}

fn reads_state(endpoint: &str) -> bool {
    (endpoint.starts_with("/master") || endpoint.starts_with("/metrics"))
        && !NEVER_WAITING.contains(&endpoint)
}

impl Master {
    /// Ends the batch with a snapshot.
    pub(crate) fn publish(&mut self, context: &mut Context<'_, Self>) {
        self.snapshots.is_wanted = true;
        self.end_batch(context);
    }

    /// Returns whether the batch that ends gets a snapshot. If not, sees to it that one follows.
    pub(crate) fn is_snapshot_due(&mut self, context: &mut Context<'_, Self>) -> bool {
        // Calls for a closed stream must not be answered with 202.
        let closes_stream = |effect: &Effect| matches!(effect, Effect::CloseStream(_));
        if std::mem::take(&mut self.snapshots.is_wanted)
            || self.batch().effects().iter().any(closes_stream)
        {
            return true;
        }
        let Some(rest) = self.snapshots.count_batch(context.now()) else {
            return true;
        };
        if !self.snapshots.is_behind.swap(true, Ordering::Release) {
            context.after_as("snapshot", rest, |master, context| {
                master.publish(context);
                master.snapshots.is_behind.store(false, Ordering::Release);
            });
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_period_has_its_share_of_snapshots() {
        let (mut snapshots, start) = (Snapshots::default(), Instant::now());
        for period in [start, start + PERIOD] {
            for _ in 0..UNASKED_SNAPSHOTS {
                assert_eq!(snapshots.count_batch(period), None);
            }
            let rest = snapshots.count_batch(period + PERIOD / 4);
            assert_eq!(rest, Some(PERIOD * 3 / 4));
        }
    }
}
