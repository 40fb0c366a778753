//! Places the waiting launches on offers, and asks for offers only while there are any.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use messages::v1::Offer;

use super::{Demand, Effect, Scheduler, Timer, Turn};
use crate::placement::{Candidates, Placing, Room};
use crate::plan::Launch;
use crate::state::{Instance, Revision, Shortage, Workload};
use crate::{Name, Timestamp};

/// Time for which offers are requested in order to find a discarded volume.
const VOLUME_SEARCH_TIME: Duration = Duration::from_secs(300);

/// Time after which a discarded volume that was never offered is left alone.
const VOLUME_MEMORY: Duration = Duration::from_secs(30 * 24 * 3600);

/// The need for offers, as the master last heard it.
#[derive(Debug, Clone, Default)]
pub(super) struct OfferFlow {
    /// Time of the latest subscription.
    pub(super) subscribed: Timestamp,
    /// Whether offers are requested. `None` if the master must be told again in any case.
    is_requested: Option<bool>,
    /// End of the search for discarded volumes.
    search_until: Timestamp,
}

impl OfferFlow {
    pub(super) fn restart(&mut self, now: Timestamp) {
        self.subscribed = now;
        self.look_for_volumes(now);
    }

    /// Has declined offers made again.
    pub(super) fn revive(&mut self) {
        self.is_requested = None;
    }

    pub(super) fn look_for_volumes(&mut self, now: Timestamp) {
        self.search_until = now + VOLUME_SEARCH_TIME;
        self.revive();
    }
}

/// The offers of one batch.
struct Market {
    rooms: Vec<Room>,
    /// The room that has each persistent volume.
    volumes: BTreeMap<String, usize>,
}

impl Scheduler {
    pub(super) fn set_demand(&mut self, name: &Name, demand: Option<Demand>) {
        let before = self.demands.remove(name);
        let Some(demand) = demand else {
            return;
        };
        let covers = |before: Demand| {
            before.revision.version == demand.revision.version
                && before.launches.len() >= demand.launches.len()
        };
        if !before.is_some_and(covers) {
            self.offers.revive();
        }
        self.demands.insert(name.clone(), demand);
    }

    pub(super) fn ask_for_offers(&mut self, turn: &mut Turn<'_, '_>) {
        let seeks_volumes =
            !self.state.discarded_volumes.is_empty() && turn.now < self.offers.search_until;
        if seeks_volumes {
            self.timers
                .insert((self.offers.search_until, Timer::Review));
        }
        let is_needed =
            !self.demands.is_empty() || seeks_volumes || self.agents.are_found_by_offers();
        if self.offers.is_requested.replace(is_needed) != Some(is_needed) {
            turn.effects.push(if is_needed {
                Effect::Revive
            } else {
                Effect::Suppress
            });
        }
    }

    pub(super) fn offered(&mut self, offers: &[Offer], turn: &mut Turn<'_, '_>) {
        let mut market = Market {
            rooms: Vec::new(),
            volumes: BTreeMap::new(),
        };
        for (index, offer) in offers.iter().enumerate() {
            let room = Room::new(offer, &self.config.role, self.config.principal.clone());
            market
                .volumes
                .extend(room.volume_ids().map(|id| (id.clone(), index)));
            self.agent_offered(&room.agent, offer.unavailability.as_ref(), turn.now);
            market.rooms.push(room);
        }
        self.plan_all(turn);
        self.destroy_volumes(&mut market, turn.now);
        let agents = market.rooms.iter().map(|it| Arc::clone(&it.agent));
        let mut candidates = Candidates::new(agents.collect());
        for name in self.demands_by_urgency() {
            if let (Some(mut demand), Some(workload)) = (
                self.demands.remove(&name),
                self.state.workloads.get(&name).cloned(),
            ) {
                demand.launches =
                    self.place(&workload, &demand, &mut market, &mut candidates, turn);
                self.demands.insert(name, demand);
            }
        }
        let mut unused = Vec::new();
        for room in market.rooms {
            match (room.offer.clone(), room.into_operations()) {
                (offer, operations) if operations.is_empty() => unused.push(offer),
                (offer, operations) => turn.effects.push(Effect::Accept(offer, operations)),
            }
        }
        if !unused.is_empty() {
            turn.effects.push(Effect::Decline(unused));
        }
    }

    /// Returns the workloads that wait for offers, in the order in which they get them.
    pub(super) fn demands_by_urgency(&self) -> Vec<Name> {
        let mut names: Vec<_> = self.demands.keys().cloned().collect();
        names.sort_by_cached_key(|name| {
            let workload = self.state.workloads.get(name);
            let is_urgent = workload
                .and_then(|it| it.spec().job())
                .is_some_and(|job| job.high_priority);
            (
                !is_urgent,
                workload.and_then(|it| Some(it.waiting.as_ref()?.since)),
            )
        });
        names
    }

    /// Destroys the discarded volumes among the offers, and forgets those that are gone.
    fn destroy_volumes(&mut self, market: &mut Market, now: Timestamp) {
        for (id, mut volume) in self.state.discarded_volumes.clone() {
            let room = market
                .volumes
                .get(&id)
                .and_then(|index| market.rooms.get_mut(*index));
            if let Some(room) = room {
                room.destroy(&id);
                volume.is_requested = true;
                self.state.discarded_volumes.insert(id, volume);
            } else if now.since(volume.since) > VOLUME_MEMORY
                || (volume.is_requested
                    && market.rooms.iter().any(|it| it.agent.host == volume.host))
            {
                self.state.discarded_volumes.remove(&id);
            }
        }
    }

    /// Places a workload's launches, each on an agent with the fewest of its instances. Returns the
    /// rest.
    fn place(
        &mut self,
        workload: &Workload,
        demand: &Demand,
        market: &mut Market,
        candidates: &mut Candidates,
        turn: &mut Turn<'_, '_>,
    ) -> Vec<Launch> {
        let revision = &*demand.revision;
        let mut placing = Placing::new(workload, revision);
        let (mut left, mut free) = (Vec::new(), Vec::new());
        for launch in demand.launches.iter().rev() {
            match launch {
                Launch::Again(id)
                    if self.relaunch(workload, revision, &mut placing, id, market, turn) => {}
                Launch::Again(_) => left.push(launch.clone()),
                _ => free.push(launch.clone()),
            }
        }
        placing.spread(free.len(), candidates, |index| {
            let room = market.rooms.get_mut(index).ok_or(Shortage::Constraint)?;
            self.launch_next(&workload.name, revision, &mut free, room, turn)
        });
        if let Some(waiting) = self
            .edit_quietly(&workload.name)
            .and_then(|it| it.waiting.as_mut())
        {
            waiting.offers += placing.used + placing.shortages.len() as u64;
            for shortage in placing.shortages.into_values() {
                *waiting.declined.entry(shortage).or_default() += 1;
                waiting.last_declined = Some(turn.now);
            }
        }
        left.extend(free);
        left.reverse();
        left
    }

    /// Launches the last of `launches` in a room, if it fits.
    fn launch_next(
        &mut self,
        name: &Name,
        revision: &Revision,
        launches: &mut Vec<Launch>,
        room: &mut Room,
        turn: &mut Turn<'_, '_>,
    ) -> Result<(), Shortage> {
        if self.agents.is_draining(&room.agent.id) {
            return Err(Shortage::Maintenance);
        }
        let allotment = room.take(&revision.spec.task, &BTreeMap::new(), turn.env)?;
        let mut instance = Instance {
            created: turn.now,
            ..Instance::default()
        };
        match launches.pop() {
            Some(Launch::Run(number)) => instance.run = Some(number),
            _ => instance.id = format!("{}.instance-{}", id_prefix(name), turn.env.uuid()),
        }
        self.launch(name, revision, &instance, allotment, room, turn);
        Ok(())
    }

    /// Launches an instance where its volumes are. Returns whether an offer has them, and room.
    fn relaunch(
        &mut self,
        workload: &Workload,
        revision: &Revision,
        placing: &mut Placing<'_>,
        id: &str,
        market: &mut Market,
        turn: &mut Turn<'_, '_>,
    ) -> bool {
        let Some(instance) = workload.instances.get(id) else {
            return false;
        };
        // The agent may have a new ID, so the volumes tell which one it is.
        let index = instance
            .volumes
            .values()
            .find_map(|id| market.volumes.get(id))
            .copied();
        let Some((index, room)) =
            index.and_then(|index| Some((index, market.rooms.get_mut(index)?)))
        else {
            // After a lost first launch, the instance would otherwise wait for ever.
            if !instance.has_data
                && market
                    .rooms
                    .iter()
                    .any(|it| it.agent.id == instance.agent.id)
                && self.lacks_volumes(instance)
                && let Some(workload) = self.edit(&workload.name)
            {
                workload.instances.remove(id);
                self.offers.revive();
            }
            placing.shortages.extend(
                (0..market.rooms.len())
                    .map(|index| (index, Shortage::Volume))
                    .take(1),
            );
            return false;
        };
        match room.take(&revision.spec.task, &instance.volumes, turn.env) {
            Ok(allotment) => {
                placing.used += 1;
                self.launch(&workload.name, revision, instance, allotment, room, turn);
                true
            }
            Err(shortage) => {
                placing.shortages.insert(index, shortage);
                false
            }
        }
    }
}

/// Returns a name as it appears in task IDs, which can't have slashes.
fn id_prefix(name: &Name) -> String {
    name.as_str().replace('/', "_")
}
