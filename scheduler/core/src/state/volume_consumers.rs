//! The services and jobs that use a volume, and the volumes that must be on one agent.
//!
//! The *consumers* of a group's volume are the workloads that name it. Volumes that one task gets together are
//! *connected*, and so are all their consumers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Instance, Owner, Phase, State, Volume, VolumeCopy, VolumeName, Workload};
use crate::spec::{PLACEHOLDER_PATH, Task};
use crate::{Name, VolumeId};

impl Instance {
    /// Returns whether its only volume is a placeholder, so that nothing is lost with it.
    pub fn has_only_placeholder(&self) -> bool {
        self.volumes.keys().eq([PLACEHOLDER_PATH])
    }

    /// Returns whether its latest task was launched with this copy.
    pub fn mounts(&self, copy: &VolumeId) -> bool {
        self.copies().any(|own| own == copy)
    }
}

impl Workload {
    /// Returns the names of the group's volumes that any of its tasks has or is going to have.
    pub fn volume_names(&self) -> BTreeSet<&str> {
        let used = self.live_specs().flat_map(|it| it.task.group_volumes());
        used.map(|it| it.name).collect()
    }
}

impl State {
    /// Returns the volume with this name in the group of `consumer`, once it was created.
    pub fn group_volume(&self, consumer: &Name, name: &str) -> Option<&Arc<Volume>> {
        self.volumes.get(&VolumeName::in_group_of(consumer, name)?)
    }

    /// Iterates over the volumes that a task gets from its group, as far as they exist.
    pub(crate) fn volumes_for(
        &self,
        consumer: &Name,
        task: &Task,
    ) -> impl Iterator<Item = &Arc<Volume>> {
        (task.group_volumes()).filter_map(|it| self.group_volume(consumer, it.name))
    }

    /// Returns the instance that is this owner, with its workload.
    pub fn instance_of(&self, owner: &Owner) -> Option<(&Arc<Workload>, &Arc<Instance>)> {
        let Owner::Instance(name, id) = owner else {
            return None;
        };
        let workload = self.workloads.get(name)?;
        Some((workload, workload.instances.get(id)?))
    }

    /// Iterates over the workloads that are directly in a group.
    pub(crate) fn workloads_in(
        &self,
        group: Option<Name>,
    ) -> impl Iterator<Item = &Arc<Workload>> + use<'_> {
        group.into_iter().flat_map(|group| {
            let (prefix, start) = (format!("{group}/"), group.to_string());
            // Names with the same beginning are neighbours, so the others are not visited.
            let near = self.workloads.range(group..);
            near.take_while(move |(name, _)| name.as_str().starts_with(&start))
                .filter(move |(name, _)| {
                    (name.as_str().strip_prefix(&prefix)).is_some_and(|it| !it.contains('/'))
                })
                .map(|(_, workload)| workload)
        })
    }

    /// Returns the services and jobs that name a group's volume, or else the workload of the volume's instance.
    pub fn consumers(&self, volume: &VolumeName) -> Vec<&Arc<Workload>> {
        match &volume.owner {
            Owner::Group(group) => (self.workloads_in(Some(group.clone())))
                .filter(|it| it.volume_names().contains(volume.name.as_str()))
                .collect(),
            Owner::Instance(name, _) => self.workloads.get(name).into_iter().collect(),
        }
    }

    /// Returns the tasks on a copy that have not ended, each with its workload.
    pub fn tasks_on(
        &self,
        volume: &VolumeName,
        copy: &VolumeId,
    ) -> Vec<(&Arc<Workload>, &Arc<Instance>)> {
        let mut all: Vec<_> = match &volume.owner {
            Owner::Group(group) => (self.workloads_in(Some(group.clone())))
                .flat_map(|workload| workload.instances.values().map(move |it| (workload, it)))
                .collect(),
            owner => self.instance_of(owner).into_iter().collect(),
        };
        all.retain(|(_, it)| it.phase != Phase::Idle && it.mounts(copy));
        all
    }

    /// Returns whether no task has the current copy of a volume.
    pub fn is_at_rest(&self, volume: &Volume) -> bool {
        (volume.current()).is_none_or(|it| self.tasks_on(&volume.name, &it.id).is_empty())
    }

    /// Returns a service or job that runs on a copy, or is meant to.
    pub fn user_of(&self, volume: &VolumeName, copy: &VolumeCopy) -> Option<&Workload> {
        let is_meant_to = |workload: &Workload| match self.instance_of(&volume.owner) {
            Some((_, instance)) => {
                workload.wants(instance)
                    && workload.spec().task.volume_paths().contains(&volume.name)
            }
            None if workload.spec().job().is_some() => !workload.runs.active.is_empty(),
            None => workload.count() > 0 && !workload.is_removed,
        };
        let consumers = self.consumers(volume).into_iter();
        let waiting = consumers.filter(|it| copy.is_current() && is_meant_to(it));
        let tasks = self.tasks_on(volume, &copy.id).into_iter();
        let running = tasks.filter(|(_, it)| it.phase != Phase::Unreachable);
        waiting
            .chain(running.map(|it| it.0))
            .next()
            .map(Arc::as_ref)
    }

    /// Returns the workloads that are connected with these volumes of a group.
    pub(crate) fn connected_by(
        &self,
        group: Option<Name>,
        names: BTreeSet<&str>,
    ) -> Vec<&Arc<Workload>> {
        let links = self
            .workloads_in(group)
            .map(|it| (Some(it), it.volume_names()));
        let links: Vec<_> = links.chain([(None, names)]).collect();
        let mut parts = connected_parts(&links).into_iter();
        let own = parts.find(|part| part.iter().any(Option::is_none));
        own.into_iter().flatten().flatten().collect()
    }

    /// Returns the workloads that are connected with this one, including itself. Returns none if it names no volume of
    /// its group.
    pub(crate) fn connected(&self, workload: &Workload) -> Vec<&Arc<Workload>> {
        self.connected_by(workload.name.group(), workload.volume_names())
    }

    /// Returns all volumes of these workloads: those of their group, and those of their instances.
    pub(crate) fn volumes_of(&self, workloads: &[&Arc<Workload>]) -> Vec<&Arc<Volume>> {
        let mut all = BTreeMap::new();
        for workload in workloads {
            let names = workload.volume_names().into_iter();
            let shared = names.filter_map(|it| self.group_volume(&workload.name, it));
            let both = shared.chain(self.own_volumes(&workload.name));
            all.extend(both.map(|it| (&it.name, it)));
        }
        all.into_values().collect()
    }

    /// Returns the volumes that belong on the same agent as this one, including itself if it exists.
    pub(crate) fn connected_volumes(&self, volume: &VolumeName) -> Vec<&Arc<Volume>> {
        let (workloads, alone) = match &volume.owner {
            Owner::Group(group) => (
                self.connected_by(Some(group.clone()), [volume.name.as_str()].into()),
                self.volumes.get(volume).into_iter().collect(),
            ),
            Owner::Instance(name, _) => (
                (self.workloads.get(name).map(|it| self.connected(it))).unwrap_or_default(),
                self.owned_by(volume.owner.clone()).collect(),
            ),
        };
        if workloads.is_empty() {
            return alone;
        }
        self.volumes_of(&workloads)
    }

    /// Returns the copy by which a volume ties its consumers to an agent. A placeholder ties nothing.
    pub(crate) fn pinning<'a>(&self, volume: &'a Volume) -> Option<&'a VolumeCopy> {
        let instance = self.instance_of(&volume.name.owner);
        let is_wiped = instance.is_some_and(|(_, it)| !it.keeps_volumes());
        (volume.current()).filter(|_| !volume.name.is_placeholder() && !is_wiped)
    }

    /// Returns the volume on whose agent a task with volumes of its group must run, with its current copy. `None` if the
    /// task has the choice.
    pub(crate) fn pinned_by(
        &self,
        workload: &Workload,
        task: &Task,
    ) -> Option<(&Volume, &VolumeCopy)> {
        task.group_volumes().next()?;
        let mut near =
            (self.volumes_for(&workload.name, task)).chain(self.own_volumes(&workload.name));
        near.find_map(|it| Some((&**it, self.pinning(it)?)))
            .or_else(|| {
                let mut others = self.volumes_of(&self.connected(workload)).into_iter();
                others.find_map(|it| Some((&**it, self.pinning(it)?)))
            })
    }

    /// Iterates over the volumes of groups that have data, and that no service or job names.
    pub fn left_volumes(&self) -> impl Iterator<Item = &Arc<Volume>> {
        let all = self.volumes.values();
        all.take_while(|it| matches!(it.name.owner, Owner::Group(_)))
            .filter(|it| it.kept().next().is_some() && self.consumers(&it.name).is_empty())
    }
}

/// Sorts items into the parts that are connected by common names. Items without names are in no part.
pub(crate) fn connected_parts<T: Copy>(links: &[(T, BTreeSet<&str>)]) -> Vec<Vec<T>> {
    let mut by_name = BTreeMap::<&str, Vec<usize>>::new();
    for (index, (_, names)) in links.iter().enumerate() {
        for name in names {
            by_name.entry(name).or_default().push(index);
        }
    }
    let mut parts = Vec::new();
    while let Some((_, mut open)) = by_name.pop_first() {
        let mut found = BTreeMap::new();
        while let Some(index) = open.pop() {
            if let Some((item, names)) = links.get(index)
                && found.insert(index, *item).is_none()
            {
                open.extend(names.iter().filter_map(|it| by_name.remove(it)).flatten());
            }
        }
        parts.push(found.into_values().collect());
    }
    parts
}
