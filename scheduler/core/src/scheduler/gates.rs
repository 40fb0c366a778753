//! The gates of a rollout: jobs that run before it, and canaries that wait for their promotion.

use super::{Scheduler, Turn};
use crate::plan::Wait;
use crate::plan::runs::MAX_ACTIVE_RUNS;
use crate::request::{Accepted, Answer, Refusal};
use crate::spec::Count;
use crate::state::{Gates, Goal, Revision, RunResult, Stage, Workload};
use crate::{Name, Timestamp, shell_word};

impl Scheduler {
    /// Returns the gates of a service's next definition.
    pub(super) fn gates_of(&self, name: &Name, next: &Revision) -> Gates {
        let Some(service) = next.spec.service() else {
            return Gates::default();
        };
        let has_served = |it: &&Workload| {
            let has_worked = it.stable.is_some() || it.stage == Stage::Done;
            (has_worked || it.gates.needs_promotion) && it.count() > 0
        };
        // As canaries, the instances that an unfinished rollout has left would be too many.
        let still_serves = |it: &Workload| {
            let own = it.tasks().filter(|it| it.config == next.config);
            let running = own.filter(|it| it.goal == Goal::Run).count();
            it.current.config != next.config && running > service.rollout.canary as usize
        };
        let old = self.state.workload(name).filter(has_served);
        let is_new = old.is_some_and(|it| !still_serves(it));
        Gates::of(service, is_new && service.count != Count::Fixed(0))
    }

    /// Ends the wait of a service, and begins its canaries or its rollout.
    pub(super) fn end_wait(&mut self, name: &Name, now: Timestamp) -> Option<()> {
        let workload = self.edit_quietly(name)?;
        let Stage::Waiting { before, .. } = workload.stage else {
            return None;
        };
        let service = workload.current.spec.service();
        workload.gates.needs_promotion &=
            before.is_some() && service.is_some_and(|it| it.rollout.canary > 0);
        workload.gates.kept_count = None;
        workload.delay = None;
        workload.stage = match before.filter(|_| workload.gates.needs_promotion) {
            Some(before) => Stage::Canary {
                before,
                since: now,
                is_proven: false,
            },
            None => Stage::Started(now),
        };
        Some(())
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
                    let run = format!("{job}@{number}");
                    format!(
                        "has failed: {reason}. `mesos logs {}` shows its output",
                        shell_word(&run)
                    )
                }
                _ => "was killed or removed".to_owned(),
            };
            return Some(Wait::Failed(format!("the job {job} {failure}")));
        }
        wait
    }

    /// Lets the versions of the canaries of a service or group replace the old ones.
    pub(super) fn promote(&mut self, name: &Name, turn: &Turn<'_, '_>) -> Answer {
        let services = match self.state.workload(name) {
            Some(_) => vec![self.service(name)?],
            None => Vec::from_iter(self.state.services().filter(|it| it.name.is_within(name))),
        };
        let on_trial = Vec::from_iter(services.iter().filter(|it| it.canary().is_some()));
        let Some(latest) = on_trial.iter().max_by_key(|it| it.current.version) else {
            return Err(match services.is_empty() {
                true => Refusal::UnknownWorkload(name.clone()),
                false => Refusal::Conflict(format!("'{name}' has no canary")),
            });
        };
        let deployment = latest.deployment.as_ref();
        let deployment = deployment.and_then(|id| self.state.deployments.get(id).cloned());
        for name in Vec::from_iter(on_trial.iter().map(|it| it.name.clone())) {
            if let Some(workload) = self.edit(&name) {
                workload.gates = Gates::default();
                workload.stage = Stage::Started(turn.now);
                workload.rollout_failures = 0;
            }
        }
        Ok(Accepted {
            version: self.state.version,
            deployment,
            run: None,
        })
    }
}
