//! Places the waiting launches on offers, and asks for offers only while there are any.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::Offer;

use super::{Demand, Effect, Scheduler, Timer, Turn};
use crate::placement::{Constraints, Room};
use crate::plan::Launch;
use crate::spec::Count;
use crate::state::{Goal, Instance, Phase, Revision, Shortage, Workload};
use crate::{Name, Timestamp};

/// Time for which offers are requested in order to find a discarded volume.
const VOLUME_SEARCH_TIME: Duration = Duration::from_secs(300);

/// Time after which a discarded volume that was never offered is left alone.
const VOLUME_MEMORY: Duration = Duration::from_secs(30 * 24 * 3600);

/// The need for offers, as the master last heard it.
#[derive(Debug, Default)]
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
    /// The room to try next. It moves on, so that workloads don't all begin on the same agent.
    cursor: usize,
}

/// The placement of one workload's launches.
struct Placing<'a> {
    workload: &'a Workload,
    revision: &'a Revision,
    constraints: Constraints<'a>,
    /// Number of its instances of this configuration on each agent.
    load: BTreeMap<String, u32>,
    /// Number of times that an offer was of use.
    used: u64,
    /// The reason why each room that was tried has no place for one more.
    shortages: BTreeMap<usize, Shortage>,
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
            cursor: 0,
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
        for name in names {
            if let (Some(mut demand), Some(workload)) = (
                self.demands.remove(&name),
                self.state.workloads.get(&name).cloned(),
            ) {
                demand.launches = self.place(&workload, &demand, &mut market, turn);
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
        turn: &mut Turn<'_, '_>,
    ) -> Vec<Launch> {
        let mut placing = Placing::new(workload, &demand.revision);
        let (mut left, mut free) = (Vec::new(), Vec::new());
        for launch in demand.launches.iter().rev() {
            match launch {
                Launch::Again(id) if self.relaunch(&mut placing, id, market, turn) => {}
                Launch::Again(_) => left.push(launch.clone()),
                _ => free.push(launch.clone()),
            }
        }
        // Agents without an instance come first, so small services need not look at every offer.
        let mut loaded = BinaryHeap::new();
        for _ in 0..market.rooms.len() {
            let index = market.cursor;
            let Some(room) = market.rooms.get_mut(index).filter(|_| !free.is_empty()) else {
                break;
            };
            if placing.load_of(room) > 0
                || self.try_room(&mut placing, &mut free, index, room, turn)
            {
                loaded.push(Reverse((placing.load_of(room), index)));
            }
            market.cursor = (index + 1) % market.rooms.len();
        }
        // `GROUP_BY` may allow an agent after others got an instance.
        let mut used_before = 0;
        while !free.is_empty() {
            let Some(Reverse((_, index))) = loaded.pop() else {
                if std::mem::replace(&mut used_before, placing.used) == placing.used {
                    break;
                }
                let refused = placing
                    .shortages
                    .iter()
                    .filter(|(_, it)| **it == Shortage::Constraint);
                loaded.extend(refused.map(|(index, _)| Reverse((0, *index))));
                continue;
            };
            if let Some(room) = market.rooms.get_mut(index)
                && self.try_room(&mut placing, &mut free, index, room, turn)
            {
                loaded.push(Reverse((placing.load_of(room), index)));
            }
        }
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

    /// Places the last of `launches` in a room. Returns whether it fits.
    fn try_room(
        &mut self,
        placing: &mut Placing<'_>,
        launches: &mut Vec<Launch>,
        index: usize,
        room: &mut Room,
        turn: &mut Turn<'_, '_>,
    ) -> bool {
        let spec = &placing.revision.spec;
        let is_per_agent = spec.service().is_some_and(|it| it.count == Count::PerAgent);
        let allotment = if self.agents.is_draining(&room.agent.id) {
            Err(Shortage::Maintenance)
        } else if !placing.constraints.allow(&room.agent)
            || (is_per_agent && placing.load_of(room) > 0)
        {
            Err(Shortage::Constraint)
        } else {
            room.take(&spec.task, &BTreeMap::new(), turn.env)
        };
        let allotment = match allotment {
            Ok(allotment) => allotment,
            Err(shortage) => {
                placing.shortages.insert(index, shortage);
                return false;
            }
        };
        let mut instance = Instance {
            created: turn.now,
            ..Instance::default()
        };
        match launches.pop() {
            Some(Launch::Run(number)) => instance.run = Some(number),
            _ => {
                instance.id = format!(
                    "{}.instance-{}",
                    id_prefix(&placing.workload.name),
                    turn.env.uuid()
                )
            }
        }
        placing.shortages.remove(&index);
        placing.constraints.add(&room.agent);
        *placing.load.entry(room.agent.id.clone()).or_default() += 1;
        placing.used += 1;
        let (name, revision) = (&placing.workload.name, placing.revision);
        self.launch(name, revision, &instance, allotment, room, turn);
        true
    }

    /// Launches an instance where its volumes are. Returns whether an offer has them, and room.
    fn relaunch(
        &mut self,
        placing: &mut Placing<'_>,
        id: &str,
        market: &mut Market,
        turn: &mut Turn<'_, '_>,
    ) -> bool {
        let Some(instance) = placing.workload.instances.get(id) else {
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
                && let Some(workload) = self.edit(&placing.workload.name)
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
        match room.take(&placing.revision.spec.task, &instance.volumes, turn.env) {
            Ok(allotment) => {
                placing.used += 1;
                let (name, revision) = (&placing.workload.name, placing.revision);
                self.launch(name, revision, instance, allotment, room, turn);
                true
            }
            Err(shortage) => {
                placing.shortages.insert(index, shortage);
                false
            }
        }
    }
}

impl<'a> Placing<'a> {
    fn new(workload: &'a Workload, revision: &'a Revision) -> Self {
        let mut constraints = Constraints::new(&revision.spec.task.constraints);
        let mut load = BTreeMap::new();
        // Outdated instances don't count, or a service with one on each host could never be updated.
        let counts = |instance: &&Arc<Instance>| match instance.volumes.is_empty() {
            true => {
                instance.config == revision.config
                    && instance.goal == Goal::Run
                    && instance.phase != Phase::Unreachable
            }
            false => instance.goal != Goal::Wipe,
        };
        for instance in workload.instances.values().filter(counts) {
            constraints.add(&instance.agent);
            *load.entry(instance.agent.id.clone()).or_default() += 1;
        }
        Self {
            workload,
            revision,
            constraints,
            load,
            used: 0,
            shortages: BTreeMap::new(),
        }
    }

    fn load_of(&self, room: &Room) -> u32 {
        self.load.get(&room.agent.id).copied().unwrap_or(0)
    }
}

/// Returns a name as it appears in task IDs, which can't have slashes.
fn id_prefix(name: &Name) -> String {
    name.as_str().replace('/', "_")
}
