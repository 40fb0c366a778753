//! The short form, which docs/reference/service-file.md describes. An unknown key is a mistake here.

mod after;
mod doubts;
pub(crate) mod files;
mod image_settings;
mod job;
mod ports;
mod private_network;
mod service;
mod task;
mod volumes;
mod write;

use std::collections::BTreeMap;

use scheduler_core::Name;
use scheduler_core::spec::{Count, Kind, Spec};

pub(crate) use write::{KEY_ORDER, read_back, write};

use crate::field::Field;
use crate::scope::Scope;
use crate::{Definitions, chronos, marathon};

pub(crate) fn read(field: &Field<'_>, scope: &Scope<'_>, found: &mut Definitions) {
    field.strictly(|| {
        let is_service = field.has("service");
        let name = field.get(if is_service { "service" } else { "job" });
        let name = name.gives("name").name();
        let mut task = task::read(field, is_service);
        private_network::read(field, name.as_ref(), scope, &mut task);
        task.uses = scope.uses(name.as_ref(), field);
        let expands = field.get("expand").flag().unwrap_or(true);
        task.expands_addresses = expands && task.refers_to_addresses();
        doubts::check(field, &task, is_service, expands);
        let kept = name.as_ref().and_then(|it| kept_count(field, it, scope));
        found.kept_counts.extend(name.clone().zip(kept));
        let kind = match is_service {
            true => Kind::Service(service::read(field, name.as_ref(), &mut task, kept, scope)),
            false => Kind::Job(job::read(field, name.as_ref(), scope)),
        };
        let description = field.get("description").filled();
        let notes = BTreeMap::from_iter(description.map(|it| ("description".to_owned(), it)));
        let spec = Spec {
            task,
            kind,
            notes,
            concealed: [].into(),
        };
        let write = match spec.job() {
            Some(_) => chronos::definition,
            None => marathon::definition,
        };
        found.add(field, name, spec, write);
    });
}

/// Returns the present number of instances of a service whose file doesn't set one.
fn kept_count(field: &Field<'_>, name: &Name, scope: &Scope<'_>) -> Option<u32> {
    match scope
        .state
        .workload(name)?
        .spec()
        .service()?
        .count_when_started()
    {
        Count::Fixed(count) if !field.has("instances") => Some(count),
        _ => None,
    }
}
