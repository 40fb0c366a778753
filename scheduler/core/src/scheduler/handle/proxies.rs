//! Runs a proxy on each agent while any port is published. The proxy is a service that the scheduler defines itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::definitions;
use crate::placement::Room;
use crate::proxy::ProxyConfig;
use crate::scheduler::Turn;
use crate::scheduler::admission::Edits;
use crate::scheduler::parts::{Agents, LaunchQueue, Ports, Settings, Store};
use crate::spec::Spec;
use crate::state::{Phase, Revision, Secret, Workload};
use crate::{Timestamp, proxy};

/// Defines the proxy for the first published port and after a change of its settings, and removes it after the last port.
pub(crate) fn define_if_needed(
    store: &mut Store,
    settings: &Settings,
    ports: &Ports,
    turn: &mut Turn<'_, '_>,
) {
    let (name, config) = (proxy::name(), &settings.config().proxy);
    let version = turn.now.max(store.version + Duration::from_millis(1));
    let present = store.workload(&name).filter(|it| it.is_proxy());
    let next = if ports.owners().is_empty() {
        // Unknown tasks may have ports.
        if present.is_none() || store.restored.iter().any(|it| !it.tasks.is_empty()) {
            return;
        }
        store.secrets_mut().remove(&name);
        None
    } else {
        let is_current = present.map(|it| &it.spec().task).is_some_and(|task| {
            task.resources.cpus == config.cpus && task.user.as_deref() == user(store, config, ports)
        });
        let has_key = store.secrets.contains_key(&name);
        if (is_current && has_key) || is_name_taken(store) {
            return;
        }
        if !has_key {
            let key = format!("{}{}", turn.env.uuid().simple(), turn.env.uuid().simple());
            let (value, changed) = (key.into_bytes().into(), turn.now);
            store.secrets_mut().insert(name, Secret { value, changed });
        }
        let spec = definition(store, settings, ports);
        Some(Revision::new(version, version, spec))
    };
    let edits = Edits {
        version,
        workloads: [(proxy::name(), next)].into(),
        ..Edits::default()
    };
    definitions::apply(store, edits, turn);
}

/// Returns the definition that the proxy should have now.
pub(crate) fn definition(store: &Store, settings: &Settings, ports: &Ports) -> Spec {
    let config = &settings.config().proxy;
    proxy::spec(config, user(store, config, ports), store)
}

/// Returns the user that the proxy should have. It keeps one that it has needed, since a change cuts connections.
fn user<'a>(store: &Store, config: &'a ProxyConfig, ports: &Ports) -> Option<&'a str> {
    let user = config.user.as_deref()?;
    let present = store.workload(&proxy::name());
    let has_user = present.is_some_and(|it| it.spec().task.user.is_some());
    let has_low_port = ports.owners().range(proxy::SYSTEM_PORTS).next().is_some();
    (!config.is_user_on_demand || has_user || has_low_port).then_some(user)
}

/// Returns whether a user's workload or secret has the proxy's name.
pub(crate) fn is_name_taken(store: &Store) -> bool {
    match store.workloads.get(&proxy::name()) {
        Some(workload) => !workload.is_proxy(),
        None => store.secrets.contains_key(&proxy::name()),
    }
}

/// Tells `ports` which proxies run, and names a host that lacks one.
pub(crate) fn list(store: &Store, agents: &Agents, ports: &mut Ports, now: Timestamp) {
    let workload = store.workloads.get(&proxy::name());
    if let Some(proxy) = workload.filter(|it| it.is_proxy()) {
        let running = proxy.tasks().filter(|it| it.phase == Phase::Running);
        let served: BTreeSet<_> = running.map(|it| &it.agent.host).collect();
        // A first start is no fault: a proxy is missing only if it finds no room or has crashed.
        let is_short = proxy.waiting.is_some() || proxy.delay.is_some();
        let mut hosts = agents.all_usable().map(|it| &it.agent.host);
        let missing = hosts.find(|it| is_short && !served.contains(it));
        ports.set_proxies(proxy, missing.cloned(), store, now);
    }
}

/// Takes the resources of a missing proxy out of its agent's offer while it waits for its next start. Otherwise
/// another task might take them for good.
pub(crate) fn keep_room(
    store: &Store,
    queue: &LaunchQueue,
    rooms: &mut [Room],
    turn: &mut Turn<'_, '_>,
) {
    let is_delayed =
        |it: &&Workload| it.is_proxy() && it.waiting.is_some() && !queue.contains(&it.name);
    let Some(proxy) = store.workload(&proxy::name()).filter(is_delayed) else {
        return;
    };
    let served = BTreeSet::from_iter(proxy.tasks().map(|it| &it.agent.id));
    for room in rooms.iter_mut().filter(|it| !served.contains(&it.agent.id)) {
        // An offer that is too small has nothing to keep.
        let _ = room.take(&proxy.spec().task, &BTreeMap::new(), turn.env);
    }
}
