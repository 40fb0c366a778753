//! Places the waiting launches on offers, and asks for offers only while there are any.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::Offer;
use model::{AgentId, Role};

use super::agents::KnownAgent;
use super::{Demand, Effect, Scheduler, Timer, Turn};
use crate::placement::{Candidates, Placing, Rank, Room};
use crate::plan::Launch;
use crate::spec::Task;
use crate::state::{Instance, Revision, Shortage, Workload};
use crate::{InstanceId, Name, Timestamp};

/// Time for which a launch waits for a better agent than the offered ones.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(6);

/// The same under quota. The master then offers the rest of it on one agent after the other.
const RATIONED_SPREAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Time after which such a launch waits anew, because the cluster has changed meanwhile.
const SPREAD_RETRY: Duration = Duration::from_secs(60);

/// Time after which offers are requested again for something that the last ones could not bring.
const REVIVE_DELAY: Duration = Duration::from_secs(2);

/// The need for offers, as the master last heard it.
#[derive(Debug, Clone, Default)]
pub(super) struct OfferFlow {
    /// Whether offers are requested. `None` if the master must be told again in any case.
    is_requested: Option<bool>,
    /// The roles that were left out of that request.
    idle_roles: BTreeSet<Role>,
}

impl OfferFlow {
    /// Has declined offers made again.
    pub(super) fn revive(&mut self) {
        self.is_requested = None;
    }
}

/// The offers of one batch to one role.
struct Market {
    rooms: Vec<Room>,
    candidates: Candidates,
    /// The room of each agent, by its ID.
    agents: BTreeMap<AgentId, usize>,
}

impl Market {
    fn new(rooms: Vec<Room>) -> Self {
        let agents = || rooms.iter().map(|it| &it.agent);
        Self {
            candidates: Candidates::new(agents().cloned().collect()),
            agents: agents().map(|it| it.id.clone()).zip(0..).collect(),
            rooms,
        }
    }
}

impl Demand {
    pub(super) fn new(revision: Arc<Revision>, launches: Vec<Launch>) -> Self {
        Self {
            revision,
            launches,
            deferred_since: None,
            is_rationed: false,
        }
    }

    /// Returns whether its launches may still wait for a better agent.
    fn is_patient(&mut self, now: Timestamp) -> bool {
        (self.deferred_since).take_if(|since| now.since(*since) >= SPREAD_RETRY);
        (self.deferred_since).is_none_or(|since| now.since(since) < self.patience())
    }

    fn patience(&self) -> Duration {
        match self.is_rationed {
            true => RATIONED_SPREAD_TIMEOUT,
            false => SPREAD_TIMEOUT,
        }
    }
}

impl Scheduler {
    pub(super) fn set_demand(&mut self, name: &Name, demand: Option<Demand>) {
        let before = self.demands.remove(name);
        let Some(mut demand) = demand else {
            return;
        };
        let before = before.filter(|it| it.revision.version == demand.revision.version);
        demand.deferred_since = before.as_ref().and_then(|it| it.deferred_since);
        demand.is_rationed = before.as_ref().is_some_and(|it| it.is_rationed);
        let is_further = |before: Demand| {
            let is_new = |it: &&Launch| **it != Launch::New;
            let known = BTreeSet::from_iter(before.launches.iter().filter(is_new));
            before.launches.len() < demand.launches.len()
                || (demand.launches.iter().filter(is_new)).any(|it| !known.contains(it))
        };
        if before.is_none_or(is_further) {
            self.offers.revive();
        }
        self.demands.insert(name.clone(), demand);
    }

    /// Returns whether offers are needed for something else than launches.
    pub(super) fn needs_all_offers(&self) -> bool {
        self.volumes.need_offers()
            || (self.agents.is_listed == Some(false) && self.watches_agents())
    }

    pub(super) fn ask_for_offers(&mut self, turn: &mut Turn<'_, '_>) {
        let is_needed = !self.demands.is_empty() || self.needs_all_offers();
        let idle_roles = self.idle_roles();
        if idle_roles != self.offers.idle_roles {
            self.offers.idle_roles = idle_roles;
            self.offers.revive();
        }
        if self.offers.is_requested.replace(is_needed) != Some(is_needed) {
            turn.effects.push(if is_needed {
                Effect::Revive
            } else {
                Effect::Suppress
            });
        }
    }

    pub(super) fn offered(&mut self, offers: &[Offer], turn: &mut Turn<'_, '_>) {
        let mut rooms = Vec::new();
        for offer in offers {
            let room = Room::new(
                offer,
                &self.role_of_offer(offer),
                self.config.principal.clone(),
            );
            self.agent_offered(&room.agent);
            self.maintenance_announced(&room.agent.id, offer.unavailability.as_ref(), turn.now);
            rooms.push(room);
        }
        self.plan_all(turn);
        self.volumes_offered(&mut rooms, turn);
        self.plan_all(turn);
        self.keep_room_for_proxies(&mut rooms, turn);
        let mut by_role = BTreeMap::<Role, Vec<Room>>::new();
        for room in rooms {
            by_role.entry(room.role.clone()).or_default().push(room);
        }
        let markets = by_role.into_iter();
        let mut markets = BTreeMap::from_iter(markets.map(|(role, it)| (role, Market::new(it))));
        for name in self.demands_by_urgency() {
            let Some(market) = markets.get_mut(&self.role_of(&name)) else {
                continue;
            };
            if let (Some(mut demand), Some(workload)) = (
                self.demands.remove(&name),
                self.state.workloads.get(&name).cloned(),
            ) {
                self.place(&workload, &mut demand, market, turn);
                self.demands.insert(name, demand);
            }
        }
        let mut unused = Vec::new();
        for room in markets.into_values().flat_map(|it| it.rooms) {
            if room.is_full() {
                self.timers.insert((turn.now + REVIVE_DELAY, Timer::Revive));
            }
            match (room.offer.clone(), room.into_operations()) {
                (offer, operations) if operations.is_empty() => unused.push(offer),
                (offer, operations) => turn.effects.push(Effect::Accept(offer, operations)),
            }
        }
        if !unused.is_empty() {
            turn.effects.push(Effect::Decline(unused));
        }
    }

    /// Returns the workloads that wait for offers, in the order in which they get them. Instances on
    /// their volumes and proxies come first, since they can run nowhere else.
    pub(super) fn demands_by_urgency(&self) -> Vec<Name> {
        let mut demands = Vec::from_iter(&self.demands);
        demands.sort_by_cached_key(|(name, demand)| {
            let job = demand.revision.spec.job();
            let workload = self.state.workloads.get(*name);
            let is_bound = matches!(demand.launches.first(), Some(Launch::Again(_)))
                || workload.is_some_and(|it| it.is_proxy());
            let since = workload.and_then(|it| Some(it.waiting.as_ref()?.since));
            (!is_bound, !job.is_some_and(|job| job.high_priority), since)
        });
        demands.into_iter().map(|(name, _)| name.clone()).collect()
    }

    /// Places a workload's launches, and leaves the rest in `demand`.
    fn place(
        &mut self,
        workload: &Workload,
        demand: &mut Demand,
        market: &mut Market,
        turn: &mut Turn<'_, '_>,
    ) {
        let (name, revision) = (&workload.name, Arc::clone(&demand.revision));
        let (task, is_patient) = (&revision.spec.task, demand.is_patient(turn.now));
        let failures = self.failures.clone();
        let reputation = |agent: &AgentId| failures.reputation((name, revision.config), agent);
        let is_draining = |agent: &AgentId| self.drains.contains(agent);
        let mut placing = Placing::new(workload, &revision, is_draining, &reputation);
        let (mut left, mut free) = (Vec::new(), Vec::new());
        for launch in demand.launches.drain(..).rev() {
            match &launch {
                Launch::Again(id)
                    if self.relaunch(workload, &revision, &mut placing, id, market, turn) => {}
                Launch::Again(_) => left.push(launch),
                _ => free.push(launch),
            }
        }

        let (known, drains) = (self.agents.known.clone(), self.drains.clone());
        let is_listed = self.agents.is_listed;
        let usable = || {
            let all = known.values().filter(|_| is_listed == Some(true));
            all.filter(|it| it.takes_tasks() && !drains.contains(&it.agent.id))
        };
        if !free.is_empty() && is_listed == Some(true) && placing.constraints.has_groups() {
            let sound = usable().filter(|it| reputation(&it.agent.id).failures == 0);
            let with_room = sound.map(|it| (&*it.agent, it.has_room(task)));
            placing.constraints.limit_groups(with_room, is_patient);
        }
        let Market {
            rooms,
            candidates,
            agents: offered,
        } = market;
        let (rooms, used) = (RefCell::new(rooms), RefCell::new(BTreeSet::new()));
        // Under quota, an agent's offer may lack what the master has given to another one's.
        let may_offer_more = |known: &&KnownAgent| {
            offered.get(&known.agent.id).is_none_or(|index| {
                !used.borrow().contains(index)
                    && rooms.borrow().get(*index).is_some_and(|it| !it.fits(task))
            })
        };
        let best_elsewhere = |placing: &Placing<'_>| match is_listed {
            _ if !is_patient => None,
            None => Some(Rank::default()),
            Some(_) => best_rank(usable().filter(may_offer_more), task, placing),
        };
        // Only the list tells which groups there are.
        let awaits_list = is_patient && is_listed.is_none() && placing.constraints.has_groups();
        let count = if awaits_list { 0 } else { free.len() };
        placing.spread(count, candidates, best_elsewhere, |index| {
            let mut rooms = rooms.borrow_mut();
            let room = rooms.get_mut(index).ok_or(Shortage::Constraint)?;
            self.launch_next(name, &revision, &mut free, room, turn)?;
            used.borrow_mut().insert(index);
            Ok(())
        });

        if placing.used > 0 {
            demand.deferred_since = None;
        }
        let holds_out = placing.is_deferred || (is_patient && placing.constraints.has_groups());
        if holds_out && !free.is_empty() {
            let mut short = usable().filter(|it| offered.contains_key(&it.agent.id));
            demand.is_rationed =
                demand.is_rationed || short.any(|it| may_offer_more(&it) && it.has_room(task));
            let since = *demand.deferred_since.get_or_insert(turn.now);
            let times =
                [REVIVE_DELAY, SPREAD_TIMEOUT, demand.patience()].map(|delay| since + delay);
            let ahead = times.into_iter().filter(|time| *time > turn.now);
            self.timers.extend(ahead.map(|time| (time, Timer::Revive)));
        }
        if let Some(waiting) = self.edit_quietly(name).and_then(|it| it.waiting.as_mut()) {
            waiting.is_deferred = placing.is_deferred && !free.is_empty();
            waiting.offers += placing.used + placing.shortages.len() as u64;
            for shortage in placing.shortages.into_values() {
                *waiting.declined.entry(shortage).or_default() += 1;
                waiting.last_declined = Some(turn.now);
            }
        }
        demand.launches = left
            .into_iter()
            .rev()
            .chain(free.into_iter().rev())
            .collect();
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
        if self.drains.contains(&room.agent.id) {
            return Err(Shortage::Maintenance);
        }
        if !self.serves_uses(&revision.spec, &room.agent) {
            return Err(Shortage::Proxy);
        }
        let allotment = room.take(&revision.spec.task, &BTreeMap::new(), turn.env)?;
        let mut instance = Instance {
            created: turn.now,
            ..Instance::default()
        };
        match launches.pop() {
            Some(Launch::Run(number)) => instance.run = Some(number),
            _ => instance.id = self.new_instance_id(name, turn),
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
        id: &InstanceId,
        market: &mut Market,
        turn: &mut Turn<'_, '_>,
    ) -> bool {
        let Some(instance) = workload.instances.get(id) else {
            return false;
        };
        let index = market.agents.get(&instance.agent.id).copied();
        let Some((index, room)) = index.and_then(|it| Some((it, market.rooms.get_mut(it)?))) else {
            placing.shortages.entry(0).or_insert(Shortage::Volume);
            return false;
        };
        if !self.serves_uses(&revision.spec, &room.agent) {
            placing.shortages.insert(index, Shortage::Proxy);
            return false;
        }
        let (task, volumes) = (&revision.spec.task, &instance.volumes);
        let allotment = match room.grow(task, volumes) {
            Ok(true) => {
                self.timers.insert((turn.now + REVIVE_DELAY, Timer::Revive));
                return false;
            }
            Ok(false) => room.take(task, volumes, turn.env),
            Err(shortage) => Err(shortage),
        };
        match allotment {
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

/// Returns the rank of the best of `agents` that could take a task.
fn best_rank<'a>(
    agents: impl Iterator<Item = &'a KnownAgent>,
    task: &Task,
    placing: &Placing<'_>,
) -> Option<Rank> {
    let mut best = None;
    for known in agents {
        let rank = placing.rank(&known.agent);
        if best.is_none_or(|best| rank < best)
            && placing.constraints.allow(&known.agent)
            && known.has_room(task)
        {
            best = Some(rank);
        }
        if best == Some(Rank::default()) {
            break;
        }
    }
    best
}

/// Returns a name as it appears in task IDs, which can't have slashes.
pub(super) fn id_prefix(name: &Name) -> String {
    name.as_str().replace('/', "_")
}
