//! Draws a seed in which each service has a private network.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::Plan;
use crate::faults::{self, Kind, LEADING_SCHEDULER};
use crate::plan::choose;
use crate::scheduler::workloads::{Checks, Form, Layout, Publish, Workload};

impl Plan {
    /// Changes the plan of a seed, with choices from a generator of its own.
    pub fn with_networks(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 0x6e65_7477_6f72_6b73);
        let mut plan = Self::new(seed);
        for workload in &mut plan.workloads {
            if let Workload::Service(service) = workload
                && service.layout != Layout::Filler
            {
                (service.is_private, service.form) = (true, Form::Short);
                (service.publish, service.uses) = (Publish::None, false);
                // The scheduler doesn't reach a private port.
                if service.checks != Checks::None {
                    service.checks = Checks::Agent;
                }
            }
        }
        let (at, _) = choose(rng, &plan.actions);
        if at > Duration::ZERO && rng.random_bool(0.4) {
            let agent = faults::agent(plan.some_agent(rng));
            let kind = Kind::Lose(LEADING_SCHEDULER.to_owned(), agent);
            plan.add_fault(at.min(plan.cluster.quiet_from), 40_000, kind, rng);
        }
        if !plan.has_restore() && rng.random_bool(0.4) {
            plan.add_restore(rng);
        }
        plan.cluster.faults.sort_by_key(|fault| fault.at);
        if seed % 2 == 1 {
            plan.add_guests();
        }
        plan
    }

    /// Lets all members join the network of the first.
    fn add_guests(&mut self) {
        let mut front = None;
        for (number, workload) in self.workloads.iter_mut().enumerate() {
            if let Workload::Service(service) = workload
                && service.is_private
            {
                service.front = front;
                front = front.or(Some(number));
            }
        }
    }

    pub fn has_networks(&self) -> bool {
        let mut services = self.workloads.iter().filter_map(Workload::service);
        services.any(|it| it.is_private)
    }
}
