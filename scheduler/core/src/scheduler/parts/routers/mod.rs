//! The routers of the groups' private networks: the agents of each network, the lists that they have, and their faults.
//!
//! A list goes only to the agents that have a member of its network. Other agents are only asked whether they can have
//! networks, and only while a member waits for something.

mod link;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use extensions::networks::{GroupName, List, PublicKey, Report, Subnet};
use model::{FrameworkId, TaskId};

use super::{KnownAgent, set_member};
use crate::plan::{NetworkFacts, Plan, RouterFacts};
use crate::scheduler::{Changed, ClockStep, Effect, Timer, Turn};
use crate::state::{Agent, GroupNetwork, NetworkFault, NetworkSupport, Shortage, State};
use crate::{Name, Timestamp};
use link::Link;

/// Time after which an agent that has lacked something is asked again. Installing a program needs no restart.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Default)]
pub(crate) struct Routers {
    /// By the addresses of the agents' daemons, which keep their lists also under a new ID.
    links: BTreeMap<SocketAddr, Link>,
    networks: BTreeMap<Name, Routed>,
    /// The serial number of each stored list at this leader's election.
    first_serials: BTreeMap<Name, u64>,
    /// The tasks that get the new connections of each member in each of its networks, by its latest plan.
    backends: BTreeMap<Name, BTreeMap<Name, BTreeSet<TaskId>>>,
    /// The members whose plans depend on agents.
    watchers: BTreeSet<Name>,
    /// The groups whose lists or faults may be out of date.
    stale: BTreeSet<Name>,
    /// The links that may have an update to send.
    due: BTreeSet<SocketAddr>,
    last_id: u64,
    changes: BTreeSet<Changed>,
}

/// The agents of one network.
#[derive(Debug, Clone, Default)]
struct Routed {
    agents: BTreeMap<SocketAddr, RouterAgent>,
    fault: Option<NetworkFault>,
    /// The last time at which a silent agent answered again, or was no longer awaited.
    recovered: Timestamp,
}

/// An agent that has members of a network.
#[derive(Debug, Clone)]
pub(crate) struct RouterAgent {
    pub(crate) agent: Arc<Agent>,
    /// Whether the master reaches the agent. No rollout waits for an unreachable one.
    pub(crate) is_reachable: bool,
}

impl Routers {
    pub(crate) fn new(state: &State) -> Self {
        let networks = state.networks.iter();
        let serials =
            networks.filter_map(|(group, network)| Some((group.clone(), network.list.serial?)));
        Self {
            first_serials: serials.collect(),
            ..Self::default()
        }
    }

    /// Returns whether an agent's list is known to be no newer than the state that this leader has taken over.
    pub(crate) fn is_from_before(&self, group: &Name, list: &List) -> bool {
        let serials = list.serial.zip(self.first_serials.get(group));
        serials.is_some_and(|(theirs, own)| theirs <= *own)
    }

    /// Records the plan of a workload that is a member of its group's network, or has been one.
    pub(crate) fn set_plan(&mut self, name: &Name, plan: &Plan) {
        let before = self.backends.remove(name).unwrap_or_default();
        (self.stale).extend(before.into_keys().chain(plan.backends.keys().cloned()));
        let is_member = !plan.backends.is_empty();
        set_member(&mut self.watchers, name, is_member && plan.watches_cluster);
        if is_member {
            self.backends.insert(name.clone(), plan.backends.clone());
        }
    }

    pub(crate) fn backends(
        &self,
        name: &Name,
        group: &Name,
    ) -> impl Iterator<Item = &TaskId> + use<'_> {
        let tasks = self.backends.get(name).and_then(|it| it.get(group));
        tasks.into_iter().flatten()
    }

    /// Returns whether a member waits for something, so that the agents' abilities matter.
    pub(crate) fn has_watchers(&self) -> bool {
        !self.watchers.is_empty()
    }

    pub(crate) fn mark_stale(&mut self, group: &Name) {
        self.stale.insert(group.clone());
    }

    pub(crate) fn take_stale(&mut self) -> BTreeSet<Name> {
        mem::take(&mut self.stale)
    }

    /// Asks an agent whether it can have networks, and returns its last answer. Asks again only after the agent has
    /// registered anew, or every [`RECHECK_INTERVAL`] while it lacks something.
    pub(crate) fn ask(&mut self, known: &KnownAgent, now: Timestamp) -> NetworkSupport {
        let Some(address) = known.agent.daemon() else {
            return NetworkSupport::Unknown;
        };
        let link = self.links.entry(address);
        let link = link.or_insert_with(|| Link::new(&known.agent));
        let is_fresh = link.asked.is_some_and(|(registered, time)| {
            let is_same = link.agent.id == known.agent.id && registered == known.registered;
            is_same && (link.is_sound() || now.since(time) < RECHECK_INTERVAL)
        });
        if !is_fresh {
            (link.agent, link.asked) = (Arc::clone(&known.agent), Some((known.registered, now)));
            link.poll();
            self.due.insert(address);
        }
        link.support()
    }

    /// Forgets the agents that have no lists, and that have left the cluster.
    pub(crate) fn forget_agents(&mut self, is_listed: impl Fn(&Agent) -> bool) {
        (self.links).retain(|_, it| is_listed(&it.agent) || it.groups().next().is_some());
    }

    /// Reads all agents' lists again. Another framework has other lists and versions.
    pub(crate) fn doubt_all(&mut self) {
        self.links.values_mut().for_each(Link::doubt);
        self.due.extend(self.links.keys());
    }

    /// Iterates over the agents that have got a group's list.
    pub(crate) fn agents_of(
        &self,
        group: &Name,
    ) -> impl Iterator<Item = (&SocketAddr, &RouterAgent)> + use<'_> {
        let routed = self.networks.get(group);
        routed.into_iter().flat_map(|it| &it.agents)
    }

    /// Gives a group's list to these agents, and takes it from its former ones.
    pub(crate) fn set_list(
        &mut self,
        group: &Name,
        list: &Arc<List>,
        agents: BTreeMap<SocketAddr, RouterAgent>,
        now: Timestamp,
    ) {
        let Ok(name) = group.network_name() else {
            return;
        };
        for (address, router) in &agents {
            let link = self.links.entry(*address);
            let link = link.or_insert_with(|| Link::new(&router.agent));
            link.want(&name, Some(list));
            self.due.insert(*address);
        }
        let routed = self.networks.entry(group.clone()).or_default();
        let before = mem::replace(&mut routed.agents, agents);
        let reach =
            |(address, router): (&SocketAddr, &RouterAgent)| (*address, router.is_reachable);
        if !before.iter().map(reach).eq(routed.agents.iter().map(reach)) {
            self.changes.insert(Changed::Routers(group.clone()));
        }
        for (address, former) in before {
            let Some(link) = self.links.get_mut(&address) else {
                continue;
            };
            let router = routed.agents.get(&address);
            if router.is_none() {
                link.want(&name, None);
                self.due.insert(address);
            }
            if link.is_silent() && former.is_reachable && !router.is_some_and(|it| it.is_reachable)
            {
                routed.recovered = now;
            }
        }
    }

    /// Takes a group's list from all agents.
    pub(crate) fn remove_list(&mut self, group: &Name, list: &Arc<List>, now: Timestamp) {
        self.set_list(group, list, BTreeMap::new(), now);
        self.networks.remove(group);
    }

    /// Iterates over the lists of a group that any agents have.
    pub(crate) fn held_lists(&self, group: &GroupName) -> impl Iterator<Item = &Arc<List>> {
        self.links.values().filter_map(|it| it.held()?.get(group))
    }

    /// Returns the agents on a machine that have a list of a group.
    pub(crate) fn holders_on(&self, machine: IpAddr, group: &Name) -> Vec<&Arc<Agent>> {
        let Ok(name) = group.network_name() else {
            return Vec::new();
        };
        let here = SocketAddr::new(machine, 0)..=SocketAddr::new(machine, u16::MAX);
        let links = self.links.range(here).map(|(_, link)| link);
        let holders = links.filter(|link| link.held().is_some_and(|it| it.contains_key(&name)));
        holders.map(|link| &link.agent).collect()
    }

    /// Returns the keys of those machines of these agents that answer.
    pub(crate) fn keys<'a>(
        &self,
        agents: impl Iterator<Item = &'a SocketAddr>,
    ) -> BTreeMap<IpAddr, Option<PublicKey>> {
        let key = |address: &SocketAddr| {
            let link = self.links.get(address).filter(|it| !it.is_silent())?;
            Some((address.ip(), link.facts()?.key.clone().ok()))
        };
        agents.filter_map(key).collect()
    }

    /// Checks that a member can be launched on an agent. Returns the agent's machine and its key.
    pub(crate) fn check_launch(
        &self,
        network: Option<&GroupNetwork>,
        agent: &Agent,
    ) -> Result<(IpAddr, Option<PublicKey>), Shortage> {
        let address = agent.daemon().ok_or(Shortage::Network)?;
        let link = self.links.get(&address).filter(|it| !it.is_silent());
        let facts = link
            .and_then(Link::facts)
            .filter(|it| it.obstacle.is_none());
        let (ip, key) = (
            address.ip(),
            facts.ok_or(Shortage::Network)?.key.clone().ok(),
        );
        let network = network.filter(|it| it.has_room_on(ip));
        let machines = &network.ok_or(Shortage::Address)?.list.machines;
        let mut others = machines.iter().filter(|(other, _)| **other != ip);
        if others.any(|(_, other)| key.is_none() || other.key.is_none()) {
            return Err(Shortage::Tunnel);
        }
        Ok((ip, key))
    }

    /// Returns the facts for the plan of a member of this group.
    pub(crate) fn facts<'a>(
        &'a self,
        group: &Name,
        network: &'a GroupNetwork,
    ) -> Option<NetworkFacts<'a>> {
        let (routed, name) = (self.networks.get(group)?, group.network_name().ok()?);
        // An agent that has failed to put the list into effect may never do so, and the status names it.
        let has_failed = |link: &Link| failure(link, &name).is_some();
        let working = self
            .reachable(routed)
            .filter(|(_, _, link)| !has_failed(link));
        let routers = working.map(|(_, host, link)| RouterFacts {
            host,
            is_read: link.held().is_some(),
            list: link.held().and_then(|it| it.get(&name)).map(Arc::as_ref),
            is_silent: link.is_silent(),
            unanswered: (link.facts().and_then(|it| it.groups.get(&name))).map(|it| &it.unanswered),
        });
        Some(NetworkFacts {
            network,
            routers: routers.collect(),
            fault: routed.fault.as_ref(),
            recovered: routed.recovered,
        })
    }

    /// Iterates over the addresses, hosts and links of the agents that the master reaches.
    fn reachable<'a>(
        &'a self,
        routed: &'a Routed,
    ) -> impl Iterator<Item = (IpAddr, &'a str, &'a Link)> {
        let agents = routed.agents.iter().filter(|(_, it)| it.is_reachable);
        agents.filter_map(|(at, it)| Some((at.ip(), &*it.agent.host, self.links.get(at)?)))
    }

    /// Records the first fault that a group's agents report, or else `other`.
    pub(crate) fn update_fault(&mut self, group: &Name, port: u16, other: Option<NetworkFault>) {
        let fault = self.find_fault(group, port).or(other);
        if let Some(routed) = self.networks.get_mut(group)
            && routed.fault != fault
        {
            routed.fault = fault;
            self.changes.insert(Changed::Network(group.clone()));
        }
    }

    fn find_fault(&self, group: &Name, port: u16) -> Option<NetworkFault> {
        let (routed, name) = (self.networks.get(group)?, group.network_name().ok()?);
        let hosts: BTreeMap<_, _> = self.reachable(routed).map(|it| (it.0, it.1)).collect();
        let of_agent = |(_, host, link): (IpAddr, &str, &Link)| {
            let no_tunnel = link.facts().and_then(|it| it.key.as_ref().err());
            let no_tunnel = no_tunnel
                .filter(|_| hosts.len() > 1)
                .map(ToString::to_string);
            let host = host.to_owned();
            match failure(link, &name).cloned().or(no_tunnel) {
                Some(reason) => Some(NetworkFault::AgentFailed { host, reason }),
                None => link.is_silent().then_some(NetworkFault::AgentSilent(host)),
            }
        };
        let of_tunnel = |(_, from, link): (IpAddr, &str, &Link)| {
            let mut silent = link.facts()?.groups.get(&name)?.silent.iter();
            let (from, to) = (
                from.to_owned(),
                (*silent.find_map(|it| hosts.get(it))?).to_owned(),
            );
            Some(NetworkFault::TunnelBlocked { from, to, port })
        };
        (self.reachable(routed).find_map(of_agent))
            .or_else(|| self.reachable(routed).find_map(of_tunnel))
    }

    /// Records an agent's answer, or with `None` that its release has no networks. Returns the agent's lists if this
    /// leader sees them for the first time.
    pub(crate) fn record_report(
        &mut self,
        address: SocketAddr,
        report: Option<Report>,
        turn: &mut Turn<'_, '_>,
    ) -> Option<BTreeMap<GroupName, Arc<List>>> {
        let link = self.links.get_mut(&address)?;
        let (was_read, was_silent) = (link.held().is_some(), link.is_silent());
        let before = (link.support(), link.is_sound(), was_silent);
        let news = if let Some(report) = report {
            link.record(report, turn.env.now)?
        } else {
            link.record_old_release(turn.env.now);
            link.groups().cloned().collect()
        };
        if before != (link.support(), link.is_sound(), link.is_silent()) {
            self.changes.insert(Changed::NetworkSupport);
        }
        let first_lists = link.held().filter(|_| !was_read).cloned();
        self.due.insert(address);
        self.note_news(news, was_silent.then_some(turn.now));
        first_lists
    }

    /// Handles the timer of an agent.
    pub(crate) fn expire(&mut self, address: SocketAddr, now: Duration) {
        let Some(link) = self.links.get_mut(&address) else {
            return;
        };
        let was_silent = link.is_silent();
        link.expire(now);
        self.due.insert(address);
        if link.is_silent() != was_silent {
            let news = link.groups().cloned().collect();
            self.note_news(news, None);
        }
    }

    fn note_news(&mut self, groups: BTreeSet<GroupName>, recovered: Option<Timestamp>) {
        for group in groups
            .iter()
            .filter_map(|it| it.as_str().parse::<Name>().ok())
        {
            if let Some((routed, time)) = self.networks.get_mut(&group).zip(recovered) {
                routed.recovered = time;
            }
            self.changes.insert(Changed::Routers(group.clone()));
            self.stale.insert(group);
        }
    }

    /// Returns the agent at an address, and its latest answer.
    pub(crate) fn support(&self, address: SocketAddr) -> Option<(&Agent, NetworkSupport)> {
        let link = self.links.get(&address)?;
        Some((&link.agent, link.support()))
    }

    /// Sends the updates that are due.
    pub(crate) fn send(
        &mut self,
        framework: &FrameworkId,
        subnet: Subnet,
        turn: &mut Turn<'_, '_>,
    ) {
        for address in mem::take(&mut self.due) {
            // IDs keep up with the clock, so that a late answer to an earlier leader matches no update of this one.
            self.last_id = (self.last_id + 1).max(turn.now.0.saturating_mul(1000));
            let Some(link) = self.links.get_mut(&address) else {
                continue;
            };
            if let Some(update) = link.next_update(self.last_id, framework, subnet, turn.env.now) {
                turn.effects.push(Effect::UpdateNetworks(address, update));
            }
            turn.wake_at(Timer::Router(address), link.next_time());
        }
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        for routed in self.networks.values_mut() {
            routed.recovered = step.apply(routed.recovered);
        }
        for (_, time) in self.links.values_mut().filter_map(|it| it.asked.as_mut()) {
            *time = step.apply(*time);
        }
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}

fn failure<'a>(link: &'a Link, group: &GroupName) -> Option<&'a String> {
    link.facts()?.groups.get(group)?.failure.as_ref()
}
