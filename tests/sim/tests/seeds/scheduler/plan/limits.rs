//! Draws a seed with two teams. One has a limit of disk space, and the other one of CPUs.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Action, BACKUP, DATABASE, DEPLOYED, Plan, service};
use crate::plan::{Chore, millis};
use crate::scheduler::workloads::{Checks, Flaw, Form, Layout, Workload};

/// The service whose team has a limit of CPUs.
pub const LIMITED: usize = BACKUP + 1;

/// The number of its instances that fit into that limit.
pub const MAX_INSTANCES: u32 = 3;

impl Plan {
    pub fn with_limits(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 0x6c69_6d69_7473_0000);
        let mut plan = Self {
            has_limits: true,
            late_actions: Vec::new(),
            late_faults: Vec::new(),
            lasting: None,
            team: None,
            ..Self::with_group_volumes(seed)
        };
        let limited = service(Form::Short, Layout::Anywhere, Checks::None);
        plan.workloads.truncate(LIMITED);
        plan.workloads.push(Workload::Service(limited));
        plan.cluster.master.team_shares = true;
        plan.cluster.quiet_from *= 2;
        let quotas = [
            Chore::Quota("teams/w0", "", "disk:200"),
            Chore::Quota("teams/w3", "", "unpreemptible_cpus:0.15"),
        ];
        plan.cluster.chores = quotas.map(|it| (Duration::ZERO, it)).into();
        let both = [DATABASE, LIMITED].map(|it| (it, Flaw::None, 1));
        plan.actions = vec![(Duration::ZERO, Action::Deploy(both.into()))];
        for _ in 0..8 {
            let scale = Action::Scale(LIMITED, rng.random_range(1..=5));
            let at = millis(rng, DEPLOYED, plan.end_millis());
            plan.actions.push((at, scale));
        }
        let at = millis(rng, DEPLOYED, plan.end_millis() / 2);
        plan.actions.push((at, Action::Overfill));
        plan.cluster.faults = Vec::new();
        plan.add_faults_of_tasks(rng);
        if rng.random_bool(0.7) {
            plan.add_faults_of_daemons(rng);
        }
        plan.actions.sort_by_key(|(at, _)| *at);
        plan.cluster.faults.sort_by_key(|fault| fault.at);
        plan
    }
}
