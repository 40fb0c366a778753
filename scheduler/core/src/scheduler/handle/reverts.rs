//! The failure of a version. Its service reverts, the changes that wait for it are undone, and the
//! other services of its deployment go on.

use std::collections::{BTreeMap, BTreeSet};

use super::{Deployer, definitions, deployments, rollouts};
use crate::plan::Wait;
use crate::request::Change;
use crate::scheduler::Turn;
use crate::scheduler::admission::{Edits, keep_scale};
use crate::scheduler::parts::Store;
use crate::state::{Action, Deployment, Outcome, Phase, Stage, Workload};
use crate::{Name, Version, shell_word};

/// Services whose current versions end, each with the reason.
type FailedVersions = Vec<(Name, String)>;

impl Deployer<'_> {
    /// Ends the current version of a service for its own failure.
    pub(crate) fn fail_version(
        &mut self,
        workload: &Workload,
        reason: String,
        turn: &mut Turn<'_, '_>,
    ) {
        let Some(deployment) = self.store.deployment_of(workload) else {
            return;
        };
        let mut failures = vec![(workload.name.clone(), reason)];
        // The services that share the run of a job fail together.
        for action in deployment.actions().filter(|it| it.name != workload.name) {
            if let Some(Wait::Failed(reason)) = rollouts::review_runs(self.store, &action.name) {
                failures.push((action.name.clone(), reason));
            }
        }
        self.fail_with_dependents(failures, turn);
    }

    /// Ends the current versions of services, and those that wait for them.
    pub(super) fn fail_with_dependents(
        &mut self,
        mut failures: FailedVersions,
        turn: &mut Turn<'_, '_>,
    ) {
        let failed: BTreeSet<_> = failures.iter().map(|(name, _)| name.clone()).collect();
        failures.extend(waiting_for(self.store, &failed, "has failed", &failed));
        self.fail_versions(failures, turn);
    }

    /// Ends the current versions of services, and with them their deployments.
    pub(crate) fn fail_versions(&mut self, failures: FailedVersions, turn: &mut Turn<'_, '_>) {
        let mut by_deployment = BTreeMap::<_, FailedVersions>::new();
        for (name, reason) in failures {
            let workload = self.store.workloads.get(&name);
            if let Some(id) = workload.and_then(|it| it.deployment.clone()) {
                let reason = format!("{name}: {reason}");
                by_deployment.entry(id).or_default().push((name, reason));
            }
        }
        for (id, failures) in by_deployment {
            if let Some(deployment) = self.store.deployments.get(&id).cloned() {
                self.fail_deployment(&deployment, failures, turn);
            }
        }
    }

    /// Ends a deployment with the reason of its first failure, and reverts the failed services. The others go on in a
    /// new deployment.
    fn fail_deployment(
        &mut self,
        deployment: &Deployment,
        failures: FailedVersions,
        turn: &mut Turn<'_, '_>,
    ) {
        let mut reason = failures.first().map(|it| it.1.clone()).unwrap_or_default();
        let failures: BTreeMap<_, _> = failures.into_iter().collect();
        let has_failed = |name: &Name| failures.contains_key(name);
        let (failed, others): (Vec<_>, Vec<_>) =
            deployment.actions().partition(|it| has_failed(&it.name));
        let change = |action| revert_change(self.store, deployment, action);
        let changes: Vec<_> = failed.into_iter().filter_map(change).collect();
        let id = &deployment.id;
        let revert = (!changes.is_empty()).then(|| self.check_revert(id, changes, turn));
        let revert = revert.transpose().unwrap_or_else(|refusal| {
            reason = format!("{reason}. It can't be reverted: {refusal}");
            None
        });
        let is_spared = |it: &&Name| self.store.workload(it).is_some_and(spares_data);
        if let Some(name) = failures.keys().find(is_spared) {
            let (cause, name) = (reason.trim_end_matches('.'), shell_word(name.as_str()));
            reason = format!(
                "{cause}. The new version goes on, because it may have changed its volumes. \
                 `mesos rollback {name}` starts the old version on that data"
            );
        }
        if !others.is_empty() {
            let cause = reason.trim_end_matches('.');
            reason = format!("{cause}. Services that don't wait for it keep their change");
        }
        let failure = |reason| Outcome::Failed {
            reason,
            reverted_by: revert.as_ref().map(|(_, it)| it.id.clone()),
        };
        let store = &mut *self.store;
        for (name, reason) in &failures {
            if let Some(workload) = store.edit(name) {
                let version = workload.current.version;
                workload.outcomes.insert(version, failure(reason.clone()));
            }
        }
        deployments::end(store, id, failure(reason), turn);
        if !others.iter().all(|it| deployments::is_done(store, it)) {
            deployments::continue_without(store, deployment, has_failed, turn);
        }
        if let Some((edits, revert)) = revert {
            definitions::apply(store, edits, turn);
            deployments::start(store, revert, turn);
        }
    }
}

/// Returns the services that wait for versions which a user's edits take back.
pub(crate) fn orphaned_by(store: &Store, edits: &Edits) -> FailedVersions {
    let is_withdrawn = |name: &&Name| {
        let old = store.workload(name).filter(|it| it.stage != Stage::Done);
        old.is_some_and(|old| match edits.workloads.get(*name) {
            // The edit introduces a new configuration. Unless it is a rollback, the dependents wait for it instead.
            Some(Some(next)) if next.config == next.version => edits.rolled_back.contains(*name),
            // The edit keeps the awaited configuration, or returns to an earlier one.
            Some(Some(next)) => next.config != old.current.config,
            // The edit removes the workload.
            _ => true,
        })
    };
    let withdrawn: BTreeSet<_> = edits
        .workloads
        .keys()
        .filter(is_withdrawn)
        .cloned()
        .collect();
    waiting_for(store, &withdrawn, "was taken back", &edits.named)
}

/// Returns the services that wait for the current version of one of `ended`, directly or through others. `fate` says in
/// their reasons what has become of that version.
fn waiting_for(
    store: &Store,
    ended: &BTreeSet<Name>,
    fate: &str,
    except: &BTreeSet<Name>,
) -> FailedVersions {
    if ended.is_empty() {
        return FailedVersions::new();
    }
    // For each dependency, the services that wait for its changes from a version on.
    let mut waiting = BTreeMap::<Name, BTreeSet<(Version, &Name)>>::new();
    for Action { name, .. } in store.deployments.values().flat_map(|it| it.actions()) {
        if let Some(Stage::Waiting { since, .. }) = store.workload(name).map(|it| it.stage)
            && !except.contains(name)
        {
            for other in Edits::default().dependencies(store, name) {
                waiting.entry(other).or_default().insert((since, name));
            }
        }
    }
    // Each service whose version ends, with the one of `ended` that has caused it.
    let mut open: Vec<_> = ended.iter().map(|it| (it, it)).collect();
    let mut found = BTreeMap::new();
    while let Some((awaited, cause)) = open.pop() {
        let version = store.workload(awaited).map(|it| it.current.version);
        for key in awaited.with_groups() {
            let Some(dependents) = waiting.get_mut(&key) else {
                continue;
            };
            while let Some(&(since, name)) = dependents.first()
                && Some(since) <= version
            {
                dependents.pop_first();
                if !found.contains_key(name) {
                    found.insert(name.clone(), format!("it waits for {cause}, which {fate}"));
                    open.push((name, cause));
                }
            }
        }
    }
    found.into_iter().collect()
}

/// Returns the change that reverts a failed version. One that has not started is reverted even without `auto_revert`.
/// A service that never had a good version stays, so that its failure can be inspected. So does a job, which serves nothing.
fn revert_change(store: &Store, deployment: &Deployment, action: &Action) -> Option<Change> {
    let (name, workload) = (action.name.clone(), store.workload(&action.name)?);
    let may_revert = workload.spec().service()?.rollout.auto_revert
        && deployment.reverts.is_none()
        && !spares_data(workload);
    match (workload.stage, workload.stable.filter(|_| may_revert)) {
        // A later request may have scaled the waiting service. `Revert` keeps that count, and `undo` would not.
        (Stage::Waiting { before, since }, _)
            if before.is_some()
                && (since < workload.current.version || workload.gates.kept_count.is_some()) =>
        {
            Some(Change::Revert(name, before))
        }
        (Stage::Waiting { .. }, _) => Some(deployments::undo(action)),
        (_, Some(stable)) if differs_from(workload, stable) => {
            Some(Change::Revert(name, Some(stable)))
        }
        // No version has succeeded yet, so the canaries give way to the one that serves beside them.
        (Stage::Canary { before, .. }, None) if may_revert => {
            Some(Change::Revert(name, Some(before)))
        }
        _ => None,
    }
}

/// Returns whether a failed version stays only because the stable one might not understand its data. Versions that
/// start first share their data anyway.
fn spares_data(workload: &Workload) -> bool {
    let (spec, config) = (workload.spec(), workload.current.config);
    // An image's own check is no reason to kill a migration.
    let is_only_slow = spec
        .task
        .resolved_image()
        .is_some_and(|it| it.has_added_check)
        && workload
            .tasks()
            .any(|it| it.config == config && it.phase == Phase::Running);
    spec.service()
        .is_some_and(|it| it.rollout.auto_revert && (it.rollout.spares_data || is_only_slow))
        && !spec.starts_first()
        && workload.stable.is_some()
        && !matches!(workload.stage, Stage::Waiting { .. })
        && workload.has_unproven_data()
}

/// Returns whether a revert to `version` would change a workload.
fn differs_from(workload: &Workload, version: Version) -> bool {
    workload.revisions.get(&version).is_some_and(|old| {
        let mut spec = old.spec.clone();
        keep_scale(&mut spec, workload.spec());
        spec != *workload.spec() || old.config != workload.current.config
    })
}
