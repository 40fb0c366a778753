//! The gauges for the limits of detached batches.

use runtime::metrics::{Description, Gauge, Metrics};
use scheduler_batch::host::Usage;

const KEYS: [&str; 6] = [
    "scheduler/batches",
    "scheduler/batch_commands",
    "scheduler/batch_bytes",
    "scheduler/largest_role_batches",
    "scheduler/largest_role_batch_commands",
    "scheduler/largest_role_batch_bytes",
];

pub(in crate::server) const DESCRIPTIONS: &[Description] = &[
    Description::gauge(
        "scheduler/batches",
        "scheduler_batches",
        "Detached batches, also those that have ended.",
    ),
    Description::gauge(
        "scheduler/batch_commands",
        "scheduler_batch_commands",
        "Commands of the detached batches.",
    ),
    Description::gauge(
        "scheduler/batch_bytes",
        "scheduler_batch_bytes",
        "Size of their commands, scripts and variables.",
    ),
    Description::gauge(
        "scheduler/largest_role_batches",
        "scheduler_largest_role_batches",
        "Detached batches of the role that has most.",
    ),
    Description::gauge(
        "scheduler/largest_role_batch_commands",
        "scheduler_largest_role_batch_commands",
        "Commands in the batches of the role that has most.",
    ),
    Description::gauge(
        "scheduler/largest_role_batch_bytes",
        "scheduler_largest_role_batch_bytes",
        "Size of the batches of the role that has most.",
    ),
];

pub(in crate::server) struct Gauges([Gauge; 6]);

impl Gauges {
    pub(in crate::server) fn new(metrics: &Metrics) -> Self {
        Self(KEYS.map(|key| metrics.gauge(key)))
    }

    /// Takes the usage of all roles together, and the most that one has.
    pub(super) fn set(&self, (all, largest): (Usage, Usage)) {
        let values = [all, largest].map(|it| [it.batches, it.commands, it.bytes]);
        for (gauge, value) in self.0.iter().zip(values.as_flattened()) {
            gauge.set(*value as f64);
        }
    }
}
