//! Adds teams that all want more than the cluster has, with different numbers of batches.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{CPUS, Plan};
use crate::plan::{Chore, choose};
use crate::scheduler::rivals::{Manner, Rival, TEAMS};

/// Time for which the commands of each team would fill its share.
const WORK_SECONDS: f64 = 110.0;

/// The seconds of a command that outlasts the first window of the rule `shares`.
const LONG_SECONDS: u32 = 80;

impl Plan {
    pub fn with_teams(seed: u64) -> Self {
        let (mut plan, rng) = (Self::new(seed), &mut StdRng::seed_from_u64(!seed));
        plan.cluster.master.preemption = true;
        plan.cluster.master.team_shares = seed % 2 == 1;
        // Only preemption then gives the other teams their shares.
        let has_long_commands = seed % 4 == 3;
        let teams = &TEAMS[..choose(rng, &[2, 2, 3])];
        plan.weights = teams
            .iter()
            .map(|_| choose(rng, &[1.0, 1.0, 2.0]))
            .collect();
        let all_cpus = plan.cluster.agents.len() as f64 * f64::from(CPUS);
        let cpus_per_weight = all_cpus / plan.weights.iter().sum::<f64>();
        for (team, (role, weight)) in teams.iter().zip(plan.weights.clone()).enumerate() {
            let chore = (Duration::ZERO, Chore::Weight(role, weight));
            plan.cluster.chores.insert(0, chore);
            let batches = if team == 0 { 6 } else { choose(rng, &[1, 2]) };
            let work = WORK_SECONDS * cpus_per_weight * weight / f64::from(batches);
            for _ in 0..batches {
                let mut seconds: u32 = rng.random_range(7..=13);
                let mut count = (work / f64::from(seconds)).ceil() as usize;
                if has_long_commands && team == 0 {
                    (seconds, count) = (LONG_SECONDS, all_cpus as usize / batches as usize + 1);
                }
                plan.rivals.push(Rival {
                    manner: Manner::Batch { cpus: 1, count },
                    shares_quota: false,
                    team: Some(team),
                    task_time: Duration::from_secs(seconds.into()),
                    // The team with most batches has filled the cluster, and has the oldest claims.
                    starts: Duration::from_secs(if team == 0 { 0 } else { 5 }),
                    sleep: None,
                });
            }
        }
        plan
    }
}
