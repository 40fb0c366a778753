//! Draws a seed in which two services and a job share the volumes of their group.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::{Action, DEPLOYED, MoveEnd, Plan, service};
use crate::plan::{choose, millis};
use crate::scheduler::workloads::{self, Checks, Form, Job, Layout, Program, Trigger, Workload};

/// The service with one instance, which must never run twice on its volume.
pub const DATABASE: usize = 0;
/// The service whose versions gain and lose volumes.
pub(super) const WEB: usize = 1;
/// The job, which connects all volumes. It is only removed with its group, so its removal stands for that of the volumes.
pub const BACKUP: usize = 2;

impl Plan {
    pub fn with_group_volumes(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 0x766f_6c75_6d65_0000);
        let consumer = |checks| Workload::Service(service(Form::Short, Layout::Volumes, checks));
        let backup = Workload::Job(Job {
            trigger: choose(rng, &[Trigger::Manual, Trigger::Periodic]),
            retries: choose(rng, &[0, 2]),
            resumes: false,
        });
        let mut plan = Self {
            workloads: vec![consumer(Checks::Agent), consumer(Checks::None), backup],
            has_group_volumes: true,
            late_actions: Vec::new(),
            late_faults: Vec::new(),
            lasting: None,
            team: None,
            ..Self::new(seed)
        };
        (plan.cluster.faults, plan.cluster.chores) = (Vec::new(), Vec::new());
        plan.actions = vec![(Duration::ZERO, plan.deploy_consumers(rng))];
        for _ in 0..rng.random_range(2..=6) {
            let mut at = millis(rng, DEPLOYED, plan.end_millis());
            for action in plan.change_consumers(rng) {
                plan.actions.push((at, action));
                at += millis(rng, 0, 8_000);
            }
        }
        plan.add_faults_of_tasks(rng);
        if rng.random_bool(0.7) {
            plan.add_faults_of_daemons(rng);
        }
        match rng.random_range(0..5) {
            0 => plan.add_lasting_trouble(rng),
            1 => plan.add_team(rng),
            _ => {}
        }
        plan.add_late_actions(rng);
        if rng.random_bool(0.4) {
            plan.add_restore(rng);
            // Then the restored state doesn't know the volumes.
            if plan.has_restore() && rng.random_bool(0.5) {
                plan.late_actions[0] = Action::RemoveGroup;
            }
        }
        plan.actions.sort_by_key(|(at, _)| *at);
        plan.cluster.faults.sort_by_key(|fault| fault.at);
        plan
    }

    fn deploy_consumers(&self, rng: &mut StdRng) -> Action {
        let all = (0..=BACKUP).map(|it| self.some_deployment(it, 0.0, rng));
        Action::Deploy(all.collect())
    }

    fn change_consumers(&self, rng: &mut StdRng) -> Vec<Action> {
        let one = choose(rng, &[DATABASE, WEB]);
        let deploy = Action::Deploy(vec![self.some_deployment(one, 0.25, rng)]);
        let end = [
            MoveEnd::Finish,
            MoveEnd::Finish,
            MoveEnd::Cancel,
            MoveEnd::Leave,
        ];
        match rng.random_range(0..12) {
            0..3 => vec![Action::Move(one, millis(rng, 0, 8_000), choose(rng, &end))],
            3 => vec![Action::Scale(WEB, rng.random_range(1..=2))],
            4 => vec![deploy, Action::Rollback(one)],
            5 => vec![Action::Remove(one)],
            6 => vec![Action::Remove(one), deploy],
            7 => vec![Action::RemoveGroup, self.deploy_consumers(rng)],
            8 => vec![Action::Drain(self.some_agent(rng), millis(rng, 0, 10_000))],
            9 => vec![Action::Trigger(BACKUP)],
            _ => vec![deploy],
        }
    }

    pub const fn is_consumer(&self, workload: usize) -> bool {
        self.has_group_volumes && workload <= BACKUP
    }

    /// Returns whether a consumer's new instances start beside the old ones.
    pub const fn starts_first(&self, workload: usize) -> bool {
        self.has_group_volumes && workload == WEB && self.cluster.seed % 3 == 1
    }

    /// Returns a workload's group. The consumers are all in that of the first.
    pub fn group(&self, workload: usize) -> String {
        workloads::group(if self.is_consumer(workload) {
            0
        } else {
            workload
        })
    }

    pub fn name(&self, workload: usize) -> String {
        if self.is_consumer(workload) {
            format!("{}/consumer{workload}", self.group(workload))
        } else {
            workloads::name(workload)
        }
    }

    /// Gives the definition of a consumer its name and its volumes.
    pub fn add_group_volumes(&self, program: Program, mut definition: Value) -> Value {
        let names: &[_] = match program.workload {
            other if !self.is_consumer(other) => return definition,
            DATABASE => &["a"],
            WEB if program.generation.is_multiple_of(2) => &["b"],
            _ => &["a", "b", "c"],
        };
        let volume =
            |name: &&str| json!({"path": name, "name": name, "size": (*name == "b").then_some(10)});
        let kind = if program.workload == BACKUP {
            "job"
        } else {
            "service"
        };
        definition[kind] = json!(self.name(program.workload));
        if let Some(after) = definition.get_mut("after") {
            *after = json!(self.name(DATABASE));
        }
        if self.starts_first(program.workload) {
            definition["rollout"]["start_first"] = json!(true);
        }
        definition["volumes"] = names.iter().map(volume).collect();
        definition
    }
}
