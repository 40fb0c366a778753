//! Draws the operator's work after the recovery from all faults: one more change, or a restore.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::{Action, Plan};
use crate::plan::{choose, millis};
use crate::scheduler::workloads::{Flaw, Layout, Trigger};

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
        // A restored state repeats the runs of a schedule under the same task IDs, which the auditor can't tell apart.
        let is_periodic = |it: &usize| {
            (self.workloads[*it].job()).is_some_and(|it| it.trigger == Trigger::Periodic)
        };
        let periodic = (0..self.workloads.len()).filter(is_periodic);
        let removals = Vec::from_iter(periodic.map(Action::Remove));
        self.late_actions = [removals, vec![before, rest(0), Action::Export], lost].concat();
        self.late_actions.extend([
            rest(10),
            choose(rng, &[Action::Restore, Action::PutBack]),
            Action::Recover(workload, millis(rng, 0, 50_000)),
        ]);
    }

    /// Returns whether the late work has a restore.
    pub fn has_restore(&self) -> bool {
        matches!(self.late_actions.last(), Some(Action::Recover(..)))
    }
}
