//! The life of copies beyond their tasks: where they are, and when they are gone.
//!
//! The master's list of agents says where each copy is. If the scheduler may not read it, offers do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskState;
use model::resources::Resource;

use super::ends::TaskEnd;
use super::volume_requests::{abandon, tasks_on};
use crate::placement::{Room, volume_of};
use crate::scheduler::Turn;
use crate::scheduler::parts::volumes::excess;
use crate::scheduler::parts::{Agents, ListState, Settings, Store, Volumes};
use crate::spec::Service;
use crate::state::{Agent, CopyState, DiscardedVolume, Goal, Owner, Phase, Volume, VolumeCopy};
use crate::{Name, Timestamp, VolumeId};

/// Time for which a destroyed copy must stay away. The master shows the result of an operation
/// before the agent has heard of it, and corrects that when the agent returns or is unreachable.
const DESTROY_CONFIRMATION_TIME: Duration = Duration::from_secs(15 * 60);

/// Time after which a discarded copy whose agent has not returned is left alone.
const ABSENT_AGENT_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

pub(crate) struct VolumeHandler<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) volumes: &'a mut Volumes,
    pub(crate) agents: &'a Agents,
    pub(crate) settings: &'a Settings,
}

/// The copies in a list of agents, or in a batch of offers.
#[derive(Default)]
struct Sightings<'a> {
    /// The agent of each copy, by the copy's ID.
    copies: BTreeMap<&'a str, &'a Arc<Agent>>,
    /// The IDs of these copies, and of those of which only a reservation is left.
    traces: BTreeSet<&'a str>,
}

impl VolumeHandler<'_> {
    /// Follows copies to their agents in a new list, and gives up those that were never created.
    pub(crate) fn agents_listed(&mut self, turn: &mut Turn<'_, '_>) {
        let agents = self.agents;
        let all = agents.all_active();
        let all = all.flat_map(|it| it.total().map(move |resource| (resource, &it.agent)));
        let sightings = Sightings::of(all);
        self.follow_copies(&sightings, agents.listed(), turn);
        for (volume, copy) in self.dispensable_copies() {
            let mut consumers = self.store.consumers(&volume.name).into_iter();
            // A task that has never been heard of may still run under the agent's former ID.
            let has_singleton = matches!(volume.name.owner, Owner::Instance(..))
                && consumers.any(|it| it.spec().service().is_some_and(Service::is_singleton));
            let is_at_rest = self.store.is_at_rest(&volume);
            if agents.lacks(&copy) && is_at_rest {
                self.store
                    .edit_copy(&copy.id, |it| it.state = CopyState::Discarded);
                self.store.settle(&volume.name.owner, turn.now);
            } else if (copy.is_empty() && !has_singleton
                || volume.name.is_placeholder() && is_at_rest)
                && agents.listed() > copy.since
                && agents.was_replaced(&copy.agent)
            {
                // Its agent has returned under a new ID without it.
                abandon(self.store, &volume.name, turn);
            }
        }
        let listed = agents.all_active().filter(|it| it.resources.is_some());
        let listed: Vec<_> = listed.map(|it| &*it.agent).collect();
        self.review_discarded(&sightings, &listed, agents.listed());
    }

    /// Follows copies to the agents that offer them, destroys discarded ones, and releases excess reservations.
    pub(crate) fn offered(&mut self, rooms: &mut [Room], turn: &mut Turn<'_, '_>) {
        let all = rooms.iter();
        let sightings =
            Sightings::of(all.flat_map(|it| it.bound().map(move |one| (one, &it.agent))));
        self.follow_copies(&sightings, turn.now + Duration::from_millis(1), turn);
        if self.agents.list_state() == ListState::Refused {
            let offering: Vec<_> = rooms.iter().map(|room| &*room.agent).collect();
            self.review_discarded(&sightings, &offering, turn.now);
            // An offer does not prove that a copy is missing, so it stays listed.
            for (volume, copy) in self.dispensable_copies() {
                let role = self.settings.role_of_volume(self.store, &volume.name);
                let is_absent = |room: &Room| {
                    room.agent.id == copy.agent.id
                        && room.role == role
                        && !room.has_volume(&copy.id)
                };
                if copy.is_empty() && self.store.is_at_rest(&volume) && rooms.iter().any(is_absent)
                {
                    abandon(self.store, &volume.name, turn);
                }
            }
        }
        discard_unused(self.store, self.volumes, turn.now);
        for room in rooms.iter_mut() {
            let ids = room.bound().filter_map(volume_of).map(VolumeId::from);
            for id in ids.collect::<BTreeSet<_>>() {
                self.volumes.stop_seeking(&id);
                if let Some(volume) = self.store.discarded_mut().get_mut(&id) {
                    room.destroy(&id);
                    (volume.since, volume.is_requested) = (turn.now, true);
                    volume.agent.clone_from(&room.agent.id);
                } else if (self.store.copy(id.as_str()))
                    .is_some_and(|(volume, copy)| volume.gets_no_task_on(&copy))
                {
                    // No offers are requested for an old copy, since its agent may stay drained.
                    room.release_all(&id);
                }
            }
        }
        self.release_excess(rooms);
    }

    /// Returns the current copies with which no data is lost, unless a reachable task has them.
    fn dispensable_copies(&self) -> Vec<(Arc<Volume>, VolumeCopy)> {
        let is_dispensable = |volume: &Volume, copy: &VolumeCopy| {
            (copy.is_empty() || volume.name.is_placeholder())
                && match volume.name.owner {
                    Owner::Group(_) => self.store.is_at_rest(volume),
                    Owner::Instance(..) => !self.has_reachable_task(volume, copy),
                }
        };
        let all = self.store.volumes.values();
        all.filter_map(|volume| {
            let copy = volume.current().filter(|it| is_dispensable(volume, it))?;
            Some((Arc::clone(volume), copy.clone()))
        })
        .collect()
    }

    fn has_reachable_task(&self, volume: &Volume, copy: &VolumeCopy) -> bool {
        let mut tasks = self.store.tasks_on(&volume.name, &copy.id).into_iter();
        tasks.any(|(_, it)| it.phase != Phase::Unreachable)
    }

    /// Discards the placeholders that a restored state doesn't know, once no task has them. That frees their reservations.
    pub(crate) fn discard_unknown_placeholders(&mut self, now: Timestamp) {
        let Some(restored) = self.store.restored.clone() else {
            return;
        };
        for (id, volume) in &restored.volumes {
            let is_unused = volume.is_placeholder() && self.agents.shows_unused(&volume.agent, id);
            if let Some(known) = self.agents.get(&volume.agent).filter(|_| is_unused) {
                list_for_destruction(self.store, self.volumes, id, &known.agent, now);
                if let Some(restored) = self.store.restored_mut() {
                    restored.volumes.remove(id);
                }
            }
        }
    }

    /// Records the agents that had copies at `time`, and takes abandoned copies back that have returned.
    fn follow_copies(&mut self, seen: &Sightings<'_>, time: Timestamp, turn: &mut Turn<'_, '_>) {
        let mut owners = BTreeSet::new();
        for (id, agent) in &seen.copies {
            let Some((volume, copy)) = self.store.copy(id).filter(|(_, it)| time > it.since) else {
                continue;
            };
            // A copy of a machine's disk has volumes with the same IDs. The original has the newer data.
            if agent.host != copy.agent.host && self.agents.may_have(&copy) {
                continue;
            }
            if agent.id != copy.agent.id && copy.state != CopyState::Incoming {
                self.follow(&volume, &copy, agent, time, turn);
                owners.insert(volume.name.owner.clone());
            }
            if self.may_return(&volume, &copy, agent) {
                self.store
                    .edit_volume(&volume.name, |it| it.make_current(&copy.id));
                owners.insert(volume.name.owner.clone());
            }
        }
        for owner in owners {
            self.store.settle_as_spare(&owner, turn.now);
        }
    }

    /// Records that a copy's agent has a new ID.
    fn follow(
        &mut self,
        volume: &Volume,
        copy: &VolumeCopy,
        agent: &Arc<Agent>,
        time: Timestamp,
        turn: &mut Turn<'_, '_>,
    ) {
        if let Owner::Instance(..) = volume.name.owner {
            if self.has_reachable_task(volume, copy) {
                return;
            }
            // An agent ends the tasks of its former ID before it registers under a new one.
            for (workload, task) in tasks_on(self.store, &volume.name, &copy.id) {
                let message = format!("the agent on {} has a new ID", agent.host);
                TaskEnd::inferred(&workload, &task, TaskState::TaskGone, message)
                    .record(self.store, turn);
            }
        }
        let since = time.min(turn.now);
        (self.store).edit_copy(&copy.id, |it| {
            (it.agent, it.since) = (Arc::clone(agent), since)
        });
    }

    /// Returns whether an abandoned copy becomes current again, now that it is on `agent`.
    fn may_return(&self, volume: &Volume, copy: &VolumeCopy, agent: &Agent) -> bool {
        if copy.state != CopyState::Abandoned(None)
            || volume.current().is_some()
            || volume.moving.is_some()
            || volume.newest() != Some(copy)
            || self.agents.has_lost_folder(&copy.id)
        {
            return false;
        }
        // The master offers a group's volume also while a task that was given up still runs on it.
        let is_free = matches!(volume.name.owner, Owner::Instance(..))
            || (self.agents.listed() > copy.since && self.agents.shows_unused(&agent.id, &copy.id));
        let others = self.store.connected_volumes(&volume.name).into_iter();
        let mut pinning = others.filter_map(|it| self.store.pinning(it));
        is_free && pinning.all(|it| it.agent.id == agent.id)
    }

    /// Seeks the discarded copies that `agents` had at `time`, and forgets those that are gone.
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

    /// Releases the reservations beyond the needs of running instances.
    fn release_excess(&mut self, rooms: &mut [Room]) {
        for (workload, instance) in self.store.instances_of(self.volumes.oversized()) {
            let role = self.settings.role_of(self.store, &workload.name);
            let task = &workload.spec_of(&instance).task;
            // With a volume of its task in the offer, the task has just ended.
            let is_own = |room: &&mut Room| {
                let mut mounted = task
                    .volume_paths()
                    .into_iter()
                    .filter_map(|it| instance.volumes.get(it));
                room.agent.id == instance.agent.id
                    && room.role == role
                    && !mounted.any(|id| room.has_volume(id))
            };
            if let Some(excess) = excess(&workload, &instance).filter(|_| instance.keeps_volumes())
                && let Some(room) = rooms.iter_mut().find(is_own)
            {
                room.release(&instance.volumes, excess);
                let used = task.total_resources();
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
            let copy = resource.persistence_id().map(|id| (id, agent));
            sightings.copies.extend(copy);
            sightings.traces.extend(volume_of(resource));
        }
        sightings
    }
}

/// Drops the wiped instances whose tasks have ended, and discards their copies. Old copies stay.
pub(crate) fn discard_wiped(store: &mut Store, name: &Name, now: Timestamp) {
    let Some(workload) = store.workloads.get(name).cloned() else {
        return;
    };
    let instances = workload.instances.values();
    for instance in instances.filter(|it| it.goal == Goal::Wipe && it.phase == Phase::Idle) {
        let owner = Owner::Instance(name.clone(), instance.id.clone());
        for volume in store.owned_by(owner.clone()).cloned().collect::<Vec<_>>() {
            store.edit_volume(&volume.name, |it| it.discard(VolumeCopy::is_current));
        }
        store.settle(&owner, now);
    }
}

/// Lists the discarded copies for destruction that no task has any more.
pub(crate) fn discard_unused(store: &mut Store, volumes: &mut Volumes, now: Timestamp) {
    for volume in store.volumes_with_discarded_copies() {
        for copy in volume
            .copies
            .iter()
            .filter(|it| it.state == CopyState::Discarded)
        {
            if store.tasks_on(&volume.name, &copy.id).is_empty() {
                list_for_destruction(store, volumes, &copy.id, &copy.agent, now);
                store.edit_volume(&volume.name, |it| it.copies.retain(|it| it.id != copy.id));
            }
        }
    }
}

fn list_for_destruction(
    store: &mut Store,
    volumes: &mut Volumes,
    id: &VolumeId,
    agent: &Agent,
    now: Timestamp,
) {
    let volume = DiscardedVolume {
        host: agent.host.clone(),
        agent: agent.id.clone(),
        since: now,
        is_requested: false,
    };
    store.discarded_mut().insert(id.clone(), volume);
    volumes.seek(id.clone());
}
