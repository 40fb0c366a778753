//! Draws a seed in which services publish UDP and loopback ports.

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use scheduler_core::proxy::Protocol;

use super::Plan;
use crate::plan::choose;
use crate::scheduler::workloads::{Form, Layout, Publish, Workload};

impl Plan {
    /// Changes the plan of a seed, with choices from a generator of its own. Odd seeds have private networks, and so
    /// publish on loopback.
    pub fn with_ports(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 0x706f_7274_7321);
        let mut plan = if seed.is_multiple_of(2) {
            Self::new(seed)
        } else {
            Self::with_networks(seed)
        };
        for workload in &mut plan.workloads {
            if let Workload::Service(service) = workload
                && service.form == Form::Short
                && service.layout != Layout::Filler
            {
                service.publish = choose(rng, &[Publish::Fixed, Publish::Changing]);
                service.protocol = if service.is_private {
                    choose(rng, &[Protocol::Tcp, Protocol::Udp])
                } else {
                    Protocol::Udp
                };
            }
        }
        plan
    }
}
