//! The end of a version that does not arrive. Its service reverts, the changes that wait for it are undone, and the
//! other services of its deployment go on.

use std::collections::{BTreeMap, BTreeSet};

use super::deploy::Edits;
use super::deployments::undo;
use super::{Scheduler, Turn};
use crate::plan::Wait;
use crate::request::Change;
use crate::state::{Action, Deployment, Outcome, Stage, Workload};
use crate::{Name, Version};

/// Services whose current versions end, each with the reason.
pub(super) type Failures = Vec<(Name, String)>;

impl Scheduler {
    /// Ends the current version of a service for its own failure.
    pub(super) fn fail_version(
        &mut self,
        workload: &Workload,
        reason: String,
        turn: &mut Turn<'_, '_>,
    ) {
        let deployment = workload.deployment.as_ref();
        let Some(deployment) = deployment
            .and_then(|id| self.state.deployments.get(id))
            .cloned()
        else {
            return;
        };
        let mut failures = vec![(workload.name.clone(), reason)];
        // The services that share the run of a job fail together.
        for action in deployment.actions().filter(|it| it.name != workload.name) {
            if let Some(Wait::Failed(reason)) = self.review_runs(&action.name) {
                failures.push((action.name.clone(), reason));
            }
        }
        let failed = BTreeSet::from_iter(failures.iter().map(|(name, _)| name.clone()));
        failures.extend(self.waiting_for(&failed, "has failed", &failed));
        self.end_versions(failures, turn);
    }

    /// Returns the services that wait for versions which a user's edits take back.
    pub(super) fn held_back_by(&self, edits: &Edits) -> Failures {
        let is_withdrawn = |name: &&Name| {
            let old = self
                .state
                .workload(name)
                .filter(|it| it.stage != Stage::Done);
            old.is_some_and(|old| match edits.workloads.get(*name) {
                // A new configuration takes the place of the awaited one, as a fix does.
                Some(Some(next)) if next.config == next.version => {
                    edits.rolled_back.contains(*name)
                }
                Some(Some(next)) => next.config != old.current.config,
                _ => true,
            })
        };
        let withdrawn = BTreeSet::from_iter(edits.workloads.keys().filter(is_withdrawn).cloned());
        self.waiting_for(&withdrawn, "was taken back", &edits.named)
    }

    /// Returns the services that wait for the current version of one of `ended`, directly or through others.
    fn waiting_for(&self, ended: &BTreeSet<Name>, fate: &str, except: &BTreeSet<Name>) -> Failures {
        if ended.is_empty() {
            return Failures::new();
        }
        // For each dependency, the services that wait for its changes from a version on.
        let mut waiting = BTreeMap::<Name, BTreeSet<(Version, &Name)>>::new();
        for Action { name, .. } in self.state.deployments.values().flat_map(|it| it.actions()) {
            if let Some(Stage::Waiting { since, .. }) = self.state.workload(name).map(|it| it.stage)
                && !except.contains(name)
            {
                for other in self.dependencies(&Edits::default(), name) {
                    waiting.entry(other).or_default().insert((since, name));
                }
            }
        }
        let (mut open, mut found) = (
            Vec::from_iter(ended.iter().map(|it| (it, it))),
            BTreeMap::new(),
        );
        while let Some((awaited, cause)) = open.pop() {
            let version = self.state.workload(awaited).map(|it| it.current.version);
            for key in awaited.with_groups() {
                let Some(dependents) = waiting.get_mut(&key) else {
                    continue;
                };
                while dependents
                    .first()
                    .is_some_and(|(since, _)| Some(*since) <= version)
                    && let Some((_, name)) = dependents.pop_first()
                {
                    if !found.contains_key(name) {
                        found.insert(name.clone(), format!("it waits for {cause}, which {fate}"));
                        open.push((name, cause));
                    }
                }
            }
        }
        found.into_iter().collect()
    }

    /// Ends the current versions of services, and with them their deployments.
    pub(super) fn end_versions(&mut self, failures: Failures, turn: &mut Turn<'_, '_>) {
        let mut by_deployment = BTreeMap::<_, Failures>::new();
        for (name, reason) in failures {
            if let Some(id) = self
                .state
                .workloads
                .get(&name)
                .and_then(|it| it.deployment.clone())
            {
                let reason = format!("{name}: {reason}");
                by_deployment.entry(id).or_default().push((name, reason));
            }
        }
        for (id, failures) in by_deployment {
            if let Some(deployment) = self.state.deployments.get(&id).cloned() {
                self.fail_deployment(&deployment, failures, turn);
            }
        }
    }

    /// Ends a deployment for the first of its failures. The other services go on in a new one.
    fn fail_deployment(
        &mut self,
        deployment: &Deployment,
        failures: Failures,
        turn: &mut Turn<'_, '_>,
    ) {
        let mut reason = failures.first().map(|it| it.1.clone()).unwrap_or_default();
        let failures = BTreeMap::from_iter(failures);
        let (failed, others): (Vec<_>, Vec<_>) = deployment
            .actions()
            .partition(|it| failures.contains_key(&it.name));
        let changes = Vec::from_iter(
            failed
                .iter()
                .filter_map(|it| self.revert_change(deployment, it)),
        );
        let revert = (!changes.is_empty()).then(|| self.prepare_revert(deployment, changes, turn));
        let revert = revert.transpose().unwrap_or_else(|refusal| {
            reason = format!("{reason}. It can't be reverted: {refusal}");
            None
        });
        if !others.is_empty() {
            reason = format!(
                "{}. Services that don't wait for it keep their change",
                reason.trim_end_matches('.')
            );
        }
        let reverted_by = revert.as_ref().map(|(_, revert)| revert.id.clone());
        let failure = |reason| Outcome::Failed {
            reason,
            reverted_by: reverted_by.clone(),
        };
        for (name, reason) in &failures {
            if let Some(workload) = self.edit(name) {
                workload
                    .outcomes
                    .insert(workload.current.version, failure(reason.clone()));
            }
        }
        self.end_deployment(&deployment.id, failure(reason), turn);
        if others.iter().any(|it| self.stage_of(it) != Stage::Done) {
            self.continue_without(deployment, |name| failures.contains_key(name), turn);
        }
        if let Some((edits, revert)) = revert {
            self.apply(edits, turn);
            self.start_deployment(revert, turn);
        }
    }

    /// Returns the change that reverts a failed version. One that has not started is reverted even without `auto_revert`.
    /// A service that never had a good version stays, so that its failure can be inspected.
    fn revert_change(&self, deployment: &Deployment, action: &Action) -> Option<Change> {
        let (name, workload) = (action.name.clone(), self.state.workload(&action.name)?);
        let may_revert =
            deployment.reverts.is_none() && workload.spec().service()?.rollout.auto_revert;
        match (workload.stage, workload.stable.filter(|_| may_revert)) {
            // A later request may have set the count.
            (Stage::Waiting { before, since }, _)
                if before.is_some()
                    && (since < workload.current.version
                        || workload.gates.kept_count.is_some()) =>
            {
                Some(Change::Revert(name, before))
            }
            (Stage::Waiting { .. }, _) => Some(undo(action)),
            (_, Some(stable)) if self.differs_from(workload, stable) => {
                Some(Change::Revert(name, Some(stable)))
            }
            (Stage::Canary { before, .. }, None) if may_revert => {
                Some(Change::Revert(name, Some(before)))
            }
            _ => None,
        }
    }

    /// Gives versions the outcomes that only their deployments had before format 5.
    pub(super) fn migrate_outcomes(&mut self) {
        let state = self.state.clone();
        let all = state
            .deployments
            .values()
            .chain(state.past_deployments.iter().rev());
        for (deployment, action) in all.flat_map(|it| it.actions().map(move |action| (it, action)))
        {
            let workload = self.state.workloads.get(&action.name);
            if let Some(outcome) = workload.and_then(|it| former_outcome(it, deployment))
                && let Some(workload) = self.edit_quietly(&action.name)
            {
                if outcome == Outcome::Succeeded && !workload.is_removed {
                    workload.stable = workload.stable.max(Some(deployment.version));
                }
                workload.outcomes.insert(deployment.version, outcome);
            }
        }
    }
}

/// Returns the outcome of the version that a deployment has brought, unless it is stored already or still open.
fn former_outcome(workload: &Workload, deployment: &Deployment) -> Option<Outcome> {
    let version = deployment.version;
    if !workload.revisions.contains_key(&version) || workload.outcomes.contains_key(&version) {
        return None;
    }
    let outcome = deployment.end.as_ref().map(|(_, outcome)| outcome);
    if version != workload.current.version || workload.is_removed {
        return outcome.cloned();
    }
    let is_done = workload.stage == Stage::Done;
    match outcome {
        // Only the text of those releases names the service that has failed.
        Some(Outcome::Failed { reason, .. })
            if reason.starts_with(&format!("{}:", workload.name)) =>
        {
            outcome.cloned()
        }
        Some(Outcome::Cancelled) => None,
        _ => is_done.then_some(Outcome::Succeeded),
    }
}
