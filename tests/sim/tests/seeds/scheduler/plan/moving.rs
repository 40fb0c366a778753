//! Draws a seed with one service, whose volumes the operator moves.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Action, DEPLOYED, Plan, service};
use crate::plan::{choose, millis};
use crate::scheduler::workloads::{Checks, Flaw, Form, Layout, Workload};

/// The way in which the operator ends a move, once the instance has stopped.
#[derive(Debug, Clone, Copy)]
pub enum MoveEnd {
    Finish,
    Cancel,
    /// The command is killed.
    Leave,
}

impl Plan {
    pub fn with_moves(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(!seed);
        let (base, form) = (Self::new(seed), choose(rng, &[Form::Short, Form::App]));
        let deploy = Action::Deploy(vec![(0, Flaw::None, rng.random_range(1..=2))]);
        let mut plan = Self {
            workloads: vec![Workload::Service(service(
                form,
                Layout::Volumes,
                Checks::Agent,
            ))],
            actions: vec![(Duration::ZERO, deploy.clone())],
            late_actions: Vec::new(),
            late_faults: Vec::new(),
            lasting: None,
            team: None,
            ..base
        };
        (plan.cluster.faults, plan.cluster.chores) = (Vec::new(), Vec::new());
        for _ in 0..3 {
            let end = choose(
                rng,
                &[
                    MoveEnd::Finish,
                    MoveEnd::Finish,
                    MoveEnd::Cancel,
                    MoveEnd::Leave,
                ],
            );
            let action = Action::Move(0, millis(rng, 0, 8_000), end);
            plan.actions
                .push((millis(rng, DEPLOYED, plan.end_millis()), action));
        }
        let drain = Action::Drain(plan.some_agent(rng), millis(rng, 0, 10_000));
        let change = choose(rng, &[deploy, Action::Grow(0), Action::Scale(0, 2), drain]);
        plan.actions.push((plan.some_time(rng), change));
        plan.add_faults_of_tasks(rng);
        if rng.random_bool(0.7) {
            plan.add_faults_of_daemons(rng);
        }
        plan.actions.sort_by_key(|(at, _)| *at);
        plan.cluster.faults.sort_by_key(|fault| fault.at);
        plan
    }
}
