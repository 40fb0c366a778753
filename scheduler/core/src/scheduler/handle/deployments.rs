//! The life of a deployment: its start, its steps, its end and its cancellation. `reverts.rs` has its failure.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{definitions, reverts, rollouts};
use crate::event::Event;
use crate::request::{Accepted, Answer, Change, Refusal};
use crate::scheduler::Turn;
use crate::scheduler::admission::{Admission, Edits};
use crate::scheduler::parts::{Agents, Ports, Settings, Store};
use crate::state::{Action, Deployment, Outcome, Stage, Workload};
use crate::{DeploymentId, Name};

/// The handler of changes that need admission: those of users, and automatic reverts.
pub(crate) struct Deployer<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) settings: &'a Settings,
    pub(crate) ports: &'a Ports,
    pub(crate) agents: &'a Agents,
}

impl Deployer<'_> {
    /// Checks all changes of a request, and only then applies them.
    pub(crate) fn deploy(
        &mut self,
        changes: Vec<Change>,
        force: bool,
        dry_run: bool,
        turn: &mut Turn<'_, '_>,
    ) -> Answer {
        let admission = self.admission();
        admission.check_proxy_changes(&changes)?;
        let edits = admission.check(changes, turn.now)?;
        admission.check_networks(&edits)?;
        admission.check_group_volumes(&edits)?;
        admission.check_publishing(&edits)?;
        admission.check_job_order(&edits)?;
        admission.check_teams(&edits)?;
        admission.check_uploads(&edits)?;
        let locks = edits.locks(self.store);
        if !force && !locks.is_empty() {
            return Err(Refusal::Locked(locks));
        }
        let deployment = edits.deployment(self.store, turn)?;
        if dry_run {
            return Ok(Accepted::new(edits.version, deployment.map(Arc::new)));
        }
        // Services that wait for a version which this change takes back can never start.
        let orphaned = reverts::orphaned_by(self.store, &edits);
        let is_edited = |name: &Name| edits.workloads.contains_key(name);
        for id in locks {
            if let Some(superseded) = end(self.store, &id, Outcome::Cancelled, turn) {
                continue_without(self.store, &superseded, is_edited, turn);
            }
        }
        let version = edits.version;
        definitions::apply(self.store, edits, turn);
        let deployment = deployment.map(|it| start(self.store, it, turn));
        self.fail_versions(orphaned, turn);
        Ok(Accepted::new(version, deployment))
    }

    /// Ends a deployment on request. With `should_revert`, another one undoes it.
    pub(crate) fn cancel(
        &mut self,
        id: &DeploymentId,
        should_revert: bool,
        turn: &mut Turn<'_, '_>,
    ) -> Answer {
        let deployment = self.store.deployments.get(id).cloned();
        let deployment = deployment.ok_or_else(|| Refusal::UnknownDeployment(id.clone()))?;
        let service = |action: &Action| self.store.workload(&action.name);
        let mut services = deployment.actions().filter_map(service);
        // A version without its image, or whose jobs have not succeeded, must not start. So it is always reverted.
        let awaits_run = |it: &Workload| {
            it.gates.image.is_some()
                || !it.gates.jobs.is_empty()
                || (it.spec().runs_on_deploy() && it.stage != Stage::Done)
        };
        if should_revert || services.any(awaits_run) {
            let changes = deployment.actions().map(undo).collect();
            let (edits, revert) = self.check_revert(id, changes, turn)?;
            end(self.store, id, Outcome::Cancelled, turn);
            let orphaned = reverts::orphaned_by(self.store, &edits);
            definitions::apply(self.store, edits, turn);
            let revert = start(self.store, revert, turn);
            self.fail_versions(orphaned, turn);
            return Ok(Accepted::new(self.store.version, Some(revert)));
        }
        end(self.store, id, Outcome::Cancelled, turn);
        // As in Marathon, the services now start without waiting for their dependencies.
        for action in deployment.actions() {
            if let Some(service) = self.store.edit(&action.name) {
                rollouts::end_wait(service, turn.now);
            }
        }
        Ok(Accepted::new(self.store.version, None))
    }

    /// Checks the changes that undo a deployment, and returns them with a deployment of their own.
    pub(super) fn check_revert(
        &self,
        id: &DeploymentId,
        changes: Vec<Change>,
        turn: &mut Turn<'_, '_>,
    ) -> Result<(Edits, Deployment), Refusal> {
        let edits = self.admission().check(changes, turn.now)?;
        let revert = edits.deployment(self.store, turn)?;
        let mut revert = revert.ok_or_else(|| Refusal::UnknownDeployment(id.clone()))?;
        revert.reverts = Some(id.clone());
        Ok((edits, revert))
    }

    fn admission(&self) -> Admission<'_> {
        Admission {
            store: self.store,
            settings: self.settings,
            ports: self.ports,
            agents: self.agents,
        }
    }
}

/// Records a deployment, and locks its services.
pub(super) fn start(
    store: &mut Store,
    deployment: Deployment,
    turn: &mut Turn<'_, '_>,
) -> Arc<Deployment> {
    let deployment = Arc::new(deployment);
    for action in deployment.actions() {
        if let Some(workload) = store.edit(&action.name) {
            workload.deployment = Some(deployment.id.clone());
        }
    }
    store.put_deployment(&deployment);
    if deployment.steps.is_empty() {
        end(store, &deployment.id, Outcome::Succeeded, turn);
    } else {
        turn.publish(Event::StepStarted(Arc::clone(&deployment)));
    }
    deployment
}

/// Reports the steps whose services are all rolled out, and ends the deployment after the last.
pub(crate) fn advance(store: &mut Store, id: &DeploymentId, turn: &mut Turn<'_, '_>) {
    while let Some(mut deployment) = store.deployments.get(id).cloned() {
        let mut actions = deployment.steps.get(deployment.step).into_iter().flatten();
        if !actions.all(|it| is_done(store, it)) {
            return;
        }
        turn.publish(Event::StepSucceeded(Arc::clone(&deployment)));
        let next = Arc::make_mut(&mut deployment);
        (next.step, next.step_started) = (next.step + 1, turn.now);
        if next.step < next.steps.len() {
            store.put_deployment(&deployment);
            turn.publish(Event::StepStarted(deployment));
        } else {
            end(store, id, Outcome::Succeeded, turn);
        }
    }
}

pub(super) fn is_done(store: &Store, action: &Action) -> bool {
    let workload = store.workloads.get(&action.name);
    workload.is_none_or(|it| it.stage == Stage::Done)
}

/// Ends a deployment, unlocks its services, and returns it.
pub(super) fn end(
    store: &mut Store,
    id: &DeploymentId,
    outcome: Outcome,
    turn: &mut Turn<'_, '_>,
) -> Option<Arc<Deployment>> {
    let ended = store.end_deployment(id, (turn.now, outcome))?;
    let mut jobs = BTreeSet::new();
    for action in ended.actions() {
        if let Some(workload) = store.edit(&action.name) {
            workload.deployment = None;
            jobs.extend(workload.gates.jobs.keys().cloned());
            // A workload without volumes gets this event when it is dropped.
            if workload.is_removed && store.has_own_volumes(&action.name) {
                turn.publish(Event::Terminated(action.name.clone()));
            }
        }
    }
    for job in &jobs {
        // Its next plan cancels the runs that nothing waits for any more.
        store.edit(job);
    }
    turn.publish(Event::DeploymentEnded(Arc::clone(&ended)));
    Some(ended)
}

/// Lets the other services of an ended deployment go on in a new one, so that they keep their
/// order and their revert.
pub(crate) fn continue_without(
    store: &mut Store,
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
        rest.end = None;
        start(store, rest, turn);
    }
}

/// Returns the change that restores what ran before an action. It deletes no data.
pub(crate) fn undo(action: &Action) -> Change {
    match action.before {
        Some(version) => Change::Rollback(action.name.clone(), Some(version)),
        None => Change::Retire(action.name.clone()),
    }
}
