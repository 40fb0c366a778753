//! Makes instances of the tasks and volumes that a restored state doesn't know.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use messages::v1::TaskState;
use model::AgentId;

use super::{probes, used_ports, volume_requests};
use crate::placement::disk_of;
use crate::request::{AdoptedTask, Adoption, Refusal};
use crate::scheduler::parts::{Agents, Descriptions, Ports, Presence, Store};
use crate::scheduler::{TaskRef, Turn};
use crate::spec::{Count, HostPort, PodContainer, Service, Task};
use crate::state::{
    ContainerTask, CopyState, Goal, Health, Instance, Owner, Phase, Restored, Revision, VolumeCopy,
    VolumeName, Workload, instance_of, instance_prefix,
};
use crate::{InstanceId, Name, Timestamp, VolumeId, shell_word};

/// Refuses to adopt a copy that may yet turn out to be replaced by a later one.
pub(crate) fn check_described(
    store: &Store,
    descriptions: &Descriptions,
    agents: &Agents,
    adoption: &Adoption,
) -> Result<(), Refusal> {
    let Adoption::Volumes(ids) = adoption else {
        return Ok(());
    };
    // A description counts only once the master lists its copy.
    let unlisted = |id: &VolumeId| {
        let known = agents.get(&store.restored.as_ref()?.volumes.get(id)?.agent)?;
        known.volume(id).is_none().then_some(&*known.agent)
    };
    let awaited = |id| {
        descriptions
            .awaited_for(id, agents)
            .or_else(|| unlisted(id))
    };
    match ids.iter().find_map(awaited) {
        Some(agent) => Err(Refusal::Unavailable(format!(
            "the agent on {} has not told whether this is the latest copy. Try again once the scheduler reaches it",
            agent.host
        ))),
        None => Ok(()),
    }
}

/// The party that wants an adoption.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Initiator {
    User,
    /// It never chooses between two copies that are both in use.
    Scheduler,
}

/// Gives a service all of these tasks or volumes, or none.
pub(crate) fn adopt(
    store: &mut Store,
    agents: &Agents,
    ports: &Ports,
    name: &Name,
    adoption: Adoption,
    initiator: Initiator,
    turn: &mut Turn<'_, '_>,
) -> Result<(), Refusal> {
    let adopter = Adopter {
        initiator,
        agents,
        restored: &store.restored.clone().unwrap_or_default(),
        workload: store.existing(name)?,
        store,
        now: turn.now,
    };
    if adopter.is_done(&adoption) {
        return Ok(());
    }
    if let Adoption::Volumes(ids) = &adoption
        && let Some(holders) = adopter.holders_of(ids)
    {
        // Its instance is a spare, if another copy was adopted before.
        if let Some(workload) = store.edit(name) {
            make_room(workload, &holders);
        }
        return Ok(());
    }
    let mut copies = BTreeMap::new();
    let (instances, tasks) = match adoption {
        Adoption::Tasks(tasks) => (adopter.tasks(tasks.clone()), tasks),
        Adoption::Volumes(mut ids) => {
            copies.extend(ids.iter().filter_map(|id| adopter.of_group(id)));
            ids.retain(|id| !copies.contains_key(id));
            let id = format!("{}{}", instance_prefix(name), turn.env.uuid()).into();
            let own = (copies.is_empty() || !ids.is_empty()).then(|| adopter.volumes(&id, &ids));
            (own.into_iter().collect(), Vec::new())
        }
    };
    let refusal = |reason| Refusal::Conflict(format!("'{name}' has adopted nothing: {reason}"));
    let instances: Vec<_> = instances.map_err(refusal)?;
    for instance in &instances {
        copies.extend((instance.group_volumes.iter()).filter_map(|id| adopter.of_group(id)));
        let own = instance.volumes.iter();
        copies.extend(own.map(|(path, id)| {
            (
                id.clone(),
                VolumeName::of_instance(name, &instance.id, path),
            )
        }));
    }
    for (id, volume) in copies {
        take_copy(store, agents, &volume, &id, turn);
    }
    let ids: BTreeSet<_> = instances.iter().map(|it| it.id.clone()).collect();
    if let Some(workload) = store.edit(name) {
        make_room(workload, &ids);
        workload.restart_rollout_clock(turn.now);
    }
    for instance in instances {
        add_instance(store, name, instance, turn);
    }
    for task in &tasks {
        let adopted = store.find_task(&task.id);
        if adopted.is_some_and(|(owner, _)| owner.name == *name) {
            used_ports::keep_open(store, ports, task);
        }
    }
    Ok(())
}

/// Makes a copy the current one of a volume. The tasks on the former one are stopped.
fn take_copy(
    store: &mut Store,
    agents: &Agents,
    volume: &VolumeName,
    id: &VolumeId,
    turn: &mut Turn<'_, '_>,
) -> Option<()> {
    if store.copy(id.as_str()).is_some() {
        store.edit_volume(volume, |it| it.make_current(id));
        return Some(());
    }
    let restored = store.restored_mut()?;
    let known = agents.get(&restored.volumes.get(id)?.agent)?;
    restored.volumes.remove(id);
    restored.adopted_copies.insert(id.clone());
    let displaced = store
        .volumes
        .get(volume)
        .and_then(|it| it.current().cloned());
    let disk = known.volume(id).and_then(|it| disk_of(&it.to_proto()));
    let state = CopyState::Abandoned(None);
    store.add_copy(
        volume,
        VolumeCopy::new(id.clone(), &known.agent, disk, state, turn.now),
    );
    store.edit_volume(volume, |it| it.make_current(id));
    volume_requests::evict(store, volume, &displaced?.id, turn);
    Some(())
}

fn add_instance(store: &mut Store, name: &Name, instance: Instance, turn: &mut Turn<'_, '_>) {
    if let Some(restored) = store.restored_mut() {
        for task in instance.task_ids() {
            restored.tasks.remove(task);
        }
    }
    let instance = store.add_task(name, instance, turn.now);
    if instance.phase != Phase::Idle {
        let tasks: Vec<_> = TaskRef::of(&instance).collect();
        store.mark_unconfirmed(&tasks);
        turn.reconcile(tasks);
        probes::start(&mut turn.timers, &instance, turn.now);
    }
}

/// Turns other instances with volumes into spares, as far as the service would have too many. The adopted instances
/// stay, since they have the newest data. Idle instances give way first, and then those that were launched last.
pub(super) fn make_room(workload: &mut Workload, adopted: &BTreeSet<InstanceId>) {
    workload.spares.retain(|id| !adopted.contains(id));
    let mut others: Vec<_> = workload
        .volume_holders()
        .filter(|it| !adopted.contains(&it.id) && !workload.spares.contains(&it.id))
        .collect();
    others.sort_by_key(|it| (it.phase == Phase::Idle, it.staged));
    let wanted = workload.spec().job().map_or(workload.count(), |_| 1);
    let room = (wanted as usize).saturating_sub(adopted.len());
    let spares: Vec<_> = others.iter().skip(room).map(|it| it.id.clone()).collect();
    workload.spares.extend(spares);
}

/// Checks an adoption, and builds its instances. An error is the reason for a user.
struct Adopter<'a> {
    initiator: Initiator,
    agents: &'a Agents,
    restored: &'a Restored,
    workload: &'a Workload,
    store: &'a Store,
    now: Timestamp,
}

impl Adopter<'_> {
    /// Returns whether no task is left to adopt, as when the scheduler was faster than the user.
    fn is_done(&self, adoption: &Adoption) -> bool {
        matches!(adoption, Adoption::Tasks(_))
            && self.restored.tasks_of(&self.workload.name).next().is_none()
    }

    /// Returns the workload's instances that have these copies as their current ones, if all are such.
    fn holders_of(&self, ids: &[VolumeId]) -> Option<BTreeSet<InstanceId>> {
        let holder = |id: &VolumeId| {
            let (volume, copy) = self.store.copy(id.as_str())?;
            let (workload, instance) = self.store.instance_of(&volume.name.owner)?;
            let is_usable = copy.is_current() && copy.successor().is_none();
            (is_usable && workload.name == self.workload.name).then(|| instance.id.clone())
        };
        ids.first()?;
        ids.iter().map(holder).collect()
    }

    /// Names the volume of a known copy, unless the volume has a later one.
    fn usable(&self, id: &VolumeId) -> Option<VolumeName> {
        let (volume, copy) = self.store.copy(id.as_str())?;
        let is_latest = volume.current().or(volume.newest()) == Some(&copy);
        (is_latest && copy.successor().is_none()).then(|| volume.name.clone())
    }

    /// Names the group's volume of a usable copy, or of an unknown one whose ID says that the workload names it.
    fn of_group(&self, id: &VolumeId) -> Option<(VolumeId, VolumeName)> {
        if let Some(volume) = self.usable(id) {
            return matches!(volume.owner, Owner::Group(_)).then(|| (id.clone(), volume));
        }
        let unknown = self
            .restored
            .volumes
            .get(id)
            .filter(|copy| !copy.is_unfinished)?;
        self.agents.get(&unknown.agent)?;
        let versions = self.workload.revisions.values();
        let mounts = versions.flat_map(|it| it.spec.task.group_volumes());
        let mut names =
            mounts.filter_map(|it| VolumeName::in_group_of(&self.workload.name, it.name));
        let name = names.find(|it| id.as_str().starts_with(&it.copy_prefix()))?;
        Some((id.clone(), name))
    }

    /// Returns an instance for each unknown task of the workload that the request describes.
    fn tasks(&self, tasks: Vec<AdoptedTask>) -> Result<Vec<Instance>, String> {
        let mut described: BTreeMap<_, _> =
            tasks.into_iter().map(|it| (it.id.clone(), it)).collect();
        // A pod's instance has a task for each container.
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (id, agent) in self.restored.tasks_of(&self.workload.name) {
            if let Some((task, (instance, launches))) = described.remove(id).zip(instance_of(id)) {
                let group = groups.entry((instance, launches, agent));
                group.or_default().push(task);
            }
        }
        let instance = |((id, launches, agent), tasks): (_, Vec<_>)| {
            self.instance_with(&tasks, id, launches, agent)
        };
        let instances = groups.into_iter().map(instance);
        let instances = instances.collect::<Result<Vec<_>, _>>()?;
        if instances.is_empty() {
            Err("none of its unknown tasks runs on an agent within reach".to_owned())
        } else {
            self.check_room(&instances).map(|()| instances)
        }
    }

    /// Refuses instances that the plan would stop at once, other than by a rollout.
    fn check_room(&self, adopted: &[Instance]) -> Result<(), String> {
        let workload = self.workload;
        let name = shell_word(workload.name.as_str());
        // An adopted task may well be the replacement of an unreachable one.
        let has_place = |it: &Instance| it.phase != Phase::Unreachable || it.keeps_volumes();
        let displaced = self.displaced_copies(adopted);
        let running = workload
            .tasks()
            .filter(|task| task.goal == Goal::Run && has_place(task));
        let (staying, stopped): (Vec<_>, Vec<_>) =
            running.partition(|task| task.group_volumes.is_disjoint(&displaced));
        if self.initiator == Initiator::Scheduler && !stopped.is_empty() {
            return Err("it has tasks on another copy of their volume".to_owned());
        }
        let count = |revision: &Revision| {
            let own = staying.iter().copied().chain(adopted);
            own.filter(|it| it.config == revision.config).count()
        };
        let (current, target) = (&*workload.current, workload.target());
        let (service, total) = (current.spec.service(), target.map_or(0, |it| count(it)));
        if target.is_none_or(|it| it.config != current.config)
            && adopted.iter().any(|it| it.config == current.config)
        {
            match service.filter(|_| workload.canary().is_some()) {
                Some(it) if count(current) <= it.rollout.canary as usize && total > 0 => {}
                Some(_) => {
                    return Err(format!(
                        "its tasks run a version that waits for its promotion. First run `mesos promote --no-wait {name}`"
                    ));
                }
                None => {
                    return Err(format!(
                        "their version waits. `mesos why {name}` says for what: try again after that"
                    ));
                }
            }
        }
        // Scaling up would let a singleton run twice, although the adopted task may only have replaced another.
        let must_wait = service.is_some_and(Service::is_singleton)
            && staying
                .iter()
                .any(|task| self.store.has_unconfirmed_task(task));
        match service.map(|it| it.count) {
            Some(Count::Fixed(count)) if total > count as usize && must_wait => Err(
                "the master has not told yet whether its former instance still runs. Try again in a minute".to_owned(),
            ),
            Some(Count::Fixed(count)) if total > count as usize => Err(format!(
                "it would have {total} instances, and stop some. First run \
                 `mesos scale --no-wait {name} {total}`, or end tasks with `mesos kill`"
            )),
            _ => Ok(()),
        }
    }

    /// Returns the group's current copies whose place those of the adopted instances take.
    fn displaced_copies(&self, adopted: &[Instance]) -> BTreeSet<VolumeId> {
        let displaced = |id: &VolumeId| {
            let (_, volume) = self.of_group(id)?;
            let current = self.store.volumes.get(&volume)?.current()?;
            (current.id != *id).then(|| current.id.clone())
        };
        let copies = adopted.iter().flat_map(|instance| &instance.group_volumes);
        copies.filter_map(displaced).collect()
    }

    /// Returns the version that a task runs. A task of an earlier release has no fingerprint, and gets the serving one.
    fn revision_of(&self, task: &AdoptedTask) -> Option<&Revision> {
        let Some(fingerprint) = &task.fingerprint else {
            return Some(self.workload.serving());
        };
        // The tasks of a reverted version would be replaced at once, by an older one.
        let others = self.workload.revisions.values().rev().map(Arc::as_ref);
        let others = others.filter(|it| !self.workload.has_failed(it));
        let mut all = [self.workload.serving().as_ref()].into_iter().chain(others);
        all.find(|it| it.spec.task.fingerprint() == *fingerprint)
    }

    /// Returns the running instance that consists of `tasks`, if they match a version of the workload.
    fn instance_with(
        &self,
        tasks: &[AdoptedTask],
        id: InstanceId,
        launches: u32,
        agent: &AgentId,
    ) -> Result<Instance, String> {
        let first = tasks.first().ok_or("an instance has no task")?;
        let differs = |part: &str| {
            let task = &first.id;
            if self.workload.is_proxy() {
                format!(
                    "task {task} has a key that the restored state lacks. First adopt the services' tasks, which a new \
                     proxy would not know. Then end it with `mesos kill`, and a new one starts"
                )
            } else {
                format!(
                    "task {task} has {part} than its definition. First deploy the one that it runs, with `--pull` \
                     if its image is newer than the backup. Or end it with `mesos kill`"
                )
            }
        };
        let before = self.workload.instances.get(&id);
        if let Some(before) = before.filter(|it| it.phase != Phase::Idle) {
            let task = &before.task_id;
            return Err(format!("the end of task {task} is not confirmed yet"));
        }
        let revision = self.revision_of(first);
        let revision = revision.ok_or_else(|| differs("another command or other settings"))?;
        let (spec, mut ports) = (&revision.spec, vec![None; revision.spec.task.ports.len()]);
        let mut containers = Vec::new();
        let mut read_ports = |task: &AdoptedTask, indexes: &[usize]| {
            find_ports(&spec.task, indexes, &task.ports, &mut ports)
                .ok_or_else(|| differs("other ports"))
        };
        if !spec.is_pod() {
            read_ports(first, &(0..spec.task.ports.len()).collect::<Vec<_>>())?;
        }
        for PodContainer { name, ports, .. } in spec.task.containers() {
            let task_id = format!("{id}.{name}.{launches}").into();
            let task = tasks.iter().find(|it| it.id == task_id);
            task.map_or(Ok(()), |it| read_ports(it, ports))?;
            containers.push(ContainerTask {
                name: name.clone(),
                task_id,
                phase: task.map_or(Phase::Idle, |_| Phase::Running),
                since: self.now,
                // Any other end would have ended the whole pod.
                end: task.is_none().then_some(TaskState::TaskFinished),
                message: String::new(),
            });
        }
        let mut volumes = if spec.is_pod() {
            self.volumes_of_pod(&spec.task, before, agent)
        } else {
            first.volumes.clone()
        };
        let shared = spec
            .task
            .group_volumes()
            .map(|it| volumes.remove(&it.folder.path));
        let shared: Option<BTreeSet<_>> = shared.collect();
        let group_volumes = shared.filter(|_| volumes.keys().eq(spec.task.volume_paths()));
        let group_volumes = group_volumes.ok_or_else(|| differs("other volumes"))?;
        if group_volumes.iter().any(|id| self.of_group(id).is_none()) {
            return Err(differs("other volumes"));
        }
        let is_own = |volume: &VolumeId| {
            self.restored.volumes.contains_key(volume)
                || self.usable(volume).is_some_and(|it| {
                    it.owner == Owner::Instance(self.workload.name.clone(), id.clone())
                })
        };
        if let Some(volume) = volumes.values().find(|it| !is_own(it)) {
            return Err(format!(
                "volume {volume} is not listed as unknown, or has a later copy"
            ));
        }
        let service = spec.service();
        Ok(Instance {
            task_id: (containers.first().map_or(&first.id, |it| &it.task_id)).clone(),
            launches,
            ports,
            volumes,
            group_volumes,
            // So its ports lead to it from the first moment.
            addresses: first.addresses.clone(),
            phase: Phase::Running,
            started: Some(self.now),
            health: vec![Health::default(); service.map_or(0, |it| it.health_checks.len())],
            ready: vec![false; service.map_or(0, |it| it.readiness_checks.len())],
            containers,
            ..self.instance(&id, revision, agent)?
        })
    }

    /// Returns the volumes of a pod, which its tasks don't name: its former ones, or else for each path the only
    /// unknown one on its agent.
    fn volumes_of_pod(
        &self,
        pod: &Task,
        before: Option<&Arc<Instance>>,
        agent: &AgentId,
    ) -> BTreeMap<String, VolumeId> {
        let find = |path: &String| {
            let all = self.restored.volumes.iter();
            let mut similar = all.filter(|(_, it)| it.agent == *agent && it.path == *path);
            let (id, _) = similar.next().filter(|_| similar.next().is_none())?;
            Some((path.clone(), id.clone()))
        };
        match before {
            Some(before) => before.volumes.clone(),
            None => pod.volume_paths().into_iter().filter_map(find).collect(),
        }
    }

    /// Returns an idle instance with these volumes.
    fn volumes(&self, id: &InstanceId, ids: &[VolumeId]) -> Result<Instance, String> {
        if let Some((task, _)) = self.restored.tasks_of(&self.workload.name).next() {
            return Err(format!("first adopt or end its task {task}"));
        }
        let (mut volumes, mut agents) = (BTreeMap::new(), BTreeSet::new());
        for id in ids {
            let volume = self.restored.volumes.get(id);
            let volume = volume.ok_or_else(|| format!("volume {id} is not listed as unknown"))?;
            if volume.is_unfinished {
                return Err(format!(
                    "volume {id} is the copy of a move or an import that has not finished"
                ));
            }
            if volume.is_placeholder() {
                return Err(format!("volume {id} has no data, and goes by itself"));
            }
            volumes.insert(volume.path.clone(), id.clone());
            agents.insert(&volume.agent);
        }
        let paths = self.workload.serving().spec.task.volume_paths();
        let fits = ids.len() == paths.len() && volumes.keys().eq(paths.iter().copied());
        match agents.pop_first() {
            Some(agent) if fits && agents.is_empty() => Ok(Instance {
                volumes,
                ..self.instance(id, self.workload.serving(), agent)?
            }),
            _ => Err(format!(
                "an instance has one volume for each of the paths {paths:?}, all on one agent"
            )),
        }
    }

    fn instance(
        &self,
        id: &InstanceId,
        revision: &Revision,
        agent: &AgentId,
    ) -> Result<Instance, String> {
        // A new master lists an agent without its address until it has returned. The instance would keep that gap.
        let known = (self.agents.get(agent))
            .filter(|it| it.presence != Presence::Away || it.agent.ip.is_some());
        let unlisted = || format!("the master does not list the agent {agent}");
        Ok(Instance {
            agent: Arc::clone(&known.ok_or_else(unlisted)?.agent),
            ..Instance::idle(id, revision, 1, self.now)
        })
    }
}

/// Fills in the agent's port for each of a definition's ports with these indexes. `discovered` has one for each
/// protocol.
fn find_ports(
    task: &Task,
    indexes: &[usize],
    mut discovered: &[u32],
    found: &mut [Option<u16>],
) -> Option<()> {
    for index in indexes {
        let port = task.ports.get(*index)?;
        let number = *discovered.split_off(..port.protocols().count())?.first()?;
        *found.get_mut(*index)? = (number.try_into().ok()).filter(|_| port.host != HostPort::None);
    }
    discovered.is_empty().then_some(())
}
