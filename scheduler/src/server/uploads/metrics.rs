//! The metrics of a store. Each round updates the gauges.

use runtime::metrics::{Counter, Gauge, Metrics};

#[derive(Default)]
pub(super) struct StoreMetrics {
    pub(super) complete: Gauge,
    pub(super) bytes: Gauge,
    pub(super) largest_group_bytes: Gauge,
    pub(super) incoming: Gauge,
    pub(super) missing: Gauge,
    pub(super) refused: Counter,
}

impl StoreMetrics {
    pub(super) fn new(metrics: &Metrics) -> Self {
        Self {
            complete: metrics.gauge("scheduler/uploads"),
            bytes: metrics.gauge("scheduler/uploads_bytes"),
            largest_group_bytes: metrics.gauge("scheduler/uploads_largest_group_bytes"),
            incoming: metrics.gauge("scheduler/uploads_incoming"),
            missing: metrics.gauge("scheduler/uploads_missing"),
            refused: metrics.counter("scheduler/uploads_refused"),
        }
    }
}
