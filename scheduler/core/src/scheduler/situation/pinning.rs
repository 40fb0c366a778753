//! The facts about the volumes of a task's group, and the choice of their agent.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::AgentId;

use super::fit::lacking;
use crate::Name;
use crate::placement::{Constraints, amounts};
use crate::plan::{Pinning, Successor, apart};
use crate::scheduler::parts::{Agents, KnownAgent, Store};
use crate::spec::{Resources, Task, UNSIZED_MEGABYTES};
use crate::state::{
    Agent, Goal, Instance, Obstacle, Restored, State, Volume, VolumeCopy, VolumeName, Workload,
};

/// Returns the facts about the volumes that a workload's next tasks get from its group.
pub(crate) fn gather<'a>(
    store: &'a Store,
    agents: &Agents,
    workload: &'a Workload,
    obstacle: impl Fn(&Volume) -> Option<Obstacle>,
) -> Pinning<'a> {
    let target = workload.target().map(|it| &it.spec.task);
    let Some(task) = target.filter(|it| it.has_group_volumes()) else {
        return Pinning::default();
    };
    let (name, pinned) = (&workload.name, store.pinned_by(workload, task));
    let shared = || store.volumes_for(name, task).map(|it| &**it);
    let copies: Vec<_> = shared().filter_map(Volume::current).collect();
    let agent = pinned.map(|(_, copy)| &*copy.agent);
    let all = || {
        pinned
            .map(|(_, copy)| copy)
            .into_iter()
            .chain(copies.iter().copied())
    };
    let moving = (pinned.map(|(volume, _)| volume).into_iter().chain(shared()))
        .find_map(Volume::being_filled);
    let split =
        agent.and_then(|one| Some(apart(one, &all().find(|it| it.agent.id != one.id)?.agent)));
    let absence = (pinned.map(|(volume, _)| volume).into_iter().chain(shared())).find_map(obstacle);
    let creates = copies.len() < task.group_volumes().count();
    let restored = store.restored_for(name);
    let tasks = store
        .workloads_in(name.group())
        .flat_map(|it| it.tasks().map(|task| (&it.name, task)));
    let is_ending = |task: &Instance| {
        let mut all_copies = shared().flat_map(|volume| &volume.copies);
        task.goal != Goal::Run && all_copies.any(|copy| task.mounts(&copy.id))
    };
    let external =
        (task.group_volumes()).filter(|volume| task.external_volumes.contains(volume.name));
    let mut external = external.filter_map(|volume| VolumeName::in_group_of(name, volume.name));
    let unimported = external.find(|volume| current(store, volume).is_none());
    Pinning {
        hold: (restored.and_then(|it| against_restored(store, it, name, task, creates)))
            .or(moving.map(|it| Obstacle::VolumesMoving(it.agent.host.clone())))
            .or(unimported.map(Obstacle::AwaitingImport))
            // Nothing can be moved from an agent that is away.
            .or(split.filter(|_| matches!(absence, None | Some(Obstacle::AgentDeactivated(_))))),
        ending: tasks.filter(|it| is_ending(it.1)).collect(),
        absence,
        misfit: agent.and_then(|it| misfit(store, agents, name, task, it)),
        agent,
        copies: copies.iter().map(|it| &it.id).collect(),
    }
}

/// Returns why a task might get an empty or outdated copy, although the cluster has one that the state doesn't know.
fn against_restored(
    state: &State,
    restored: &Restored,
    name: &Name,
    task: &Task,
    creates: bool,
) -> Option<Obstacle> {
    // If the state has taken over a copy with its tasks, any other is older.
    let is_adopted = |copy: &VolumeCopy| {
        let mut instances = state
            .workloads_in(name.group())
            .flat_map(|it| it.instances.values());
        restored.adopted_copies.contains(&copy.id) && instances.any(|it| it.mounts(&copy.id))
    };
    let volumes = task
        .group_volumes()
        .filter_map(|it| VolumeName::in_group_of(name, it.name));
    let mut open = volumes.filter(|it| !current(state, it).is_some_and(is_adopted));
    if let Some(id) = open.find_map(|it| restored.copy_for(&it)) {
        return Some(Obstacle::UnknownVolume(id.clone()));
    }
    if !restored.has_listed_agents() {
        return Some(Obstacle::Unconfirmed);
    }
    let absent = restored.absent_hosts().next().filter(|_| creates);
    absent.cloned().map(Obstacle::AgentAway)
}

/// Returns why a new instance could not run on the agent of its volumes, however long it waited for other tasks to end.
fn misfit(
    state: &State,
    agents: &Agents,
    name: &Name,
    task: &Task,
    agent: &Agent,
) -> Option<String> {
    let known = agents.get(&agent.id)?;
    let cause = match Constraints::of(task).refusal(&known.agent) {
        Some(shortage) => lacking(task, shortage),
        None if known.resources.as_ref()?.free.disk().to_f64()
            < missing_megabytes(state, name, task) =>
        {
            "the disk space for a new volume".to_owned()
        }
        None => return None,
    };
    let host = &known.agent.host;
    Some(format!(
        "its group's volumes are on {host}, which lacks {cause}. `mesos volumes move` takes them elsewhere"
    ))
}

impl Pinning<'_> {
    /// Returns why an outdated instance must go on, because its successor would not get its volumes.
    pub(super) fn against_successor(&self, old: &Instance) -> Option<Successor> {
        let is_new_there = old.volumes.is_empty() || self.is_elsewhere(old);
        let has_data_elsewhere =
            !old.volumes.is_empty() && !old.has_only_placeholder() && is_new_there;
        let split = self
            .agent
            .filter(|_| has_data_elsewhere)
            .map(|it| apart(&old.agent, it));
        match self.hold.clone().or(split) {
            Some(Obstacle::VolumesApart(one, other)) => Some(Successor::Misfit(format!(
                "its volumes are on {one} and on {other}. `mesos volumes move` brings them together"
            ))),
            Some(_) => Some(Successor::Uncertain),
            None if self.absence.is_some() => Some(Successor::Uncertain),
            None if !is_new_there => None,
            None => self.misfit.clone().map(Successor::Misfit),
        }
    }
}

fn current<'a>(state: &'a State, volume: &VolumeName) -> Option<&'a VolumeCopy> {
    state.volumes.get(volume)?.current()
}

/// Returns the size that any definition gives a group's volume.
pub(crate) fn size_of(state: &State, volume: &VolumeName) -> Option<u64> {
    let consumers = state
        .consumers(volume)
        .into_iter()
        .filter(|it| !it.is_removed);
    let specs = consumers.flat_map(|it| [it.spec(), it.serving_spec()]);
    specs
        .flat_map(|it| it.task.group_volumes())
        .filter(|it| it.name == volume.name)
        .find_map(|it| it.megabytes)
}

/// Returns the disk space of the group's volumes that a task's launch would create.
pub(crate) fn missing_megabytes(state: &State, name: &Name, task: &Task) -> f64 {
    let volumes = task
        .group_volumes()
        .filter_map(|it| VolumeName::in_group_of(name, it.name));
    let missing = volumes.filter(|it| current(state, it).is_none());
    let sizes = missing.map(|it| size_of(state, &it).unwrap_or(UNSIZED_MEGABYTES));
    sizes.map(|it| it as f64).sum()
}

/// Returns the only agents on which a new instance may start, unless any will do.
///
/// The first task of connected consumers decides for all of them. So it takes an agent that satisfies the constraints of
/// all, and has room for all, as far as there is one.
pub(super) fn agents_for(
    state: &State,
    agents: &Agents,
    workload: &Workload,
    task: &Task,
    is_able: impl Fn(&KnownAgent) -> bool,
) -> Option<BTreeSet<AgentId>> {
    task.group_volumes().next()?;
    if let Some((_, copy)) = state.pinned_by(workload, task) {
        return Some([copy.agent.id.clone()].into());
    }
    best_agents(state, agents, &state.connected(workload), is_able)
}

/// Returns the agents that satisfy the constraints of all these workloads. Prefers those that have room for all of them.
pub(crate) fn best_agents(
    state: &State,
    agents: &Agents,
    workloads: &[&Arc<Workload>],
    is_able: impl Fn(&KnownAgent) -> bool,
) -> Option<BTreeSet<AgentId>> {
    let consumers: Vec<_> = workloads
        .iter()
        .copied()
        .filter(|it| !it.is_removed)
        .collect();
    let constraints: Vec<_> = consumers
        .iter()
        .map(|it| Constraints::of(&it.spec().task))
        .collect();
    let allows_all = |known: &&KnownAgent| constraints.iter().all(|it| it.allow(&known.agent));
    let allowed: Vec<_> = agents.all_usable().filter(allows_all).collect();
    let needs = needs_of(state, consumers.iter().map(|it| &***it));
    let has_enough =
        |resources: &model::Resources| needs.beyond(amounts(resources)) == Resources::NONE;
    let select = |test: &dyn Fn(&KnownAgent) -> bool| {
        let ids = allowed
            .iter()
            .filter(|it| test(it))
            .map(|it| it.agent.id.clone());
        Some(ids.collect::<BTreeSet<_>>()).filter(|it| !it.is_empty())
    };
    select(&|it| is_able(it) && it.resources.as_ref().is_some_and(|it| has_enough(&it.free)))
        .or_else(|| {
            select(&|it| {
                is_able(it)
                    && it
                        .resources
                        .as_ref()
                        .is_some_and(|it| has_enough(&it.total))
            })
        })
        .or_else(|| select(&is_able))
        .or_else(|| select(&|_| true))
}

/// Returns the resources of all instances of these consumers, with the volumes.
fn needs_of<'a>(state: &State, consumers: impl Iterator<Item = &'a Workload>) -> Resources {
    let (mut sum, mut counted) = (Resources::NONE, BTreeSet::new());
    for consumer in consumers {
        let task = &consumer.spec().task;
        let count = consumer.spec().service().map_or(1, |_| consumer.count());
        let (each, times) = (task.total_resources(), f64::from(count));
        let own: u64 = task.persistent_volumes().map(|(_, size)| size).sum();
        let shared = task.group_volumes().filter(|it| counted.insert(it.name));
        let shared: u64 = shared
            .filter_map(|it| size_of(state, &VolumeName::in_group_of(&consumer.name, it.name)?))
            .sum();
        sum.cpus += each.cpus * times;
        sum.mem += each.mem * times;
        sum.disk += (each.disk + own as f64) * times + shared as f64;
        sum.gpus = sum.gpus.saturating_add(each.gpus.saturating_mul(count));
    }
    sum
}
