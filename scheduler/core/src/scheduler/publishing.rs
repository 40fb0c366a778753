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
use crate::placement::{Variables, variable_name};
use crate::plan::{Plan, Progress, routes};
use crate::proxy::{self, Kept, Routing};
use crate::spec::{SERVICE_PORTS, Spec, variable_prefix};
use crate::state::{Agent, FormerPort, Obstacle, Stage, Workload, authority};
use crate::{Name, Timestamp};

/// The indexes of published ports.
#[derive(Debug, Clone, Default)]
pub(super) struct Publishing {
    /// The services that each workload uses, in any version that runs or may be launched.
    used: BTreeMap<Name, BTreeSet<Name>>,
    /// The workloads that use each service.
    users: BTreeMap<Name, BTreeSet<Name>>,
    /// The service behind each published port.
    owners: BTreeMap<u16, Name>,
    /// The published ports of each service.
    ports: BTreeMap<Name, Vec<u16>>,
    /// The services that want a number which another one has.
    rivals: BTreeSet<Name>,
    routing: Routing,
    /// Whether `routing` has changed since the latest [`Effect::Route`](super::Effect::Route).
    has_changed: bool,
    reports: proxies::Reports,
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

    /// Updates a workload's published ports, and holds back the parts of its plan that wait for others. Returns the
    /// reason if something is wrong or waits.
    pub(super) fn publish_ports(
        &mut self,
        workload: &Workload,
        plan: &mut Plan,
        turn: &mut Turn<'_, '_>,
    ) -> Option<Obstacle> {
        if workload.is_proxy() {
            self.list_proxies(workload);
            return None;
        }
        self.index_uses(workload);
        if workload.spec().job().is_some() {
            return self.hold_back_runs(workload, plan);
        }
        self.number_used_ports(workload, turn);
        let lost = self.route(&workload.name, turn.now);
        let ports = self.publishing.ports.get(&workload.name);
        let (ports, reports) = (ports.into_iter().flatten(), &self.publishing.reports);
        // Whoever waits for the deployment will connect next.
        if plan.progress == Progress::Done
            && workload.stage != Stage::Done
            && !ports.clone().all(|port| reports.is_known(*port))
        {
            plan.progress = Progress::Ongoing;
            return Some(Obstacle::Dependency(proxy::name()));
        }
        lost.or_else(|| ports.clone().find_map(|port| reports.failure(*port)))
            .or_else(|| ports.clone().find_map(|port| reports.fault(*port)))
    }

    /// Keeps a job from running while a service that it uses is deployed for the first time.
    fn hold_back_runs(&self, job: &Workload, plan: &mut Plan) -> Option<Obstacle> {
        let is_new = |it: &&Name| self.state.workload(it).is_some_and(is_first_deployment);
        let mut used = job.spec().uses().filter(|_| !plan.launch.is_empty());
        let service = used.find(is_new)?.clone();
        plan.launch.clear();
        Some(Obstacle::Dependency(service))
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
            let is_held = |it: &&Name| {
                let obstacle = self.state.workload(it).and_then(|it| it.obstacle.as_ref());
                matches!(obstacle, Some(Obstacle::Dependency(other)) if other == name)
            };
            if !is_first_deployment(service) {
                let jobs = users.iter().filter(is_held).filter(|it| {
                    (self.state.workload(it)).is_some_and(|it| it.spec().job().is_some())
                });
                self.unplanned.extend(jobs.cloned());
            }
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

    /// Lists the instances behind a service's ports. Returns a port that another service has.
    fn route(&mut self, service: &Name, now: Timestamp) -> Option<Obstacle> {
        let service = self.state.workloads.get(service)?;
        let wanted = routes(service, &self.config.proxy, now);
        let (name, index) = (&service.name, &mut self.publishing);
        let before = index.ports.remove(name).unwrap_or_default();
        for number in before.iter().filter(|it| !wanted.contains_key(it)) {
            index.owners.remove(number);
            index.routing.lists.remove(number);
            index.has_changed = true;
            self.unplanned.append(&mut index.rivals);
        }
        let mut lost = None;
        for (port, list) in wanted {
            let owner = index.owners.entry(port).or_insert_with(|| name.clone());
            if owner != name {
                let reason = format!("{owner} publishes it");
                lost = Some(Obstacle::PortTaken { port, reason });
                index.rivals.insert(name.clone());
                continue;
            }
            index.ports.entry(name.clone()).or_default().push(port);
            let list = Arc::from(list);
            index.has_changed |= index.routing.lists.insert(port, Arc::clone(&list)) != Some(list);
        }
        lost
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

fn is_first_deployment(service: &Workload) -> bool {
    service.stable.is_none() && service.deployment.is_some() && service.stage != Stage::Done
}
