//! Adds detached batches to a seed.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::Plan;
use crate::plan::{choose, millis};

/// A detached batch, and what its user does. Its commands need only memory, of which the services have plenty.
#[derive(Debug, Clone, Copy)]
pub struct DetachedBatch {
    pub commands: usize,
    pub seconds: u64,
    pub megabytes: u32,
    pub at_most: Option<usize>,
    /// The time of its submission. `None` for the start of the late work, so that it runs through a restore.
    pub starts: Option<Duration>,
    /// Whether it waits for the export, so that the restored state lacks it.
    pub is_lost: bool,
    /// The time at which its user cancels it. She then retries it.
    pub cancelled: Option<Duration>,
}

impl Plan {
    pub fn with_batches(seed: u64) -> Self {
        let (mut plan, rng) = (Self::new(seed), &mut StdRng::seed_from_u64(!seed));
        for _ in 0..rng.random_range(1..=3) {
            let batch = DetachedBatch {
                commands: choose(rng, &[1, 5, 12]),
                seconds: choose(rng, &[1, 4, 10]),
                megabytes: choose(rng, &[1200, 1200, 2500]),
                at_most: choose(rng, &[None, None, Some(2)]),
                starts: Some(millis(rng, 0, 20_000)),
                is_lost: false,
                cancelled: rng.random_bool(0.2).then(|| plan.some_time(rng)),
            };
            plan.batches.push(batch);
        }
        if !plan.has_restore() && rng.random_bool(0.3) {
            plan.add_restore(rng);
        }
        if plan.has_restore() {
            let late = |commands, is_lost| DetachedBatch {
                commands,
                seconds: 4,
                megabytes: 1200,
                at_most: Some(2),
                starts: None,
                is_lost,
                cancelled: None,
            };
            plan.batches.extend([late(40, false), late(1, true)]);
        }
        if plan.lasting.is_none() && rng.random_bool(0.5) {
            plan.interrupt(plan.some_agent(rng), rng);
        }
        plan.add_half_dead_machines(rng);
        plan.actions.sort_by_key(|(at, _)| *at);
        plan.cluster.faults.sort_by_key(|fault| fault.at);
        plan
    }
}
