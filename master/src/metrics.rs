//! The master's metrics. They are computed from the latest snapshot when they are requested.

mod descriptions;

use std::sync::Arc;

use arc_swap::ArcSwap;
use master_core::Snapshot;
use master_core::allocator::Figures;
use runtime::metrics::Metrics;
use runtime::{ActorId, Node};

use crate::actor::SharedSnapshot;

/// Adds the metrics of the latest snapshot.
pub(crate) fn publish(published: &SharedSnapshot, node: &Node) {
    let metrics: &Metrics = node.metrics();
    daemon::metrics::describe(metrics, descriptions::FRAMEWORKS);
    metrics.describe(descriptions::PROCESS);
    metrics.describe(descriptions::CLUSTER);
    metrics.describe(descriptions::ALLOCATOR);
    let published = published.clone();
    let clock = node.clone();
    metrics.pull_many(move || {
        let snapshot: &Snapshot = &published.load();
        let own = snapshot
            .metrics(clock.world().wall_time().into())
            .into_iter();
        let mut all: Vec<_> = own
            .map(|(name, value)| (format!("master/{name}"), value))
            .collect();
        // Apache Mesos lists these with the allocator, but ours can't tell used from offered.
        for (role, consumed) in snapshot.consumed_scalars() {
            for (name, amount) in consumed.iter() {
                let key = format!("allocator/mesos/quota/roles/{role}/resources/{name}/consumed");
                all.push((key, amount.to_f64()));
            }
        }
        all
    });
}

/// Adds the number of events in the mailboxes of the master and the allocator.
pub(crate) fn publish_queues(master: ActorId, allocator: ActorId, node: &Node) {
    let here = node.clone();
    node.metrics().pull_many(move || {
        let queued = here.queued(&master);
        let allocator = here.queued(&allocator).all() as f64;
        [
            ("master/event_queue_messages", queued.messages as f64),
            ("master/event_queue_http_requests", queued.requests as f64),
            ("master/event_queue_dispatches", queued.dispatches as f64),
            ("allocator/event_queue_dispatches", allocator),
            ("allocator/mesos/event_queue_dispatches", allocator),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into()
    });
}

/// Adds the allocator's latest values.
pub(crate) fn publish_figures(figures: &Arc<ArcSwap<Figures>>, metrics: &Metrics) {
    let figures = Arc::clone(figures);
    metrics.pull_many(move || {
        let figures = figures.load();
        let mut all = Vec::new();
        let mut out =
            |name: String, value: f64| all.push((format!("allocator/mesos/{name}"), value));
        for (name, amounts) in &figures.resources {
            out(format!("resources/{name}/total"), amounts.total);
            let held = format!("resources/{name}/offered_or_allocated");
            out(held, amounts.offered_or_allocated);
        }
        for (role, filters) in &figures.filters {
            out(
                format!("offer_filters/roles/{role}/active"),
                *filters as f64,
            );
        }
        for (role, share) in &figures.dominant_shares {
            out(format!("roles/{role}/shares/dominant"), *share);
        }
        all
    });
}
