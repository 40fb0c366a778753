//! Published ports: their numbers, and the instances behind them.
//!
//! A port is published by its `publish` key, by a workload that `uses` its service, or as a service port if the
//! operator asks for that. `checks.rs` refuses bad requests, `proxies.rs` runs the proxies, and `kept.rs` leaves
//! them the addresses of unknown tasks.

mod checks;
mod kept;
mod proxies;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::{Scheduler, Turn};
use crate::Name;
use crate::placement::{Variables, variable_name};
use crate::proxy::{self, Kept, Reports, Routing};
use crate::request::UsedPort;
use crate::spec::{SERVICE_PORTS, Spec, variable_prefix};
use crate::state::{Agent, FormerPort, Workload, authority};

/// The indexes of published ports.
#[derive(Debug, Clone, Default)]
pub(super) struct Publishing {
    /// The services that each workload uses, in any version that runs or may be launched.
    used: BTreeMap<Name, BTreeSet<Name>>,
    /// The workloads that use each service.
    users: BTreeMap<Name, BTreeSet<Name>>,
    /// The service behind each published port.
    pub(super) owners: BTreeMap<u16, Name>,
    /// The published ports of each service.
    ports: BTreeMap<Name, Vec<u16>>,
    routing: Routing,
    /// Whether `routing` has changed since the latest [`Effect::Route`](super::Effect::Route).
    has_changed: bool,
    pub(super) reports: Reports,
}

impl Publishing {
    /// Creates the indexes of a leader, which can't know yet whether its state has all tasks.
    pub(super) fn new() -> Self {
        let mut publishing = Self::default();
        publishing.routing.kept = Some(Kept::default());
        publishing
    }
}

impl Scheduler {
    /// Updates the index of the services that a workload uses.
    pub(super) fn index_uses(&mut self, workload: &Workload) {
        let defined = [Some(&workload.current), workload.target()];
        let defined = defined.into_iter().flatten().map(|it| &it.spec);
        let running = workload.tasks().map(|it| workload.spec_of(it));
        let specs = defined.filter(|_| !workload.is_removed).chain(running);
        let used = BTreeSet::from_iter(specs.flat_map(Spec::uses).cloned());
        let (name, index) = (&workload.name, &mut self.publishing);
        let before = index.used.remove(name).unwrap_or_default();
        for service in used.symmetric_difference(&before) {
            let users = index.users.entry(service.clone()).or_default();
            match used.contains(service) {
                true => users.insert(name.clone()),
                false => users.remove(name),
            };
            if users.is_empty() {
                index.users.remove(service);
            }
            self.unplanned.insert(service.clone());
        }
        for service in used.iter().filter_map(|it| self.state.workloads.get(it)) {
            let mut holders = service.former_ports.values().flat_map(|it| &it.users);
            if holders.any(|it| !self.tasks.contains_key(it)) {
                self.unplanned.insert(service.name.clone());
            }
        }
        if !used.is_empty() {
            index.used.insert(name.clone(), used);
        }
    }

    /// Updates the index of what a workload uses, and the numbers for its own users.
    pub(super) fn prepare_ports(&mut self, name: &Name, turn: &mut Turn<'_, '_>) {
        if let Some(workload) = self.state.workloads.get(name).cloned() {
            self.index_uses(&workload);
            self.number_used_ports(&workload, turn);
        }
    }

    /// Returns the numbers of the services that a workload uses in any version.
    pub(super) fn ports_used_by(&self, name: &Name) -> Vec<u16> {
        let used = self.publishing.used.get(name).into_iter().flatten();
        self.used_ports(used).map(|it| it.number).collect()
    }

    /// Iterates over the numbers that new users of these services get.
    pub(super) fn used_ports<'a>(
        &'a self,
        services: impl Iterator<Item = &'a Name>,
    ) -> impl Iterator<Item = UsedPort> {
        let services = services.filter_map(|it| self.state.workload(it));
        services.flat_map(|service| {
            service.used_ports.iter().map(|(key, number)| UsedPort {
                service: service.name.clone(),
                key: key.clone(),
                number: *number,
            })
        })
    }

    /// Gives each TCP port of a used service a number: the one that it publishes, or else one that it keeps for as
    /// long as the service is used.
    fn number_used_ports(&mut self, service: &Workload, turn: &mut Turn<'_, '_>) {
        let (name, mut numbers, mut former) = (&service.name, BTreeMap::new(), BTreeMap::new());
        let users = self.publishing.users.get(name);
        if let Some(users) = users.filter(|_| !service.is_removed) {
            let was_published = |number: &u16| {
                let mut all = service.revisions.values();
                all.any(|it| it.spec.published().any(|it| it == *number))
            };
            for (_, key, port) in service.serving_spec().task.tcp_ports() {
                let kept = service.used_ports.get(&key).copied();
                let is_new = |it: &u16| !numbers.values().any(|held| held == it);
                let number = (port.publish)
                    .or_else(|| kept.filter(|it| !was_published(it)))
                    .or_else(|| self.random_port(is_new, turn));
                numbers.extend(number.map(|it| (key, it)));
            }
            former.clone_from(&service.former_ports);
            for (key, number) in service
                .used_ports
                .iter()
                .filter(|it| numbers.get(it.0) != Some(it.1))
            {
                let workloads = users.iter().filter_map(|it| self.state.workloads.get(it));
                let users = workloads
                    .flat_map(|it| it.tasks())
                    .map(|it| it.task_id.clone());
                former.insert(
                    *number,
                    FormerPort {
                        key: key.clone(),
                        users: users.collect(),
                    },
                );
            }
            former.retain(|number, port| {
                port.users.retain(|it| self.tasks.contains_key(it));
                !port.users.is_empty() && !numbers.values().any(|it| it == number)
            });
        }
        if numbers != service.used_ports {
            self.offers.revive();
        }
        if (&numbers, &former) != (&service.used_ports, &service.former_ports)
            && let Some(service) = self.edit_quietly(name)
        {
            (service.used_ports, service.former_ports) = (numbers, former);
        }
    }

    /// Returns a free number. It is random, so that two schedulers on the same agents rarely choose the same.
    fn random_port(&self, is_new: impl Fn(&u16) -> bool, turn: &mut Turn<'_, '_>) -> Option<u16> {
        let count = Duration::from_nanos(SERVICE_PORTS.len() as u64);
        let skipped = turn.env.up_to(count).as_nanos() as usize;
        let mut numbers = SERVICE_PORTS.skip(skipped).chain(SERVICE_PORTS);
        numbers.find(|it| is_new(it) && !self.is_port_in_use(*it))
    }

    /// Returns whether a number is a service port or a published one.
    pub(super) fn is_port_in_use(&self, number: u16) -> bool {
        self.service_ports.contains_key(&number) || self.publishing.owners.contains_key(&number)
    }

    /// Sets the addresses behind a service's ports.
    pub(super) fn set_routes(&mut self, name: &Name, routes: BTreeMap<u16, Arc<[String]>>) {
        let index = &mut self.publishing;
        let before = index.ports.remove(name).unwrap_or_default();
        for port in before.iter().filter(|it| !routes.contains_key(it)) {
            index.owners.remove(port);
            index.routing.lists.remove(port);
            // Another service may wait for the number.
            (index.has_changed, self.has_news) = (true, true);
        }
        for (port, list) in routes {
            index.owners.insert(port, name.clone());
            index.ports.entry(name.clone()).or_default().push(port);
            if index.routing.lists.get(&port) != Some(&list) {
                index.routing.lists.insert(port, list);
                index.has_changed = true;
            }
        }
    }

    /// Returns whether the proxy on an agent listens on all ports of the services that a definition uses.
    pub(super) fn serves_uses(&self, spec: &Spec, agent: &Agent) -> bool {
        let reports = &self.publishing.reports;
        spec.uses().all(|name| {
            let service = self.state.workload(name);
            service.is_some_and(|it| {
                let mut numbers = it.used_ports.values();
                numbers.len() > 0
                    && reports.host(agent, &spec.task.network).is_some()
                    && numbers.all(|port| reports.is_listening(agent, *port))
            })
        })
    }

    /// Returns the variables by which a task on `agent` finds the services that it uses, or the proxy its program.
    pub(super) fn proxy_variables(&self, name: &Name, spec: &Spec, agent: &Agent) -> Variables {
        let host = self.publishing.reports.host(agent, &spec.task.network);
        let (mut variables, host) = (Variables::new(), &host.unwrap_or_default());
        if self.state.workload(name).is_some_and(Workload::is_proxy) {
            let path = self.config.proxy.search_path.clone();
            variables.extend(path.map(|path| ("PATH".to_owned(), path)));
            variables.insert(proxy::IP_VARIABLE.to_owned(), host.to_owned());
        }
        for service in spec.uses().filter_map(|it| self.state.workload(it)) {
            let prefix = variable_prefix(&service.name);
            let mut set = |name: &str, value| variables.insert(format!("{prefix}_{name}"), value);
            set("HOST", host.to_owned());
            let ports = service.serving_spec().task.tcp_ports();
            let ports = ports.filter_map(|(_, key, _)| service.used_ports.get_key_value(&key));
            for (index, (key, number)) in ports.enumerate() {
                set(&format!("PORT_{}", variable_name(key)), number.to_string());
                if index == 0 {
                    set("PORT", number.to_string());
                    set("ADDRESS", authority(host, *number));
                }
            }
        }
        variables
    }
}
