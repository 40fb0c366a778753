//! Begins drains of agents: on request, or before their maintenance. Plans then move the instances.

use std::collections::BTreeSet;
use std::time::Duration;

use messages::v1::{InverseOffer, Unavailability};
use model::AgentId;

use crate::Timestamp;
use crate::scheduler::parts::{Agents, DrainCause, Store};
use crate::scheduler::{Effect, Timer, Turn};

/// Time before an agent's maintenance at which its instances begin to move.
const MAINTENANCE_LEAD: Duration = Duration::from_secs(300);

/// Time for which a drain holds unless it is confirmed. The master repeats inverse offers.
const DRAIN_LEASE: Duration = Duration::from_secs(60);

/// Drains an agent on request.
pub(crate) fn evacuate(store: &Store, agents: &mut Agents, id: &AgentId, turn: &mut Turn<'_, '_>) {
    // Only agents that exist are remembered, which bounds their number.
    let is_known = agents.is_draining(id) || agents.get(id).is_some();
    if is_known || store.workloads_on(id).next().is_some() {
        renew(agents, id, DrainCause::Request, turn);
    }
}

/// Agrees to leave agents, unless a service's task there is bound to its volumes.
pub(crate) fn inverse_offered(
    store: &Store,
    agents: &mut Agents,
    offers: Vec<InverseOffer>,
    turn: &mut Turn<'_, '_>,
) {
    let instances = store.workloads.values().flat_map(|it| it.tasks());
    let with_volumes = instances.filter(|it| !it.volumes.is_empty() && it.run.is_none());
    let bound: BTreeSet<_> = with_volumes.map(|it| &it.agent.id).collect();
    for offer in offers {
        let id = AgentId::from(offer.agent_id.unwrap_or_default());
        follow_maintenance(agents, &id, Some(&offer.unavailability), turn);
        turn.effects
            .push(Effect::AnswerInverse(offer.id, !bound.contains(&id)));
    }
}

/// Begins, renews or ends the drain for an agent's maintenance, by what an offer says of it.
pub(crate) fn follow_maintenance(
    agents: &mut Agents,
    id: &AgentId,
    maintenance: Option<&Unavailability>,
    turn: &mut Turn<'_, '_>,
) {
    if maintenance.is_some_and(|it| is_near(it, turn.now)) {
        renew(agents, id, DrainCause::Maintenance, turn);
    } else {
        agents.end_drain(id, DrainCause::Maintenance);
    }
}

fn renew(agents: &mut Agents, id: &AgentId, cause: DrainCause, turn: &mut Turn<'_, '_>) {
    agents.begin_drain(id, cause);
    turn.timers
        .set(Timer::EndDrain(id.clone(), cause), turn.now + DRAIN_LEASE);
}

/// Returns whether a maintenance is about to begin or in progress.
fn is_near(maintenance: &Unavailability, now: Timestamp) -> bool {
    let duration = |nanoseconds| Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(0));
    let start = Timestamp::from(duration(maintenance.start.nanoseconds));
    let length = maintenance.duration.map(|it| duration(it.nanoseconds));
    start <= now + MAINTENANCE_LEAD && length.is_none_or(|it| now < start + it)
}
