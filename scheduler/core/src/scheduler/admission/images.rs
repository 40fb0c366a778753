//! Decides which new versions wait for their image, and which keep the one that runs.

use super::{Admission, Edits};
use crate::Name;
use crate::scheduler::parts::{Settings, Store};
use crate::spec::{ResolvedImage, Spec, is_scratch};
use crate::state::{ImageGate, Outcome, Revision, Stage, State, Workload};

impl Admission<'_> {
    /// Gives a definition the image that its group has for the same tag. So only a pull brings a newer one.
    pub(super) fn with_known_image(&self, name: &Name, spec: Spec) -> Spec {
        // An unchanged service without a digest must not restart to get one.
        let stays_unresolved = self.store.workload(name).is_some_and(|old| {
            old.spec().task.resolved_image().is_none() && spec.has_same_instances(old.spec())
        });
        let tag = spec.task.image();
        let tag = tag.filter(|_| spec.can_resolve_image() && !stays_unresolved);
        match tag.and_then(|tag| self.store.image_of_tag(name, tag)) {
            Some(known) => with_image(self.store, self.settings, name, &spec, known),
            None => spec,
        }
    }
}

/// Returns a definition with an image and its additions.
pub(crate) fn with_image(
    store: &Store,
    settings: &Settings,
    name: &Name,
    spec: &Spec,
    image: &ResolvedImage,
) -> Spec {
    let has_role = !settings.role_for(store, name, Some(&spec.task)).is_any();
    // A volume ties its service to an agent, which scratch files are not worth. Release 1.14 has made such volumes.
    let needs_volume = |path: &str| {
        let has_it = |old: &Workload| old.has_added_volume(path);
        !is_scratch(path)
            || spec.task.image_settings.read_only
            || store.workload(name).is_some_and(has_it)
    };
    spec.with_image(image, |path| has_role && needs_volume(path))
}

/// Returns the gate of a version, which `is_new` if it replaces the instances anyway.
pub(super) fn gate_of(
    old: Option<&Workload>,
    next: &Revision,
    is_new: bool,
    edits: &Edits,
) -> Option<ImageGate> {
    let task = &next.spec.task;
    let container = task.container.as_ref();
    let container = container.filter(|_| next.spec.can_resolve_image())?;
    if container.force_pull || edits.pulls(task.image()?) {
        return Some(ImageGate::Refresh);
    }
    let needs_agents = task.resolved_image().is_none_or(|image| {
        // The agents of its instances may lack an image that another member has brought.
        let running = old.and_then(|old| old.serving_spec().task.resolved_image());
        let has_instances = old.is_some_and(|old| old.tasks().next().is_some());
        has_instances
            && next.spec.is_deployed()
            && running.is_none_or(|running| !running.is_same_image(image))
    });
    (is_new && needs_agents).then_some(ImageGate::Find)
}

/// Returns the gate of a restart. A version with gates of its own keeps those.
pub(super) fn gate_of_restart(old: &Workload, next: &Revision, edits: &Edits) -> Option<ImageGate> {
    match gate_of(Some(old), next, true, edits).filter(|_| old.stage == Stage::Done)? {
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
    let looks_up = |name| {
        edits.gates.get(name).is_some_and(|it| it.image.is_some())
            && edits.spec(state, name).is_some_and(Spec::is_deployed)
    };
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
