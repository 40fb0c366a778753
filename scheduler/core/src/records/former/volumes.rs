//! Reads the volumes of the formats before 8, which had no record for a volume.
//!
//! An instance stored its own copies. A move left the former ones with a made-up instance. A group's volume was a
//! removed service `GROUP/NAME#volume`, with a made-up instance for each copy. Each copy keeps its ID and its agent.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::AgentId;
use serde::Deserialize;

use crate::records::{RecordError, Records, parse};
use crate::state::{
    Agent, CopyState, Disk, Goal, Instance, MoveStage, Owner, State, Successor, Volume, VolumeCopy,
    VolumeMove, VolumeName, Workload,
};
use crate::{MoveId, Timestamp, VolumeId};

/// The end of the name under which a group's volume was stored.
const GROUP_SUFFIX: &str = "#volume";

/// The fields that an instance's record had for its volumes.
#[derive(Default, Deserialize)]
#[serde(default)]
struct FormerFields {
    disks: BTreeMap<VolumeId, Disk>,
    is_abandoned: bool,
    is_old_copy: bool,
    volume_move: Option<FormerMove>,
}

#[derive(Deserialize)]
struct FormerMove {
    id: MoveId,
    to: AgentId,
    since: Timestamp,
    stage: MoveStage,
    copy: Option<FormerDestination>,
}

#[derive(Deserialize)]
struct FormerDestination {
    agent: Arc<Agent>,
    volumes: BTreeMap<String, VolumeId>,
    disks: BTreeMap<VolumeId, Disk>,
}

/// An instance with volumes, as it was stored.
struct Holder<'a> {
    instance: &'a Instance,
    fields: FormerFields,
}

/// Gives the volumes records of their own, and drops the made-up services and instances.
pub(super) fn migrate(state: &mut State, records: &Records) -> Result<(), RecordError> {
    for (name, workload) in state.workloads.clone() {
        let holders = read_holders(&workload, records)?;
        let shared = group_volume(&workload);
        let current = shared
            .as_ref()
            .and_then(|_| current_of(&workload, &holders));
        let mut remains = Workload::clone(&workload);
        for holder in &holders {
            let instance = holder.instance;
            let is_current = match shared {
                Some(_) => current.is_some_and(|it| it.id == instance.id),
                None => !holder.fields.is_abandoned,
            };
            let owner = moved_instance(holder, &holders).unwrap_or(instance);
            for path in instance.volumes.keys() {
                let own = || VolumeName::of_instance(&name, &owner.id, path);
                let name = shared.clone().unwrap_or_else(own);
                let volume = state.volumes.entry(name.clone());
                let volume = Arc::make_mut(volume.or_insert_with(|| Volume::new(name).into()));
                add_copies(volume, &workload, holder, path, is_current);
            }
            if !is_current {
                remains.instances.remove(&instance.id);
                remains.spares.retain(|it| *it != instance.id);
            }
            if let Some(restored) = &mut state.restored {
                let adopted = &mut Arc::make_mut(restored).adopted_copies;
                if adopted.remove(instance.id.as_str()) {
                    adopted.extend(instance.volumes.values().cloned());
                }
            }
        }
        match shared {
            Some(_) => state.workloads.remove(&name),
            None => state.workloads.insert(name, remains.into()),
        };
    }
    for (name, mut volume) in state.volumes.clone() {
        name_successors(Arc::make_mut(&mut volume));
        state.volumes.insert(name, volume);
    }
    Ok(())
}

fn read_holders<'a>(
    workload: &'a Workload,
    records: &Records,
) -> Result<Vec<Holder<'a>>, RecordError> {
    let mut holders = Vec::new();
    for instance in workload.instances.values() {
        let key = format!("workload/{}@instance/{}", workload.name, instance.id);
        if let Some(value) = records.get(&key).filter(|_| !instance.volumes.is_empty()) {
            let fields = parse(&key, value)?;
            holders.push(Holder { instance, fields });
        }
    }
    Ok(holders)
}

/// Returns the group's volume that a workload stands for. Only a job could have such a name of its own.
fn group_volume(workload: &Workload) -> Option<VolumeName> {
    workload.spec().service()?;
    let full = workload.name.as_str().strip_suffix(GROUP_SUFFIX)?;
    VolumeName::in_group_of(&workload.name, full.rsplit('/').next()?)
}

/// Returns the made-up instance whose copy tasks got. A spare was used only if there was no other.
fn current_of<'a>(stand_in: &Workload, holders: &[Holder<'a>]) -> Option<&'a Instance> {
    let usable = holders.iter().filter(|it| !it.fields.is_abandoned);
    let usable = usable.map(|it| it.instance).filter(|it| it.keeps_volumes());
    let rank = |it: &&Instance| {
        let spare = stand_in.spares.iter().position(|id| *id == it.id);
        (spare.is_none(), spare)
    };
    usable.rev().max_by_key(rank)
}

/// Finds the instance that a move took away from an old copy, by their equal time of creation. `None` if several match.
fn moved_instance<'a>(old: &Holder<'_>, all: &[Holder<'a>]) -> Option<&'a Instance> {
    let mut moved = all.iter().filter(|it| {
        old.fields.is_old_copy
            && !it.fields.is_old_copy
            && it.instance.created == old.instance.created
            && it.instance.launches > old.instance.launches
    });
    let first = moved.next()?;
    moved.next().is_none().then_some(first.instance)
}

/// Adds the copy that a holder has at `path`, and that of its unfinished move.
fn add_copies(
    volume: &mut Volume,
    workload: &Workload,
    Holder { instance, fields }: &Holder<'_>,
    path: &str,
    is_current: bool,
) -> Option<()> {
    let choice = workload.spec_of(instance).task.disks.get(path);
    let copy = |id: &VolumeId, agent, disks: &BTreeMap<VolumeId, Disk>, state| {
        let is_unsized = choice.is_some_and(|it| it.is_unsized);
        let disk = disks.get(id).cloned().map(|it| Disk { is_unsized, ..it });
        VolumeCopy::new(id.clone(), agent, disk, state, instance.staged)
    };
    let state = match (is_current, instance.has_data) {
        (true, true) => CopyState::Current,
        (true, false) => CopyState::Empty {
            launches: instance.launches,
        },
        _ if instance.goal == Goal::Wipe || volume.name.is_placeholder() => CopyState::Discarded,
        _ if fields.is_old_copy => replaced(),
        _ => CopyState::Abandoned(None),
    };
    let is_discarded = state == CopyState::Discarded;
    let id = instance.volumes.get(path)?;
    volume.copies.push(VolumeCopy {
        generation: is_current.into(),
        ..copy(id, &instance.agent, &fields.disks, state)
    });
    if !is_current && matches!(volume.name.owner, Owner::Instance(..)) {
        volume.launches = volume.launches.max(instance.launches);
    }

    let moving = fields.volume_move.as_ref()?;
    if is_current {
        volume.moving = Some(VolumeMove {
            id: moving.id.clone(),
            to: moving.to.clone(),
            since: moving.since,
            stage: moving.stage.clone(),
            is_import: false,
            megabytes: None,
        });
    }
    let destination = moving.copy.as_ref()?;
    // Nobody can finish the move of an abandoned copy. What it has filled stays listed.
    let state = match (is_current, is_discarded) {
        (true, _) => CopyState::Incoming,
        (false, true) => CopyState::Discarded,
        (false, false) => replaced(),
    };
    let id = destination.volumes.get(path)?;
    volume.copies.push(VolumeCopy {
        generation: if is_current { 2 } else { 0 },
        ..copy(id, &destination.agent, &destination.disks, state)
    });
    Some(())
}

/// Returns the state of an old copy. [`name_successors`] adds the host.
fn replaced() -> CopyState {
    CopyState::Replaced(Successor {
        generation: 1,
        host: String::new(),
    })
}

/// Names the current copy as the successor of the others.
fn name_successors(volume: &mut Volume) {
    let Some(current) = volume.current().filter(|it| !it.is_empty()).cloned() else {
        return;
    };
    volume.make_current(&current.id);
    for copy in &mut volume.copies {
        if let CopyState::Replaced(successor) = &mut copy.state {
            *successor = current.as_successor();
        }
    }
}
