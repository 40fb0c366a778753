//! Places the waiting launches on a batch of offers, and accepts or declines each offer at once.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::Offer;
use model::{AgentId, Resources, Role};

use super::launches::Relaunch;
use super::{Launcher, drains, proxies};
use crate::placement::{Candidates, Placing, Rank, Room};
use crate::plan::{Launch, on_volumes};
use crate::scheduler::parts::launch_queue::REVIVE_DELAY;
use crate::scheduler::parts::{
    Agents, Demand, Failures, KnownAgent, LaunchQueue, ListState, Settings,
};
use crate::scheduler::situation::fit::LIST_AGE;
use crate::scheduler::situation::home;
use crate::scheduler::{Effect, Timer, Turn};
use crate::spec::Task;
use crate::state::{Shortage, State, Workload};
use crate::{Name, Timestamp};

/// Time for which a job waits for room on other agents, before it tries one again on which it can't start.
const BROKEN_AGENT_DELAY: Duration = Duration::from_secs(60);

/// Time after which a launch that waits for the list of agents asks for offers again.
const LIST_DELAY: Duration = Duration::from_millis(500);

/// The offers of one batch to one role.
struct RoleOffers<'a> {
    rooms: Vec<Room>,
    candidates: Candidates,
    /// The index of each agent's room.
    by_agent: BTreeMap<AgentId, usize>,
    /// The places that are set aside for each service, with the indexes of their rooms.
    kept: BTreeMap<Name, Vec<(usize, Resources)>>,
    /// The indexes of the rooms in which any place was set aside.
    reduced: BTreeSet<usize>,
    agents: &'a Agents,
}

/// Records what offers tell about their agents, and returns the room in each.
pub(crate) fn read(
    agents: &mut Agents,
    settings: &Settings,
    offers: &[Offer],
    turn: &mut Turn<'_, '_>,
) -> Vec<Room> {
    let (config, mut rooms) = (settings.config(), Vec::new());
    for offer in offers {
        // Only a framework with several roles is told the role of an offer.
        let allocation = offer.allocation_info.as_ref();
        let role = allocation.and_then(|it| Role::parse(it.role()).ok());
        let role = role.as_ref().unwrap_or(&config.role);
        let room = Room::new(offer, role, config.principal.clone());
        agents.record_offer(&room.agent);
        drains::follow_maintenance(agents, &room.agent.id, offer.unavailability.as_ref(), turn);
        rooms.push(room);
    }
    rooms
}

/// Launches what fits, the most urgent workload first, and answers the offers.
pub(crate) fn place(
    launcher: &mut Launcher<'_>,
    queue: &mut LaunchQueue,
    agents: &Agents,
    failures: &Failures,
    mut rooms: Vec<Room>,
    turn: &mut Turn<'_, '_>,
) {
    proxies::reserve_during_backoff(launcher.store, queue, &mut rooms, turn);
    let mut by_role = BTreeMap::new();
    for room in rooms {
        let offers = by_role.entry(room.role.clone());
        offers.or_insert_with(|| RoleOffers::new(agents)).add(room);
    }
    for (name, places) in queue.places() {
        if let Some(offers) = by_role.get_mut(&launcher.settings.role_of(launcher.store, name))
            && let Some(workload) = launcher.store.workload(name)
        {
            offers.set_aside(workload, places, turn);
        }
    }
    for name in queue.by_urgency(launcher.store) {
        if let Some(offers) = by_role.get_mut(&launcher.settings.role_of(launcher.store, &name))
            && let Some(workload) = launcher.store.workloads.get(&name).cloned()
            && let Some(demand) = queue.get_mut(&name)
        {
            let offered = offers.put_back(&name);
            offers.place(launcher, failures, &workload, demand, turn);
            if !demand.launches.is_empty() && demand.spread_wait.is_running(turn.now) {
                offers.set_aside(&workload, &offered, turn);
            } else {
                // The service has used these places, or has no use for them.
                queue.edit_places(&name, |places| {
                    places.retain(|agent| !offered.contains(agent))
                });
            }
        }
    }
    let mut unused = Vec::new();
    for room in by_role.into_values().flat_map(|it| it.rooms) {
        // The call has reached its size limit, and the rest of the offer may still be needed.
        if room.is_full() {
            retry_at(turn.now + REVIVE_DELAY, turn);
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

/// Revives offers at `time`, unless that has passed.
fn retry_at(time: Timestamp, turn: &mut Turn<'_, '_>) {
    if time > turn.now {
        turn.timers.set(Timer::Revive(time), time);
    }
}

impl<'a> RoleOffers<'a> {
    fn new(agents: &'a Agents) -> Self {
        Self {
            rooms: Vec::new(),
            candidates: Candidates::new(Vec::new()),
            by_agent: BTreeMap::new(),
            kept: BTreeMap::new(),
            reduced: BTreeSet::new(),
            agents,
        }
    }

    fn add(&mut self, room: Room) {
        self.by_agent
            .insert(room.agent.id.clone(), self.rooms.len());
        self.candidates.add(Arc::clone(&room.agent));
        self.rooms.push(room);
    }

    /// Keeps the room of one instance of a service on each of these agents from other workloads.
    fn set_aside(&mut self, service: &Workload, agents: &[AgentId], turn: &mut Turn<'_, '_>) {
        let kept = agents.iter().filter_map(|agent| {
            let index = *self.by_agent.get(agent)?;
            let room = self.rooms.get_mut(index)?;
            let resources = room.set_aside(&service.serving().spec, turn.env)?;
            self.reduced.insert(index);
            Some((index, resources))
        });
        self.kept.insert(service.name.clone(), kept.collect());
    }

    /// Frees the room that was set aside for a service. Returns its agents.
    fn put_back(&mut self, name: &Name) -> Vec<AgentId> {
        let mut agents = Vec::new();
        for (index, resources) in self.kept.remove(name).unwrap_or_default() {
            if let Some(room) = self.rooms.get_mut(index) {
                room.put_back(&resources);
                agents.push(room.agent.id.clone());
            }
        }
        agents
    }

    /// Places a workload's launches, and leaves the rest in `demand`.
    fn place(
        &mut self,
        launcher: &mut Launcher<'_>,
        failures: &Failures,
        workload: &Workload,
        demand: &mut Demand,
        turn: &mut Turn<'_, '_>,
    ) {
        let (name, revision) = (&workload.name, Arc::clone(&demand.revision));
        let reputation = |agent: &AgentId| failures.reputation(name, revision.config, agent);
        let is_draining = |agent: &AgentId| self.agents.is_draining(agent);
        let mut placing = Placing::new(workload, &revision, is_draining, &reputation);

        // An instance with volumes has no choice of agent.
        let is_bound = |it: &mut Launch| matches!(it, Launch::Again(_));
        let bound: Vec<_> = demand.launches.extract_if(.., is_bound).collect();
        let mut unplaced = Vec::new();
        for instance in on_volumes(workload, &bound).rev() {
            let index = self.by_agent.get(&instance.agent.id).copied();
            let room = index.and_then(|it| self.rooms.get_mut(it));
            let result = room.map(|it| launcher.relaunch(name, &revision, instance, it, turn));
            match index.zip(result) {
                Some((_, Ok(Relaunch::Launched))) => {
                    placing.used += 1;
                    continue;
                }
                Some((_, Ok(Relaunch::VolumesGrown))) => retry_at(turn.now + REVIVE_DELAY, turn),
                Some((index, Err(shortage))) => _ = placing.shortages.insert(index, shortage),
                // Its agent has no offer in this batch. The shortage is noted on the first offer, so that users see it.
                None => _ = placing.shortages.entry(0).or_insert(Shortage::Volume),
            }
            unplaced.push(Launch::Again(instance.id.clone()));
        }
        let (store, task) = (&*launcher.store, &revision.spec.task);
        if !demand.launches.is_empty() && self.awaits_list(store, workload, task) {
            retry_at(turn.now + LIST_DELAY, turn);
        } else {
            let cluster = (&**store, self.agents);
            if let Some(time) = home::direct(&mut placing, cluster, (workload, &revision), turn.now)
            {
                retry_at(time, turn);
            }
            self.avoid_broken_agents(&mut placing, failures, workload, turn);
            self.spread(launcher, &mut placing, workload, demand, turn);
        }

        if let Some(waiting) = launcher.store.waiting_mut(name) {
            waiting.is_deferred = placing.is_deferred && !demand.launches.is_empty();
            waiting.offers += placing.used + placing.shortages.len() as u64;
            for shortage in placing.shortages.into_values() {
                *waiting.declined.entry(shortage).or_default() += 1;
                waiting.last_declined = Some(turn.now);
            }
        }
        demand.launches.splice(..0, unplaced.into_iter().rev());
    }

    /// Returns whether a launch must wait for a recent list of agents. The first launch with a group's volume decides
    /// the agent of all workloads that share the volume.
    fn awaits_list(&self, state: &State, workload: &Workload, task: &Task) -> bool {
        self.is_list_old(workload)
            && task.has_group_volumes()
            && state.pinned_by(workload, task).is_none()
    }

    /// Returns whether the list of agents is missing, or from long before a workload began to wait.
    fn is_list_old(&self, workload: &Workload) -> bool {
        let since = workload.waiting.as_ref().map(|waiting| waiting.since);
        match self.agents.list_state() {
            ListState::Pending => true,
            ListState::Available => Some(self.agents.listed() + LIST_AGE) < since,
            ListState::Refused => false,
        }
    }

    /// Keeps a job off broken agents for a while. On a full cluster only those have room, so it would never claim any.
    fn avoid_broken_agents(
        &self,
        placing: &mut Placing<'_>,
        failures: &Failures,
        workload: &Workload,
        turn: &mut Turn<'_, '_>,
    ) {
        let Some(waiting) = workload.spec().job().and(workload.waiting.as_ref()) else {
            return;
        };
        let until = waiting.since + BROKEN_AGENT_DELAY;
        let is_broken = |id: &AgentId| failures.is_broken_for(&workload.name, id);
        let broken: BTreeSet<_> = self
            .by_agent
            .keys()
            .filter(|id| is_broken(id))
            .cloned()
            .collect();
        let is_alternative =
            |it: &KnownAgent| !is_broken(&it.agent.id) && placing.constraints.allow(&it.agent);
        if turn.now < until && !broken.is_empty() && self.agents.all_usable().any(is_alternative) {
            placing.broken = broken;
            retry_at(until, turn);
        }
    }

    /// Places launches that may go to any agent. For some seconds, they hold out for a better one than the offered.
    fn spread(
        &mut self,
        launcher: &mut Launcher<'_>,
        placing: &mut Placing<'_>,
        workload: &Workload,
        demand: &mut Demand,
        turn: &mut Turn<'_, '_>,
    ) {
        let is_list_old = self.is_list_old(workload);
        let (agents, revision, wait) = (self.agents, &demand.revision, &mut demand.spread_wait);
        let (task, list) = (&revision.spec.task, agents.list_state());
        let may_wait = wait.has_time_left(turn.now);
        // The batches that filled an agent at the time of an old list may have ended.
        let may_fit = |known: &KnownAgent| (may_wait && is_list_old) || known.has_room(task);
        let has_groups = placing.constraints.has_groups();
        let mut count = demand.launches.len();
        if has_groups && count > 0 && list == ListState::Available {
            let usable = agents
                .all_usable()
                .map(|known| (&*known.agent, may_fit(known)));
            placing.limit_groups(usable, may_wait);
        } else if has_groups && may_wait && list == ListState::Pending {
            // Only the list tells which groups of a `GROUP_BY` there are.
            count = 0;
        }

        // `placing.spread` takes one closure that reads these two, and another that changes them.
        let (rooms, used) = (RefCell::new(&mut self.rooms), RefCell::new(BTreeSet::new()));
        // Under quota, an agent's offer may be too small only because the master has put the rest into another one.
        // `None` means that the agent has no offer in this batch.
        let is_quota_limited = |known: &KnownAgent| {
            let index = self.by_agent.get(&known.agent.id)?;
            let is_whole = !used.borrow().contains(index) && !self.reduced.contains(index);
            Some(is_whole && !rooms.borrow().get(*index)?.fits(task))
        };
        // An agent may confirm that it can have private networks only after it has made its offer.
        let may_offer_more = |known: &&KnownAgent| {
            is_quota_limited(known) != Some(false) || !known.agent.confirms_network(task)
        };
        let best_elsewhere = |placing: &Placing<'_>| match list {
            _ if !may_wait => None,
            ListState::Pending => Some(Rank::default()),
            _ => best_rank(agents.all_usable().filter(may_offer_more), may_fit, placing),
        };
        // After a restore, an agent may run a proxy that is not adopted yet. Only proxies start beside such tasks.
        let restored = launcher.store.restored_for(&workload.name);
        let unknown = (restored.filter(|_| workload.is_per_agent()).into_iter())
            .flat_map(|restored| restored.tasks_of(&workload.name));
        let served: BTreeSet<_> = unknown.map(|(_, agent)| agent.clone()).collect();
        let mut placed = 0;
        placing.spread(count, &mut self.candidates, best_elsewhere, |index| {
            let mut rooms = rooms.borrow_mut();
            let next = rooms.get_mut(index).zip(demand.launches.get(placed));
            let (room, launch) = next.ok_or(Shortage::Constraint)?;
            if agents.is_draining(&room.agent.id) {
                return Err(Shortage::Maintenance);
            }
            if served.contains(&room.agent.id) {
                return Err(Shortage::Constraint);
            }
            launcher.launch_new(&workload.name, revision, launch, room, turn)?;
            used.borrow_mut().insert(index);
            placed += 1;
            Ok(())
        });
        demand.launches.drain(..placed);

        if placing.used > 0 {
            wait.end();
        }
        if (placing.is_deferred || (may_wait && has_groups)) && !demand.launches.is_empty() {
            let offered = self.by_agent.keys().filter(|it| !agents.is_draining(it));
            let mut usable = offered.filter_map(|it| agents.active(it));
            let is_quota_limited =
                usable.any(|it| is_quota_limited(it) == Some(true) && it.has_room(task));
            for time in wait.begin(is_quota_limited, turn.now) {
                retry_at(time, turn);
            }
        }
    }
}

/// Returns the rank of the best of `agents` that could take a task.
fn best_rank<'a>(
    agents: impl Iterator<Item = &'a KnownAgent>,
    may_fit: impl Fn(&KnownAgent) -> bool,
    placing: &Placing<'_>,
) -> Option<Rank> {
    let mut best = None;
    for known in agents {
        let rank = placing.rank(&known.agent);
        if best.is_none_or(|best| rank < best)
            && placing.constraints.allow(&known.agent)
            && may_fit(known)
        {
            best = Some(rank);
        }
        if best == Some(Rank::default()) {
            break;
        }
    }
    best
}
