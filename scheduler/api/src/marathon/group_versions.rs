//! The versions of a group, which follow from those of its services.
//!
//! A removed service leaves no version behind. So a group's versions begin with its latest removal,
//! or with the oldest version that is still kept of a service.

use std::collections::BTreeSet;
use std::sync::Arc;

use scheduler_core::request::Change;
use scheduler_core::state::{ActionKind, Deployment, Revision, State, Workload};
use scheduler_core::{MAX_PAST_DEPLOYMENTS, MAX_REVISIONS, Name, Version};

use super::group_members::{below, left_out, services_in};
use crate::error::Error;

/// Returns the versions of the group at `path` that can be shown and restored.
pub(super) fn list(state: &State, path: &str) -> BTreeSet<Version> {
    let removes = |it: &&Arc<Deployment>| {
        let mut actions = it.actions();
        actions.any(|it| it.kind == ActionKind::Stop && below(&it.name, path).is_some())
    };
    let past = &state.past_deployments;
    let removals = past
        .iter()
        .chain(state.deployments.values())
        .filter(removes);
    let removal = removals.map(|it| it.version).max();
    let forgotten = past.front().filter(|_| past.len() >= MAX_PAST_DEPLOYMENTS);
    let pruned = services_in(state, path)
        .filter_map(|it| it.revisions.keys().rev().nth(MAX_REVISIONS - 1).copied());
    let first = pruned
        .chain(removal)
        .chain(forgotten.map(|it| it.version))
        .max();
    let changes = services_in(state, path).flat_map(|it| it.revisions.keys().copied());
    let own = path
        .parse::<Name>()
        .ok()
        .and_then(|name| state.groups.get(&name));
    let mut all = BTreeSet::from_iter(changes.chain(removal).chain(own.map(|it| it.version)));
    // The latest one is the group as it is now.
    let first = first.min(all.last().copied()).unwrap_or_default();
    all.split_off(&first)
}

/// Parses a version of the group at `path`. Any time since its first version is one.
pub(super) fn parse(state: &State, path: &str, text: &str) -> Result<Version, Error> {
    let first = list(state, path).first().copied().unwrap_or(state.version);
    let version = text.parse().ok();
    let message = || format!("Group '/{path}' does not exist in version {text}");
    version
        .filter(|it| (first..=state.version).contains(it))
        .ok_or_else(|| Error::new(404, message()))
}

/// Returns the definition that a service had at a version of its group, if it existed then.
pub(super) fn revision_at(service: &Workload, version: Version) -> Option<&Arc<Revision>> {
    Some(service.revisions.get_prev(&version)?.1)
}

/// Returns the changes that restore a version of a group. They remove the services added since.
pub(super) fn restore(state: &State, path: &str, version: Version) -> Vec<Change> {
    let change = |it: &Workload| match revision_at(it, version) {
        Some(revision) if revision.version == it.current.version => None,
        Some(revision) => Some(Change::Rollback(it.name.clone(), Some(revision.version))),
        None => Some(left_out(it)),
    };
    services_in(state, path).filter_map(change).collect()
}
