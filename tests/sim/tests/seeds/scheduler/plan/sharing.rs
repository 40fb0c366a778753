//! Draws the rivals of a seed.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Action, CPUS, DEPLOYED, Plan};
use crate::plan::{Chore, choose, millis};
use crate::scheduler::rivals::{Manner, Rival};
use crate::scheduler::workloads::Service;

impl Plan {
    pub fn with_rivals(seed: u64) -> Self {
        let (mut plan, rng) = (Self::new(seed), &mut StdRng::seed_from_u64(seed));
        let master = &mut plan.cluster.master;
        master.preemption = rng.random_bool(0.7);
        master.idle_offer_timeout = rng.random_bool(0.5).then_some(Duration::from_secs(10));
        // The services are so small that fair shares alone would give them the first turn.
        master.weight = rng.random_bool(0.6).then_some(1e6);
        for _ in 0..rng.random_range(1..=3) {
            plan.rivals.push(plan.some_rival(rng));
        }
        // A service on a full cluster takes the room that it finds, so there is often something to move.
        for (workload, it) in plan.workloads.iter().enumerate() {
            if it.service().is_some_and(Service::can_move) {
                plan.actions.push((
                    millis(rng, DEPLOYED, plan.end_millis()),
                    Action::Rebalance(workload),
                ));
            }
        }
        plan.actions.sort_by_key(|(at, _)| *at);
        plan.share_quota(&mut StdRng::seed_from_u64(!seed));
        plan
    }

    /// Often puts rivals into the scheduler's role, below a limit that they fill. The services alone stay below it.
    fn share_quota(&mut self, rng: &mut StdRng) {
        let has_quota = self
            .cluster
            .chores
            .iter()
            .any(|it| matches!(it.1, Chore::Quota(..)));
        if has_quota || rng.random_bool(0.5) {
            return;
        }
        for rival in &mut self.rivals {
            // No claim gets quota back from such a framework.
            let keeps_quota = rival.manner
                == Manner::Greedy {
                    is_preemptible: false,
                };
            rival.shares_quota = !keeps_quota && rng.random_bool(0.8);
        }
        if self.shares_quota() {
            let quota = Chore::Quota("scheduler", "", "cpus:6");
            self.cluster.chores.insert(0, (Duration::ZERO, quota));
        }
    }

    pub fn shares_quota(&self) -> bool {
        self.rivals.iter().any(|it| it.shares_quota)
    }

    pub(super) fn some_rival(&self, rng: &mut StdRng) -> Rival {
        let (cpus, seconds) = (choose(rng, &[1, 2, 3]), choose(rng, &[8, 45, 45]));
        let rounds = if seconds < 10 { 3 } else { 1 };
        let count = self.cluster.agents.len() * (CPUS / cpus) as usize * rounds + 2;
        let manners = [
            Manner::Batch { cpus, count },
            Manner::Batch { cpus, count },
            Manner::Greedy {
                is_preemptible: true,
            },
            Manner::Greedy {
                is_preemptible: false,
            },
            Manner::Hoarder,
        ];
        Rival {
            manner: choose(rng, &manners),
            shares_quota: false,
            team: None,
            task_time: Duration::from_secs(seconds),
            starts: Duration::from_secs(choose(rng, &[0, 0, 8])),
            sleep: rng
                .random_bool(0.3)
                .then(|| (self.some_time(rng), millis(rng, 10_000, 50_000))),
        }
    }
}
