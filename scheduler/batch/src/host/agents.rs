//! The master's list of agents, and the results that those keep.
//!
//! A result counts as lost while its agent is not in the list, and for good once the agent has removed its sandbox. An agent
//! that returns under a new ID names its former ones.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use extensions::exchange::{Exchange, Intervals};
use extensions::results::{Holdings, Review};
use messages::v1::Offer;
use messages::v1::master::response::get_agents;
use messages::v1::quota::QuotaConfig;
use model::{Quantities, Resources, Role};
use runtime_core::Pid;

use super::surveys::Since;
use super::{AgentList, Effect, Host};
use crate::api::BatchId;

/// Interval at which the master is asked for its agents. Each agent adds a millisecond.
const LIST_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum age of a list that was requested for another purpose.
const MAX_LIST_AGE: Duration = Duration::from_secs(2);

/// Interval at which a new leader asks the master, and the agents that have not answered.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which an agent with results gets a review. Each of its batches adds a millisecond.
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

/// The same for an agent that has none, and gets no task.
const IDLE_REVIEW_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Agents {
    /// The agents that the master has, by their IDs. `None` until it has told.
    listed: Option<BTreeMap<String, Agent>>,
    quotas: Vec<QuotaConfig>,
    /// The agents that have got a task, with the times of their latest ones. A list that was requested before may lack them.
    used: BTreeMap<String, Duration>,
    /// The time of the request for the list, while it has no answer.
    requested: Option<Duration>,
    next_list: Duration,
    /// The agents that can keep results, by their addresses.
    holdings: BTreeMap<SocketAddr, Holding>,
    /// The present IDs of agents that keep results from former IDs.
    successors: BTreeMap<String, String>,
    next_review: Option<Duration>,
}

#[derive(Debug)]
struct Agent {
    host: String,
    /// `None` until it has returned to a new master.
    address: Option<SocketAddr>,
    release: String,
    makes_offers: bool,
    total: Resources,
    allocated: Resources,
}

/// The results that an agent keeps.
#[derive(Debug)]
struct Holding {
    agent_id: String,
    /// The batches of its latest answer.
    batches: Vec<BatchId>,
    reviews: Exchange,
    /// The open question of the survey. `None` until it has named its batches, and empty once it has told all.
    question: Option<Since>,
}

impl Holding {
    fn new(agent_id: String) -> Self {
        Self {
            agent_id,
            batches: Vec::new(),
            question: None,
            reviews: Exchange::new(Intervals::constant(REVIEW_INTERVAL, REVIEW_INTERVAL)),
        }
    }
}

impl Agent {
    fn new(listed: &get_agents::Agent) -> Option<(String, Self)> {
        let agent = Self {
            host: listed.agent_info.hostname.clone(),
            address: listed.pid().parse::<Pid>().ok().map(|it| it.address),
            release: listed.version.clone(),
            makes_offers: listed.active && !listed.deactivated(),
            total: Resources::from_proto_lossy(&listed.total_resources)
                .filter(|resource| !resource.has_reservation_labels()),
            allocated: Resources::from_proto_lossy(&listed.allocated_resources),
        };
        Some((listed.agent_info.id.as_ref()?.value.clone(), agent))
    }
}

impl Agents {
    fn all(&self) -> impl Iterator<Item = (&String, &Agent)> {
        self.listed.iter().flatten()
    }

    /// Returns an agent's host name, or else its ID.
    pub(super) fn host<'a>(&'a self, id: &'a str) -> &'a str {
        let agent = self.listed.as_ref().and_then(|it| it.get(id));
        agent.map_or(id, |it| &it.host)
    }

    /// Returns the ID of the agent that has the results which were made under this one.
    pub(super) fn present_id<'a>(&'a self, id: &'a str) -> &'a str {
        self.successors.get(id).map_or(id, String::as_str)
    }

    /// Returns whether the master has lost an agent, for now or for good.
    pub(super) fn is_away(&self, id: &str) -> bool {
        let id = self.present_id(id);
        self.listed.as_ref().is_some_and(|it| !it.contains_key(id)) && !self.used.contains_key(id)
    }

    /// Returns whether an agent is known to lack our extensions.
    pub(super) fn lacks_extensions(&self, id: &str) -> bool {
        let agent = self.listed.as_ref().and_then(|it| it.get(id));
        agent.is_some_and(|agent| {
            agent.address.is_some() && !extensions::is_supported_by(&agent.release)
        })
    }

    /// Returns whether all agents have returned to the master, and have answered the survey.
    fn have_all_told(&self) -> bool {
        let has_told = |holding: &Holding| holding.question.as_ref().is_some_and(Since::is_empty);
        self.listed.is_some()
            && self.all().all(|(_, agent)| agent.address.is_some())
            && self.holdings.values().all(has_told)
    }

    pub(super) fn question(&mut self, agent: SocketAddr) -> Option<&mut Option<Since>> {
        Some(&mut self.holdings.get_mut(&agent)?.question)
    }

    pub(super) fn survey_again(&mut self) {
        for holding in self.holdings.values_mut() {
            holding.question = None;
            holding.reviews.ask_now();
        }
        self.next_list = Duration::ZERO;
    }

    pub(super) fn note_launch(&mut self, offer: &Offer, now: Duration) {
        self.used.insert(offer.agent_id.value.clone(), now);
    }

    /// Iterates over the agents that make offers, with what a role could use there now.
    pub(super) fn free(&self, role: &Role) -> impl Iterator<Item = (&str, Quantities)> {
        self.all()
            .filter(|it| it.1.makes_offers)
            .map(move |(id, agent)| {
                let mut allocated = agent.allocated.clone();
                allocated.unallocate();
                let free = agent.total.clone() - &allocated;
                (id.as_str(), free.allocatable_to(role).quantities())
            })
    }

    /// Returns the IDs of the agents that would offer these needs if they were idle. An agent that has not returned to a
    /// new master yet may be one of them.
    fn suitable(&self, role: &Role, needs: &Quantities) -> BTreeSet<String> {
        let suits = |it: &Agent| {
            it.address.is_none()
                || it.makes_offers && it.total.allocatable_to(role).quantities().contains(needs)
        };
        self.all()
            .filter(|it| suits(it.1))
            .map(|it| it.0.clone())
            .collect()
    }

    /// Returns what a role may still use of each resource that its quota limits.
    pub(super) fn quota_left(&self, role: &Role) -> Vec<(String, f64)> {
        let mut used = Quantities::new();
        for (_, agent) in self.all() {
            used += &agent
                .allocated
                .filter(|it| it.allocation() == Some(role))
                .quantities();
        }
        let quotas = self.quotas.iter().filter(|it| it.role == role.as_str());
        let limits = quotas.flat_map(|it| &it.limits);
        limits
            .map(|(name, limit)| (name.clone(), limit.value - used.get(name).to_f64()))
            .collect()
    }

    fn set_list(&mut self, list: &AgentList, requested: Duration) {
        let listed: BTreeMap<_, _> = list.agents.iter().filter_map(Agent::new).collect();
        let mut former = std::mem::take(&mut self.holdings);
        for (id, agent) in listed
            .iter()
            .filter(|(_, agent)| extensions::is_supported_by(&agent.release))
        {
            let Some(address) = agent.address else {
                continue;
            };
            let same = former
                .remove(&address)
                .filter(|holding| holding.agent_id == *id);
            let mut holding = same.unwrap_or_else(|| Holding::new(id.clone()));
            if holding.batches.is_empty() && self.used.contains_key(id) {
                holding.reviews.ask_now();
            }
            self.holdings.insert(address, holding);
        }
        self.successors
            .retain(|former, present| !listed.contains_key(former) && listed.contains_key(present));
        self.used.retain(|_, time| *time >= requested);
        (self.listed, self.next_review) = (Some(listed), Some(requested));
    }
}

impl Host {
    fn needs_list(&self) -> bool {
        let has_master = self.pools.values().any(|it| it.is_subscribed());
        has_master && self.agents.requested.is_none()
    }

    /// Returns the time at which [`Self::visit_agents`] has something to do.
    pub(super) fn next_visit(&self) -> Option<Duration> {
        let times = [
            self.needs_list().then_some(self.agents.next_list),
            self.agents.next_review,
            self.surveys.deadline(),
        ];
        times.into_iter().flatten().min()
    }

    /// Sends the requests to the master and to the agents that are due.
    pub(super) fn visit_agents(&mut self, effects: &mut Vec<Effect>) {
        if self.needs_list() && self.agents.next_list <= self.now {
            self.agents.requested = Some(self.now);
            let max_age = if self.surveys.is_active() {
                Duration::ZERO
            } else {
                MAX_LIST_AGE
            };
            effects.push(Effect::ListAgents { max_age });
        }
        if self
            .agents
            .next_review
            .take_if(|it| *it <= self.now)
            .is_some()
        {
            for agent in Vec::from_iter(self.agents.holdings.keys().copied()) {
                effects.extend(self.survey(agent));
            }
            self.send_reviews(effects);
        }
        if self.surveys.is_active() {
            self.surveys
                .end_if_due(self.agents.have_all_told(), self.now);
        }
    }

    pub(super) fn agents_listed(&mut self, list: Option<Arc<AgentList>>) {
        let (now, agents) = (self.now, &mut self.agents);
        let requested = agents.requested.take().unwrap_or(now);
        let interval = if self.surveys.is_active() {
            RECOVERY_INTERVAL
        } else {
            LIST_INTERVAL
        };
        agents.next_list = now + interval + Duration::from_millis(agents.all().count() as u64);
        let Some(list) = list else {
            // Without a list, a batch waits for no other agent, and only its timeout ends the recovery.
            return self.tell_stuck_batches();
        };
        agents.set_list(&list, requested.saturating_sub(MAX_LIST_AGE));
        agents.quotas = list.quotas.clone().unwrap_or_default();
        for (key, pool) in &mut self.pools {
            pool.choose_hold(&key.role, &self.batches, agents, now);
        }
        self.tell_stuck_batches();
    }

    /// Tells the batches whose launches fail which other agents they could wait for.
    fn tell_stuck_batches(&mut self) {
        for (key, pool) in &self.pools {
            for id in &pool.stuck {
                if let Some(batch) = self.batches.get_mut(id) {
                    let needs = batch.header.needs.resources().quantities();
                    batch
                        .commands
                        .set_suitable_agents(self.agents.suitable(&key.role, &needs));
                    self.touched.insert(*id);
                }
            }
        }
    }

    /// Sends a review to each agent whose time has come.
    fn send_reviews(&mut self, effects: &mut Vec<Effect>) {
        let now = self.now;
        let is_collected = |id: &BatchId| {
            self.batches
                .get(id)
                .is_some_and(|it| it.header.is_collected)
        };
        for (address, holding) in &mut self.agents.holdings {
            if !holding.reviews.take_due(now) {
                continue;
            }
            let held = || holding.batches.iter().copied();
            let review = Review {
                scheduler: self.config.name.clone(),
                released: held().filter(|id| self.retention.is_removed(*id)).collect(),
                collected: held().filter(is_collected).collect(),
            };
            let interval = REVIEW_INTERVAL + Duration::from_millis(held().count() as u64);
            holding.reviews.ask_at(Some(now + interval));
            effects.push(Effect::Review(*address, review));
        }
    }

    pub(super) fn holdings_reported(
        &mut self,
        agent: SocketAddr,
        holdings: Holdings,
        effects: &mut Vec<Effect>,
    ) {
        let Some(holding) = self.agents.holdings.get_mut(&agent) else {
            return;
        };
        holding.batches = holdings.batches.keys().copied().collect();
        holding.reviews.record_answer();
        if holding.batches.is_empty() {
            holding
                .reviews
                .ask_at(Some(self.now + IDLE_REVIEW_INTERVAL));
        }
        let present = &holding.agent_id;
        // A copied work directory may name an agent that still runs.
        let listed = self.agents.listed.as_ref();
        let former = holdings
            .agent_ids
            .iter()
            .filter(|id| listed.is_some_and(|all| !all.contains_key(id.as_str())));
        self.agents
            .successors
            .extend(former.map(|id| (id.to_string(), present.clone())));
        self.begin_survey(agent, holdings.batches.keys(), effects);
        for (id, removed) in holdings.batches.into_iter().filter(|it| !it.1.is_empty()) {
            if self
                .batches
                .get_mut(&id)
                .is_some_and(|it| it.lose_sandboxes(removed))
            {
                self.touched.insert(id);
            }
        }
    }
}
