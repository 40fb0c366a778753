//! Runs a proxy on each agent while any port is published, and keeps their reports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use imbl::OrdMap;
use model::TaskId;

use crate::placement::Room;
use crate::proxy::{self, Report};
use crate::scheduler::deploy::Edits;
use crate::scheduler::{Effect, Scheduler, Turn};
use crate::spec::Network;
use crate::state::{Agent, Obstacle, Phase, Revision, Secret, Workload};

/// The proxies that run, by the addresses of their machines. Of several agents on one machine, only one proxy can
/// listen on a port, and it serves the tasks of all.
#[derive(Debug, Clone, Default)]
pub(super) struct Reports(BTreeMap<String, Machine>);

#[derive(Debug, Clone, Default)]
struct Machine {
    host: String,
    /// The latest report of each proxy. `None` while it doesn't answer.
    proxies: BTreeMap<TaskId, Option<Report>>,
    /// Those that should have answered by now.
    silent: BTreeSet<TaskId>,
}

impl Machine {
    fn answers(&self, port: u16) -> impl Iterator<Item = Option<&Option<String>>> {
        self.proxies
            .values()
            .map(move |it| it.as_ref()?.ports.get(&port))
    }
}

impl Reports {
    /// Returns the address at which a task in `network` reaches the proxy on its agent, if it can.
    pub(super) fn host(&self, agent: &Agent, network: &Network) -> Option<String> {
        let is_loopback = (agent.address().parse()).is_ok_and(|it: IpAddr| it.is_loopback());
        if !is_loopback || *network == Network::Host {
            return Some(agent.address().to_owned());
        }
        let mut reports = self.0.get(agent.address())?.proxies.values().flatten();
        Some(reports.find_map(|it| it.bridge)?.to_string())
    }

    pub(super) fn is_listening(&self, agent: &Agent, port: u16) -> bool {
        let machine = self.0.get(agent.address());
        machine.is_some_and(|it| it.answers(port).any(|it| it == Some(&None)))
    }

    /// Returns whether a proxy has tried to listen on a port, and so have all others that answer.
    pub(super) fn is_known(&self, port: u16) -> bool {
        let all = self.0.values().flat_map(|it| it.proxies.values());
        let mut reports = all.flatten().peekable();
        reports.peek().is_some() && reports.all(|it| it.ports.contains_key(&port))
    }

    /// Returns the first machine on which all proxies have failed to listen on a port.
    pub(super) fn failure(&self, port: u16) -> Option<Obstacle> {
        self.0.values().find_map(|machine| {
            let reasons = machine.answers(port).map(|it| it?.as_ref());
            let reason = *reasons.collect::<Option<Vec<_>>>()?.first()?;
            let reason = format!("on {}, {reason}", machine.host);
            Some(Obstacle::PortTaken { port, reason })
        })
    }

    /// Returns the first machine on which requests to a port may fail for the state of its proxy.
    pub(super) fn fault(&self, port: u16) -> Option<Obstacle> {
        self.0.values().find_map(|machine| {
            if !machine.silent.is_empty() {
                return Some(Obstacle::ProxySilent(machine.host.clone()));
            }
            let mut reports = machine.proxies.values().flatten();
            let is_full = reports.any(|it| it.full.contains(&port));
            is_full.then(|| Obstacle::ProxyFull(machine.host.clone()))
        })
    }
}

impl Scheduler {
    /// Defines the proxy for the first published port, removes it after the last, and tells it of changes.
    pub(in crate::scheduler) fn keep_proxies(&mut self, turn: &mut Turn<'_, '_>) {
        self.review_kept(turn.now);
        let name = proxy::name();
        let present = self.state.workload(&name).filter(|it| it.is_proxy());
        let cpus = present.map(|it| it.spec().task.resources.cpus);
        let is_needed = !self.publishing.owners.is_empty();
        let has_key = self.state.secrets.contains_key(&name);
        let is_outdated = match is_needed {
            true => {
                !(cpus == Some(self.config.proxy.cpus) && has_key || self.is_proxy_name_taken())
            }
            // Unknown tasks may have ports.
            false => {
                present.is_some()
                    && self
                        .state
                        .restored
                        .as_ref()
                        .is_none_or(|it| it.tasks.is_empty())
            }
        };
        if is_outdated {
            self.define_proxy(is_needed, turn);
            self.plan_all(turn);
        }
        if std::mem::take(&mut self.publishing.has_changed) {
            let mut routing = self.publishing.routing.clone();
            routing.key = self.state.secrets.get(&name).map(|it| it.value.clone());
            turn.effects.push(Effect::Route(routing));
        }
    }

    /// Takes the resources of a missing proxy out of its agent's offer while it waits for its next start. Otherwise
    /// another task might take them for good.
    pub(in crate::scheduler) fn keep_room_for_proxies(
        &self,
        rooms: &mut [Room],
        turn: &mut Turn<'_, '_>,
    ) {
        let is_delayed = |it: &&Workload| {
            it.is_proxy() && it.waiting.is_some() && !self.demands.contains_key(&it.name)
        };
        let Some(proxy) = self.state.workload(&proxy::name()).filter(is_delayed) else {
            return;
        };
        let served = BTreeSet::from_iter(proxy.tasks().map(|it| &it.agent.id));
        for room in rooms.iter_mut().filter(|it| !served.contains(&it.agent.id)) {
            // An offer that is too small has nothing to keep.
            let _ = room.take(&proxy.spec().task, &BTreeMap::new(), turn.env);
        }
    }

    /// Returns whether a user's workload or secret has the proxy's name.
    pub(super) fn is_proxy_name_taken(&self) -> bool {
        match self.state.workloads.get(&proxy::name()) {
            Some(workload) => !workload.is_proxy(),
            None => self.state.secrets.contains_key(&proxy::name()),
        }
    }

    fn define_proxy(&mut self, is_needed: bool, turn: &mut Turn<'_, '_>) {
        let version = turn.now.max(self.state.version + Duration::from_millis(1));
        if !is_needed {
            self.state.secrets.remove(&proxy::name());
        } else if !self.state.secrets.contains_key(&proxy::name()) {
            let key = format!("{}{}", turn.env.uuid().simple(), turn.env.uuid().simple());
            let (value, changed) = (key.into_bytes().into(), turn.now);
            (self.state.secrets).insert(proxy::name(), Secret { value, changed });
        }
        let next = is_needed.then(|| Revision {
            version,
            config: version,
            spec: proxy::spec(&self.config.proxy),
            author: None,
        });
        let edits = Edits {
            version,
            workloads: [(proxy::name(), next)].into(),
            ..Edits::default()
        };
        self.apply(edits, turn);
    }

    /// Updates the list of the proxies that run.
    pub(super) fn list_proxies(&mut self, workload: &Workload) {
        let (index, mut proxies) = (&mut self.publishing, OrdMap::new());
        let mut before = std::mem::take(&mut index.reports.0);
        for instance in workload.tasks().filter(|it| it.phase == Phase::Running) {
            let (task, agent) = (&instance.task_id, &instance.agent);
            proxies.extend((workload.address_of(instance, 0)).map(|it| (task.clone(), it)));
            let known = before.entry(agent.address().to_owned()).or_default();
            let machine = index.reports.0.entry(agent.address().to_owned());
            let machine = machine.or_default();
            machine.host.clone_from(&agent.host);
            machine
                .proxies
                .insert(task.clone(), known.proxies.remove(task).flatten());
            machine.silent.extend(known.silent.take(task));
        }
        if proxies != index.routing.proxies {
            index.routing.proxies = proxies;
            index.has_changed = true;
            self.unplanned.extend(index.ports.keys().cloned());
        }
    }

    pub(in crate::scheduler) fn proxy_reported(&mut self, task: &TaskId, report: Option<Report>) {
        let Some((_, instance)) = self.find_task(task) else {
            return;
        };
        let index = &mut self.publishing;
        let machine = index.reports.0.get_mut(instance.agent.address());
        let Some(machine) = machine.filter(|it| it.proxies.contains_key(task)) else {
            return;
        };
        let has_turned = match report {
            Some(_) => machine.silent.remove(task),
            None => machine.silent.insert(task.clone()),
        };
        let before = machine
            .proxies
            .insert(task.clone(), report.clone())
            .flatten();
        let changed = index.owners.iter().filter(|(port, _)| {
            let [old, new] = [&before, &report].map(|it| {
                it.as_ref()
                    .map(|it| (it.ports.get(port), it.full.contains(port)))
            });
            has_turned || old != new
        });
        self.unplanned.extend(changed.map(|(_, it)| it.clone()));
        if self.demands.keys().any(|it| index.used.contains_key(it)) {
            self.offers.revive();
        }
    }
}
