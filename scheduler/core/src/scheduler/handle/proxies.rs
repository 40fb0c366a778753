//! Runs a proxy on each agent while any port is published. The proxy is a service that the scheduler defines itself.

use std::collections::BTreeSet;
use std::time::Duration;

use super::definitions;
use crate::placement::Room;
use crate::proxy::ProxyConfig;
use crate::scheduler::Turn;
use crate::scheduler::admission::Edits;
use crate::scheduler::parts::{Agents, LaunchQueue, Ports, Session, Settings, Store};
use crate::spec::Spec;
use crate::state::{Phase, Revision, Secret, Workload};
use crate::{Timestamp, proxy};

/// Creates, changes or removes the proxy's service, as the published ports and the settings require.
pub(crate) fn update_service(
    store: &mut Store,
    settings: &Settings,
    ports: &Ports,
    turn: &mut Turn<'_, '_>,
) {
    let name = proxy::name();
    if ports.owners().is_empty() {
        // After a restore, tasks that are not adopted yet may still publish ports.
        let has_unknown_tasks = store.restored.iter().any(|it| !it.tasks.is_empty());
        if service(store).is_some() && !has_unknown_tasks {
            store.secrets_mut().remove(&name);
            apply(store, None, turn);
        }
    } else if !is_up_to_date(store, settings, ports) && !is_name_taken(store) {
        // The secret is the key that signs the address lists.
        store.secrets_mut().entry(name).or_insert_with(|| {
            let key = format!("{}{}", turn.env.uuid().simple(), turn.env.uuid().simple());
            let (value, changed) = (key.into_bytes().into(), turn.now);
            Secret { value, changed }
        });
        apply(store, Some(definition(store, settings, ports)), turn);
    }
}

fn service(store: &Store) -> Option<&Workload> {
    store.workload(&proxy::name()).filter(|it| it.is_proxy())
}

/// Returns whether the proxy's service exists, with its key and the present settings.
fn is_up_to_date(store: &Store, settings: &Settings, ports: &Ports) -> bool {
    let config = &settings.config().proxy;
    let task = service(store).map(|it| &it.spec().task);
    let present = task.map(|it| (it.resources.cpus, it.user.as_deref()));
    present == Some((config.cpus, user(store, config, ports)))
        && task.is_some_and(|task| task.env.contains_key(proxy::IPV6_VARIABLE) == config.has_ipv6)
        && store.secrets.contains_key(&proxy::name())
}

/// Gives the proxy's service a new definition, or removes it.
fn apply(store: &mut Store, spec: Option<Spec>, turn: &mut Turn<'_, '_>) {
    let version = turn.now.max(store.version + Duration::from_millis(1));
    let next = spec.map(|spec| Revision::new(version, version, spec));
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

/// Returns the user that the proxy should have. Once set, the user stays, because a change restarts the proxy.
fn user<'a>(store: &Store, config: &'a ProxyConfig, ports: &Ports) -> Option<&'a str> {
    let user = config.user.as_deref()?;
    let has_user = service(store).is_some_and(|it| it.spec().task.user.is_some());
    let lowest = ports.owners().keys().next();
    let has_low_port = lowest.is_some_and(|it| proxy::SYSTEM_PORTS.contains(&it.number));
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
pub(crate) fn record_running(store: &Store, agents: &Agents, ports: &mut Ports, now: Timestamp) {
    let workload = store.workloads.get(&proxy::name());
    if let Some(proxy) = workload.filter(|it| it.is_proxy()) {
        let running = proxy.tasks().filter(|it| it.phase == Phase::Running);
        let served: BTreeSet<_> = running.map(|it| &it.agent.host).collect();
        // A first start is no fault: a proxy is missing only if it finds no room or has crashed.
        let cannot_start = !proxy.is_removed && (proxy.waiting.is_some() || proxy.delay.is_some());
        let mut hosts = agents.all_usable().map(|it| &it.agent.host);
        let missing = hosts.find(|it| cannot_start && !served.contains(it));
        ports.set_proxies(proxy, missing.cloned(), store, now);
    }
}

/// Lets the proxies drop the addresses of earlier leaders, once the master has reported the tasks of all agents.
pub(crate) fn narrow_inherited_routes(
    store: &Store,
    session: &Session,
    ports: &mut Ports,
    now: Timestamp,
) {
    let has_all_agents = session.last_reports_due().is_some_and(|it| it <= now);
    if has_all_agents && session.has_all_reports(now) {
        ports.narrow_kept(store.restored.as_deref());
    }
}

/// Sets aside the resources of a crashed proxy in its agent's offer until its backoff ends. Otherwise another task might
/// take them for good.
pub(crate) fn reserve_during_backoff(
    store: &Store,
    queue: &LaunchQueue,
    rooms: &mut [Room],
    turn: &mut Turn<'_, '_>,
) {
    let is_delayed = |it: &&Workload| it.waiting.is_some() && !queue.contains(&it.name);
    let Some(proxy) = service(store).filter(is_delayed) else {
        return;
    };
    let served: BTreeSet<_> = proxy.tasks().map(|it| &it.agent.id).collect();
    for room in rooms.iter_mut().filter(|it| !served.contains(&it.agent.id)) {
        // An offer that is too small has nothing to keep.
        room.set_aside(proxy.spec(), turn.env);
    }
}
