//! The published ports: the service behind each, the address lists for the proxies, and the proxies' reports.
//!
//! A port is published by its `publish` key, by a workload that `uses` its service, or as a service port if the
//! operator asks for that.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use model::TaskId;

use super::Store;
use crate::proxy::{Kept, Protocol, PublishedPort, Report, Reports, Routing};
use crate::scheduler::{Changed, ClockStep};
use crate::state::{Goal, Instance, Phase, Restored, State, Workload};
use crate::{Name, Timestamp, proxy};

#[derive(Debug, Clone, Default)]
pub(crate) struct Ports {
    /// The service behind each published port. `routing` has a list for exactly these ports.
    owners: BTreeMap<PublishedPort, Name>,
    /// The published ports of each service.
    by_owner: BTreeMap<Name, Vec<PublishedPort>>,
    routing: Routing,
    /// Whether `routing` has changed since it was last sent to the proxies.
    is_unsent: bool,
    reports: Reports,
    changes: BTreeSet<Changed>,
}

impl Ports {
    /// Creates the ports of a new leader. Its state may lack tasks, so the proxies keep the addresses that they have.
    pub(crate) fn new() -> Self {
        let mut ports = Self::default();
        ports.routing.kept = Some(Kept::default());
        ports
    }

    pub(crate) fn owners(&self) -> &BTreeMap<PublishedPort, Name> {
        &self.owners
    }

    pub(crate) fn owner(&self, port: PublishedPort) -> Option<&Name> {
        self.owners.get(&port)
    }

    /// Returns whether a TCP number is neither a service port nor a published one.
    pub(crate) fn is_free(&self, number: u16, store: &Store) -> bool {
        let is_published = |is_loopback| {
            self.owners.contains_key(&PublishedPort {
                is_loopback,
                ..PublishedPort::tcp(number)
            })
        };
        !is_published(false) && !is_published(true) && !store.service_ports().contains_key(&number)
    }

    pub(crate) fn reports(&self) -> &Reports {
        &self.reports
    }

    /// Sets the addresses behind a service's ports.
    pub(crate) fn set_routes(
        &mut self,
        name: &Name,
        routes: BTreeMap<PublishedPort, Arc<[String]>>,
        internal: &BTreeSet<PublishedPort>,
    ) {
        let before = self.by_owner.remove(name).unwrap_or_default();
        // A UDP port leaves out the instances whose own number is published.
        let is_udp = |it: &&PublishedPort| it.protocol == Protocol::Udp;
        if !before
            .iter()
            .filter(is_udp)
            .eq(routes.keys().filter(is_udp))
        {
            let all = self.owners.keys().filter(is_udp).copied();
            self.changes.extend(all.map(Changed::Port));
        }
        for port in before.iter().filter(|it| !routes.contains_key(it)) {
            self.owners.remove(port);
            self.routing.lists.remove(port);
            self.routing.internal.remove(port);
            // Another service may wait for the number.
            self.changes.insert(Changed::Proxies);
            self.is_unsent = true;
        }
        for (port, list) in routes {
            self.owners.insert(port, name.clone());
            self.by_owner.entry(name.clone()).or_default().push(port);
            self.is_unsent |= if internal.contains(&port) {
                self.routing.internal.insert(port).is_none()
            } else {
                self.routing.internal.remove(&port).is_some()
            };
            if self.routing.lists.get(&port) != Some(&list) {
                self.routing.lists.insert(port, list);
                self.is_unsent = true;
            }
        }
    }

    /// Records the instances of the proxy. `missing` is a host that should have one, and doesn't.
    pub(crate) fn set_proxies(
        &mut self,
        proxy: &Workload,
        missing: Option<String>,
        store: &Store,
        now: Timestamp,
    ) {
        let running = || proxy.tasks().filter(|it| it.phase == Phase::Running);
        let is_starting = (proxy.tasks()).any(|it| it.is_starting() && it.goal == Goal::Run);
        let is_inherited = |task: &TaskId| store.is_unconfirmed(task);
        let has_new_health = self.reports.set_running(running(), is_inherited, now);
        if mem::replace(&mut self.reports.is_starting, is_starting) != is_starting || has_new_health
        {
            self.changes.insert(Changed::Proxies);
        }
        let address = |it: &Instance| Some((it.task_id.clone(), proxy.address_of(it, 0)?));
        let addresses = running().filter_map(address).collect();
        if self.routing.proxies != addresses || self.reports.missing != missing {
            (self.routing.proxies, self.reports.missing) = (addresses, missing);
            self.is_unsent = true;
            let all = self.owners.keys().copied();
            self.changes.extend(all.map(Changed::Port));
        }
    }

    /// Records a proxy's answer to the lists, or with `None` its silence.
    pub(crate) fn record_report(
        &mut self,
        proxy: &Instance,
        report: Option<Report>,
        now: Timestamp,
    ) {
        let all = self.owners.keys().copied();
        let changed = self.reports.record(proxy, report, all, now);
        self.changes.extend(changed.into_iter().map(Changed::Port));
        self.changes.insert(Changed::Proxies);
    }

    /// Lets the proxies keep the addresses of earlier leaders only for the ports that may have unknown tasks.
    /// The master must have reported all tasks.
    pub(crate) fn narrow_kept(&mut self, restored: Option<&Restored>) {
        let Some(kept) = &mut self.routing.kept else {
            return;
        };
        match restored {
            Some(restored) if restored.absent_hosts().next().is_some() => {}
            Some(restored) if !restored.tasks.is_empty() => {
                let is_known = |service| restored.tasks_of(service).next().is_none();
                let known = self.owners.iter().filter(|(_, service)| is_known(service));
                let ports = known.map(|(port, _)| *port).collect();
                self.is_unsent |= kept.except_ports != ports;
                kept.except_ports = ports;
            }
            _ => {
                self.routing.kept = None;
                self.is_unsent |= !self.routing.proxies.is_empty();
            }
        }
    }

    /// Tells the proxies not to keep an address from an earlier leader, since this one knows the task there.
    pub(crate) fn stop_keeping(&mut self, address: String) {
        if let Some(kept) = &mut self.routing.kept
            && kept.except_addresses.insert(address).is_none()
        {
            self.is_unsent |= !self.routing.proxies.is_empty();
        }
    }

    /// Returns what the proxies must be told, if it has changed.
    pub(crate) fn take_routing(&mut self, state: &State) -> Option<Routing> {
        mem::take(&mut self.is_unsent).then(|| Routing {
            key: state.secrets.get(&proxy::name()).map(|it| it.value.clone()),
            ..self.routing.clone()
        })
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        self.reports.recovered = step.apply(self.reports.recovered);
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}
