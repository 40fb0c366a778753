//! All agents that the master knows, grouped by their state.

mod agent;
mod awaited_tasks;
mod capabilities;
mod maintenance;
mod origins;
mod proto;
mod total;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use extensions::machine_names;
use imbl::OrdMap;
use messages::v1;
use model::Resources;
use model::ids::{AgentId, FrameworkId, TaskId};
use runtime_core::{Pid, Time};

pub(crate) use agent::Arrival;
pub use agent::{Agent, AgentConnection};
pub(crate) use awaited_tasks::AwaitedTasks;
pub use capabilities::AgentCapabilities;
pub use maintenance::Deactivation;
pub(crate) use origins::Held;
use origins::Origins;

use crate::amounts::amounts;
use crate::bounded::Bounded;
use crate::limits::MAX_REMOVED_AGENTS;

/// The last facts about an unreachable agent. They only serve to explain its absence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastSeen {
    /// Its host name.
    pub hostname: String,
    /// The name of its machine, if it had one.
    pub name: Option<String>,
    /// Its address. `None` if it never registered with this master.
    pub address: Option<SocketAddr>,
    /// The reason why it was marked unreachable.
    pub reason: String,
}

/// The part of the agents' state that views can read. Cheap to clone.
#[derive(Debug, Clone)]
pub struct AgentsView {
    registered: OrdMap<AgentId, Arc<Agent>>,
    recovered: OrdMap<AgentId, Arc<v1::AgentInfo>>,
    unreachable: OrdMap<AgentId, Time>,
    last_seen: OrdMap<AgentId, Arc<LastSeen>>,
    gone: OrdMap<AgentId, Time>,
    deactivated: OrdMap<AgentId, Deactivation>,
    removed: Bounded<AgentId, ()>,
    total: Resources,
    connected: usize,
}

impl AgentsView {
    /// Returns the agents that are registered with this master.
    pub const fn registered(&self) -> &OrdMap<AgentId, Arc<Agent>> {
        &self.registered
    }

    /// Returns agents that are in the registry but have not reregistered since this master was
    /// elected.
    pub const fn recovered(&self) -> &OrdMap<AgentId, Arc<v1::AgentInfo>> {
        &self.recovered
    }

    /// Returns the agents that were marked unreachable, with the time.
    pub const fn unreachable(&self) -> &OrdMap<AgentId, Time> {
        &self.unreachable
    }

    /// Returns the last facts about an unreachable agent. The registry doesn't store them, so
    /// there are none if an earlier master marked it.
    pub fn last_seen(&self, id: &AgentId) -> Option<&LastSeen> {
        self.last_seen.get(id).map(AsRef::as_ref)
    }

    /// Returns the name of an agent's machine, if it has one and the master knows it.
    pub fn machine_name(&self, id: &AgentId) -> Option<&str> {
        match (self.get(id), self.recovered.get(id)) {
            (Some(agent), _) => machine_names::name(agent.info().attributes()),
            (None, Some(info)) => machine_names::name(&info.attributes),
            (None, None) => self.last_seen(id)?.name.as_deref(),
        }
    }

    /// Returns the agents that an operator marked as gone, with the time.
    pub const fn gone(&self) -> &OrdMap<AgentId, Time> {
        &self.gone
    }

    /// Returns the agents that an operator has deactivated or drains, whether they are registered,
    /// recovered or unreachable.
    pub const fn deactivated(&self) -> &OrdMap<AgentId, Deactivation> {
        &self.deactivated
    }

    /// Returns whether an agent is registered, recovered or unreachable.
    pub(crate) fn may_return(&self, id: &AgentId) -> bool {
        self.registered.contains_key(id)
            || self.recovered.contains_key(id)
            || self.unreachable.contains_key(id)
    }

    /// Returns the agents with the resources that `shown` makes of theirs.
    pub(crate) fn map_resources(&self, shown: impl Fn(&Resources) -> Resources) -> Self {
        let registered = self.registered.iter().map(|(id, agent)| {
            let mut agent = Agent::clone(agent);
            agent.map_resources(&shown);
            (id.clone(), Arc::new(agent))
        });
        Self {
            registered: registered.collect(),
            ..self.clone()
        }
    }

    /// Returns a registered agent.
    pub fn get(&self, id: &AgentId) -> Option<&Arc<Agent>> {
        self.registered.get(id)
    }

    /// Returns the total resources of all registered agents. Contains scalars only, because ports
    /// and other ranges of different agents can't be added, and shows no dynamic reservations.
    pub const fn total(&self) -> &Resources {
        &self.total
    }

    /// Returns the number of connected agents.
    pub const fn connected(&self) -> usize {
        self.connected
    }

    /// Returns the number of connected agents that no operator has deactivated.
    pub fn active(&self) -> usize {
        let deactivated = self.deactivated.keys().filter_map(|id| self.get(id));
        self.connected - deactivated.filter(|it| it.is_connected()).count()
    }
}

/// All agents, including state that only the master needs.
#[derive(Debug)]
pub(crate) struct Agents {
    view: AgentsView,
    by_pid: BTreeMap<Pid, AgentId>,
    pub(crate) origins: Origins,
    /// Tasks of unreachable agents, to remove their records together with the agent's.
    unreachable_tasks: BTreeMap<AgentId, Vec<(FrameworkId, TaskId)>>,
}

impl Default for Agents {
    fn default() -> Self {
        Self {
            view: AgentsView {
                registered: OrdMap::new(),
                recovered: OrdMap::new(),
                unreachable: OrdMap::new(),
                last_seen: OrdMap::new(),
                gone: OrdMap::new(),
                deactivated: OrdMap::new(),
                removed: Bounded::new(MAX_REMOVED_AGENTS),
                total: Resources::default(),
                connected: 0,
            },
            by_pid: BTreeMap::new(),
            origins: Origins::default(),
            unreachable_tasks: BTreeMap::new(),
        }
    }
}

impl Agents {
    pub(crate) const fn view(&self) -> &AgentsView {
        &self.view
    }

    pub(crate) fn get(&self, id: &AgentId) -> Option<&Arc<Agent>> {
        self.view.registered.get(id)
    }

    /// Returns an agent to change it. Copies it first if a snapshot still uses it.
    pub(crate) fn get_mut(&mut self, id: &AgentId) -> Option<&mut Agent> {
        self.view.registered.get_mut(id).map(Arc::make_mut)
    }

    pub(crate) fn by_pid(&self, pid: &Pid) -> Option<&Arc<Agent>> {
        self.by_pid.get(pid).and_then(|id| self.get(id))
    }

    pub(crate) fn insert(&mut self, mut agent: Agent) {
        agent.set_deactivation(self.view.deactivated.get(&agent.id).copied());
        self.view.total += amounts(&agent.total);
        self.view.connected += usize::from(agent.is_connected());
        self.view.recovered.remove(&agent.id);
        self.view.removed.remove(&agent.id);
        self.by_pid.insert(agent.pid.clone(), agent.id.clone());
        self.view
            .registered
            .insert(agent.id.clone(), Arc::new(agent));
    }

    pub(crate) fn remove(&mut self, id: &AgentId) -> Option<Arc<Agent>> {
        let agent = self.view.registered.remove(id)?;
        self.view.total -= amounts(&agent.total);
        self.view.connected -= usize::from(agent.is_connected());
        self.forget_pid(&agent.pid, id);
        self.view.removed.insert(id.clone(), ());
        Some(agent)
    }

    /// Removes an agent's pid, unless another agent has registered at it since.
    fn forget_pid(&mut self, pid: &Pid, id: &AgentId) {
        if self.by_pid.get(pid) == Some(id) {
            self.by_pid.remove(pid);
        }
    }

    pub(crate) fn disconnect(&mut self, id: &AgentId) {
        if let Some(agent) = self.view.registered.get_mut(id).map(Arc::make_mut)
            && agent.is_connected()
        {
            agent.disconnect();
            self.view.connected -= 1;
        }
    }

    /// Applies the reregistration of an agent, whose pid may have changed.
    pub(crate) fn return_as(&mut self, id: &AgentId, pid: &Pid, arrival: Arrival, now: Time) {
        let Some(agent) = self.view.registered.get_mut(id).map(Arc::make_mut) else {
            return;
        };
        self.view.connected += usize::from(!agent.is_connected());
        self.view.total -= amounts(&agent.total);
        let former = std::mem::replace(&mut agent.pid, pid.clone());
        agent.return_as(arrival, now);
        self.view.total += amounts(&agent.total);
        if former != *pid {
            self.forget_pid(&former, id);
            self.by_pid.insert(pid.clone(), id.clone());
        }
    }

    /// Replaces the agent's total resources.
    pub(crate) fn set_total(&mut self, id: &AgentId, total: Arc<Resources>) {
        if let Some(agent) = self.view.registered.get_mut(id).map(Arc::make_mut) {
            self.view.total -= amounts(&agent.total);
            self.view.total += amounts(&total);
            agent.set_total(total);
        }
    }

    pub(crate) fn set_deactivation(&mut self, id: &AgentId, deactivation: Option<Deactivation>) {
        match deactivation {
            Some(deactivation) => self.view.deactivated.insert(id.clone(), deactivation),
            None => self.view.deactivated.remove(id),
        };
        if let Some(agent) = self.get_mut(id) {
            agent.set_deactivation(deactivation);
        }
    }

    pub(crate) fn recover(&mut self, id: AgentId, info: v1::AgentInfo) {
        self.view.recovered.insert(id, Arc::new(info));
    }

    pub(crate) fn forget_recovered(&mut self, id: &AgentId) -> Option<Arc<v1::AgentInfo>> {
        self.view.recovered.remove(id)
    }

    pub(crate) fn add_unreachable(&mut self, id: AgentId, since: Time) {
        self.view.unreachable.insert(id, since);
    }

    /// Records the last facts about a registered or recovered agent that becomes unreachable.
    pub(crate) fn record_last_seen(&mut self, id: &AgentId, reason: &str) {
        let (hostname, address) = match (self.view.get(id), self.view.recovered.get(id)) {
            (Some(agent), _) => (agent.hostname().to_owned(), Some(agent.pid().address)),
            (None, Some(info)) => (info.hostname.clone(), None),
            (None, None) => return,
        };
        let last_seen = LastSeen {
            hostname,
            name: self.view.machine_name(id).map(str::to_owned),
            address,
            reason: reason.to_owned(),
        };
        self.view.last_seen.insert(id.clone(), Arc::new(last_seen));
    }

    /// Removes an agent from the unreachable ones. Returns its tasks.
    pub(crate) fn remove_unreachable(&mut self, id: &AgentId) -> Vec<(FrameworkId, TaskId)> {
        self.view.unreachable.remove(id);
        self.view.last_seen.remove(id);
        self.unreachable_tasks.remove(id).unwrap_or_default()
    }

    pub(crate) fn add_unreachable_task(
        &mut self,
        id: &AgentId,
        framework: FrameworkId,
        task: TaskId,
    ) {
        self.unreachable_tasks
            .entry(id.clone())
            .or_default()
            .push((framework, task));
    }

    pub(crate) fn add_gone(&mut self, id: AgentId, since: Time) {
        self.view.gone.insert(id, since);
    }

    pub(crate) fn remove_gone(&mut self, id: &AgentId) {
        self.view.gone.remove(id);
    }
}
