//! Gives a task the current copies of its volumes, creates the missing ones, and records what became of the task.

use std::collections::BTreeMap;

use crate::placement::{Allotment, Room};
use crate::scheduler::Turn;
use crate::scheduler::parts::Store;
use crate::scheduler::situation::pinning::size_of;
use crate::spec::Spec;
use crate::state::{CopyState, Disk, Instance, Owner, Shortage, VolumeCopy, VolumeName};
use crate::{Name, Timestamp, VolumeId};

/// Takes what a task needs from an offer, or nothing. Creates those volumes of its group that don't exist yet.
pub(super) fn take(
    store: &mut Store,
    scheduler: &str,
    (name, spec): (&Name, &Spec),
    instance: &Instance,
    room: &mut Room,
    turn: &mut Turn<'_, '_>,
) -> Result<Allotment, Shortage> {
    let birth = |path: &String| {
        let volume = VolumeName::of_instance(name, &instance.id, path);
        (path.clone(), store.birth(&volume, scheduler, false))
    };
    let own = &instance.volumes;
    let births = &spec.task.volume_paths().into_iter().map(birth).collect();
    if !spec.task.has_group_volumes() {
        return room.take(spec, own, births, turn.env);
    }
    // An earlier launch on the same offers may have decided about the agent.
    let pinned = (store.workloads.get(name)).and_then(|it| store.pinned_by(it, &spec.task));
    if pinned.is_some_and(|(_, it)| it.agent.id != room.agent.id) {
        return Err(Shortage::Volume);
    }
    let mut created = Vec::new();
    let allotment = room.all_or_nothing(|room| {
        let mut allotment = room.take(spec, own, births, turn.env)?;
        for mount in spec.task.group_volumes() {
            let volume = VolumeName::in_group_of(name, mount.name).ok_or(Shortage::Volume)?;
            let id = match store.volumes.get(&volume).and_then(|it| it.current()) {
                Some(copy) => copy.id.clone(),
                None => {
                    let birth = store.birth(&volume, scheduler, false);
                    let (id, disk) =
                        room.create_shared((&volume, &birth), size_of(store, &volume), turn.env)?;
                    let state = CopyState::Empty { launches: 0 };
                    let copy = VolumeCopy::new(id.clone(), &room.agent, disk, state, turn.now);
                    created.push((volume, copy));
                    id
                }
            };
            allotment.resources.push(room.share(&id, mount.folder)?);
            allotment.group_volumes.insert(id);
        }
        Ok(allotment)
    })?;
    for (volume, copy) in created {
        store.add_copy(&volume, copy);
    }
    Ok(allotment)
}

/// Returns an instance that has lost its place, because a user has abandoned its volumes. It is the next to start.
pub(super) fn displaced_instance(store: &Store, name: &Name) -> Option<Instance> {
    store.own_volumes(name).find_map(|volume| {
        let Owner::Instance(_, id) = &volume.name.owner else {
            return None;
        };
        let abandoned = volume
            .kept()
            .filter(|it| it.state == CopyState::Abandoned(None))
            .map(|it| it.since)
            .max()?;
        (volume.moving.is_none() && store.instance_of(&volume.name.owner).is_none()).then(|| {
            Instance {
                staged: abandoned,
                id: id.clone(),
                launches: volume.launches.max(1),
                ..Instance::default()
            }
        })
    })
}

/// Records the launch of an instance's task, and the copies that were created for the instance. `disks` are those
/// of the instance's own copies that the task has.
pub(super) fn task_launched(
    store: &mut Store,
    name: &Name,
    instance: &Instance,
    disks: &BTreeMap<VolumeId, Disk>,
    now: Timestamp,
) {
    for (path, id) in &instance.volumes {
        let volume = VolumeName::of_instance(name, &instance.id, path);
        let disk = disks.get(id).cloned();
        if store.copy(id.as_str()).is_none() {
            let state = CopyState::Empty { launches: 1 };
            let copy = VolumeCopy::new(id.clone(), &instance.agent, disk, state, now);
            store.add_copy(&volume, copy);
        } else if disk.is_some() {
            // The copy exists, so an earlier task may have run even if nobody has heard of it.
            store.edit_volume(&volume, |it| it.make_current(id));
            store.edit_copy(id, |it| it.disk = disk);
        }
    }
    for id in &instance.group_volumes {
        store.edit_copy(id, |copy| {
            if let CopyState::Empty { launches } = &mut copy.state {
                *launches += 1;
            }
        });
    }
}

/// Records that a task has started, and so may have written to its copies.
pub(super) fn task_started(store: &mut Store, instance: &Instance) {
    for id in instance.copies() {
        if let Some((volume, _)) = store.copy(id.as_str()).filter(|(_, it)| it.is_empty()) {
            store.edit_volume(&volume.name, |it| it.make_current(id));
        }
    }
}

/// Records that a task has certainly not started. Discards a copy on which no task has ever started, so that the next
/// launch can try another agent.
pub(super) fn task_not_started(store: &mut Store, instance: &Instance) {
    for id in instance.copies() {
        store.edit_copy(id, |copy| match copy.state {
            CopyState::Empty { launches: ..=1 } => copy.state = CopyState::Discarded,
            CopyState::Empty { ref mut launches } => *launches -= 1,
            _ => {}
        });
    }
}

/// Records the end of a task that may have run.
pub(super) fn task_ended(store: &mut Store, instance: &Instance, now: Timestamp) {
    // An unreachable task may have ended long before it was given up.
    let time = instance.unreachable_since.unwrap_or(now);
    for id in instance.copies() {
        store.edit_copy(id, |it| it.last_used = it.last_used.max(Some(time)));
    }
}
