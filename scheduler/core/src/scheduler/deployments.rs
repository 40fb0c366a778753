//! The life of a deployment: its steps, its end, and its cancellation. `outcomes.rs` has its failure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::deploy::Edits;
use super::{Scheduler, Turn, steps};
use crate::Name;
use crate::event::Event;
use crate::request::{Accepted, Answer, Change, Refusal};
use crate::state::{Action, ActionKind, Deployment, DeploymentId, Outcome, Stage};

/// Number of ended deployments that are kept.
pub const MAX_PAST_DEPLOYMENTS: usize = 1000;

impl Scheduler {
    /// Returns the deployments that lock the edited services.
    pub(super) fn locks(&self, edits: &Edits) -> Vec<DeploymentId> {
        let workloads = edits
            .workloads
            .keys()
            .filter_map(|name| self.state.workloads.get(name));
        let ids: BTreeSet<_> = workloads.filter_map(|it| it.deployment.clone()).collect();
        ids.into_iter().collect()
    }

    /// Returns the deployment for edits, unless they only concern jobs.
    pub(super) fn new_deployment(
        &self,
        edits: &Edits,
        turn: &mut Turn<'_, '_>,
    ) -> Result<Option<Deployment>, Refusal> {
        let (mut actions, mut dependencies) = (BTreeMap::new(), BTreeMap::new());
        for (name, next) in &edits.workloads {
            let old = self.state.workload(name).map(|it| &*it.current);
            let kind = match (old, next) {
                _ if next
                    .as_ref()
                    .or(old)
                    .is_some_and(|it| it.spec.job().is_some()) =>
                {
                    continue;
                }
                (None, None) => continue,
                (_, None) => ActionKind::Stop,
                (None, Some(_)) => ActionKind::Start,
                (Some(old), Some(next)) if old.config == next.config => ActionKind::Scale,
                (Some(_), Some(_)) => ActionKind::Restart,
            };
            let action = Action {
                name: name.clone(),
                kind,
                before: self
                    .state
                    .workload(name)
                    .and_then(|it| Some(it.target()?.version)),
            };
            actions.insert(name, action);
            dependencies.insert(name, self.dependencies(edits, name));
        }
        let steps = steps::sort(&dependencies)?.into_iter();
        let steps = steps.map(|step| step.iter().filter_map(|it| actions.remove(it)).collect());
        let steps = Arc::new(steps.collect());
        Ok(edits.needs_deployment.then(|| Deployment {
            id: turn.env.uuid().to_string().into(),
            version: edits.version,
            steps,
            step: 0,
            step_started: turn.now,
            reverts: None,
            author: turn.author.clone(),
            end: None,
        }))
    }

    pub(super) fn start_deployment(&mut self, deployment: Deployment, turn: &mut Turn<'_, '_>) {
        let (id, deployment) = (deployment.id.clone(), Arc::new(deployment));
        for action in deployment.actions() {
            if let Some(workload) = self.edit(&action.name) {
                workload.deployment = Some(id.clone());
            }
        }
        self.state
            .deployments
            .insert(id.clone(), Arc::clone(&deployment));
        match deployment.steps.is_empty() {
            true => self.end_deployment(&id, Outcome::Succeeded, turn),
            false => turn.publish(Event::StepStarted(deployment)),
        }
    }

    /// Reports the steps whose services are all rolled out, and ends the deployment after the last.
    pub(super) fn advance_deployment(&mut self, id: &DeploymentId, turn: &mut Turn<'_, '_>) {
        while let Some(deployment) = self.state.deployments.get(id).cloned() {
            let mut actions = deployment.steps.get(deployment.step).into_iter().flatten();
            if !actions.all(|it| self.stage_of(it) == Stage::Done) {
                return;
            }
            turn.publish(Event::StepSucceeded(Arc::clone(&deployment)));
            let step = deployment.step + 1;
            if step >= deployment.steps.len() {
                return self.end_deployment(id, Outcome::Succeeded, turn);
            }
            let next = Arc::new(Deployment {
                step,
                step_started: turn.now,
                ..Deployment::clone(&deployment)
            });
            self.state.deployments.insert(id.clone(), Arc::clone(&next));
            turn.publish(Event::StepStarted(next));
        }
    }

    pub(super) fn stage_of(&self, action: &Action) -> Stage {
        let workload = self.state.workloads.get(&action.name);
        workload.map_or(Stage::Done, |it| it.stage)
    }

    pub(super) fn end_deployment(
        &mut self,
        id: &DeploymentId,
        outcome: Outcome,
        turn: &mut Turn<'_, '_>,
    ) {
        let Some(deployment) = self.state.deployments.remove(id) else {
            return;
        };
        for action in deployment.actions() {
            self.wake_dependents_of(&action.name);
            if let Some(workload) = self.edit(&action.name) {
                workload.deployment = None;
                // Otherwise, this is published when the workload is dropped.
                if workload.is_removed && workload.volume_holders().next().is_some() {
                    turn.publish(Event::Terminated(action.name.clone()));
                }
            }
        }
        let end = Some((turn.now, outcome));
        let ended = Arc::new(Deployment {
            end,
            ..Arc::unwrap_or_clone(deployment)
        });
        if self.state.past_deployments.len() >= MAX_PAST_DEPLOYMENTS {
            self.state.past_deployments.pop_front();
        }
        self.state.past_deployments.push_back(Arc::clone(&ended));
        turn.publish(Event::DeploymentEnded(ended));
    }

    /// Cancels a deployment for a forced change.
    pub(super) fn supersede_deployment(
        &mut self,
        id: &DeploymentId,
        edits: &Edits,
        turn: &mut Turn<'_, '_>,
    ) {
        if let Some(deployment) = self.state.deployments.get(id).cloned() {
            self.end_deployment(id, Outcome::Cancelled, turn);
            self.continue_without(&deployment, |it| edits.workloads.contains_key(it), turn);
        }
    }

    /// Lets the other services of an ended deployment go on in a new one, so that they keep their
    /// order and their revert.
    pub(super) fn continue_without(
        &mut self,
        ended: &Deployment,
        is_left_out: impl Fn(&Name) -> bool,
        turn: &mut Turn<'_, '_>,
    ) {
        let mut rest = ended.clone();
        for step in Arc::make_mut(&mut rest.steps) {
            step.retain(|it| !is_left_out(&it.name));
        }
        if rest.steps.get(rest.step).is_some_and(Vec::is_empty) {
            rest.step_started = turn.now;
        }
        let done = rest.steps.iter().take(rest.step);
        rest.step = done.filter(|it| !it.is_empty()).count();
        Arc::make_mut(&mut rest.steps).retain(|it| !it.is_empty());
        if let Some(last) = rest.steps.len().checked_sub(1) {
            rest.id = turn.env.uuid().to_string().into();
            rest.step = rest.step.min(last);
            self.start_deployment(rest, turn);
        }
    }

    pub(super) fn cancel_deployment(
        &mut self,
        id: &DeploymentId,
        revert: bool,
        turn: &mut Turn<'_, '_>,
    ) -> Answer {
        let unknown = || Refusal::UnknownDeployment(id.clone());
        let deployment = self
            .state
            .deployments
            .get(id)
            .cloned()
            .ok_or_else(unknown)?;
        // A version whose jobs have not succeeded must not start.
        let mut services = deployment.actions();
        let revert = revert
            || services.any(|action| {
                (self.state.workload(&action.name)).is_some_and(|it| !it.gates.jobs.is_empty())
            });
        let changes = deployment.actions().map(undo).collect();
        let revert = revert
            .then(|| self.prepare_revert(&deployment, changes, turn))
            .transpose()?;
        self.end_deployment(id, Outcome::Cancelled, turn);
        // As in Marathon, nothing waits any longer for the order of a deployment that was dropped.
        for action in deployment.actions().filter(|_| revert.is_none()) {
            self.end_wait(&action.name, turn.now);
        }
        let deployment = revert.map(|(edits, revert)| {
            let held_back = self.held_back_by(&edits);
            self.apply(edits, turn);
            self.start_deployment(revert.clone(), turn);
            self.end_versions(held_back, turn);
            Arc::new(revert)
        });
        Ok(Accepted {
            version: self.state.version,
            deployment,
            run: None,
        })
    }

    pub(super) fn prepare_revert(
        &self,
        of: &Deployment,
        changes: Vec<Change>,
        turn: &mut Turn<'_, '_>,
    ) -> Result<(Edits, Deployment), Refusal> {
        let edits = self.check(changes, turn.now)?;
        let revert = self.new_deployment(&edits, turn)?;
        let revert = revert.ok_or_else(|| Refusal::UnknownDeployment(of.id.clone()))?;
        Ok((
            edits,
            Deployment {
                reverts: Some(of.id.clone()),
                ..revert
            },
        ))
    }
}

/// Returns the change that restores what ran before an action. It deletes no data.
pub(super) fn undo(action: &Action) -> Change {
    match action.before {
        Some(version) => Change::Rollback(action.name.clone(), Some(version)),
        None => Change::Retire(action.name.clone()),
    }
}
