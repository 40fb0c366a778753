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

/// Shown in place of a concealed value.
pub(crate) const HIDDEN: &str = "(hidden)";

/// The keys of an entry of `files` that have its content.
const FILE_CONTENTS: [&str; 2] = ["text", "base64"];

/// A definition as a file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Shown {
    /// The short form if that can express it, and else the JSON of Marathon or Chronos.
    pub text: String,
    /// Whether the text has all settings. Requests in several formats may have combined them.
    pub is_complete: bool,
}

impl Shown {
    /// Writes a version of a workload without the values of its concealed keys. Returns `None` if it has none of these.
    pub fn concealed(workload: &Workload, revision: &Revision) -> Option<Self> {
        let spec = revision.spec.as_written();
        spec.concealed.first()?;
        let mut written = shortest(short::write(&workload.name, &spec), &spec);
        let whole = written.clone();
        for key in &spec.concealed {
            match written.get_mut(key) {
                Some(Value::Array(files)) if key == "files" => {
                    let contents = files.iter_mut().filter_map(Value::as_object_mut).flatten();
                    contents
                        .filter(|it| FILE_CONTENTS.contains(&it.0.as_str()))
                        .for_each(|it| conceal(it.1));
                }
                Some(value) => conceal(value),
                None => {}
            }
        }
        (written != whole).then(|| Self {
            text: service_file([written]),
            is_complete: is_short_form(&spec),
        })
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

/// Replaces a value, but keeps the names in a mapping.
fn conceal(value: &mut Value) {
    match value {
        Value::Object(entries) => entries.values_mut().for_each(conceal),
        _ => *value = HIDDEN.into(),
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
