//! A stored definition as a file, for `mesos show`.

mod yaml;

use std::sync::Arc;

use scheduler_core::spec::Spec;
use scheduler_core::state::{Revision, Workload};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::difference::{is_same, is_short_form};
use crate::{chronos, marathon, short, variables};

/// The keys that may be left out if they have their defaults, with the keys below them.
const GROUPS_OF_SETTINGS: &[&str] = &[
    "backoff", "fetch", "health", "ports", "ready", "rollout", "volumes",
];

/// Number of items of a list from which their defaults stay. Leaving one out costs a whole reading.
const MAX_SHORTENED_ITEMS: usize = 20;

/// A definition as a file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Shown {
    /// The short form if that can express it, and else the JSON of Marathon or Chronos.
    pub text: String,
    /// Whether the text has all settings. Requests in several formats may have combined them.
    pub is_complete: bool,
}

impl Shown {
    /// Writes a version of a workload without its values. Returns `None` if it conceals none.
    pub fn concealed(workload: &Workload, revision: &Revision) -> Option<Self> {
        let mut shown = revision.clone();
        shown.spec.hide_values();
        // A proxy's labels can have passwords. Its API client needs them, but a page doesn't.
        let labels = shown.spec.task.labels.values_mut();
        labels.for_each(|value| model::values::HIDDEN.clone_into(value));
        let has_values = revision.spec.conceals_values() && shown.spec != revision.spec;
        has_values.then(|| Self::new(workload, &Arc::new(shown)))
    }

    /// Writes a version of a workload.
    pub fn new(workload: &Workload, revision: &Arc<Revision>) -> Self {
        let mut written = Revision::clone(revision);
        written.spec = revision.spec.as_written().into_owned();
        let revision = &Arc::new(written);
        let spec = &revision.spec;
        if is_short_form(spec) {
            return Self {
                text: service_file([shortest(short::write(&workload.name, spec), spec)]),
                is_complete: true,
            };
        }
        let value = match spec.job() {
            Some(_) => chronos::job(&Workload::new(workload.name.clone(), Arc::clone(revision))),
            None if spec.is_pod() => marathon::pod(workload, revision),
            None => marathon::app(workload, revision),
        };
        let read = crate::read(&value)
            .ok()
            .and_then(|mut it| it.workloads.pop());
        let file = <[Value; 1]>::try_from(variables::escaped(value));
        Self {
            text: format!("{:#}\n", file.map_or_else(Value::Array, |[only]| only)),
            is_complete: read.is_some_and(|it| is_same(spec, &it.spec)),
        }
    }
}

/// Writes definitions in the short form as a YAML file, in which no text is taken for a variable.
pub fn service_file(definitions: impl IntoIterator<Item = Value>) -> String {
    let documents = definitions.into_iter().flat_map(variables::escaped);
    let texts = documents.map(|it| yaml::write(&it, short::KEY_ORDER));
    texts.collect::<Vec<_>>().join("---\n")
}

/// Leaves out each key without which the definition reads the same. So only the reader knows the
/// defaults.
fn shortest(mut written: Value, spec: &Spec) -> Value {
    let whole = short::read_back(&written, spec);
    for (object, key) in optional_keys(&written) {
        let mut shorter = written.clone();
        if let Some(Value::Object(entries)) = shorter.pointer_mut(&object) {
            entries.remove(&key);
        }
        if short::read_back(&shorter, spec) == whole {
            written = shorter;
        }
    }
    written
}

/// Returns the JSON pointer of the object and the key for each setting, the outer ones first.
fn optional_keys(written: &Value) -> Vec<(String, String)> {
    let mut objects = vec![String::new()];
    for group in GROUPS_OF_SETTINGS {
        let items = written.get(group).and_then(Value::as_array);
        let indexes = 0..items.map_or(0, Vec::len).min(MAX_SHORTENED_ITEMS);
        objects.extend(indexes.map(|index| format!("/{group}/{index}")));
        objects.push(format!("/{group}"));
    }
    let keys = |object: String| {
        let entries = written.pointer(&object).and_then(Value::as_object);
        let keys = entries.into_iter().flat_map(|it| it.keys());
        // Without `instances`, a file would keep whatever number runs.
        let keys = keys.filter(|key| *key != "instances");
        Vec::from_iter(keys.map(|key| (object.clone(), key.clone())))
    };
    objects.into_iter().flat_map(keys).collect()
}
