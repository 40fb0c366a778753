//! Adds faults that leave a machine half working: a firewall, and a boot with a wrong clock.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::Plan;
use crate::faults::{self, Fault, Kind, LEADER, LEADING_SCHEDULER};
use crate::plan::{choose, millis};

/// More than a batch is kept.
const WRONG_SECONDS: i64 = 8 * 86_400;

impl Plan {
    pub(super) fn add_half_dead_machines(&mut self, rng: &mut StdRng) {
        if rng.random_bool(0.25) {
            let agent = faults::agent(self.some_agent(rng));
            let host = choose(
                rng,
                &[LEADER.to_owned(), LEADING_SCHEDULER.to_owned(), agent],
            );
            self.add_fault(self.some_time(rng), 60_000, Kind::Firewall(host), rng);
        }
        if rng.random_bool(0.2) {
            let wrong = self.some_time(rng);
            let right = (wrong + millis(rng, 5_000, 30_000)).min(self.cluster.quiet_from);
            let seconds = choose(rng, &[WRONG_SECONDS, WRONG_SECONDS, -WRONG_SECONDS]);
            self.boot_schedulers(wrong, seconds);
            self.boot_schedulers(right, -seconds);
        }
    }

    /// Restarts the machines of all schedulers, with their clocks moved.
    fn boot_schedulers(&mut self, at: Duration, seconds: i64) {
        for host in (0..self.schedulers).map(faults::framework) {
            for kind in [
                Kind::PowerLoss(host.clone()),
                Kind::ClockStep(host, seconds),
            ] {
                let lasts = Duration::from_secs(1).min(self.cluster.quiet_from.saturating_sub(at));
                self.cluster.faults.push(Fault { at, lasts, kind });
            }
        }
    }
}
