//! The key `after` of a service, and of a job that runs on deployment.

use std::collections::BTreeSet;

use scheduler_core::Name;
use scheduler_core::spec::{After, Spec};
use serde_json::{Value, json};

use super::write::reference;
use crate::field::Field;
use crate::scope::Scope;

/// Reads the list of the workload `own`.
pub(super) fn read(field: &Field<'_>, own: Option<&Name>, scope: &Scope<'_>) -> After {
    let has_services = |it: &Name| scope.has_services(it);
    let exists = |it: &Name| has_services(it) || scope.is_job(it);
    let (mut after, mut fully_awaited) = (After::default(), BTreeSet::new());
    for field in field.get("after").gives("dependencies").one_or_more() {
        let (name, until_started) = item(&field);
        let Some(name) = Scope::nearest(own, &name, exists) else {
            continue;
        };
        if until_started {
            after.until_started.insert(name.clone());
            after.dependencies.push(name);
        } else if scope.is_job(&name) && !has_services(&name) {
            after.jobs.push(name);
        } else {
            fully_awaited.insert(name.clone());
            after.dependencies.push(name);
        }
    }
    after.until_started.retain(|it| !fully_awaited.contains(it));
    after
}

/// Returns the field with an item's name, and whether the wait for it ends with its start.
pub(super) fn item<'a>(field: &Field<'a>) -> (Field<'a>, bool) {
    if !field.value.is_object() {
        return (field.clone(), false);
    }
    let until = field.get("until");
    let until_started = until.choice(&[("available", false), ("started", true)]);
    (field.get("name").required(), until_started == Some(true))
}

pub(super) fn write(own: &Name, spec: &Spec) -> Value {
    let dependencies = spec.dependencies().iter().map(|it| {
        if spec.waits_until_started(it) {
            json!({"name": reference(own, it), "until": "started"})
        } else {
            json!(reference(own, it))
        }
    });
    let jobs = spec.jobs_before().iter();
    (dependencies.chain(jobs.map(|it| json!(reference(own, it))))).collect()
}
