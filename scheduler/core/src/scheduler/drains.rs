//! The agents that should be emptied: on request, or before their maintenance.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messages::v1::{InverseOffer, Unavailability};
use model::AgentId;

use super::{Effect, Scheduler, Timer, Turn};
use crate::Timestamp;
use crate::state::Workload;

/// Time before an agent's maintenance at which its instances begin to move.
const MAINTENANCE_LEAD: Duration = Duration::from_secs(300);

/// Time for which a drain holds unless it is confirmed. The master repeats inverse offers.
const DRAIN_LEASE: Duration = Duration::from_secs(60);

/// The reason for a drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DrainCause {
    Request,
    Maintenance,
}

/// The end of the lease for each cause, by the agent's ID.
#[derive(Debug, Clone, Default)]
pub(super) struct Drains(BTreeMap<AgentId, BTreeMap<DrainCause, Timestamp>>);

impl Drains {
    pub(super) fn contains(&self, agent: &AgentId) -> bool {
        self.0.contains_key(agent)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn times_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        self.0.values_mut().flat_map(BTreeMap::values_mut)
    }
}

impl Scheduler {
    pub(super) fn evacuate(&mut self, agent: &AgentId, now: Timestamp) {
        // Only agents that exist are remembered, which bounds their number.
        let mut workloads = self.state.workloads.values();
        if self.drains.contains(agent)
            || self.agents.known.contains_key(agent)
            || workloads.any(|it| uses(it, agent))
        {
            self.drain(agent, DrainCause::Request, now);
        }
    }

    pub(super) fn inverse_offered(&mut self, offers: Vec<InverseOffer>, turn: &mut Turn<'_, '_>) {
        let instances = self.state.workloads.values().flat_map(|it| it.tasks());
        let bound: BTreeSet<_> = instances
            .filter(|it| !it.volumes.is_empty())
            .map(|it| it.agent.id.clone())
            .collect();
        for offer in offers {
            let agent = AgentId::from(offer.agent_id.unwrap_or_default());
            self.maintenance_announced(&agent, Some(&offer.unavailability), turn.now);
            turn.effects
                .push(Effect::AnswerInverse(offer.id, !bound.contains(&agent)));
        }
    }

    /// Starts, prolongs or ends the drain for an agent's maintenance, by what an offer says of it.
    pub(super) fn maintenance_announced(
        &mut self,
        agent: &AgentId,
        maintenance: Option<&Unavailability>,
        now: Timestamp,
    ) {
        match maintenance.is_some_and(|it| is_near(it, now)) {
            true => self.drain(agent, DrainCause::Maintenance, now),
            false => self.end_drain(agent, DrainCause::Maintenance),
        }
    }

    /// Starts or prolongs the drain of an agent.
    fn drain(&mut self, agent: &AgentId, cause: DrainCause, now: Timestamp) {
        let (is_new, until) = (!self.drains.contains(agent), now + DRAIN_LEASE);
        let leases = self.drains.0.entry(agent.clone()).or_default();
        if leases.insert(cause, until).is_none() {
            let timer = Timer::Drain(agent.clone(), cause);
            self.timers.insert((until, timer));
        }
        if is_new {
            self.plan_users_of(agent);
        }
    }

    /// Ends a drain whose lease was not prolonged.
    pub(super) fn review_drain(&mut self, agent: AgentId, cause: DrainCause, now: Timestamp) {
        let leases = self.drains.0.get(&agent);
        match leases.and_then(|it| it.get(&cause)) {
            Some(until) if *until > now => {
                self.timers.insert((*until, Timer::Drain(agent, cause)));
            }
            _ => self.end_drain(&agent, cause),
        }
    }

    pub(super) fn end_drain(&mut self, agent: &AgentId, cause: DrainCause) {
        let Some(leases) = self.drains.0.get_mut(agent) else {
            return;
        };
        leases.remove(&cause);
        if leases.is_empty() {
            self.drains.0.remove(agent);
            self.offers.revive();
            self.plan_users_of(agent);
        }
    }

    fn plan_users_of(&mut self, agent: &AgentId) {
        let users = self.state.workloads.values().filter(|it| uses(it, agent));
        self.unplanned.extend(users.map(|it| it.name.clone()));
        self.has_news = true;
    }
}

fn uses(workload: &Workload, agent: &AgentId) -> bool {
    workload.tasks().any(|task| task.agent.id == *agent)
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
