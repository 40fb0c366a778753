//! The services below a group.

use std::ops::Bound;

use scheduler_core::Name;
use scheduler_core::request::Change;
use scheduler_core::state::{State, Workload};

/// Returns the rest of a name that is below the group at `path`. The root's path is empty.
pub(super) fn below<'a>(name: &'a Name, path: &str) -> Option<&'a str> {
    match path {
        "" => Some(name.as_str()),
        _ => name.as_str().strip_prefix(path)?.strip_prefix('/'),
    }
}

/// Iterates over the services below a group, at any depth.
pub(super) fn services_in<'a>(
    state: &'a State,
    path: &'a str,
) -> impl Iterator<Item = &'a Workload> {
    // Names with the same beginning are neighbours, so the others are not visited.
    let first = path
        .parse::<Name>()
        .map_or(Bound::Unbounded, Bound::Included);
    let near = state
        .workloads
        .range((first, Bound::Unbounded))
        .map(|(_, it)| &**it);
    let near = near.take_while(move |it| it.name.as_str().starts_with(path));
    near.filter(move |it| {
        !it.is_removed
            && !it.is_proxy()
            && it.spec().service().is_some()
            && below(&it.name, path).is_some()
    })
}

/// Returns the removal of a service that an update or a rollback of its group leaves out. Its volumes stay.
pub(super) fn left_out(service: &Workload) -> Change {
    Change::Retire(service.name.clone())
}
