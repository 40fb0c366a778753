//! The gates of a rollout: jobs that run before it, and canaries that wait for their promotion.

use super::{Scheduler, Turn};
use crate::plan::runs::MAX_ACTIVE_RUNS;
use crate::request::{Accepted, Answer, Refusal};
use crate::spec::{Count, Spec};
use crate::state::{Gates, RunResult, Stage, Workload};
use crate::{Name, Timestamp};

/// The reason why a service's rollout has not begun.
pub(super) enum Wait {
    /// This service has to be rolled out first, or this job has to succeed.
    For(Name),
    /// A job has not succeeded. The text says why.
    Failed(String),
}

impl Scheduler {
    /// Returns the gates of a service's next definition.
    pub(super) fn gates_of(&self, name: &Name, next: &Spec) -> Gates {
        let Some(service) = next.service() else {
            return Gates::default();
        };
        let has_served =
            (self.state.workload(name)).is_some_and(|it| it.stable.is_some() && it.count() > 0);
        Gates::of(service, has_served && service.count != Count::Fixed(0))
    }

    /// Makes a run due for each job that a service waits for. The services of a deployment share it.
    pub(super) fn start_jobs(&mut self, workload: &Workload, now: Timestamp) -> Option<Wait> {
        let deployment = workload.deployment.as_ref();
        let deployment = deployment.and_then(|id| self.state.deployments.get(id).cloned());
        for (job, _) in workload.gates.jobs.iter().filter(|(_, run)| run.is_none()) {
            // The deployment is recorded after its changes, and then has this service planned again.
            let Some(deployment) = &deployment else {
                return Some(Wait::For(job.clone()));
            };
            let number = match self.job(job).map(|it| &mut it.runs) {
                Ok(runs) if runs.active.len() < MAX_ACTIVE_RUNS => runs.add(now, None),
                Ok(_) => return Some(Wait::Failed(format!("{job} has too many unfinished runs"))),
                Err(_) => return Some(Wait::Failed(format!("the job {job} does not exist"))),
            };
            for action in deployment.actions() {
                let other = self.state.workloads.get(&action.name);
                if other.is_some_and(|it| it.gates.jobs.get(job) == Some(&None))
                    && let Some(other) = self.edit(&action.name)
                {
                    other.gates.jobs.insert(job.clone(), Some(number));
                }
            }
        }
        self.review_runs(&workload.name)
    }

    /// Passes the gates whose runs have succeeded. Returns a failure, or a job that still runs.
    pub(super) fn review_runs(&mut self, name: &Name) -> Option<Wait> {
        let mut wait = None;
        for (job, number) in self.state.workloads.get(name)?.gates.jobs.clone() {
            let Some(number) = number else {
                continue;
            };
            let runs = self.state.workload(&job).map(|it| &it.runs);
            if runs.is_some_and(|it| it.active.iter().any(|run| run.number == number)) {
                self.waits.add(&job, name);
                wait = Some(Wait::For(job));
                continue;
            }
            let ended = runs.and_then(|it| it.history.iter().rfind(|run| run.number == number));
            let failure = match ended.map(|run| &run.result) {
                Some(RunResult::Succeeded) => {
                    self.edit_quietly(name)?.gates.jobs.remove(&job);
                    continue;
                }
                Some(RunResult::Failed(reason)) => {
                    format!("has failed: {reason}. `mesos logs {job}` shows its output")
                }
                _ => "was killed or removed".to_owned(),
            };
            return Some(Wait::Failed(format!("the job {job} {failure}")));
        }
        wait
    }

    /// Lets the version of a service's canaries replace the old one.
    pub(super) fn promote(&mut self, name: &Name, turn: &Turn<'_, '_>) -> Answer {
        let workload = self.service(name)?;
        if workload.canary().is_none() {
            return Err(Refusal::Conflict(format!("'{name}' has no canary")));
        }
        let deployment = workload.deployment.as_ref();
        let deployment = deployment.and_then(|id| self.state.deployments.get(id).cloned());
        if let Some(workload) = self.edit(name) {
            workload.gates = Gates::default();
            workload.stage = Stage::Started(turn.now);
            workload.rollout_failures = 0;
        }
        Ok(Accepted {
            version: self.state.version,
            deployment,
            run: None,
        })
    }
}
