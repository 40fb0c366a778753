//! The life of persistent volumes beyond their tasks: where they are, and when they are gone.
//!
//! The master's list of agents says where each volume is. If the scheduler may not read it, offers
//! do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskState;
use model::resources::Resource;

use super::ends::TaskEnd;
use super::stops;
use crate::placement::{Room, volume_of};
use crate::plan::StopReason;
use crate::scheduler::Turn;
use crate::scheduler::parts::volumes::excess;
use crate::scheduler::parts::{Agents, ListState, Settings, Store, Volumes};
use crate::spec::{PLACEHOLDER_PATH, Service};
use crate::state::{Agent, DiscardedVolume, Goal, Instance, Phase, Workload};
use crate::{Name, Timestamp, VolumeId};

/// Time for which a destroyed volume must stay away. The master shows the result of an operation
/// before the agent has heard of it, and corrects that when the agent returns or is unreachable.
const DESTROY_CONFIRMATION_TIME: Duration = Duration::from_secs(15 * 60);

/// Time after which a discarded volume whose agent has not returned is left alone.
const ABSENT_AGENT_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

pub(crate) struct VolumeHandler<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) volumes: &'a mut Volumes,
    pub(crate) agents: &'a Agents,
    pub(crate) settings: &'a Settings,
}

/// The volumes in a list of agents, or in a batch of offers.
#[derive(Default)]
struct Sightings<'a> {
    /// The agent of each volume, by the volume's ID.
    volumes: BTreeMap<&'a str, &'a Arc<Agent>>,
    /// The IDs of these volumes, and of those of which only a reservation is left.
    traces: BTreeSet<&'a str>,
}

impl VolumeHandler<'_> {
    /// Follows unused volumes to their agents in a new list, and gives up those that are lost or were never created.
    pub(crate) fn agents_listed(&mut self, turn: &mut Turn<'_, '_>) {
        let (agents, gone) = (self.agents, self.volumes.take_gone_agents());
        let present = || (agents.all_active()).filter(|it| !gone.contains(&it.agent.id));
        let all = present().flat_map(|it| it.total().map(move |resource| (resource, &it.agent)));
        let sightings = Sightings::of(all);
        self.follow_volumes(&sightings, agents.listed(), turn);
        for (workload, instance) in self.volumes.unused(self.store) {
            // Its agent has returned under a new ID without the volumes, and no task was seen on them.
            let was_never_created = !instance.has_data
                && !workload.spec().service().is_some_and(Service::is_singleton)
                && agents.listed() > instance.staged
                && agents.was_replaced(&instance.agent)
                && !self.store.is_mounted(&workload, &instance);
            if (was_never_created || gone.contains(&instance.agent.id)) && !instance.is_abandoned {
                stops::abandon(self.store, &workload, &instance, turn);
            } else if self.is_dispensable(&workload, &instance)
                && agents.lacks_volumes_of(&instance)
            {
                stops::stop(self.store, &workload, &instance, &StopReason::Wiped, turn);
            }
        }
        let listed = present().filter(|it| it.resources.is_some());
        let listed: Vec<_> = listed.map(|it| &*it.agent).collect();
        self.review_discarded(&sightings, &listed, agents.listed());
    }

    /// Follows unused volumes to the agents that offer them, destroys discarded ones, and releases excess reservations.
    pub(crate) fn offered(&mut self, rooms: &mut [Room], turn: &mut Turn<'_, '_>) {
        let all = rooms.iter();
        let sightings =
            Sightings::of(all.flat_map(|it| it.bound().map(move |one| (one, &it.agent))));
        self.follow_volumes(&sightings, turn.now + Duration::from_millis(1), turn);
        if self.agents.list_state() == ListState::Refused {
            let offering: Vec<_> = rooms.iter().map(|room| &*room.agent).collect();
            self.review_discarded(&sightings, &offering, turn.now);
            // An offer does not prove that a volume is missing, so it stays listed.
            for (workload, instance) in self.volumes.unused(self.store) {
                let role = self.settings.role_of(self.store, &workload.name);
                let is_absent = |room: &Room| {
                    room.agent.id == instance.agent.id
                        && room.role == role
                        && !instance.volumes.values().all(|id| room.has_volume(id))
                };
                if self.was_never_used(&workload, &instance) && rooms.iter().any(is_absent) {
                    stops::abandon(self.store, &workload, &instance, turn);
                }
            }
        }
        for room in rooms.iter_mut() {
            let ids = room.bound().filter_map(volume_of).map(VolumeId::from);
            for id in ids.collect::<BTreeSet<_>>() {
                if let Some(volume) = self.store.discarded_mut().get_mut(&id) {
                    room.destroy(&id);
                    (volume.since, volume.is_requested) = (turn.now, true);
                    volume.agent.clone_from(&room.agent.id);
                    self.volumes.stop_seeking(&id);
                }
            }
        }
        self.release_excess(rooms);
        self.release_old_copies(rooms);
    }

    /// Returns whether an instance's only launch has ended without a sign of its start, so that its volumes may not exist.
    fn was_never_used(&self, workload: &Workload, instance: &Instance) -> bool {
        !instance.has_data && !instance.is_abandoned && self.store.is_at_rest(workload, instance)
    }

    /// Returns whether no data is lost with an instance's volumes.
    fn is_dispensable(&self, workload: &Workload, instance: &Instance) -> bool {
        self.was_never_used(workload, instance)
            || (instance.phase == Phase::Idle && instance.has_only_placeholder())
    }

    /// Discards the placeholders that a restored state doesn't know, once no task has them. That frees their reservations.
    pub(crate) fn discard_unknown_placeholders(&mut self, now: Timestamp) {
        let Some(restored) = self.store.restored.clone() else {
            return;
        };
        for (id, volume) in &restored.volumes {
            let is_unused =
                volume.path == PLACEHOLDER_PATH && self.agents.shows_unused(&volume.agent, id);
            if let Some(known) = self.agents.get(&volume.agent).filter(|_| is_unused) {
                let ids = [(volume.path.clone(), id.clone())].into();
                discard(self.store, self.volumes, &known.agent, &ids, now);
                if let Some(restored) = self.store.restored_mut() {
                    restored.volumes.remove(id);
                }
            }
        }
    }

    /// Moves instances to the agents that had their volumes at `time`.
    fn follow_volumes(&mut self, seen: &Sightings<'_>, time: Timestamp, turn: &mut Turn<'_, '_>) {
        for (workload, instance) in self.volumes.unused(self.store) {
            let Some(agent) = seen.agent_of(&instance).filter(|_| time > instance.staged) else {
                continue;
            };
            // A copy of a machine's disk has volumes with the same IDs. The original has the newer data.
            if agent.host != instance.agent.host && self.agents.may_have_volumes_of(&instance) {
                continue;
            }
            // The master offers a group's volume also while a task that was given up still runs on it.
            let is_free = |id| {
                self.agents.listed() > instance.staged && self.agents.shows_unused(&agent.id, id)
            };
            let stays_abandoned = instance.is_abandoned
                && (instance.is_old_copy
                    || (workload.is_keeper()
                        && (!instance.volumes.values().all(is_free)
                            || self.store.is_bound_elsewhere(&workload, &agent.id))));
            let has_returned = instance.is_abandoned && instance.has_data && !stays_abandoned;
            if agent.id == instance.agent.id && !has_returned {
                continue;
            }
            // An agent ends the tasks of its former ID before it registers under a new one.
            if instance.phase == Phase::Unreachable {
                let message = format!("the agent on {} has a new ID", agent.host);
                TaskEnd::inferred(&workload, &instance, TaskState::TaskGone, message)
                    .record(self.store, turn);
            }
            // Another instance may have newer data by now, so this one becomes the spare that starts last.
            if instance.is_abandoned
                && !stays_abandoned
                && let Some(service) = self.store.edit(&workload.name)
            {
                service.spares.insert(0, instance.id.clone());
            }
            let follow =
                |it: &mut Instance| (it.agent, it.is_abandoned) = (agent.clone(), stays_abandoned);
            self.store
                .edit_instance(&workload.name, &instance.id, follow);
        }
    }

    /// Seeks the discarded volumes that `agents` had at `time`, and forgets those that are gone.
    fn review_discarded(&mut self, seen: &Sightings<'_>, agents: &[&Agent], time: Timestamp) {
        let ids: BTreeSet<_> = agents.iter().map(|it| &it.id).collect();
        for (id, volume) in self.store.discarded_volumes.clone() {
            if time <= volume.since {
                continue;
            }
            if seen.traces.contains(id.as_str()) {
                self.volumes.seek(id);
                continue;
            }
            self.volumes.stop_seeking(&id);
            let is_present = if volume.agent.as_str().is_empty() {
                agents.iter().any(|it| it.host == volume.host)
            } else {
                ids.contains(&volume.agent)
            };
            let unseen = time.since(volume.since);
            if unseen >= ABSENT_AGENT_TIMEOUT || (is_present && unseen >= DESTROY_CONFIRMATION_TIME)
            {
                self.store.discarded_mut().remove(&id);
            }
        }
    }

    /// Releases the CPUs and memory that are reserved with old copies. No offers are requested for that, since their
    /// agents may stay drained.
    fn release_old_copies(&mut self, rooms: &mut [Room]) {
        for (workload, old) in self.volumes.unused(self.store) {
            let is_own = |room: &&mut Room| old.volumes.values().any(|id| room.has_volume(id));
            if let Some(reserved) = old.reserved.filter(|_| old.is_old_copy)
                && let Some(room) = rooms.iter_mut().find(is_own)
            {
                room.release(&old.volumes, reserved);
                (self.store).edit_instance(&workload.name, &old.id, |it| it.reserved = None);
            }
        }
    }

    /// Releases the reservations beyond the needs of running instances.
    fn release_excess(&mut self, rooms: &mut [Room]) {
        for (workload, instance) in self.store.instances_of(self.volumes.oversized()) {
            let role = self.settings.role_of(self.store, &workload.name);
            // With its volumes in the offer, the task has just ended.
            let is_own = |room: &&mut Room| {
                room.agent.id == instance.agent.id
                    && room.role == role
                    && !instance.volumes.values().any(|id| room.has_volume(id))
            };
            if let Some(excess) = excess(&workload, &instance).filter(|_| instance.keeps_volumes())
                && let Some(room) = rooms.iter_mut().find(is_own)
            {
                room.release(&instance.volumes, excess);
                let used = workload.spec_of(&instance).task.total_resources();
                self.store
                    .edit_instance(&workload.name, &instance.id, |it| it.reserved = Some(used));
            }
        }
    }
}

impl<'a> Sightings<'a> {
    fn of(resources: impl Iterator<Item = (&'a Resource, &'a Arc<Agent>)>) -> Self {
        let mut sightings = Self::default();
        for (resource, agent) in resources {
            let volume = resource.persistence_id().map(|id| (id, agent));
            sightings.volumes.extend(volume);
            sightings.traces.extend(volume_of(resource));
        }
        sightings
    }

    /// Returns the agent that has all volumes of an instance.
    fn agent_of(&self, instance: &Instance) -> Option<&'a Arc<Agent>> {
        let agents = instance.volumes.values();
        let agents = agents.map(|id| self.volumes.get(id.as_str()).copied());
        agents.reduce(Option::and).flatten()
    }
}

/// Drops the wiped instances whose tasks have ended, and lists their volumes for destruction.
pub(crate) fn discard_wiped(store: &mut Store, volumes: &mut Volumes, name: &Name, now: Timestamp) {
    let Some(workload) = store.workloads.get(name) else {
        return;
    };
    let is_wiped = |it: &&Arc<Instance>| it.goal == Goal::Wipe && store.is_at_rest(workload, it);
    let instances = workload.instances.values().filter(is_wiped).cloned();
    for instance in instances.collect::<Vec<_>>() {
        discard(store, volumes, &instance.agent, &instance.volumes, now);
        if let Some(copy) = instance.unfinished_copy() {
            discard(store, volumes, &copy.agent, &copy.volumes, now);
        }
        store.remove_instance(name, &instance);
    }
}

/// Lists an agent's volumes for destruction.
pub(super) fn discard(
    store: &mut Store,
    volumes: &mut Volumes,
    agent: &Agent,
    ids: &BTreeMap<String, VolumeId>,
    now: Timestamp,
) {
    for id in ids.values() {
        let volume = DiscardedVolume {
            host: agent.host.clone(),
            agent: agent.id.clone(),
            since: now,
            is_requested: false,
        };
        store.discarded_mut().insert(id.clone(), volume);
        volumes.seek(id.clone());
    }
}
