//! Creates, adopts and abandons the copies of a group's volumes. `state/group_volumes.rs` explains keepers and sharers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::AgentId;

use super::stops;
use crate::placement::{Allotment, Room, disk_of};
use crate::plan::StopReason;
use crate::scheduler::Turn;
use crate::scheduler::parts::{Agents, ListState, Store};
use crate::scheduler::situation::site::size_of;
use crate::spec::{
    Count, DiskChoice, GroupVolume, Kind, Resources, Service, Spec, Task, UNSIZED_MEGABYTES,
    Volume, VolumeSource,
};
use crate::state::{
    Agent, Goal, Instance, Obstacle, Phase, Revision, Shortage, Workload, instance_prefix,
};
use crate::{Name, VolumeId};

/// The least difference between two versions of a keeper.
const VERSION_STEP: Duration = Duration::from_millis(1);

/// A copy of a group's volume that the state doesn't have yet.
pub(super) struct NewCopy {
    keeper: Name,
    /// The keeper's task, which has the volume's size.
    task: Task,
    agent: Arc<Agent>,
    allotment: Allotment,
}

/// Takes what a sharer's task needs from an offer, or nothing. Creates those volumes of its group that don't exist yet.
/// `own` are the volumes that its instance has already.
pub(super) fn take(
    store: &mut Store,
    (name, spec): (&Name, &Spec),
    own: &BTreeMap<String, VolumeId>,
    room: &mut Room,
    turn: &mut Turn<'_, '_>,
) -> Result<Allotment, Shortage> {
    // An earlier launch on the same offers may have decided about the agent.
    let site = store
        .workloads
        .get(name)
        .and_then(|it| store.site(it, &spec.task));
    if site.is_some_and(|it| it.agent.id != room.agent.id) {
        return Err(Shortage::Volume);
    }
    let mut created = Vec::new();
    let allotment = room.all_or_nothing(|room| {
        let mut allotment = room.take(spec, own, turn.env)?;
        for volume in spec.task.group_volumes() {
            let current = store
                .keeper(name, volume.name)
                .and_then(|it| it.current_copy());
            let id = if let Some(copy) = current {
                copy.copy_id().cloned()
            } else {
                let keeper = name.keeper_of(volume.name).ok_or(Shortage::Volume)?;
                let task = keeper_task(volume.name, size_of(store, name, volume.name));
                let allotment = room.create_copy(&keeper, &task, turn.env)?;
                let id = allotment.volumes.values().next().cloned();
                let agent = Arc::clone(&room.agent);
                created.push(NewCopy {
                    keeper,
                    task,
                    agent,
                    allotment,
                });
                id
            };
            let id = id.ok_or(Shortage::Volume)?;
            allotment.resources.push(room.share(&id, volume.folder)?);
            allotment.group_volumes.insert(id);
        }
        Ok(allotment)
    })?;
    for copy in created {
        copy.record(store, false, turn);
    }
    promote_spares(store, name, &spec.task);
    for (keeper, copy) in untouched(store, name, &spec.task, &allotment.group_volumes) {
        store.edit_instance(&keeper, &copy.id, |it| it.launches += 1);
    }
    Ok(allotment)
}

/// Makes the copies that a task gets no spares any more, so that no copy that returns later takes their place.
fn promote_spares(store: &mut Store, sharer: &Name, task: &Task) {
    for volume in task.group_volumes() {
        let spare = store.keeper(sharer, volume.name).and_then(|keeper| {
            let copy = keeper.current_copy()?;
            (keeper.spares.contains(&copy.id)).then(|| (keeper.name.clone(), copy.id.clone()))
        });
        if let Some((name, copy)) = spare
            && let Some(keeper) = store.edit(&name)
        {
            keeper.spares.retain(|it| *it != copy);
        }
    }
}

/// Returns the task of a keeper: no program, and the volume as its only own.
fn keeper_task(volume: &str, megabytes: Option<u64>) -> Task {
    let path = GroupVolume::folder_for(volume);
    let disk = megabytes
        .is_none()
        .then(|| (path.clone(), DiskChoice::without_size()));
    let megabytes = megabytes.unwrap_or(UNSIZED_MEGABYTES);
    Task {
        resources: Resources::NONE,
        disks: disk.into_iter().collect(),
        volumes: vec![Volume {
            path,
            read_only: false,
            source: VolumeSource::Persistent { megabytes },
        }],
        ..Task::default()
    }
}

impl NewCopy {
    /// Describes a volume that a restored state doesn't know, if its ID says that it is a copy of one of a task's.
    pub(super) fn unknown(
        agents: &Agents,
        agent: &AgentId,
        id: &VolumeId,
        (name, task): (&Name, &Task),
    ) -> Option<Self> {
        let mut keepers = task
            .group_volumes()
            .filter_map(|it| Some((it.name, name.keeper_of(it.name)?)));
        let (volume, keeper) =
            keepers.find(|(_, it)| id.as_str().starts_with(&it.copy_prefix()))?;
        let known = agents.get(agent)?;
        let resource = known
            .total()
            .find(|it| it.persistence_id() == Some(id.as_str()))?;
        let disk = disk_of(&resource.to_proto())?;
        Some(Self {
            keeper,
            task: keeper_task(
                volume,
                Some(disk.megabytes).filter(|_| !resource.is_unsized_volume()),
            ),
            agent: Arc::clone(&known.agent),
            allotment: Allotment {
                volumes: [(GroupVolume::folder_for(volume), id.clone())].into(),
                disks: [(id.clone(), disk)].into(),
                ..Allotment::default()
            },
        })
    }

    /// Makes it the current copy. Any other one becomes a spare, and the tasks on that are stopped.
    pub(super) fn record(self, store: &mut Store, has_data: bool, turn: &mut Turn<'_, '_>) {
        let service = Service {
            count: Count::Fixed(0),
            ..Service::default()
        };
        let spec = Spec {
            task: self.task,
            kind: Kind::Service(service),
            notes: BTreeMap::new(),
        };
        let old = store.workloads.get(&self.keeper).cloned();
        let version = old.as_ref().map_or(turn.now, |it| {
            turn.now.max(it.current.version + VERSION_STEP)
        });
        let revision = Arc::new(Revision::new(version, version, spec));
        let create = || Workload::new(self.keeper.clone(), Arc::clone(&revision));
        let mut keeper = old.as_deref().cloned().unwrap_or_else(create);
        let in_use: BTreeSet<_> = keeper.instances.values().map(|it| it.version).collect();
        let kept = keeper
            .revisions
            .into_iter()
            .filter(|(version, _)| in_use.contains(version));
        keeper.revisions = kept.chain([(version, Arc::clone(&revision))]).collect();
        (keeper.current, keeper.is_removed) = (revision, true);
        keeper.outcomes.clear();
        keeper.spares.retain(|id| keeper.instances.contains_key(id));
        let displaced = old.as_ref().and_then(|it| it.current_copy());
        keeper.spares.extend(displaced.map(|it| it.id.clone()));
        store.define(keeper);

        let id = format!("{}{}", instance_prefix(&self.keeper), turn.env.uuid());
        let copy = Instance {
            task_id: format!("{id}._app.0").into(),
            id: id.into(),
            version,
            config: version,
            agent: self.agent,
            volumes: self.allotment.volumes,
            disks: self.allotment.disks,
            has_data,
            created: turn.now,
            staged: turn.now,
            phase: Phase::Idle,
            ..Instance::default()
        };
        if let Some(restored) = store.restored_mut() {
            restored.volumes.retain(|id, _| Some(id) != copy.copy_id());
            restored
                .adopted_copies
                .extend(has_data.then(|| copy.id.clone()));
        }
        store.put_instance(&self.keeper, copy);
        let Some(displaced) = displaced else {
            return;
        };
        let names: Vec<_> = store
            .neighbours(&self.keeper)
            .map(|it| it.name.clone())
            .collect();
        for (workload, task) in store.instances_of(&names) {
            if task.mounts(displaced) && task.phase != Phase::Idle && task.goal == Goal::Run {
                stops::stop(store, &workload, &task, &StopReason::Displaced, turn);
            }
        }
    }
}

/// Returns those of the copies with these IDs on which no task is known to have started, each with its keeper.
fn untouched(
    store: &Store,
    sharer: &Name,
    task: &Task,
    ids: &BTreeSet<VolumeId>,
) -> Vec<(Name, Instance)> {
    let keepers = task
        .group_volumes()
        .filter_map(|it| store.keeper(sharer, it.name));
    let copies = keepers.flat_map(|keeper| keeper.volume_holders().map(move |it| (keeper, it)));
    copies
        .filter(|(_, it)| !it.has_data && it.copy_id().is_some_and(|id| ids.contains(id)))
        .map(|(keeper, it)| (keeper.name.clone(), it.clone()))
        .collect()
}

/// Records that a task has started, and so may have written to its group's volumes.
pub(super) fn task_started(store: &mut Store, workload: &Workload, instance: &Instance) {
    let task = &workload.spec_of(instance).task;
    for (keeper, copy) in untouched(store, &workload.name, task, &instance.group_volumes) {
        store.edit_instance(&keeper, &copy.id, Instance::mark_started);
    }
}

/// Records that a task has certainly not started. Wipes a copy on which no task has ever started, so that its
/// sharers can try another agent.
pub(super) fn task_not_started(store: &mut Store, workload: &Workload, instance: &Instance) {
    let task = &workload.spec_of(instance).task;
    for (keeper, copy) in untouched(store, &workload.name, task, &instance.group_volumes) {
        store.edit_instance(&keeper, &copy.id, |copy| {
            copy.launches = copy.launches.saturating_sub(1);
            if copy.launches == 0 {
                copy.goal = Goal::Wipe;
            }
        });
    }
}

/// Abandons the group's volumes that a workload waits for, together with all sharers on their agent. `stuck` are its own
/// instances that are abandoned now. Returns whether there were any volumes.
pub(super) fn abandon(
    store: &mut Store,
    agents: &Agents,
    workload: &Workload,
    stuck: &[&Instance],
    turn: &mut Turn<'_, '_>,
) -> bool {
    let Some(task) = workload.target().map(|it| &it.spec.task) else {
        return false;
    };
    let Some(site) = store.site(workload, task) else {
        return false;
    };
    let is_away =
        |it: &Instance| it.phase == Phase::Unreachable || agents.active(&it.agent.id).is_none();
    let awaited: Vec<_> = store
        .copies_for(&workload.name, task)
        .chain([site])
        .collect();
    // Without the list, no agent counts as active.
    let is_awaited = |it: &&Instance| {
        agents.list_state() != ListState::Pending && workload.waiting.is_some() && is_away(it)
    };
    let away = stuck
        .iter()
        .copied()
        .filter(|it| is_away(it))
        .chain(awaited.iter().copied().filter(is_awaited));
    let lost: BTreeSet<_> = away.map(|it| it.agent.id.clone()).collect();
    let is_missing =
        |it: &&&Instance| matches!(agents.volume_obstacle(it), Some(Obstacle::VolumeMissing(_)));
    let missing: BTreeSet<_> = awaited
        .iter()
        .filter(is_missing)
        .map(|it| it.id.clone())
        .collect();

    let names: Vec<_> = store
        .connected(workload)
        .iter()
        .map(|it| it.name.clone())
        .collect();
    let mut all = store.instances_of(&names);
    all.retain(|(_, it)| {
        !it.volumes.is_empty() && (lost.contains(&it.agent.id) || missing.contains(&it.id))
    });
    all.retain(|(_, it)| !it.is_abandoned || it.phase == Phase::Unreachable);
    for (owner, instance) in &all {
        stops::abandon(store, owner, instance, turn);
        if owner.is_keeper() {
            // Earlier lists of agents must not bring it back.
            store.edit_instance(&owner.name, &instance.id, |it| it.staged = turn.now);
        }
    }
    !all.is_empty()
}
