//! Stores and removes secrets.

use crate::request::Refusal;
use crate::scheduler::admission::{invalid, protect_proxy};
use crate::scheduler::parts::{Settings, Store};
use crate::state::{Secret, SecretValue, Workload};
use crate::{Name, Timestamp};

/// Maximum size of a secret, and of the arguments or the variables of a run. Linux limits a variable to 128 kB.
const MAX_VALUE_BYTES: usize = 64 << 10;

/// Maximum number of secrets.
const MAX_SECRETS: usize = 10_000;

pub(crate) fn put(
    store: &mut Store,
    settings: &Settings,
    name: Name,
    value: SecretValue,
    changed: Timestamp,
) -> Result<(), Refusal> {
    protect_proxy(store, &name)?;
    if let Some(reason) = &settings.config().refuse_secrets {
        return Err(Refusal::Limit(reason.clone()));
    }
    check_size(&name, "value", value.0.len())?;
    if store.secrets.len() >= MAX_SECRETS && !store.secrets.contains_key(&name) {
        let message = format!("a scheduler holds at most {MAX_SECRETS} secrets");
        return Err(Refusal::Limit(message));
    }
    store.secrets_mut().insert(name, Secret { value, changed });
    Ok(())
}

pub(crate) fn remove(store: &mut Store, secret: Name) -> Result<(), Refusal> {
    if let Some(user) = store.workloads.values().find(|it| needs(it, &secret)) {
        let user = user.name.clone();
        return Err(Refusal::SecretInUse { secret, user });
    }
    let removed = store.secrets_mut().remove(&secret);
    removed.map(drop).ok_or(Refusal::UnknownSecret(secret))
}

/// Returns whether a workload may still launch a task with a secret. A deployment may return to any earlier version.
fn needs(workload: &Workload, secret: &Name) -> bool {
    let wanted = [workload.current.version, workload.serving().version];
    let mut secrets = (workload.revisions.values())
        .filter(|it| workload.deployment.is_some() || wanted.contains(&it.version))
        .flat_map(|it| it.spec.task.secrets());
    !workload.is_removed && secrets.any(|it| it == secret)
}

/// Refuses a value that is too large for a task's environment.
pub(super) fn check_size(name: &Name, key: &str, bytes: usize) -> Result<(), Refusal> {
    if bytes > MAX_VALUE_BYTES {
        let message = format!("must be at most {MAX_VALUE_BYTES} bytes");
        return Err(invalid(name, key, message));
    }
    Ok(())
}
