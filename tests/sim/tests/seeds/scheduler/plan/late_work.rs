//! Draws the operator's work after the recovery from the faults: one more change, or a restore, which may have
//! faults of its own.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::{Action, Plan};
use crate::faults::{self, Fault};
use crate::plan::{choose, millis};
use crate::scheduler::workloads::{Flaw, Layout};

/// Time within which the faults around a restore begin and end, in milliseconds.
const LATE_FAULTS_MILLIS: u64 = 40_000;

impl Plan {
    /// Adds changes of a service that follow the recovery.
    pub(super) fn add_late_actions(&mut self, rng: &mut StdRng) {
        let workload = rng.random_range(0..self.workloads.len());
        let service = self.workloads[workload].service();
        let Some(service) = service.filter(|it| it.layout != Layout::Filler) else {
            return;
        };
        let mut programs = vec![self.some_deployment(workload, 0.2, rng)];
        programs.extend(service.job.map(|job| (job, Flaw::None, 1)));
        let has_count = !matches!(service.layout, Layout::PerAgent | Layout::Singleton);
        self.late_actions = vec![match rng.random_range(0..3) {
            0 if has_count => Action::Scale(workload, self.some_count(workload, 1, rng)),
            1 => Action::Rollback(workload),
            _ => Action::Deploy(programs),
        }];
    }

    /// Lets the late work end with changes of a service that a restore then loses.
    pub(super) fn add_restore(&mut self, rng: &mut StdRng) {
        let workload = rng.random_range(0..self.workloads.len());
        let service = self.workloads[workload].service();
        let Some(service) = service.filter(|it| it.layout != Layout::Filler) else {
            return;
        };
        let mut programs = vec![self.some_deployment(workload, 0.0, rng)];
        programs.extend(service.job.map(|job| (job, Flaw::None, 1)));
        let deploy = Action::Deploy(programs);
        let scale = Action::Scale(workload, self.some_count(workload, 1, rng));
        let has_count = !matches!(service.layout, Layout::PerAgent | Layout::Singleton);
        let (before, lost) = match rng.random_range(0..5) {
            0 => (Action::Remove(workload), vec![deploy]),
            1 if has_count => (deploy, vec![scale]),
            2 if has_count => (Action::DeployAgain(workload), vec![deploy, scale]),
            _ => (Action::DeployAgain(workload), vec![deploy]),
        };
        let rest = |seconds| Action::AwaitRest(workload, Duration::from_secs(seconds));
        self.late_actions = [vec![before, rest(0), Action::Export], lost, vec![rest(10)]].concat();
        let restore = choose(rng, &[Action::Restore, Action::PutBack]);
        let recover = Action::Recover(workload, millis(rng, 0, 50_000));
        if rng.random_bool(0.5) {
            self.add_late_faults(rng);
        }
        self.late_actions.extend([restore, recover]);
    }

    /// Adds faults that begin before or after the restore, and may last into the adoption.
    pub(super) fn add_late_faults(&mut self, rng: &mut StdRng) {
        let half = LATE_FAULTS_MILLIS / 2;
        self.late_actions
            .push(Action::StartFaults(millis(rng, 0, half)));
        if rng.random_bool(0.5) {
            let end = Duration::from_millis(LATE_FAULTS_MILLIS);
            self.late_faults = faults::draw(rng, &self.members(), end);
        }
        for _ in 0..rng.random_range(1..=2) {
            let (at, lasts) = (millis(rng, 0, half), millis(rng, 0, half));
            let kind = self.some_fault_of_daemons(rng);
            self.late_faults.push(Fault { at, lasts, kind });
        }
    }

    /// Returns whether the late work has a restore.
    pub fn has_restore(&self) -> bool {
        matches!(self.late_actions.last(), Some(Action::Recover(..)))
    }

    /// Returns whether that restore leaves no mark in the state.
    pub fn has_put_back(&self) -> bool {
        let mut actions = self.late_actions.iter();
        actions.any(|action| matches!(action, Action::PutBack))
    }
}
