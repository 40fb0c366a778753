//! The published ports of a service, and the instances behind them and behind its names in a private network.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::TaskId;

use super::Situation;
use super::backends::{Backends, NetworkFacts};
use crate::proxy::{Knowledge, Protocol, ProxyConfig, PublishedPort, Reports, split_address};
use crate::spec::Spec;
use crate::state::{Goal, Instance, Obstacle, Phase, PortFault, Workload};
use crate::{Name, Timestamp, proxy};

/// The facts about published ports that a plan depends on.
#[derive(Debug, PartialEq)]
pub(crate) struct PortFacts<'a> {
    pub(crate) config: &'a ProxyConfig,
    pub(crate) proxies: &'a Reports,
    /// The service behind each published port.
    pub(crate) owners: &'a BTreeMap<PublishedPort, Name>,
    /// The ports of the services that the workload uses.
    pub(crate) used: Vec<u16>,
}

/// The routes of a service while its plan is made.
pub(super) struct Routes<'a> {
    service: &'a Workload,
    all: BTreeMap<PublishedPort, Route<'a>>,
    proxies: &'a Reports,
    /// For each of its private networks.
    backends: BTreeMap<Name, Backends<'a>>,
    /// Those of `all` that are open only because other workloads use the service.
    pub(super) internal: BTreeSet<PublishedPort>,
    /// A number that it wants, and that another service has.
    pub(super) contested: Option<PortFault>,
    /// A port that leaves out an instance, because its datagrams could return to a proxy.
    circle: Option<PortFault>,
}

/// The instances behind one port.
struct Route<'a> {
    key: String,
    addresses: Arc<[String]>,
    /// The addresses of those that the plan does not stop.
    staying: BTreeSet<String>,
    known: OnceCell<Vec<Knowledge<'a>>>,
}

impl<'a> Routes<'a> {
    pub(super) fn new(service: &'a Workload, situation: &Situation<'a>) -> Self {
        let ports = &situation.ports;
        let in_network = |group: Name| {
            let receivers = choose_receivers(service, service.tasks().collect(), situation);
            let facts = situation.networks.get(&group).cloned();
            let backends = Backends::new(service, &group, &receivers, facts);
            (group, backends)
        };
        let backends = service.networks().into_iter().map(in_network).collect();
        let mut routes = Self {
            service,
            all: BTreeMap::new(),
            proxies: ports.proxies,
            backends,
            internal: BTreeSet::new(),
            contested: None,
            circle: None,
        };
        let (of_cluster, of_machines) = (OnceCell::new(), OnceCell::new());
        let numbers = numbers(service, ports.config);
        let is_published =
            |it: &PublishedPort| numbers.contains_key(it) || ports.owners.contains_key(it);
        for (&port, key) in &numbers {
            if let Some(owner) = ports.owners.get(&port).filter(|it| **it != service.name) {
                let reason = format!("{owner} publishes it");
                routes.contested = Some(PortFault::Taken { port, reason });
                continue;
            }
            let receivers = if port.is_local() {
                of_machines.get_or_init(|| choose_on_each_machine(service, situation))
            } else {
                of_cluster
                    .get_or_init(|| choose_receivers(service, service.tasks().collect(), situation))
            };
            let mut addresses = Vec::new();
            for instance in receivers {
                let Some(address) = address(service, instance, port, key) else {
                    continue;
                };
                // Two such ports could pass a datagram to each other for ever.
                if let Some(next) = udp_port_of_agent(instance, port, &address).filter(is_published)
                {
                    let reason = format!(
                        "its instance on {} has the port {next}, which is published, too: choose another 'publish' or 'host'",
                        instance.agent.host
                    );
                    routes.circle = Some(PortFault::Taken { port, reason });
                } else {
                    addresses.push(address);
                }
            }
            let addresses: Arc<[String]> = addresses.into();
            let route = Route {
                key: key.clone(),
                staying: addresses.iter().cloned().collect(),
                addresses,
                known: OnceCell::new(),
            };
            routes.all.insert(port, route);
        }
        if !service.used_ports.is_empty() || !service.former_ports.is_empty() {
            routes.internal = routes.all.keys().copied().collect();
            let specs = service.publishing_specs();
            for (port, _) in specs.flat_map(|spec| ports.config.numbers(spec)) {
                routes.internal.remove(&port);
            }
        }
        routes
    }

    /// Records that the plan stops an instance. Fails, and records nothing, if it is the last address that some
    /// proxy or router knows, which may still learn another one.
    pub(super) fn release(&mut self, instance: &Instance) -> Result<(), Obstacle> {
        if let Some(obstacle) = self.backends.values().find_map(|it| it.holds(instance)) {
            return Err(obstacle);
        }
        let own = |port: &PublishedPort, route: &Route<'_>| {
            address(self.service, instance, *port, &route.key)
        };
        for (port, route) in &self.all {
            let Some(own) = &own(port, route) else {
                continue;
            };
            // On loopback, only an instance on the same machine can take its place.
            let is_other = |it: &String| {
                it != own
                    && route.staying.contains(it)
                    && split_address(it).1 == split_address(own).1
            };
            let has_others = route.staying.iter().any(is_other);
            let needs_it = |proxy: &Knowledge<'_>| {
                proxy.addresses.is_none_or(|known| {
                    (has_others || proxy.is_silent)
                        && !known.iter().any(is_other)
                        && known.contains(own)
                })
            };
            let is_needed = if let Some(machine) = split_address(own).1 {
                let known = self.proxies.knowledge_on(machine, *port);
                known.iter().any(needs_it)
            } else {
                let known = route.known.get_or_init(|| self.proxies.knowledge(*port));
                known.iter().any(needs_it)
            };
            if is_needed {
                return Err(Obstacle::Dependency(proxy::name()));
            }
        }
        for (port, route) in &mut self.all {
            if let Some(own) = own(port, route) {
                route.staying.remove(&own);
            }
        }
        for backends in self.backends.values_mut() {
            backends.release(instance);
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty() && self.backends.is_empty()
    }

    /// Returns the last time at which a silent proxy or router may have held up a stop.
    pub(super) fn recovered(&self) -> Option<Timestamp> {
        let of_proxies = (!self.all.is_empty()).then_some(self.proxies.recovered);
        of_proxies.max(self.networks().map(|it| it.recovered).max())
    }

    fn networks(&self) -> impl Iterator<Item = &NetworkFacts<'a>> {
        self.backends.values().filter_map(Backends::facts)
    }

    /// Returns what has yet to learn of the instances, so that each port and name leads to one.
    pub(super) fn unserved(&self) -> Option<Obstacle> {
        let at_proxies = (!self.are_served()).then(|| Obstacle::Dependency(proxy::name()));
        at_proxies.or_else(|| self.backends.values().find_map(Backends::unserved))
    }

    /// Returns whether each port leads to an instance on all agents whose proxies answer.
    fn are_served(&self) -> bool {
        self.all.iter().all(|(port, Route { staying, .. })| {
            self.proxies.is_served(*port, |known| {
                staying.is_empty() || known.iter().any(|it| staying.contains(it))
            })
        })
    }

    /// Returns the first reason why requests to the service, or its own requests to the `used` ports, may fail.
    pub(super) fn fault(&self, used: &[u16]) -> Option<PortFault> {
        if let Some(fault) = self.networks().find_map(|it| it.fault) {
            return Some(PortFault::Network(fault.clone()));
        }
        let own = || {
            let mut all = self.all.iter();
            all.find_map(|(port, route)| self.proxies.fault(*port, &route.addresses))
        };
        let of_used = |number: &u16| {
            let port = PublishedPort::tcp(*number);
            let mut running = self.service.tasks().filter(|it| it.phase == Phase::Running);
            running.find_map(|it| self.proxies.fault_on(&it.agent, port))
        };
        let found = self.contested.as_ref().or(self.circle.as_ref()).cloned();
        found.or_else(own).or_else(|| used.iter().find_map(of_used))
    }

    pub(super) fn take_backends(&mut self) -> BTreeMap<Name, BTreeSet<TaskId>> {
        let all = self.backends.iter_mut();
        all.map(|(group, it)| (group.clone(), it.take_tasks()))
            .collect()
    }

    pub(super) fn into_lists(self) -> BTreeMap<PublishedPort, Arc<[String]>> {
        let list = |(port, route): (_, Route<'_>)| (port, route.addresses);
        self.all.into_iter().map(list).collect()
    }
}

/// Returns the ports that a service publishes, each with its key.
fn numbers(service: &Workload, config: &ProxyConfig) -> BTreeMap<PublishedPort, String> {
    if service.is_proxy() || service.spec().job().is_some() {
        return BTreeMap::new();
    }
    let former = (service.former_ports.iter()).map(|(number, it)| (*number, it.key.clone()));
    let used = (service.used_ports.iter()).map(|(key, number)| (*number, key.clone()));
    let own = service.publishing_specs().flat_map(|it| config.numbers(it));
    let given = former.chain(used);
    let given = given.map(|(number, key)| (PublishedPort::tcp(number), key));
    given.chain(own).collect()
}

/// Returns the port of an instance's agent to which `address` leads, if `port` is one for UDP.
fn udp_port_of_agent(
    instance: &Instance,
    port: PublishedPort,
    address: &str,
) -> Option<PublishedPort> {
    let (host, number) = address.rsplit_once(':')?;
    let is_of_agent = host.trim_matches(['[', ']']) == instance.agent.address();
    let number = number.parse().ok()?;
    (is_of_agent && port.protocol == Protocol::Udp).then_some(PublishedPort { number, ..port })
}

/// Chooses the receivers of a loopback port. An available instance on another machine is of no use there.
fn choose_on_each_machine<'a>(
    service: &'a Workload,
    situation: &Situation<'_>,
) -> Vec<&'a Instance> {
    let mut machines = BTreeMap::<_, Vec<_>>::new();
    for instance in service.tasks() {
        machines
            .entry(instance.agent.address())
            .or_default()
            .push(instance);
    }
    let choose = |own| choose_receivers(service, own, situation);
    machines.into_values().flat_map(choose).collect()
}

/// Returns the available ones of some instances. Without any, returns those that may run, and prefers those that have worked,
/// as an adopted one has.
fn choose_receivers<'a>(
    service: &Workload,
    mut instances: Vec<&'a Instance>,
    situation: &Situation<'_>,
) -> Vec<&'a Instance> {
    let may_run = |it: &&Instance| {
        it.goal == Goal::Run
            && it.started.is_some()
            && matches!(it.phase, Phase::Running | Phase::Unreachable)
    };
    // The unconfirmed instances of a restored state may have ended long ago, so they must not displace adopted ones.
    let keeps_requests = |it: &Instance| {
        !situation.unconfirmed.is_empty()
            && it.was_adopted()
            && it.phase == Phase::Running
            && it.is_healthy() != Some(false)
    };
    let rank = |it: &Instance| {
        (
            service.is_available(it, situation.now),
            service.proven_at(it).is_some() || it.was_adopted(),
        )
    };
    instances.retain(may_run);
    let best = instances.iter().copied().map(rank).max();
    instances.retain(|it| Some(rank(it)) == best || keeps_requests(it));
    instances
}

/// Returns the address of the port that an instance's own version publishes as `port`, or else of the one with
/// this key. A port that was renamed is found by its place.
fn address(
    service: &Workload,
    instance: &Instance,
    port: PublishedPort,
    key: &str,
) -> Option<String> {
    let find = |spec: &Spec| {
        let mut ports = spec.task.keyed_ports();
        Some(ports.find(|it| it.1 == key && it.2.has(port.protocol))?.0)
    };
    let own = service.spec_of(instance);
    let renamed = |other: &Spec| {
        let index = find(other)?;
        let name = &own.task.ports.get(index)?.name;
        (other.task.ports.iter().all(|it| it.name != *name)).then_some(index)
    };
    let mut versions = service.revisions.values().rev();
    let index = (own
        .task
        .ports
        .iter()
        .position(|it| it.published().any(|it| it == port)))
    .or_else(|| find(own))
    .or_else(|| versions.find_map(|it| renamed(&it.spec)));
    if port.is_local() {
        service.loopback_address_of(instance, index?)
    } else {
        service.address_of(instance, index?)
    }
}
