//! The life of persistent volumes beyond their tasks: where they are, and when they are gone.
//!
//! The master's list of agents says where each volume is. If the scheduler may not read it, offers
//! do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskState;
use model::AgentId;
use model::resources::Resource;

use super::agents::Presence;
use super::ends::Ending;
use super::{Effect, Scheduler, TaskRef, Turn, set_member};
use crate::placement::{Room, disk_of, volume_of};
use crate::plan::on_volumes;
use crate::request::Refusal;
use crate::spec::{Resources, Service};
use crate::state::{Agent, DiscardedVolume, Goal, Instance, Obstacle, Phase, Workload};
use crate::{Name, Timestamp, VolumeId};

/// Time for which a destroyed volume must stay away. The master shows the result of an operation
/// before the agent has heard of it, and corrects that when the agent returns or is unreachable.
const DESTROY_DOUBT: Duration = Duration::from_secs(15 * 60);

/// Time after which a discarded volume whose agent has not returned is left alone.
const VOLUME_MEMORY: Duration = Duration::from_secs(30 * 24 * 3600);

/// The volumes that need attention.
#[derive(Debug, Clone, Default)]
pub(super) struct Volumes {
    /// The services with volumes that no reachable task uses. Those may appear under a new agent ID.
    unused: BTreeSet<Name>,
    /// The services that wait for an unreachable task on its volumes.
    pub(super) stranded: BTreeSet<Name>,
    /// The services with volumes from a release that did not store their disks.
    pub(super) undescribed: BTreeSet<Name>,
    /// The services for which more is reserved than their tasks use.
    oversized: BTreeSet<Name>,
    /// The discarded volumes that are yet to be offered.
    sought: BTreeSet<VolumeId>,
    /// The agents that the master has called gone since the latest list.
    gone: BTreeSet<AgentId>,
}

impl Volumes {
    pub(super) fn need_offers(&self) -> bool {
        !self.oversized.is_empty() || !self.sought.is_empty()
    }
}

/// The volumes in a list of agents, or in a batch of offers.
#[derive(Default)]
struct Sightings<'a> {
    /// The agent of each volume, by the volume's ID.
    volumes: BTreeMap<&'a str, &'a Arc<Agent>>,
    /// The IDs of those, and of the volumes of which only a reservation is left.
    traces: BTreeSet<&'a str>,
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

impl Scheduler {
    /// Notes which volumes of a workload need attention.
    pub(super) fn watch_volumes(&mut self, workload: &Workload) {
        let update = |set: &mut BTreeSet<Name>, test: &dyn Fn(&Instance) -> bool| {
            set_member(set, &workload.name, workload.volume_holders().any(test));
        };
        let volumes = &mut self.volumes;
        update(&mut volumes.unused, &is_unused);
        update(&mut volumes.stranded, &|it| it.phase == Phase::Unreachable);
        update(&mut volumes.undescribed, &|it| {
            it.disks.is_empty() && !it.is_abandoned
        });
        update(&mut volumes.oversized, &|it| excess(workload, it).is_some());
    }

    /// Returns why an instance without a task can't be launched on its volumes.
    pub(super) fn volume_obstacle(&self, instance: &Instance) -> Option<Obstacle> {
        let host = instance.agent.host.clone();
        let known = self.agents.known.get(&instance.agent.id);
        match self.agents.active(&instance.agent.id) {
            None if known.is_some_and(|it| it.presence == Presence::Deactivated) => {
                Some(Obstacle::AgentDeactivated(host))
            }
            None => (self.agents.is_listed == Some(true)).then_some(Obstacle::AgentAway(host)),
            Some(_) => (self.lacks_volumes(instance)).then_some(Obstacle::VolumeMissing(host)),
        }
    }

    /// Returns whether an instance's agent is known not to have all its volumes.
    pub(super) fn lacks_volumes(&self, instance: &Instance) -> bool {
        let agent = self.agents.active(&instance.agent.id);
        let resources = agent.and_then(|it| it.resources.as_ref());
        let lacks = |id: &VolumeId| {
            resources.is_some_and(|it| {
                !it.total
                    .iter()
                    .any(|it| it.persistence_id() == Some(id.as_str()))
            })
        };
        self.agents.listed > instance.staged && instance.volumes.values().any(lacks)
    }

    /// Records that the master has called an agent gone. The next list tells whether its volumes have
    /// a new one.
    pub(super) fn agent_gone(&mut self, agent: &AgentId, now: Timestamp) {
        let mut waiting = self.unused_volumes();
        waiting.retain(|(_, it)| it.agent.id == *agent && !it.is_abandoned);
        if !waiting.is_empty() && self.volumes.gone.insert(agent.clone()) {
            self.agents.next_list = now;
        }
    }

    /// Draws the conclusions from a list of agents, or from the lack of one.
    pub(super) fn volumes_listed(&mut self, turn: &mut Turn<'_, '_>) {
        let (agents, gone) = (self.agents.clone(), std::mem::take(&mut self.volumes.gone));
        let present = || (agents.all_active()).filter(|it| !gone.contains(&it.agent.id));
        let all = present().flat_map(|it| it.total().map(move |resource| (resource, &it.agent)));
        let sightings = Sightings::of(all);
        self.follow_volumes(&sightings, agents.listed, turn);
        for (workload, instance) in self.unused_volumes() {
            // Its agent has returned under a new ID without the volumes, and no task was seen on them.
            let was_never_created = !instance.has_data
                && !workload.spec().service().is_some_and(Service::is_singleton)
                && agents.listed > instance.staged
                && agents.has_successor(&instance.agent);
            if (was_never_created || gone.contains(&instance.agent.id)) && !instance.is_abandoned {
                self.abandon(&workload, &instance, turn);
            } else if was_never_used(&instance) && self.lacks_volumes(&instance) {
                self.stop(&workload, &instance, Goal::Wipe, Duration::ZERO, turn);
            }
        }
        self.describe_disks();
        self.ask_about_missing_agents(turn);
        let listed = present().filter(|it| it.resources.is_some());
        let listed = Vec::from_iter(listed.map(|it| &*it.agent));
        self.review_discarded(&sightings, &listed, agents.listed);
    }

    /// Destroys the discarded volumes among offers, and returns what instances no longer need.
    pub(super) fn volumes_offered(&mut self, rooms: &mut [Room], turn: &mut Turn<'_, '_>) {
        let all = rooms.iter();
        let sightings =
            Sightings::of(all.flat_map(|it| it.bound().map(move |one| (one, &it.agent))));
        self.follow_volumes(&sightings, turn.now + Duration::from_millis(1), turn);
        if self.agents.is_listed == Some(false) {
            let offering = Vec::from_iter(rooms.iter().map(|room| &*room.agent));
            self.review_discarded(&sightings, &offering, turn.now);
            // An offer does not prove that a volume is missing, so it stays listed.
            for (workload, instance) in self.unused_volumes() {
                let role = self.role_of(&workload.name);
                let is_absent = |room: &Room| {
                    room.agent.id == instance.agent.id
                        && room.role == role
                        && !instance.volumes.values().all(|id| room.has_volume(id))
                };
                if was_never_used(&instance) && rooms.iter().any(is_absent) {
                    self.abandon(&workload, &instance, turn);
                }
            }
        }
        for room in rooms.iter_mut() {
            for id in BTreeSet::from_iter(room.bound().filter_map(volume_of).map(VolumeId::from)) {
                if let Some(volume) = self.state.discarded_volumes.get_mut(&id) {
                    room.destroy(&id);
                    (volume.since, volume.is_requested) = (turn.now, true);
                    volume.agent.clone_from(&room.agent.id);
                    self.volumes.sought.remove(&id);
                }
            }
        }
        self.release_excess(rooms);
    }

    /// Moves instances to the agents that had their volumes at `time`. An agent ends the tasks of its
    /// former ID before it registers under a new one.
    fn follow_volumes(&mut self, seen: &Sightings<'_>, time: Timestamp, turn: &mut Turn<'_, '_>) {
        for (workload, instance) in self.unused_volumes() {
            let Some(agent) = seen.agent_of(&instance).filter(|_| time > instance.staged) else {
                continue;
            };
            let is_found = instance.is_abandoned && instance.has_data;
            if agent.id == instance.agent.id && !is_found {
                continue;
            }
            if instance.phase == Phase::Unreachable {
                let message = format!("the agent on {} has a new ID", agent.host);
                let ending = Ending::new(TaskState::TaskGone, message);
                self.task_ended(&workload, &instance, ending, turn);
            }
            let Some(edited) = self.edit(&workload.name) else {
                continue;
            };
            if instance.is_abandoned {
                // Another instance may have newer data by now.
                edited.spares.insert(0, instance.id.clone());
            }
            if let Some(moved) = edited.instances.get_mut(&instance.id).map(Arc::make_mut) {
                (moved.agent, moved.is_abandoned) = (Arc::clone(agent), false);
            }
        }
    }

    /// Fills in the disks of volumes from the list of agents.
    fn describe_disks(&mut self) {
        let names = self.volumes.undescribed.iter();
        let workloads = names.filter_map(|name| self.state.workloads.get(name).cloned());
        for workload in Vec::from_iter(workloads) {
            for instance in workload.volume_holders().filter(|it| it.disks.is_empty()) {
                let agent = self.agents.known.get(&instance.agent.id);
                let disk = |resource: &Resource| {
                    let mut ids = instance.volumes.values();
                    let id = ids.find(|id| resource.persistence_id() == Some(id.as_str()))?;
                    Some((id.clone(), disk_of(&resource.to_proto())?))
                };
                let total = agent.into_iter().flat_map(|it| it.total());
                let disks = BTreeMap::from_iter(total.filter_map(disk));
                if !disks.is_empty() {
                    let instance = instance.clone();
                    self.put_instance(&workload.name, Instance { disks, ..instance });
                }
            }
        }
    }

    /// Asks the master what has become of the agents that instances wait for. The answer for a task
    /// that has never existed is the state of its agent.
    fn ask_about_missing_agents(&self, turn: &mut Turn<'_, '_>) {
        let waiting = self.demands.iter().filter_map(|(name, demand)| {
            let workload = self.state.workloads.get(name)?;
            Some(on_volumes(workload, &demand.launches))
        });
        let agents = BTreeSet::from_iter(waiting.flatten().map(|it| &it.agent.id));
        let is_missing = |id: &&AgentId| {
            self.agents.is_listed != Some(true) || !self.agents.known.contains_key(*id)
        };
        let question = |id: &AgentId| TaskRef {
            task_id: format!("agent.{id}").into(),
            agent_id: Some(id.clone()),
        };
        let questions = Vec::from_iter(agents.into_iter().filter(is_missing).map(question));
        if !questions.is_empty() {
            turn.effects.push(Effect::Reconcile(questions));
        }
    }

    /// Seeks the discarded volumes that `agents` had at `time`, and forgets those that are gone.
    fn review_discarded(&mut self, seen: &Sightings<'_>, agents: &[&Agent], time: Timestamp) {
        let ids = BTreeSet::from_iter(agents.iter().map(|it| &it.id));
        for (id, volume) in self.state.discarded_volumes.clone() {
            if time <= volume.since {
                continue;
            }
            if seen.traces.contains(id.as_str()) {
                self.seek_volume(id);
                continue;
            }
            self.volumes.sought.remove(&id);
            let is_present = match volume.agent.as_str().is_empty() {
                true => agents.iter().any(|it| it.host == volume.host),
                false => ids.contains(&volume.agent),
            };
            let patience = if is_present {
                DESTROY_DOUBT
            } else {
                VOLUME_MEMORY
            };
            if time.since(volume.since) >= patience {
                self.state.discarded_volumes.remove(&id);
            }
        }
    }

    fn seek_volume(&mut self, id: VolumeId) {
        if self.volumes.sought.insert(id) {
            self.offers.revive();
        }
    }

    /// Returns the reservations beyond the needs of running instances.
    fn release_excess(&mut self, rooms: &mut [Room]) {
        for name in self.volumes.oversized.clone() {
            let Some(workload) = self.state.workloads.get(&name).cloned() else {
                continue;
            };
            for instance in workload.volume_holders() {
                let Some(excess) = excess(&workload, instance) else {
                    continue;
                };
                // With its volumes in the offer, the task has just ended.
                let role = self.role_of(&name);
                let is_own = |room: &&mut Room| {
                    room.agent.id == instance.agent.id
                        && room.role == role
                        && !instance.volumes.values().any(|id| room.has_volume(id))
                };
                if let Some(room) = rooms.iter_mut().find(is_own) {
                    room.release(&instance.volumes, excess);
                    let trimmed = Instance {
                        reserved: Some(workload.spec_of(instance).task.total_resources()),
                        ..instance.clone()
                    };
                    self.put_instance(&name, trimmed);
                }
            }
        }
    }

    /// Drops the wiped instances whose tasks have ended, and has their volumes destroyed.
    pub(super) fn discard_wiped(&mut self, name: &Name, now: Timestamp) {
        let workload = self.state.workloads.get(name).into_iter();
        let instances = workload.flat_map(|it| it.instances.values());
        let is_wiped = |it: &&Arc<Instance>| it.phase == Phase::Idle && it.goal == Goal::Wipe;
        for instance in Vec::from_iter(instances.filter(is_wiped).cloned()) {
            for id in instance.volumes.values() {
                let volume = DiscardedVolume {
                    host: instance.agent.host.clone(),
                    agent: instance.agent.id.clone(),
                    since: now,
                    is_requested: false,
                };
                self.state.discarded_volumes.insert(id.clone(), volume);
                self.seek_volume(id.clone());
            }
            if let Some(workload) = self.edit_quietly(name) {
                workload.instances.remove(&instance.id);
            }
        }
    }

    /// Gives up the instances of a service that wait for their agents or volumes.
    pub(super) fn abandon_waiting(
        &mut self,
        name: &Name,
        turn: &mut Turn<'_, '_>,
    ) -> Result<(), Refusal> {
        let workload = self.state.workloads.get(name).cloned();
        let workload = workload.ok_or_else(|| Refusal::UnknownWorkload(name.clone()))?;
        let launches = self.demands.get(name).map(|it| it.launches.clone());
        let launches = launches.unwrap_or_default();
        let is_stuck = |it: &&Instance| {
            self.agents.is_listed == Some(false) || self.volume_obstacle(it).is_some()
        };
        let unreachable = workload.tasks().filter(|it| it.phase == Phase::Unreachable);
        let stuck = on_volumes(&workload, &launches).filter(is_stuck);
        let all = Vec::from_iter(stuck.chain(unreachable));
        if all.is_empty() {
            let message = format!("'{name}' has no instance whose agent is away");
            return Err(Refusal::Conflict(message));
        }
        for instance in all {
            self.abandon(&workload, instance, turn);
        }
        Ok(())
    }

    /// Lets another instance take the place of one whose agent is away. Its volumes stay listed.
    pub(super) fn abandon(
        &mut self,
        workload: &Workload,
        instance: &Instance,
        turn: &mut Turn<'_, '_>,
    ) {
        if instance.phase == Phase::Unreachable {
            self.give_up(workload, instance, turn);
        }
        let edited = self.edit(&workload.name);
        if let Some(kept) = edited.and_then(|it| it.instances.get_mut(&instance.id)) {
            Arc::make_mut(kept).is_abandoned = true;
        }
        self.offers.revive();
    }

    /// Has the volumes of the instance with this volume destroyed, unless it runs.
    pub(super) fn destroy_volume(
        &mut self,
        id: &VolumeId,
        turn: &mut Turn<'_, '_>,
    ) -> Result<(), Refusal> {
        let owner = self.state.workloads.values().find_map(|workload| {
            let mut holders = workload.volume_holders();
            let instance = holders.find(|it| it.volumes.values().any(|own| own == id))?;
            Some((Arc::clone(workload), instance.clone()))
        });
        let (workload, instance) = owner.ok_or_else(|| Refusal::UnknownVolume(id.clone()))?;
        if workload.uses_volumes_of(&instance) {
            let name = &workload.name;
            let message = format!("'{name}' uses this volume: `mesos scale {name} 0` stops it");
            return Err(Refusal::Conflict(message));
        }
        self.stop(&workload, &instance, Goal::Wipe, Duration::ZERO, turn);
        Ok(())
    }

    /// Returns the instances with volumes that have no reachable task.
    fn unused_volumes(&self) -> Vec<(Arc<Workload>, Arc<Instance>)> {
        // A workload that has changed in this batch is not in `unused` yet.
        let names = self.volumes.unused.union(&self.unplanned);
        let workloads = names.filter_map(|name| self.state.workloads.get(name));
        let instances = |workload: &Arc<Workload>| {
            let all = workload.instances.values();
            let unused = all.filter(|it| it.keeps_volumes() && is_unused(it));
            Vec::from_iter(unused.map(|it| (Arc::clone(workload), Arc::clone(it))))
        };
        workloads.flat_map(instances).collect()
    }
}

fn is_unused(instance: &Instance) -> bool {
    matches!(instance.phase, Phase::Idle | Phase::Unreachable)
}

/// Returns whether an instance's only launch has ended unheard, so that its volumes may not exist.
fn was_never_used(instance: &Instance) -> bool {
    instance.phase == Phase::Idle && !instance.has_data && !instance.is_abandoned
}

/// Returns the reserved resources that an instance does not use. During a deployment, a revert may
/// need them.
fn excess(workload: &Workload, instance: &Instance) -> Option<Resources> {
    let is_settled = workload.deployment.is_none() && instance.phase == Phase::Running;
    let reserved = instance.reserved.filter(|_| is_settled)?;
    let excess = reserved.beyond(workload.spec_of(instance).task.total_resources());
    (excess != Resources::NONE).then_some(excess)
}
