//! Keeps the list of each group's private network up to date with its members, and with what its agents report.
//!
//! The list is stored. A new leader also reads the lists of the agents, and keeps the members that a lost state has
//! launched until they are adopted or have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use extensions::networks::probe::TUNNEL_PORTS;
use extensions::networks::{HostName, List, MAX_SERVICES, Report, Subnet};
use model::{AgentId, TaskId};

use crate::scheduler::Turn;
use crate::scheduler::parts::{Agents, ListState, Presence, RouterAgent, Routers, Session, Store};
use crate::spec::stable_hash;
use crate::state::{Contents, GroupNetwork, NetworkFault, Phase, Workload};
use crate::{Name, Timestamp};

pub(crate) struct NetworkHandler<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) routers: &'a mut Routers,
    pub(crate) agents: &'a mut Agents,
    pub(crate) session: &'a Session,
    /// The subnet of the networks that have no members yet.
    pub(crate) subnet: Subnet,
}

impl NetworkHandler<'_> {
    /// Finds the agents of the stored networks, for a new leader.
    pub(crate) fn resume(&mut self, now: Timestamp) {
        for (group, network) in &self.store.networks {
            let agents = self.agents_of(group, network);
            self.routers.set_list(group, &network.list, agents, now);
            self.routers.mark_stale(group);
        }
    }

    /// Asks these agents whether they can have networks, if a member waits for something.
    pub(crate) fn ask(&mut self, agents: impl Iterator<Item = AgentId>, now: Timestamp) {
        if !self.routers.has_watchers() {
            return;
        }
        for id in agents {
            if let Some(known) = self.agents.get(&id).filter(|it| it.takes_tasks()) {
                let support = self.routers.ask(known, now);
                self.agents.set_network_support(&id, support);
            }
        }
    }

    /// Handles the master's new list of agents: forgets those that have left, and [asks](Self::ask) the others.
    pub(crate) fn agents_listed(&mut self, now: Timestamp) {
        let agents = &*self.agents;
        (self.routers).forget_agents(|it| agents.get(&it.id).is_some());
        if self.routers.has_watchers() {
            let all: Vec<_> = agents.all().map(|it| it.agent.id.clone()).collect();
            self.ask(all.into_iter(), now);
        }
    }

    /// Records an agent's answer, or with `None` that its release has no networks.
    pub(crate) fn reported(
        &mut self,
        address: SocketAddr,
        report: Option<Report>,
        turn: &mut Turn<'_, '_>,
    ) {
        let first_lists = self.routers.record_report(address, report, turn);
        self.note_support(address);
        for (name, list) in first_lists.unwrap_or_default() {
            if let Ok(group) = name.as_str().parse::<Name>()
                && let Some(mut network) = self.store.networks.get(&group).cloned()
            {
                self.inherit(&group, &mut network, &list, turn.now);
                self.store.networks_mut().insert(group.clone(), network);
                self.routers.mark_stale(&group);
            }
        }
    }

    /// Handles the timer of an agent.
    pub(crate) fn expire(&mut self, address: SocketAddr, now: Duration) {
        self.routers.expire(address, now);
        self.note_support(address);
    }

    fn note_support(&mut self, address: SocketAddr) {
        if let Some((agent, support)) = self.routers.support(address) {
            self.agents.set_network_support(&agent.id, support);
        }
    }

    /// Marks the networks with unknown members, whose fate depends on the master's reports and on the time.
    pub(crate) fn review_unknown(&mut self) {
        for (group, network) in &self.store.networks {
            if !network.unknown.is_empty() {
                self.routers.mark_stale(group);
            }
        }
    }

    /// Creates, updates or removes the networks whose members were planned or whose agents have reported. Returns
    /// whether there were any.
    pub(crate) fn update_stale(&mut self, now: Timestamp) -> bool {
        let stale = self.routers.take_stale();
        for group in &stale {
            let stored = self.store.networks.get(group).cloned();
            if let Some(network) = stored.or_else(|| self.create(group, now)) {
                self.update(group, network, now);
            }
        }
        !stale.is_empty()
    }

    fn update(&mut self, group: &Name, mut network: GroupNetwork, now: Timestamp) {
        let mut contents = Contents::default();
        network.guest_names = self.guest_names(group, &network);
        for member in self.store.all_in_network(group) {
            let is_guest = member.name.group().as_ref() != Some(group);
            for instance in member.tasks_in(group) {
                contents.tasks.insert(instance.task_id.clone());
                match &member.spec_of(instance).task.private_network {
                    Some(own) if !is_guest => contents.segments.add(&instance.task_id, own),
                    _ => contents.segments.add_guest(&instance.task_id),
                }
            }
        }
        let reserved = self.store.all_in_network(group).flat_map(|member| {
            let names = reserved_names(member, group).into_iter();
            names.map(|it| (it, &member.name))
        });
        let short = network
            .guest_names
            .iter()
            .map(|(name, guest)| (name.clone(), guest));
        for (name, owner) in reserved.chain(short) {
            let backends = self.routers.backends(owner, group).cloned();
            contents.names.entry(name).or_default().extend(backends);
        }
        self.add_unknown(&mut network, &mut contents, now);
        if contents.names.is_empty() && contents.tasks.is_empty() {
            self.routers.remove_list(group, &network.list, now);
            self.store.networks_mut().remove(group);
            return;
        }
        // No container has an address, so the operator's remedy for a collision can take effect.
        if contents.tasks.is_empty() && network.list.subnet != self.subnet {
            network = GroupNetwork::new(self.subnet, network.list.port);
        }
        let agents = self.agents_of(group, &network);
        contents.keys = self.routers.keys(agents.keys());
        network.set_contents(contents);
        let lost = self.without_address(group, &network);
        self.routers.set_list(group, &network.list, agents, now);
        self.routers.update_fault(group, network.list.port, lost);
        self.store.put_network(group, network);
    }

    /// Returns the owner of each short name that a guest wants. The first guest gets a name, unless it is reserved. The
    /// name stays that guest's also after it has left, so that its visitors never reach another project.
    fn guest_names(&self, group: &Name, network: &GroupNetwork) -> BTreeMap<HostName, Name> {
        let (mut kept, mut new) = (BTreeMap::new(), BTreeMap::new());
        for guest in self.store.guests_of(group) {
            // With a dot, a name could hide one of the internet from the whole network.
            for name in host_names(guest)
                .into_iter()
                .filter(|it| !it.as_str().contains('.'))
            {
                match network.guest_names.get(&name) {
                    Some(owner) => _ = kept.insert(name, owner.clone()),
                    None => _ = new.entry(name).or_insert_with(|| guest.name.clone()),
                }
            }
        }
        let all = self.store.all_in_network(group);
        let reserved: BTreeSet<_> = all.flat_map(|it| reserved_names(it, group)).collect();
        let free = kept
            .into_iter()
            .chain(new)
            .filter(|it| !reserved.contains(&it.0));
        free.take(MAX_SERVICES.saturating_sub(reserved.len()))
            .collect()
    }

    /// Returns a new network for a group with members. It continues one that a lost state has left on the agents.
    fn create(&self, group: &Name, now: Timestamp) -> Option<GroupNetwork> {
        self.store.all_in_network(group).next()?;
        let name = group.network_name().ok()?;
        let held: Vec<_> = self.routers.held_lists(&name).collect();
        let mut network = GroupNetwork::new(self.subnet, self.free_port(group)?);
        for list in held {
            self.inherit(group, &mut network, list, now);
        }
        Some(network)
    }

    /// Returns a UDP port that no other network has. It follows from the names, so that a group gets it again after a
    /// restore, and two schedulers on the same agents rarely collide.
    fn free_port(&self, group: &Name) -> Option<u16> {
        let framework = self
            .store
            .framework_id
            .as_ref()
            .map_or("", |it| it.as_str());
        let skipped = stable_hash(&format!("{group} {framework}")) as usize % TUNNEL_PORTS.len();
        let taken: BTreeSet<_> = self
            .store
            .networks
            .values()
            .map(|it| it.list.port)
            .collect();
        let mut candidates = TUNNEL_PORTS.skip(skipped).chain(TUNNEL_PORTS);
        candidates.find(|it| !taken.contains(it))
    }

    /// Takes over what a lost state has put into an agent's list. The list of an agent that has only missed this
    /// state's last changes adds nothing.
    fn inherit(&self, group: &Name, network: &mut GroupNetwork, list: &List, now: Timestamp) {
        let store = &*self.store;
        let is_looking = store.restored.iter().any(|it| it.is_looking(now));
        // A restored state may have added members of its own, and so have overtaken the lost state's serial numbers.
        if is_looking || !self.routers.is_from_before(group, list) {
            network.inherit(list, |task| is_looking || !store.counts_as_ended(task));
        }
    }

    /// Forgets the unknown members that were adopted or have ended, and adds the others to `contents`. One on an agent
    /// that is away gets connections only if no instance does that the master has confirmed as reachable.
    fn add_unknown(&self, network: &mut GroupNetwork, contents: &mut Contents, now: Timestamp) {
        if network.unknown.is_empty() {
            return;
        }
        let (restored, session) = (self.store.restored.as_deref(), self.session);
        let is_looking = restored.is_some_and(|it| it.is_looking(now));
        let has_all_agents = session.last_reports_due().is_some_and(|it| it <= now);
        let has_list = restored.is_some() && self.agents.list_state() == ListState::Available;
        let present = self.agents.all().filter(|it| it.presence != Presence::Away);
        let present: BTreeSet<_> = present
            .filter_map(|it| Some(it.agent.daemon()?.ip()))
            .collect();
        let machines: BTreeMap<_, _> = network.members().map(|it| (it.0, it.1)).collect();
        let mut doubtful = BTreeMap::<HostName, BTreeSet<TaskId>>::new();
        network.unknown.retain(|task, names| {
            let is_away = has_list && !machines.get(task).is_some_and(|it| present.contains(it));
            let is_likely = restored.is_some_and(|it| it.tasks.contains_key(task))
                || !session.has_all_reports(now);
            let is_possible = is_likely || !has_all_agents || (is_looking && is_away);
            if !is_possible || self.store.find_task(task).is_some() {
                return false;
            }
            contents.tasks.insert(task.clone());
            let receivers = if is_likely && !is_away {
                &mut contents.names
            } else {
                &mut doubtful
            };
            for name in &*names {
                receivers
                    .entry(name.clone())
                    .or_default()
                    .insert(task.clone());
            }
            true
        });
        // An outdated list may have brought a member that has long ended.
        let is_unconfirmed = |task: &TaskId| {
            let is_reported = restored.is_some_and(|restored| restored.tasks.contains_key(task));
            let known = self.store.find_task(task);
            known.is_some_and(|(_, instance)| instance.phase == Phase::Unreachable)
                || self.store.is_unconfirmed(task)
                || (network.unknown.contains_key(task) && !is_reported)
        };
        for (name, tasks) in doubtful {
            let backends = contents.names.entry(name).or_default();
            if backends.iter().all(is_unconfirmed) {
                backends.extend(tasks);
            }
        }
    }

    /// Returns the agents that need a group's list.
    fn agents_of(&self, group: &Name, network: &GroupNetwork) -> BTreeMap<SocketAddr, RouterAgent> {
        // An agent keeps the list while its machine has an unknown member, also before the master has reported that.
        let unknown = network
            .members()
            .filter(|it| network.unknown.contains_key(&it.0));
        let machines: BTreeSet<IpAddr> = unknown.map(|it| it.1).collect();
        let kept = self
            .routers
            .agents_of(group)
            .filter(|(it, _)| machines.contains(&it.ip()));
        let holders = (machines.iter()).flat_map(|it| self.routers.holders_on(*it, group));
        let kept = kept.map(|(_, router)| &router.agent).chain(holders);
        let agent_of = |task: &TaskId| {
            self.agents
                .get(self.store.restored.as_ref()?.tasks.get(task)?)
        };
        let reported = network
            .unknown
            .keys()
            .filter_map(agent_of)
            .map(|it| &it.agent);
        let of_unknown = kept
            .chain(reported)
            .map(|it| (it, self.agents.active(&it.id).is_some()));
        let instances = self
            .store
            .all_in_network(group)
            .flat_map(|it| it.tasks_in(group));
        let of_known = instances.map(|it| (&it.agent, it.phase != Phase::Unreachable));
        let mut agents = BTreeMap::<_, RouterAgent>::new();
        for (agent, is_reachable) in of_unknown.chain(of_known) {
            if let Some(address) = agent.daemon()
                && !agents.get(&address).is_some_and(|it| it.is_reachable)
            {
                let agent = Arc::clone(agent);
                agents.insert(
                    address,
                    RouterAgent {
                        agent,
                        is_reachable,
                    },
                );
            }
        }
        agents
    }

    /// Returns a host name or a task of the group that its list lacks.
    fn without_address(&self, group: &Name, network: &GroupNetwork) -> Option<NetworkFault> {
        let lacks = |member: &Workload| {
            let mut names = reserved_names(member, group).into_iter();
            let name = names.find(|it| !network.list.services.contains_key(it));
            let task = member
                .tasks_in(group)
                .find(|it| network.address_of(it).is_none());
            (name.map(|it| it.to_string())).or(task.map(|it| it.task_id.to_string()))
        };
        let lost = self.store.all_in_network(group).find_map(lacks);
        lost.map(NetworkFault::NoAddress)
    }
}

/// Returns the names that no guest can take from a workload in a group's network.
fn reserved_names(member: &Workload, group: &Name) -> BTreeSet<HostName> {
    if member.name.group().as_ref() == Some(group) {
        host_names(member)
    } else {
        member.name.host_name_in(group).into_iter().collect()
    }
}

/// Returns the names that a member has in any version that runs or may be launched.
fn host_names(member: &Workload) -> BTreeSet<HostName> {
    let specs = member.live_specs();
    specs.flat_map(|it| it.host_names(&member.name)).collect()
}
