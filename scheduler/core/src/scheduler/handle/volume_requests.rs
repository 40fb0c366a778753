//! A user's requests to go on without a volume, or to destroy a copy.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::stops;
use crate::plan::StopReason;
use crate::request::Refusal;
use crate::scheduler::Turn;
use crate::scheduler::parts::{Agents, ListState, Store};
use crate::state::{
    CopyState, Goal, Instance, Obstacle, Owner, Phase, VolumeCopy, VolumeName, Workload,
};
use crate::{Name, VolumeId};

/// The things that a workload waits for, and that `abandon` gives up.
#[derive(Default)]
pub(super) struct Loss {
    /// The volumes whose current copies are out of reach.
    pub(super) volumes: BTreeSet<VolumeName>,
    /// The workload's unreachable tasks.
    tasks: Vec<(Arc<Workload>, Arc<Instance>)>,
}

impl Loss {
    /// Finds what a workload waits for. The loss of an agent also takes the connected volumes there.
    pub(super) fn of(store: &Store, agents: &Agents, workload: &Workload) -> Self {
        let name = &workload.name;
        let mut tasks = store.instances_of([name]);
        tasks.retain(|(_, it)| it.phase == Phase::Unreachable);
        let mut lost_agents: BTreeSet<_> = tasks.iter().map(|(_, it)| &it.agent.id).collect();

        let idle = workload
            .volume_holders()
            .filter(|it| it.phase == Phase::Idle);
        let waiting =
            idle.filter(|it| workload.wants(it) && !workload.finished.contains_key(&it.id));
        let own = waiting.flat_map(|it| store.own_copies(name, it));
        let mut awaited: Vec<_> = own.map(|(volume, copy)| (&**volume, copy)).collect();
        if let Some(target) = workload
            .target()
            .filter(|_| workload.waiting.is_some() || workload.obstacle.is_some())
        {
            let shared = store.volumes_for(name, &target.spec.task);
            awaited.extend(shared.filter_map(|it| Some((&**it, it.current()?))));
            awaited.extend(store.pinned_by(workload, &target.spec.task));
        }
        let mut volumes = BTreeSet::new();
        for (volume, copy) in awaited {
            match agents.volume_obstacle(copy) {
                // Without the list, the scheduler can't tell a missing agent from a full one.
                None if agents.list_state() != ListState::Refused => continue,
                Some(Obstacle::VolumeMissing(_) | Obstacle::CopyReplaced(_))
                    if agents.active(&copy.agent.id).is_some() => {}
                _ => _ = lost_agents.insert(&copy.agent.id),
            }
            volumes.insert(volume.name.clone());
        }
        let unreachable = tasks.iter().flat_map(|(_, it)| store.own_copies(name, it));
        volumes.extend(unreachable.map(|(volume, _)| volume.name.clone()));
        for volume in store.volumes_of(&store.connected(workload)) {
            if (volume.current()).is_some_and(|it| lost_agents.contains(&it.agent.id)) {
                volumes.insert(volume.name.clone());
            }
        }
        Self { volumes, tasks }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.volumes.is_empty() && self.tasks.is_empty()
    }

    /// Gives all of it up. The copies stay listed.
    pub(super) fn accept(self, store: &mut Store, turn: &mut Turn<'_, '_>) {
        for (workload, task) in &self.tasks {
            stops::give_up(store, workload, task, turn);
        }
        for volume in &self.volumes {
            abandon(store, volume, turn);
        }
    }
}

/// Gives up the current copy of a volume, and ends the tasks on it.
pub(super) fn abandon(store: &mut Store, name: &VolumeName, turn: &mut Turn<'_, '_>) {
    let Some(copy) = store.volumes.get(name).and_then(|it| it.current().cloned()) else {
        return;
    };
    // The user has asked to destroy the volumes of a wiped instance.
    let is_wiped = (store.instance_of(&name.owner)).is_some_and(|(_, it)| !it.keeps_volumes());
    if !is_wiped {
        store.edit_volume(name, |it| it.abandon(turn.now));
    }
    evict(store, name, &copy.id, turn);
    store.settle(&name.owner, turn.now);
}

/// Ends the tasks on a copy that is no longer current. They need no proof of their end, since no other task gets that copy.
pub(super) fn evict(
    store: &mut Store,
    volume: &VolumeName,
    copy: &VolumeId,
    turn: &mut Turn<'_, '_>,
) {
    for (workload, task) in tasks_on(store, volume, copy) {
        if task.phase == Phase::Unreachable {
            stops::give_up(store, &workload, &task, turn);
        } else if task.goal == Goal::Run {
            stops::stop(store, &workload, &task, &StopReason::Displaced, turn);
        }
    }
}

/// Returns the tasks on a copy. The caller may change the store while it visits them.
pub(super) fn tasks_on(
    store: &Store,
    volume: &VolumeName,
    copy: &VolumeId,
) -> Vec<(Arc<Workload>, Arc<Instance>)> {
    let tasks = store.tasks_on(volume, copy).into_iter();
    (tasks.map(|(workload, task)| (Arc::clone(workload), Arc::clone(task)))).collect()
}

/// Destroys a copy that is not in use, with those that its instance has had together with it.
pub(crate) fn destroy(
    store: &mut Store,
    id: &VolumeId,
    turn: &mut Turn<'_, '_>,
) -> Result<(), Refusal> {
    let (volume, copy) = store.existing_copy(id)?;
    if copy.state == CopyState::Incoming {
        return Err(Refusal::UnknownVolume(id.clone()));
    }
    if let CopyState::Outdated(later) = &copy.state {
        return Err(Refusal::Conflict(format!(
            "only this copy tells that a later one is on {}. First bring that machine back, or run \
             `mesos volumes import` or `mesos abandon`",
            later.host
        )));
    }
    if let Some(user) = store.user_of(&volume.name, &copy) {
        let name = &user.name;
        return Err(Refusal::Conflict(match user.spec().job() {
            Some(_) => format!("a run of '{name}' needs this volume: wait for its end, or kill it"),
            None => format!("'{name}' uses this volume: `mesos stop {name}` stops it"),
        }));
    }
    let owner = &volume.name.owner;
    let instance = store.instance_of(owner).filter(|_| copy.is_current());
    match instance.map(|(workload, it)| (Arc::clone(workload), Arc::clone(it))) {
        Some((workload, instance)) if !is_left_over(&workload, &instance, &volume.name) => {
            stops::stop(store, &workload, &instance, &StopReason::Wiped, turn);
        }
        None if matches!(owner, Owner::Instance(..)) => {
            let is_sibling = |it: &VolumeCopy| {
                it.agent.id == copy.agent.id
                    && it.state == copy.state
                    && it.generation == copy.generation
                    // All old copies of release 1.13 have the same generation.
                    && (copy.generation > 0 || it.since == copy.since)
            };
            for sibling in store.owned_by(owner.clone()).cloned().collect::<Vec<_>>() {
                store.edit_volume(&sibling.name, |it| it.discard(is_sibling));
            }
        }
        // It is a group's, or its instance goes on with a version that doesn't have it.
        _ => {
            store.edit_volume(&volume.name, |it| it.discard(|it| it.id == *id));
            store.settle(owner, turn.now);
        }
    }
    Ok(())
}

/// Returns whether the present version of an instance has some of its volumes, but not this one.
fn is_left_over(workload: &Workload, instance: &Instance, volume: &VolumeName) -> bool {
    let paths = workload.spec().task.volume_paths();
    !paths.contains(&volume.name) && paths.iter().any(|it| instance.volumes.contains_key(*it))
}

/// Destroys the old and the abandoned copies of a workload's instances.
pub(super) fn destroy_former_copies(store: &mut Store, name: &Name) {
    for volume in store.own_volumes(name).cloned().collect::<Vec<_>>() {
        store.edit_volume(&volume.name, |it| it.discard(|copy| !copy.is_current()));
    }
}

/// Destroys all copies of the volumes of a group, and of the groups below it.
pub(super) fn destroy_in_group(store: &mut Store, group: &Name) {
    for name in store.volumes.clone().keys() {
        if matches!(&name.owner, Owner::Group(own) if own.is_within(group)) {
            store.edit_volume(name, |it| it.discard(|_| true));
        }
    }
}
