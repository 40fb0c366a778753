//! Plans for a team's project with all that a Compose file brings: volumes of its group, a private network and an order.
//! Rivals fill the cluster, volumes move, machines are lost, and a restore loses some of that.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::group_volumes::WEB;
use super::{Action, DATABASE, Lasting, MoveEnd, Plan};
use crate::plan::{choose, millis};
use crate::scheduler::workloads::Workload;

/// The way on that the operator takes when a service waits for a lost machine.
#[derive(Debug, Clone, Copy)]
pub enum Remedy {
    Abandon,
    Import,
}

impl Plan {
    pub fn with_project(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 0x7072_6f6a_6563_7400);
        let mut plan = Self::with_group_volumes(seed);
        for (number, workload) in plan.workloads.iter_mut().enumerate() {
            if let Workload::Service(service) = workload
                && number <= WEB
            {
                service.is_private = true;
                service.after = (number == WEB).then_some(DATABASE);
            }
        }
        if plan.team.is_none() && plan.lasting.is_none() {
            if rng.random_bool(0.5) {
                plan.add_team(rng);
            } else {
                plan.add_one_of(&[Lasting::DeadZone], rng);
            }
        }
        plan.remedy = Some(choose(
            rng,
            &[Remedy::Abandon, Remedy::Import, Remedy::Import],
        ));
        if rng.random_bool(0.5) {
            plan.cluster.master.preemption = true;
            plan.cluster.master.weight = Some(1e6);
            plan.rivals.push(plan.some_rival(rng));
        }
        if rng.random_bool(0.6) {
            plan.restore_from_before_a_move(rng);
        }
        plan.add_half_dead_machines(rng);
        plan.actions.sort_by_key(|(at, _)| *at);
        plan.cluster.faults.sort_by_key(|fault| fault.at);
        plan
    }

    fn restore_from_before_a_move(&mut self, rng: &mut StdRng) {
        let rest = |seconds| Action::AwaitRest(DATABASE, Duration::from_secs(seconds));
        let moved = || Action::Move(DATABASE, Duration::ZERO, MoveEnd::Finish);
        self.late_actions = vec![
            Action::DeployAgain(DATABASE),
            rest(0),
            Action::Export,
            moved(),
            rest(5),
        ];
        if rng.random_bool(0.3) {
            self.late_actions.extend([moved(), rest(5)]);
        }
        // As after a power cut, no task shows which copy is the latest.
        if rng.random_bool(0.5) {
            self.late_actions
                .extend([Action::Scale(DATABASE, 0), Action::Scale(WEB, 0), rest(10)]);
        }
        self.late_faults.clear();
        if rng.random_bool(0.5) {
            self.add_late_faults(rng);
        }
        let restore = choose(rng, &[Action::Restore, Action::PutBack]);
        self.late_actions.extend([
            restore,
            Action::Scale(DATABASE, 1),
            Action::Recover(WEB, millis(rng, 0, 30_000)),
        ]);
    }
}
