//! The scheduler's knowledge of agents beyond their offers: which exist, and which are drained.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::master::response::get_agents;
use messages::v1::{InverseOffer, Unavailability};
use model::Resources;

use super::{Effect, Scheduler, Timer, Turn};
use crate::placement::Constraints;
use crate::spec::Count;
use crate::state::{Agent, Goal, Phase, Revision, Workload};
use crate::{Name, Timestamp};

/// Interval at which the master is asked for its agents while that list is needed. Each agent adds
/// a millisecond.
const LIST_INTERVAL: Duration = Duration::from_secs(5);

/// Time before an agent's maintenance at which its instances begin to move.
const MAINTENANCE_LEAD: Duration = Duration::from_secs(300);

/// Time for which a drain holds unless it is confirmed. The master repeats inverse offers.
const DRAIN_LEASE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default)]
pub(super) struct Agents {
    /// The agents that make offers, by their IDs.
    pub(super) known: BTreeMap<String, KnownAgent>,
    /// Whether the master has told its agents at the latest attempt. `None` before the first.
    pub(super) is_listed: Option<bool>,
    is_listing: bool,
    /// Time of the latest request for the list.
    requested: Timestamp,
    /// Time of the request that the list answers.
    pub(super) listed: Timestamp,
    next_list: Timestamp,
    /// The services with one instance on each agent.
    per_agent: BTreeSet<Name>,
    /// The services whose old instances stay until an agent is known to fit their new version.
    pub(super) held: BTreeSet<Name>,
    /// The end of each drain, by the agent's ID.
    drains: BTreeMap<String, Timestamp>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct KnownAgent {
    pub(super) agent: Arc<Agent>,
    /// All its resources that the scheduler's role may use, if the master has told them.
    pub(super) total: Option<Resources>,
}

impl Agents {
    pub(super) fn is_draining(&self, agent: &str) -> bool {
        self.drains.contains_key(agent)
    }

    /// Returns whether offers are the only way to notice an agent that needs an instance.
    pub(super) fn are_found_by_offers(&self) -> bool {
        self.is_listed == Some(false) && !self.per_agent.is_empty()
    }
}

impl Scheduler {
    pub(super) fn list_agents_if_needed(&mut self, turn: &mut Turn<'_, '_>) {
        let agents = &self.agents;
        let is_needless =
            self.demands.is_empty() && agents.per_agent.is_empty() && agents.held.is_empty();
        if agents.is_listing || is_needless {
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

    pub(super) fn agents_listed(&mut self, listed: Option<Vec<get_agents::Agent>>, now: Timestamp) {
        let role = &self.config.role;
        let known = |listed: &get_agents::Agent| {
            let (info, is_usable) = (&listed.agent_info, listed.active && !listed.deactivated());
            let id = &info.id.as_ref().filter(|_| is_usable)?.value;
            let agent = Arc::new(Agent::new(
                id,
                &info.hostname,
                &info.attributes,
                info.domain.as_ref(),
            ));
            let total = Resources::from_proto_lossy(&listed.total_resources)
                .filter(|it| it.is_allocatable_to(role));
            Some((
                id.clone(),
                KnownAgent {
                    agent,
                    total: Some(total),
                },
            ))
        };
        let agents = &mut self.agents;
        let mut has_changed = agents.is_listed.replace(listed.is_some()) != Some(listed.is_some());
        if let Some(listed) = listed {
            let all = listed.iter().filter_map(known).collect();
            has_changed |= agents.known != all;
            agents.known = all;
            agents.listed = agents.requested;
        }
        agents.is_listing = false;
        agents.next_list = now + LIST_INTERVAL + Duration::from_millis(agents.known.len() as u64);
        if has_changed {
            let waiting = agents.held.iter().chain(self.demands.keys());
            self.unplanned
                .extend(agents.per_agent.iter().chain(waiting).cloned());
        }
    }

    pub(super) fn agent_offered(
        &mut self,
        agent: &Arc<Agent>,
        maintenance: Option<&Unavailability>,
        now: Timestamp,
    ) {
        if !self.agents.known.contains_key(&agent.id) {
            let known = KnownAgent {
                agent: Arc::clone(agent),
                total: None,
            };
            self.agents.known.insert(agent.id.clone(), known);
            self.unplanned.extend(self.agents.per_agent.iter().cloned());
        }
        if maintenance.is_some_and(|it| is_near(it, now)) {
            self.drain(&agent.id, now);
        }
    }

    /// Returns the number of agents that should have an instance of a per-agent service.
    pub(super) fn count_agents(&mut self, workload: &Workload, target: &Revision) -> Option<u32> {
        let is_per_agent = target
            .spec
            .service()
            .is_some_and(|it| it.count == Count::PerAgent);
        if !is_per_agent || workload.is_removed {
            self.agents.per_agent.remove(&workload.name);
            return None;
        }
        self.agents.per_agent.insert(workload.name.clone());
        self.agents.is_listed?;
        let mut constraints = Constraints::new(&target.spec.task.constraints);
        let mut chosen = BTreeSet::new();
        for instance in workload.tasks() {
            if instance.config == target.config
                && instance.goal == Goal::Run
                && instance.phase != Phase::Unreachable
            {
                constraints.add(&instance.agent);
                chosen.insert(&instance.agent.id);
            }
        }
        for (id, KnownAgent { agent, .. }) in &self.agents.known {
            if !self.agents.is_draining(id) && constraints.allow(agent) && chosen.insert(id) {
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

    pub(super) fn forget_per_agent(&mut self, name: &Name) {
        self.agents.per_agent.remove(name);
    }

    pub(super) fn inverse_offered(&mut self, offers: Vec<InverseOffer>, turn: &mut Turn<'_, '_>) {
        let instances = self.state.workloads.values().flat_map(|it| it.tasks());
        let bound: BTreeSet<_> = instances
            .filter(|it| !it.volumes.is_empty())
            .map(|it| it.agent.id.clone())
            .collect();
        for offer in offers {
            let agent = offer.agent_id.unwrap_or_default().value;
            if is_near(&offer.unavailability, turn.now) {
                self.drain(&agent, turn.now);
            }
            turn.effects
                .push(Effect::AnswerInverse(offer.id, !bound.contains(&agent)));
        }
    }

    /// Starts or prolongs the drain of an agent.
    pub(super) fn drain(&mut self, agent: &str, now: Timestamp) {
        let until = now + DRAIN_LEASE;
        if self.agents.drains.insert(agent.to_owned(), until).is_none() {
            self.timers.insert((until, Timer::Drain(agent.to_owned())));
            self.plan_users_of(agent);
        }
    }

    pub(super) fn review_drain(&mut self, agent: &str, now: Timestamp) {
        if let Some(until) = self.agents.drains.get(agent).filter(|until| **until > now) {
            self.timers.insert((*until, Timer::Drain(agent.to_owned())));
            return;
        }
        self.agents.drains.remove(agent);
        self.offers.revive();
        self.plan_users_of(agent);
    }

    fn plan_users_of(&mut self, agent: &str) {
        let all = self.state.workloads.values();
        let users = all.filter(|it| it.tasks().any(|task| task.agent.id == agent));
        self.unplanned.extend(
            users
                .map(|it| &it.name)
                .chain(&self.agents.per_agent)
                .cloned(),
        );
    }
}

/// Returns whether a maintenance is about to begin or in progress.
fn is_near(maintenance: &Unavailability, now: Timestamp) -> bool {
    let duration = |nanoseconds| Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(0));
    let start = Timestamp::from(duration(maintenance.start.nanoseconds));
    let end = maintenance
        .duration
        .as_ref()
        .map(|it| start + duration(it.nanoseconds));
    start <= now + MAINTENANCE_LEAD && end.is_none_or(|end| now < end)
}
