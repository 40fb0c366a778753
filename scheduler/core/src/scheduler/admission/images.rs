//! Decides which new versions wait for their image, and which keep the one that runs.

use super::{Admission, Edits};
use crate::Name;
use crate::spec::Spec;
use crate::state::{ImageGate, Outcome, Revision, Stage, State, Workload};

impl Admission<'_> {
    /// Gives a definition the image that its workload has for the same tag. So only a request brings a newer one.
    pub(super) fn with_known_image(&self, name: &Name, spec: Spec) -> Spec {
        let old = self.store.workload(name).into_iter();
        let tasks = old
            .flat_map(|it| [it.spec(), it.serving_spec()])
            .map(|it| &it.task);
        let mut alike = tasks.filter(|it| it.image() == spec.task.image());
        match alike
            .find_map(|it| it.resolved_image())
            .filter(|_| spec.can_resolve_image())
        {
            Some(known) => {
                let role = self.settings.role_for(self.store, name, Some(&spec.task));
                spec.with_image(&known.image, !role.is_any())
            }
            None => spec,
        }
    }
}

/// Returns the gate of a version, which `is_new` if it replaces the instances anyway.
pub(super) fn gate_of(next: &Revision, is_new: bool, edits: &Edits) -> Option<ImageGate> {
    let task = &next.spec.task;
    if !next.spec.can_resolve_image() {
        None
    } else if edits.pulls_images || task.container.iter().any(|it| it.force_pull) {
        Some(ImageGate::Refresh)
    } else {
        (is_new && task.resolved_image().is_none()).then_some(ImageGate::Find)
    }
}

/// Returns the gate of a restart. A version with gates of its own keeps those.
pub(super) fn gate_of_restart(old: &Workload, next: &Revision, edits: &Edits) -> Option<ImageGate> {
    match gate_of(next, true, edits).filter(|_| old.stage == Stage::Done)? {
        ImageGate::Refresh => Some(ImageGate::RefreshAndRestart),
        other => Some(other),
    }
}

/// Returns the gate of a return to a version that has missed its lookup. A version with an image keeps that one, in spite of
/// `force_pull`.
pub(super) fn gate_of_rollback(next: &Revision) -> Option<ImageGate> {
    let task = &next.spec.task;
    if task.resolved_image().is_some() {
        None
    } else if task.container.iter().any(|container| container.force_pull) {
        Some(ImageGate::RefreshAndRestart)
    } else {
        Some(ImageGate::Find)
    }
}

/// Returns whether a version has ended before its image was found.
pub(super) fn missed_lookup(workload: &Workload, revision: &Revision) -> bool {
    let outcome = workload.outcomes.get(&revision.version);
    revision.spec.can_resolve_image()
        && revision.spec.task.resolved_image().is_none()
        && revision.unresolved.is_none()
        && matches!(outcome, Some(Outcome::Cancelled | Outcome::Failed { .. }))
        && workload.tasks().all(|it| it.config != revision.config)
}

/// Lets all versions that replace instances wait, if any of the request waits for its image.
pub(super) fn hold_others(state: &State, edits: &mut Edits) {
    let looks_up = |name| edits.gates.get(name).is_some_and(|it| it.image.is_some());
    if !edits.workloads.keys().any(looks_up) {
        return;
    }
    for (name, next) in &edits.workloads {
        let is_restarted = |old: &Workload| {
            old.stage == Stage::Done && next.iter().any(|it| it.config != old.current.config)
        };
        if next.iter().any(|it| it.spec.is_deployed())
            && (edits.gates.contains_key(name) || state.workload(name).is_some_and(is_restarted))
        {
            let gates = edits.gates.entry(name.clone()).or_default();
            gates.image.get_or_insert(ImageGate::Others);
        }
    }
}
