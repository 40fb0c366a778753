//! Adds a job with `resume` and a volume to a seed.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Action, Plan};
use crate::faults::{self, Kind};
use crate::plan::{choose, millis};
use crate::scheduler::workloads::{Flaw, Job, Trigger, Workload};

impl Plan {
    pub fn with_resuming_job(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(!seed);
        let mut plan = if seed.is_multiple_of(4) {
            Self::with_rivals(seed)
        } else {
            Self::new(seed)
        };
        let job = plan.workloads.len();
        plan.workloads.push(Workload::Job(Job {
            trigger: Trigger::Manual,
            retries: 0,
            resumes: true,
        }));
        let deploy = Action::Deploy(vec![(job, Flaw::None, 1)]);
        let change = choose(
            rng,
            &[
                deploy.clone(),
                Action::Trigger(job),
                Action::Grow(job),
                Action::Remove(job),
            ],
        );
        plan.actions.extend([
            (Duration::ZERO, deploy),
            (Duration::ZERO, Action::Trigger(job)),
            (plan.some_time(rng), Action::Trigger(job)),
            (plan.some_time(rng), change),
        ]);
        // The seed's own faults rarely hit the agent with the volume.
        if plan.lasting.is_none() {
            for agent in 0..plan.cluster.agents.len() {
                plan.interrupt(agent, rng);
            }
        }
        plan.actions.sort_by_key(|(at, _)| *at);
        plan.cluster.faults.sort_by_key(|fault| fault.at);
        plan
    }

    pub(super) fn interrupt(&mut self, agent: usize, rng: &mut StdRng) {
        let (at, host) = (self.some_time(rng), faults::agent(agent));
        match rng.random_range(0..6) {
            0 => self.add_fault(at, 20_000, Kind::PowerLoss(host), rng),
            1 => self.add_fault(at, 20_000, Kind::NewId(host), rng),
            2 => self.add_fault(at, 0, Kind::Container(agent), rng),
            3 => self
                .actions
                .push((at, Action::Drain(agent, millis(rng, 0, 10_000)))),
            _ => {}
        }
    }
}
