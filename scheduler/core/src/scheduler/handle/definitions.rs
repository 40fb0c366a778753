//! Applies the changes of definitions that admission has checked. Nothing here can fail.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{rollouts, runs, stops, volume_requests};
use crate::event::Event;
use crate::plan::StopReason;
use crate::scheduler::Turn;
use crate::scheduler::admission::Edits;
use crate::scheduler::parts::Store;
use crate::spec::{Count, Kind};
use crate::state::{Gates, Outcome, Revision, Stage, State, Workload};
use crate::{Name, Timestamp, Version};

/// Number of versions that are kept of a workload, besides those in use.
pub const MAX_REVISIONS: usize = 50;

pub(crate) fn apply(store: &mut Store, mut edits: Edits, turn: &mut Turn<'_, '_>) {
    store.begin_version(edits.version, edits.groups);
    for (name, mut revision) in edits.renewed {
        complete(&mut revision, store, &name, turn);
        if let Some(workload) = store.edit(&name) {
            renew_serving(workload, revision);
        }
    }
    for group in &edits.wiped_groups {
        volume_requests::destroy_in_group(store, group);
    }
    for name in &edits.stopped {
        // This fails for a service, whose plan stops its instances.
        let _ = runs::kill_all(store, name, &StopReason::RunKilled, turn);
    }
    let names: Vec<_> = edits.workloads.keys().cloned().collect();
    for (name, next) in edits.workloads {
        let Some(mut revision) = next else {
            remove(store, &name, edits.wiped.contains(&name), turn);
            continue;
        };
        complete(&mut revision, store, &name, turn);
        let (revision, gates) = (Arc::new(revision), edits.gates.remove(&name));
        let runs = revision.spec.runs_on_deploy() && !edits.rolled_back.contains(&name);
        store.define(redefined(store, &name, &revision, gates, runs, turn.now));
        turn.publish(Event::Defined(name, revision));
    }
    for name in names {
        // The next plan adds the runs.
        rollouts::start_unless_waiting(store, &name, false, turn.now);
    }
}

/// Gives a new version its author and its number, and keeps limits unbounded that have been so.
fn complete(revision: &mut Revision, state: &State, name: &Name, turn: &Turn<'_, '_>) {
    revision.author.clone_from(&turn.author);
    let old = state.workloads.get(name);
    let latest = old.and_then(|it| it.numbered_versions().last());
    revision.number = Some(latest.map_or(1, |(number, _)| number.saturating_add(1)));
    revision.has_bounded_limits &=
        !old.is_some_and(|it| it.has_unbounded_limits(&revision.spec.task));
}

/// Returns a workload with `next` as its current version. A service's version begins by waiting, with new `gates` if
/// there are any. So does that of a job which `runs` in this deployment.
fn redefined(
    state: &State,
    name: &Name,
    next: &Arc<Revision>,
    gates: Option<Gates>,
    runs: bool,
    now: Timestamp,
) -> Workload {
    let old = state.workloads.get(name).map(Arc::as_ref);
    let serving = old.and_then(Workload::target);
    let (before, since) = (serving.map(|it| it.version), next.version);
    let create = || Workload::new(name.clone(), Arc::clone(next));
    let mut workload = old.cloned().unwrap_or_else(create);
    if let Some(job) = next.spec.job() {
        let former = state.workload(name).and_then(|it| it.spec().job());
        workload.runs.redefine(former, job, now);
    }
    let has_failed = workload.has_failed(&workload.current);
    cancel_unfinished(&mut workload);
    let kept_count = scaled_count(&workload, next)
        .or(workload.canary().map(|_| workload.count()))
        .or(workload.gates.kept_count);
    // A return to the configuration that serves has nothing to wait for. Any other change continues an earlier wait.
    let is_undone = !runs && serving.is_some_and(|it| it.config == next.config);
    if let Some(gates) = is_undone.then(Gates::default).or(gates) {
        workload.gates = gates;
    }
    workload.gates.kept_count = kept_count;
    workload.stage = match (&next.spec.kind, workload.stage) {
        (Kind::Job(_), _) if !runs => {
            workload.gates = Gates {
                image: workload.gates.image.filter(|_| !next.spec.is_deployed()),
                ..Gates::default()
            };
            Stage::Done
        }
        (Kind::Job(_), former) => Stage::Waiting {
            before: Some(next.version),
            since: match former {
                Stage::Waiting { since: earlier, .. } if !has_failed => earlier,
                _ => since,
            },
        },
        (_, waiting @ Stage::Waiting { .. }) if !is_undone => waiting,
        _ => Stage::Waiting { before, since },
    };
    workload.revisions.insert(next.version, Arc::clone(next));
    workload.current = Arc::clone(next);
    (workload.is_removed, workload.delay) = (false, None);
    (workload.rollout_failures, workload.has_started) = (0, false);
    // A revert to the version that has served must not run its finished instances again.
    workload.keep_finished(&[next.config, serving.unwrap_or(next).config]);
    drop_oldest_versions(&mut workload, before);
    workload
}

fn drop_oldest_versions(workload: &mut Workload, serving: Option<Version>) {
    let running = workload.instances.values().map(|it| it.version);
    let running = running.chain(workload.container_files.values().map(|it| it.version));
    let in_use: BTreeSet<_> = running.chain(workload.stable).chain(serving).collect();
    for version in workload.revisions.clone().keys().rev().skip(MAX_REVISIONS) {
        if !in_use.contains(version) {
            workload.revisions.remove(version);
            workload.outcomes.remove(version);
        }
    }
}

/// Marks a workload as removed, and stops its instances.
fn remove(store: &mut Store, name: &Name, destroys_volumes: bool, turn: &mut Turn<'_, '_>) {
    let Some(workload) = store.edit(name) else {
        return;
    };
    cancel_unfinished(workload);
    workload.is_removed = true;
    workload.stage = Stage::Started(turn.now);
    workload.gates = Gates::default();
    workload.runs.active.clear();
    workload.finished.clear();
    let workload = workload.clone();
    if destroys_volumes {
        volume_requests::destroy_former_copies(store, name);
    }
    for instance in workload.instances.values() {
        let wipes =
            (destroys_volumes && !instance.volumes.is_empty()) || instance.has_only_placeholder();
        let reason = StopReason::Removed { wipes };
        stops::stop(store, &workload, instance, &reason, turn);
    }
}

/// Returns the new count if `next` only scales a version that waits. The version that serves meanwhile takes it.
fn scaled_count(workload: &Workload, next: &Revision) -> Option<u32> {
    let is_waiting = matches!(workload.stage, Stage::Waiting { .. });
    let serving = workload.target().filter(|_| is_waiting)?.spec.service()?;
    match (serving.count, next.spec.service()?.count) {
        (Count::Fixed(_), Count::Fixed(count))
            if next.config == workload.current.config && count != workload.count() =>
        {
            // More instances of a singleton need its new definition.
            Some(count).filter(|count| *count <= 1 || !serving.is_singleton())
        }
        _ => None,
    }
}

/// Records that the current version is replaced before it has an outcome.
fn cancel_unfinished(workload: &mut Workload) {
    if workload.stage != Stage::Done && !workload.is_removed {
        let outcome = workload.outcomes.entry(workload.current.version);
        outcome.or_insert(Outcome::Cancelled);
    }
}

/// Puts a copy with a new configuration in the place of the version that serves while the current one waits.
fn renew_serving(workload: &mut Workload, renewed: Revision) {
    let (Stage::Canary { before, .. }
    | Stage::Waiting {
        before: Some(before),
        ..
    }) = &mut workload.stage
    else {
        return;
    };
    let version = renewed.version;
    let outcome = workload.outcomes.get(before).cloned();
    workload.outcomes.extend(outcome.map(|it| (version, it)));
    workload.stable = (workload.stable).map(|it| if it == *before { version } else { it });
    workload.revisions.insert(version, Arc::new(renewed));
    *before = version;
}
