//! The volumes of groups.
//!
//! Each has a *keeper*: a workload called `GROUP/NAME#volume` that never runs. The keeper counts as removed, and each of its
//! idle instances holds one copy of the volume. So a copy is stored, followed, abandoned, moved and destroyed like the
//! volume that a removed service has left. Tasks mount the *current* copy. The services and jobs that name the volume are
//! its *sharers*, and run on the agent of that copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::AgentId;

use super::{Instance, Phase, State, Workload};
use crate::spec::{PLACEHOLDER_PATH, Task, stable_hash};
use crate::{InstanceId, Name, VolumeId};

/// The end of a keeper's name. No service's name has a `#`.
const KEEPER_SUFFIX: &str = "#volume";

impl Name {
    /// Returns the name of the keeper of a volume in this workload's group. `None` outside of groups, or if that is too long.
    pub fn keeper_of(&self, volume: &str) -> Option<Self> {
        let name = format!("{}/{volume}{KEEPER_SUFFIX}", self.group()?);
        name.parse().ok()
    }

    /// Returns the full name of the volume, such as `shop/html`, if this is a keeper's name.
    pub fn kept_volume(&self) -> Option<&str> {
        self.as_str().strip_suffix(KEEPER_SUFFIX)
    }

    /// Returns the start of the IDs of a keeper's copies. After a restore, it tells which volume an unknown one is.
    pub(crate) fn copy_prefix(&self) -> String {
        let volume = self.kept_volume().unwrap_or_default();
        // Names may have a `_` of their own, so the hash tells `shop/db_data` from `shop_db/data`.
        let hash = stable_hash(volume) >> 32;
        format!("{}.volume-{hash:08x}-", volume.replace('/', "_"))
    }
}

impl Instance {
    /// Returns whether its only volume is a placeholder, so that nothing is lost with it.
    pub fn has_only_placeholder(&self) -> bool {
        self.volumes.keys().eq([PLACEHOLDER_PATH])
    }

    /// Returns the ID of the copy, if it is an instance of a keeper.
    pub(crate) fn copy_id(&self) -> Option<&VolumeId> {
        self.volumes.values().next()
    }

    /// Returns whether its latest task was launched with the copy that a keeper's instance holds.
    pub fn mounts(&self, copy: &Self) -> bool {
        (copy.copy_id()).is_some_and(|id| self.group_volumes.contains(id))
    }
}

impl Workload {
    /// Returns whether it only keeps a volume of its group.
    pub fn is_keeper(&self) -> bool {
        self.name.kept_volume().is_some() && self.spec().service().is_some()
    }

    /// Returns the copy that tasks get, if this is a keeper. An abandoned copy that has returned is a spare, and is used only
    /// if there is no other.
    pub fn current_copy(&self) -> Option<&Instance> {
        let usable = || self.volume_holders().filter(|it| !it.is_abandoned);
        let spare = |id: &InstanceId| usable().find(|it| it.id == *id);
        let own = usable().find(|it| !self.spares.contains(&it.id));
        own.or_else(|| self.spares.iter().rev().find_map(spare))
            .filter(|_| self.is_keeper())
    }

    /// Iterates over the instances that keep data, which a placeholder has none of.
    pub fn data_holders(&self) -> impl Iterator<Item = &Instance> {
        (self.volume_holders()).filter(|it| !it.has_only_placeholder())
    }

    /// Iterates over the instances whose data decides on which agent it and its sharers run.
    pub(crate) fn site_holders(&self) -> impl Iterator<Item = &Instance> {
        let own = self.data_holders().filter(|it| !it.is_abandoned);
        own.filter(|_| !self.is_keeper()).chain(self.current_copy())
    }

    /// Returns the name by which commands find the volumes of one of its instances.
    pub fn name_of(&self, holder: &Instance) -> String {
        match self.name.kept_volume().filter(|_| self.is_keeper()) {
            Some(volume) => volume.to_owned(),
            None if holder.has_only_placeholder() => self.name.to_string(),
            None => task_names::shown_in(self.name.as_str(), holder.id.as_str()),
        }
    }

    /// Returns the names of the group's volumes that it keeps, or that any of its tasks has or is going to have.
    pub fn volume_names(&self) -> BTreeSet<&str> {
        let kept = self.name.kept_volume().filter(|_| self.is_keeper());
        let used = self.live_specs().flat_map(|it| it.task.group_volumes());
        (used.map(|it| it.name))
            .chain(kept.and_then(|it| it.rsplit('/').next()))
            .collect()
    }
}

impl State {
    /// Returns the keeper of a volume in the group of `sharer`, once the volume was created.
    pub fn keeper(&self, sharer: &Name, volume: &str) -> Option<&Arc<Workload>> {
        let keeper = self.workloads.get(&sharer.keeper_of(volume)?)?;
        keeper.is_keeper().then_some(keeper)
    }

    /// Iterates over the current copies of a task's volumes, as far as they exist.
    pub(crate) fn copies_for(&self, sharer: &Name, task: &Task) -> impl Iterator<Item = &Instance> {
        (task.group_volumes()).filter_map(|it| self.keeper(sharer, it.name)?.current_copy())
    }

    /// Iterates over the workloads that are directly in the same group as `member`, including that one.
    pub(crate) fn neighbours(
        &self,
        member: &Name,
    ) -> impl Iterator<Item = &Arc<Workload>> + use<'_> {
        member.group().into_iter().flat_map(|group| {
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

    /// Iterates over the services and jobs that name a keeper's volume.
    pub fn sharers<'a>(&'a self, keeper: &'a Workload) -> impl Iterator<Item = &'a Workload> {
        let own = keeper.volume_names();
        let others = self.neighbours(&keeper.name).map(Arc::as_ref);
        others.filter(move |it| !it.is_keeper() && !it.volume_names().is_disjoint(&own))
    }

    /// Returns whether a task that has not ended mounts the copy that a keeper's instance holds.
    pub fn is_mounted(&self, keeper: &Workload, copy: &Instance) -> bool {
        let mut tasks = self.neighbours(&keeper.name).flat_map(|it| it.tasks());
        keeper.is_keeper() && tasks.any(|it| it.mounts(copy))
    }

    /// Returns a service or job that runs on the volumes of an instance, or is meant to.
    pub fn user_of<'a>(&'a self, owner: &'a Workload, holder: &Instance) -> Option<&'a Workload> {
        if !owner.is_keeper() {
            return owner.uses_volumes_of(holder).then_some(owner);
        }
        let is_current = owner.current_copy().is_some_and(|it| it.id == holder.id);
        self.sharers(owner).find(|sharer| {
            let is_wanted = match sharer.spec().job() {
                Some(_) => !sharer.runs.active.is_empty(),
                None => sharer.count() > 0,
            };
            let mut reachable = sharer.tasks().filter(|it| it.phase != Phase::Unreachable);
            (is_current && is_wanted && !sharer.is_removed) || reachable.any(|it| it.mounts(holder))
        })
    }

    /// Returns the keepers and sharers that a workload is connected with through volumes, including itself. They belong on
    /// one agent.
    pub(crate) fn connected(&self, workload: &Workload) -> Vec<&Arc<Workload>> {
        let all = self.neighbours(&workload.name);
        let links: Vec<_> = all.map(|it| (it, it.volume_names())).collect();
        let is_own = |part: &Vec<&Arc<Workload>>| part.iter().any(|it| it.name == workload.name);
        let mut parts = connected_parts(&links).into_iter();
        parts.find(is_own).unwrap_or_default()
    }

    /// Returns the instance on whose agent a task with volumes of its group must run. `None` if it has the choice.
    pub(crate) fn site<'a>(&'a self, workload: &'a Workload, task: &Task) -> Option<&'a Instance> {
        task.group_volumes().next()?;
        let own = self.copies_for(&workload.name, task).next();
        own.or_else(|| workload.site_holders().next()).or_else(|| {
            let mut others = self.connected(workload).into_iter();
            others.find_map(|it| it.site_holders().next())
        })
    }

    /// Returns whether a copy that returns on this agent must stay abandoned, because it would become the current one while
    /// the connected volumes are on another agent.
    pub(crate) fn is_bound_elsewhere(&self, keeper: &Workload, agent: &AgentId) -> bool {
        let mut holders = self
            .connected(keeper)
            .into_iter()
            .flat_map(|it| it.site_holders());
        let keeper = self.workloads.get(&keeper.name);
        keeper.is_some_and(|it| it.current_copy().is_none())
            && holders.any(|it| it.agent.id != *agent)
    }

    /// Iterates over the workloads that a list of services and jobs shows. A keeper is among them only while nothing
    /// names its volume.
    pub fn listed(&self) -> impl Iterator<Item = &Workload> {
        let all = self.workloads.values().map(Arc::as_ref);
        all.filter(|it| !it.is_keeper() || (it.has_volumes() && self.sharers(it).next().is_none()))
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
