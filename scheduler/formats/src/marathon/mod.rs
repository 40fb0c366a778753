//! Marathon's JSON. The forms from before Marathon 1.5 are read, and only the newer ones written.

pub(crate) mod app;
mod checks;
pub(crate) mod container;
pub(crate) mod network;
mod pod;
mod secrets;
mod update;
pub(crate) mod write_app;
mod write_pod;
mod write_state;

use scheduler_core::Name;
use scheduler_core::spec::Spec;
use serde_json::Value;

pub(crate) use app::add_app;
pub(crate) use pod::add_pod;
pub use update::read_update;
pub use write_app::{app, health_check};
pub use write_pod::{pod, pod_instance, pod_status};
pub use write_state::{
    Embed, app_with_state, deployment, ip_addresses, queue_item, steps, steps_in, task, task_stats,
};

use crate::budget::ITEM_BYTES;
use crate::field::Field;
use crate::{Definitions, Finding, GroupKeys, Settings};

/// The answer to a pod where an app is expected.
pub const NO_PODS: &str = "is a pod: send it to /v2/pods";

/// Length from which an ID is refused without being quoted, and without reading what is in its group.
const MAX_ID_BYTES: usize = 1024;

/// Reads an app.
///
/// # Errors
///
/// Returns the mistakes.
pub fn read_app(value: &Value) -> Result<Definitions, Vec<Finding>> {
    Settings::default().read_app(value)
}

/// Reads a pod.
///
/// # Errors
///
/// Returns the mistakes.
pub fn read_pod(value: &Value) -> Result<Definitions, Vec<Finding>> {
    Settings::default().read_pod(value)
}

/// Reads a group with all that is in it. A relative ID is within the group `base`.
///
/// # Errors
///
/// Returns the mistakes.
pub fn read_group(value: &Value, base: &str) -> Result<Definitions, Vec<Finding>> {
    Settings::default().read_group(value, base)
}

impl Settings {
    /// Reads an app as [`read_app`] does, with these settings.
    ///
    /// # Errors
    ///
    /// Returns the mistakes.
    pub fn read_app(&self, value: &Value) -> Result<Definitions, Vec<Finding>> {
        self.collect(value, |root, found| add_app(root, "", found))
    }

    /// Reads a pod as [`read_pod`] does, with these settings.
    ///
    /// # Errors
    ///
    /// Returns the mistakes.
    pub fn read_pod(&self, value: &Value) -> Result<Definitions, Vec<Finding>> {
        self.collect(value, |root, found| add_pod(root, "", found))
    }

    /// Reads a group as [`read_group`] does, with these settings.
    ///
    /// # Errors
    ///
    /// Returns the mistakes.
    pub fn read_group(&self, value: &Value, base: &str) -> Result<Definitions, Vec<Finding>> {
        self.collect(value, |root, found| add_group(root, base, found))
    }
}

/// Writes an app or a pod from its model alone.
pub(crate) fn definition(spec: &Spec) -> Value {
    match spec.is_pod() {
        true => write_pod::definition(spec, 0),
        false => write_app::definition(spec, 0),
    }
}

/// Returns Marathon's ID for a name.
pub fn id(name: &Name) -> String {
    format!("/{name}")
}

/// Resolves an ID within the group `base`. The result has no slashes at its ends.
pub fn resolve(base: &str, id: &str) -> String {
    let base = if id.starts_with('/') { "" } else { base };
    let mut parts = Vec::new();
    for part in base.split('/').chain(id.split('/')) {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop(),
            part => parts.push(part),
        }
    }
    parts.join("/")
}

/// Refuses a resolved ID that is far too long. Each relative ID in its definition would repeat it.
fn within_limit(id: &Field<'_>, path: String) -> Option<String> {
    if path.len() > MAX_ID_BYTES {
        id.refuse("is too long for a name");
        return None;
    }
    Some(path)
}

pub(crate) fn add_group(group: &Field<'_>, base: &str, found: &mut Definitions) {
    let id = group.get("id");
    let path = within_limit(&id, resolve(base, &id.text().unwrap_or_default()));
    let Some(path) = path.filter(|_| group.spend(2 * ITEM_BYTES)) else {
        group.skip_all();
        return group.end_definition();
    };
    let dependencies = dependencies(group, &path);
    if path.is_empty() {
        group
            .get("dependencies")
            .forbid("the root group can't have dependencies");
    } else if let Some(name) = id.name_of(&path) {
        found.add_group(&id, name, dependencies);
    }
    let keys = GroupKeys {
        apps: group.has("apps"),
        groups: group.has("groups"),
        dependencies: group
            .has("dependencies")
            .then(|| group.get("dependencies").path),
    };
    found.group_keys.insert(path.clone(), keys);
    group.skip(&["version", "versionInfo"]);
    group.get("enforceRole").ignore(app::ONE_ROLE);
    for app in group.get("apps").definitions() {
        add_app(&app, &path, found);
    }
    for pod in group.get("pods").definitions() {
        add_pod(&pod, &path, found);
    }
    for inner in group.get("groups").definitions() {
        inner.get("id").required();
        add_group(&inner, &path, found);
    }
    group.end_definition();
}

/// Reads dependencies. Relative ones are within `group`: an app's group, or a group itself.
fn dependencies(owner: &Field<'_>, group: &str) -> Vec<Name> {
    let items = owner.get("dependencies").gives("dependencies").items();
    items
        .filter_map(|it| it.name_of(&resolve(group, &it.text()?)))
        .collect()
}

/// Removes the keys whose value is `null`, as Marathon leaves them out.
pub(crate) fn without_nulls(mut value: Value) -> Value {
    if let Some(object) = value.as_object_mut() {
        object.retain(|_, value| !value.is_null());
    }
    value
}
