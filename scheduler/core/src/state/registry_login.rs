//! The secret with which agents pull a workload's image.

use imbl::OrdMap;

use super::Secret;
use crate::Name;
use crate::spec::Task;

/// The last part of the name of a group's login for registries. It has Docker's `config.json`.
pub const REGISTRY_LOGIN: &str = "registry-login";

/// Returns the secret that a task names, or else the login of the nearest group above its workload.
pub(crate) fn registry_login<'a>(
    secrets: &'a OrdMap<Name, Secret>,
    workload: &Name,
    task: &'a Task,
) -> Option<&'a Name> {
    let own = task.container.as_ref()?.pull_config.as_ref();
    let of_group = |group: Name| {
        let name: Name = format!("{group}/{REGISTRY_LOGIN}").parse().ok()?;
        Some(secrets.get_key_value(&name)?.0)
    };
    own.or_else(|| workload.groups().filter_map(of_group).last())
}
