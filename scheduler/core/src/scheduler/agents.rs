//! The master's list of agents. Offers only tell what is free, not what exists.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use imbl::OrdMap;
use messages::v1::master::response::get_agents;
use messages::v1::quota::QuotaConfig;
use model::abilities;
use model::resources::Resource;
use model::{AgentId, Resources, Role};
use runtime_core::Pid;

use super::drains::DrainCause;
use super::{Effect, Scheduler, Timer, Turn};
use crate::placement::{Constraints, shortage, volume_of};
use crate::spec::Task;
use crate::state::{Agent, Goal, Phase, Workload};
use crate::{Name, Timestamp};

/// Interval at which the master is asked for its agents while that list is needed. Each agent adds
/// a millisecond.
const LIST_INTERVAL: Duration = Duration::from_secs(5);

/// Time after which a failed request is repeated while rollouts wait for the first list.
const FIRST_LIST_RETRY: Duration = Duration::from_millis(500);

/// Number of requests for the list that may fail in a row before the scheduler does without it.
const MAX_LIST_FAILURES: u32 = 3;

#[derive(Debug, Clone, Default)]
pub(super) struct Agents {
    /// The agents by their IDs. Without the list, only those that have made an offer.
    pub(super) known: OrdMap<AgentId, KnownAgent>,
    /// Whether the master tells its agents. `None` before the first answer.
    pub(super) is_listed: Option<bool>,
    is_listing: bool,
    /// The quotas that limit the scheduler's roles, including those of their ancestors.
    pub(super) quotas: Vec<QuotaConfig>,
    /// Whether the next list should fill in agents' ports, which earlier releases did not store.
    pub(super) lacks_ports: bool,
    /// Number of requests that have failed since the latest list.
    failures: u32,
    /// Time of the latest request for the list.
    requested: Timestamp,
    /// Time of the request that the list answers.
    pub(super) listed: Timestamp,
    pub(super) next_list: Timestamp,
    /// The services with one instance on each agent.
    pub(super) per_agent: BTreeSet<Name>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct KnownAgent {
    pub(super) agent: Arc<Agent>,
    pub(super) presence: Presence,
    /// Its resources, if the master has told them.
    pub(super) resources: Option<Arc<AgentResources>>,
    /// Time of its latest registration in nanoseconds, if the master has told it.
    registered: Option<i64>,
}

/// The relation of an agent to the master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    /// Its resources are offered.
    Active,
    /// It is disconnected, or has not returned to a new master yet. Its tasks may well be running.
    Away,
    /// An operator has deactivated or drained it.
    Deactivated,
}

/// The resources of an agent that the scheduler's roles may use.
#[derive(Debug, PartialEq)]
pub(super) struct AgentResources {
    pub(super) total: Resources,
    /// Those that no task uses, and that are not reserved with a volume.
    pub(super) free: Resources,
}

impl KnownAgent {
    fn new(listed: &get_agents::Agent, roles: &BTreeSet<Role>) -> Option<Self> {
        let info = &listed.agent_info;
        let (id, domain) = (info.id.as_ref()?.into(), info.domain.as_ref());
        let presence = match (listed.deactivated(), listed.active) {
            (true, _) => Presence::Deactivated,
            (false, true) => Presence::Active,
            (false, false) => Presence::Away,
        };
        let resources = (!listed.total_resources.is_empty()).then(|| {
            let total = Resources::from_proto_lossy(&listed.total_resources)
                .filter(|it| roles.iter().any(|role| it.is_allocatable_to(role)));
            let mut used = Resources::from_proto_lossy(&listed.allocated_resources);
            used.unallocate();
            let free = (total.clone() - &used).filter(|it| volume_of(it).is_none());
            Arc::new(AgentResources { total, free })
        });
        Some(Self {
            agent: Arc::new(Agent {
                port: info.port.and_then(|port| u16::try_from(port).ok()),
                ip: (listed.pid().parse::<Pid>().ok()).map(|it| it.address.ip().to_string()),
                ..Agent::new(id, &info.hostname, &info.attributes, domain)
            }),
            presence,
            resources,
            registered: (listed.reregistered_time.or(listed.registered_time))
                .map(|it| it.nanoseconds),
        })
    }

    /// Returns the abilities that the agent lacks. Only its offers tell them.
    fn missing_abilities(&self) -> Option<&String> {
        self.agent.attributes.get(abilities::ATTRIBUTE)
    }

    fn set_missing_abilities(&mut self, missing: Option<&String>) {
        let attributes = &mut Arc::make_mut(&mut self.agent).attributes;
        match missing {
            Some(missing) => attributes.insert(abilities::ATTRIBUTE.to_owned(), missing.clone()),
            None => attributes.remove(abilities::ATTRIBUTE),
        };
    }

    /// Returns whether its resources are offered.
    pub(super) fn takes_tasks(&self) -> bool {
        self.presence == Presence::Active
    }

    /// Returns whether it had room for a task when it was listed. One that only its offers have
    /// shown may have.
    pub(super) fn has_room(&self, task: &Task) -> bool {
        let resources = self.resources.as_ref();
        resources.is_none_or(|it| shortage(task, &it.free).is_none())
    }

    /// Iterates over all its resources that the scheduler's roles may use.
    pub(super) fn total(&self) -> impl Iterator<Item = &Resource> {
        self.resources.iter().flat_map(|it| &it.total)
    }
}

impl Agents {
    /// Returns an agent if the list says that it makes offers.
    pub(super) fn active(&self, id: &AgentId) -> Option<&KnownAgent> {
        let known = self.known.get(id).filter(|_| self.is_listed == Some(true));
        known.filter(|it| it.takes_tasks())
    }

    /// Iterates over the agents that the list says make offers.
    pub(super) fn all_active(&self) -> impl Iterator<Item = &KnownAgent> + use<'_> {
        let all = self.known.values().filter(|_| self.is_listed == Some(true));
        all.filter(|it| it.takes_tasks())
    }

    /// Returns whether the list has another agent at the address of one that it lacks.
    pub(super) fn has_successor(&self, former: &Agent) -> bool {
        let is_there =
            |it: &KnownAgent| (&it.agent.host, it.agent.port) == (&former.host, former.port);
        former.port.is_some()
            && !self.known.contains_key(&former.id)
            && self.all_active().any(is_there)
    }

    pub(super) fn times_mut(&mut self) -> [&mut Timestamp; 3] {
        [&mut self.requested, &mut self.listed, &mut self.next_list]
    }
}

pub(super) fn limits_role(quota: &QuotaConfig, role: &Role) -> bool {
    Role::parse(&quota.role).is_ok_and(|own| *role == own || role.is_within(&own))
}

impl Scheduler {
    /// Returns whether something waits that only a change of the agents can bring about.
    pub(super) fn watches_agents(&self) -> bool {
        !self.agents.per_agent.is_empty()
            || !self.volumes.stranded.is_empty()
            || !self.state.discarded_volumes.is_empty()
    }

    pub(super) fn list_agents_if_needed(&mut self, turn: &mut Turn<'_, '_>) {
        let is_useful = !self.drains.is_empty() || !self.volumes.undescribed.is_empty();
        let is_needed = !self.awaiting_news.is_empty()
            || self.state.restored.is_some()
            || self.watches_agents()
            || (is_useful && self.agents.is_listed != Some(false));
        if self.agents.is_listing || !(is_needed || self.agents.lacks_ports) {
            return;
        }
        if turn.now < self.agents.next_list {
            self.timers.insert((self.agents.next_list, Timer::Review));
            return;
        }
        self.agents.is_listing = true;
        self.agents.requested = turn.now;
        turn.effects.push(Effect::ListAgents);
    }

    pub(super) fn quotas_listed(&mut self, mut quotas: Vec<QuotaConfig>) {
        quotas.retain(|quota| self.roles.iter().any(|role| limits_role(quota, role)));
        self.agents.quotas = quotas;
    }

    pub(super) fn agents_listed(
        &mut self,
        listed: Option<Vec<get_agents::Agent>>,
        turn: &mut Turn<'_, '_>,
    ) {
        // The master now keeps tasks away from these, and only until they are reactivated.
        let drained = listed.iter().flatten().filter(|it| it.drain_info.is_some());
        for id in drained.filter_map(|it| it.agent_info.id.as_ref()) {
            self.end_drain(&id.into(), DrainCause::Request);
        }
        let agents = &mut self.agents;
        let was_requested = std::mem::take(&mut agents.is_listing);
        let size = listed.as_ref().map_or(0, Vec::len);
        agents.next_list = turn.now + LIST_INTERVAL + Duration::from_millis(size as u64);
        agents.failures = match listed {
            Some(_) => 0,
            None => agents.failures.saturating_add(1),
        };
        let may_pass = was_requested && agents.is_listed != Some(false);
        if may_pass && (1..MAX_LIST_FAILURES).contains(&agents.failures) {
            if agents.is_listed.is_none() {
                agents.next_list = turn.now + FIRST_LIST_RETRY;
            }
            return;
        }
        let mut has_changed = agents.is_listed.replace(listed.is_some()) != Some(listed.is_some());
        if let Some(listed) = listed {
            let known = |listed| KnownAgent::new(listed, &self.roles);
            let all = listed.iter().filter_map(known).map(|mut new| {
                let before = agents.known.get(&new.agent.id);
                match before.filter(|it| it.missing_abilities().is_some()) {
                    Some(it) if it.registered.is_none() || it.registered == new.registered => {
                        new.set_missing_abilities(it.missing_abilities());
                    }
                    // It may have restarted with other flags.
                    Some(_) => self.offers.revive(),
                    None => {}
                }
                new
            });
            let all = OrdMap::from_iter(all.map(|it| (it.agent.id.clone(), it)));
            has_changed |= agents.known != all;
            agents.known = all;
            agents.listed = agents.requested;
        }
        self.has_news = true;
        // Offers may have been declined in favour of an agent that is now full or away.
        if has_changed && self.demands.values().any(|it| it.deferred_since.is_some()) {
            self.offers.revive();
        }
        if std::mem::take(&mut self.agents.lacks_ports) {
            self.fill_in_ports();
        }
        self.volumes_listed(turn);
        self.note_absent_agents(turn);
        self.note_unknown_volumes(turn.now);
    }

    fn fill_in_ports(&mut self) {
        for workload in self.state.workloads.clone().values() {
            for instance in workload.tasks().filter(|it| it.agent.port.is_none()) {
                let known = self.agents.known.get(&instance.agent.id);
                if let Some(port) = known.and_then(|it| it.agent.port) {
                    let mut instance = instance.clone();
                    Arc::make_mut(&mut instance.agent).port = Some(port);
                    self.put_instance(&workload.name, instance);
                }
            }
        }
    }

    /// Records that the master has lost an agent. Without the list, nothing else would tell.
    pub(super) fn agent_lost(&mut self, id: &AgentId) {
        if self.agents.is_listed == Some(false) && self.agents.known.remove(id).is_some() {
            self.has_news = true;
        }
    }

    /// Records that an agent makes offers.
    pub(super) fn agent_offered(&mut self, agent: &Arc<Agent>) {
        let known = self.agents.known.get(&agent.id);
        if !known.is_some_and(KnownAgent::takes_tasks) {
            let known = KnownAgent {
                agent: Arc::clone(agent),
                presence: Presence::Active,
                resources: None,
                registered: None,
            };
            self.agents.known.insert(agent.id.clone(), known);
            self.has_news = true;
            return;
        }
        let missing = agent.attributes.get(abilities::ATTRIBUTE);
        if known.is_some_and(|it| it.missing_abilities() != missing)
            && let Some(known) = self.agents.known.get_mut(&agent.id)
        {
            known.set_missing_abilities(missing);
            self.has_news = true;
        }
    }

    /// Returns the number of agents that should have an instance of a per-agent service. An agent
    /// counts until the master says that it is unreachable.
    pub(super) fn count_agents(&self, workload: &Workload) -> Option<u32> {
        let target = workload.target().filter(|_| workload.is_per_agent())?;
        self.agents.is_listed?;
        let mut constraints = Constraints::of(&target.spec.task);
        let (mut chosen, mut unlisted) = (BTreeSet::new(), BTreeMap::new());
        for instance in workload.tasks().filter(|it| it.phase != Phase::Unreachable) {
            let agent = &instance.agent;
            if instance.config == target.config && instance.goal == Goal::Run {
                constraints.add(agent);
                chosen.insert(&agent.id);
            } else if !self.agents.known.contains_key(&agent.id) {
                unlisted.insert(&agent.id, agent);
            }
        }
        let known = self.agents.known.values();
        let usable = known.filter(|it| it.presence != Presence::Deactivated);
        for agent in usable.map(|it| &it.agent).chain(unlisted.into_values()) {
            let id = &agent.id;
            if !self.drains.contains(id) && constraints.allow(agent) && chosen.insert(id) {
                constraints.add(agent);
            }
        }
        // With 0, a mistyped constraint would stop all instances and count as a success.
        let count = match chosen.len() {
            0 => workload.tasks().count().max(1),
            count => count,
        };
        u32::try_from(count).ok()
    }
}
