//! The port numbers at which workloads reach the services that they use, through the proxy on their own agent.

use std::collections::{BTreeMap, BTreeSet};

use crate::Name;
use crate::proxy::PublishedPort;
use crate::request::AdoptedTask;
use crate::scheduler::parts::{Ports, Store};
use crate::spec::{SERVICE_PORTS, stable_hash};
use crate::state::{FormerPort, Workload};

/// Gives each TCP port of a used service a number: the one that it publishes, or else one that it keeps for as long as
/// the service is used.
pub(crate) fn assign(store: &mut Store, ports: &Ports, name: &Name) {
    let Some(service) = store.workloads.get(name) else {
        return;
    };
    let (mut numbers, mut former) = (BTreeMap::new(), BTreeMap::new());
    if !service.is_removed && store.users_of(name).next().is_some() {
        let was_published = |number: &u16| {
            let mut all = service.revisions.values();
            all.any(|it| {
                it.spec
                    .published()
                    .any(|it| it == PublishedPort::tcp(*number))
            })
        };
        for (_, key, port) in service.serving_spec().task.open_ports() {
            let kept = service.used_ports.get(&key).copied();
            let is_free =
                |it: &u16| ports.is_free(*it, store) && !numbers.values().any(|held| held == it);
            let number = (port.publish)
                .or_else(|| kept.filter(|it| !was_published(it)))
                .or_else(|| candidates(store, name).find(|it| is_free(it) && !was_published(it)));
            numbers.extend(number.map(|it| (key, it)));
        }
        former = former_ports(store, service, &numbers);
    }
    if (&numbers, &former) != (&service.used_ports, &service.former_ports)
        && let Some(service) = store.edit(name)
    {
        (service.used_ports, service.former_ports) = (numbers, former);
    }
}

/// Returns the numbers besides `current` that must stay open, because running tasks were given them.
fn former_ports(
    store: &Store,
    service: &Workload,
    current: &BTreeMap<String, u16>,
) -> BTreeMap<u16, FormerPort> {
    let mut former = service.former_ports.clone();
    for (key, number) in service.used_ports.clone() {
        if current.get(&key) != Some(&number) {
            let instances = store.instances_of(store.users_of(&service.name));
            let users = instances.iter().map(|(_, it)| it.task_id.clone()).collect();
            former.insert(number, FormerPort { key, users });
        }
    }
    former.retain(|number, port| {
        port.users.retain(|it| store.find_task(it).is_some());
        !port.users.is_empty() && !current.values().any(|it| it == number)
    });
    former
}

/// Iterates over the assignable numbers. The start depends on the framework, so that two schedulers on the same agents
/// rarely collide. A service that is removed and deployed again gets the number that its running users still have.
fn candidates(store: &Store, service: &Name) -> impl Iterator<Item = u16> + use<> {
    let framework = store.framework_id.as_ref().map_or("", |it| it.as_str());
    let skipped = stable_hash(&format!("{service} {framework}")) as usize % SERVICE_PORTS.len();
    SERVICE_PORTS.skip(skipped).chain(SERVICE_PORTS)
}

/// Keeps the numbers open that a lost state has given an adopted task.
pub(super) fn keep_open(store: &mut Store, ports: &Ports, task: &AdoptedTask) {
    for used in &task.used_ports {
        let is_free = ports
            .owner(PublishedPort::tcp(used.number))
            .is_none_or(|it| *it == used.service);
        if is_free && let Some(service) = store.edit(&used.service) {
            let (key, users) = (used.key.clone(), BTreeSet::new());
            let former = service.former_ports.entry(used.number);
            let former = former.or_insert(FormerPort { key, users });
            former.users.insert(task.id.clone());
        }
    }
}
