//! A state that was restored from an older export.
//!
//! The cluster then has tasks and volumes that the state doesn't know. They are listed and left alone.
//! A service starts nothing in their place, and stops nothing for their sake, until a user has adopted
//! or ended them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskStatus;
use model::{AgentId, TaskId};

use super::agents::Presence;
use super::updates::has_ended;
use super::{Effect, Scheduler, TaskRef, Turn};
use crate::event::Event;
use crate::plan::{Launch, Plan};
use crate::request::{AdoptedTask, Adoption, Refusal};
use crate::spec::{Count, HostPort, Service, Task};
use crate::state::{
    Goal, Health, Instance, Obstacle, Phase, Restored, Revision, UnknownVolume, Workload,
};
use crate::{InstanceId, Name, Timestamp, VolumeId};

/// Time for which unknown tasks and volumes are looked for, since their agents may be away at first.
const SEARCH_TIME: Duration = Duration::from_secs(24 * 3600);

/// Time after a subscription in which the master reports the tasks. It doesn't say when it is done.
pub(super) const REPORT_TIME: Duration = Duration::from_secs(5);

/// Length of a UUID as text.
const UUID_BYTES: usize = 36;

impl Scheduler {
    /// Asks a new master for all tasks.
    pub(super) fn look_for_unknown(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(restored) = self.state.restored.as_mut().map(Arc::make_mut) else {
            return;
        };
        restored.until.get_or_insert(turn.now + SEARCH_TIME);
        turn.effects.push(Effect::Reconcile(Vec::new()));
        if !restored.tasks.is_empty() {
            let tasks = restored.tasks.iter().map(|(id, agent)| TaskRef {
                task_id: id.clone(),
                agent_id: Some(agent.clone()),
            });
            turn.effects.push(Effect::Reconcile(tasks.collect()));
        }
    }

    /// Records the status of a task that no instance has. Returns whether the task must be left alone.
    pub(super) fn note_unknown_task(
        &mut self,
        status: &TaskStatus,
        turn: &mut Turn<'_, '_>,
    ) -> bool {
        let id = TaskId::from(&status.task_id);
        let Some(restored) = &mut self.state.restored else {
            return false;
        };
        let is_new = restored.is_looking(turn.now) && !restored.given_up.contains(&id);
        match (restored.tasks.contains_key(&id), has_ended(status)) {
            (true, false) => return true,
            (true, true) => {
                self.review_owners(&id);
                self.edit_restored(|it| drop(it.tasks.remove(&id)));
            }
            (false, false) if is_new => {
                let agent = status.agent_id.as_ref().map(AgentId::from);
                Arc::make_mut(restored)
                    .tasks
                    .insert(id.clone(), agent.unwrap_or_default());
                self.review_owners(&id);
                turn.publish(Event::UnknownTask(id));
            }
            (false, _) => return false,
        }
        true
    }

    /// Has the workloads of an unknown task planned. If it is a later task of a known instance, the next
    /// one gets another ID.
    fn review_owners(&mut self, task: &TaskId) {
        let only = Restored {
            tasks: BTreeMap::from([(task.clone(), AgentId::default())]),
            ..Restored::default()
        };
        let names = self.state.workloads.keys();
        let owners = Vec::from_iter(
            names
                .filter(|it| only.tasks_of(it).next().is_some())
                .cloned(),
        );
        for name in owners {
            if let Some(workload) = self.edit(&name)
                && let Some((id, launches)) = instance_of(task)
                && let Some(instance) = workload.instances.get_mut(&id).map(Arc::make_mut)
            {
                instance.launches = instance.launches.max(launches);
            }
        }
    }

    /// Records the agents that are away at a restore, and asks for the tasks of those that return.
    pub(super) fn note_absent_agents(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(restored) = self
            .state
            .restored
            .as_ref()
            .filter(|_| self.agents.is_listed.is_some())
        else {
            return;
        };
        let known = &self.agents.known;
        let away = known.values().filter(|it| it.presence == Presence::Away);
        let away = away.map(|it| (it.agent.id.clone(), it.agent.host.clone()));
        let mut absent = restored.absent.clone().unwrap_or_else(|| away.collect());
        let before = absent.len();
        // One that is no longer listed is unreachable, which proves nothing about its tasks.
        absent.retain(|id, _| {
            restored.is_looking(turn.now)
                && known.get(id).is_none_or(|it| it.presence == Presence::Away)
        });
        if restored.absent.as_ref() == Some(&absent) {
            return;
        }
        if absent.len() < before {
            turn.effects.push(Effect::Reconcile(Vec::new()));
            self.await_reports(turn.now);
        }
        self.edit_restored(|it| it.absent = Some(absent));
        self.unplanned.extend(self.state.workloads.keys().cloned());
    }

    /// Has nothing launched until the master has answered a request for all tasks.
    pub(super) fn await_reports(&mut self, now: Timestamp) {
        self.clock.reports_due = Some(now + REPORT_TIME);
        self.unplanned.extend(self.demands.keys().cloned());
    }

    /// Records the volumes of the listed agents that no instance has. Ends the restore once nothing is
    /// left or expected.
    pub(super) fn note_unknown_volumes(&mut self, now: Timestamp) {
        let Some(restored) = &self.state.restored else {
            return;
        };
        let (known, is_looking) = (self.state.known_volumes(), restored.is_looking(now));
        let present = self.agents.all_active().flat_map(|it| {
            let describe = |one| UnknownVolume::of(one, &it.agent.id, &it.agent.host);
            it.total().filter_map(describe)
        });
        let present = present.filter(|(id, _)| is_looking || restored.volumes.contains_key(id));
        let mut volumes = restored.volumes.clone();
        volumes.retain(|_, it| {
            self.agents
                .active(&it.agent)
                .is_none_or(|it| it.resources.is_none())
        });
        volumes.extend(present.filter(|(id, _)| !known.contains(id)));
        let (has_changed, has_tasks) = (volumes != restored.volumes, !restored.tasks.is_empty());
        if !is_looking && !has_tasks && volumes.is_empty() {
            self.state.restored = None;
        } else if has_changed {
            self.edit_restored(|it| it.volumes = volumes);
        }
        let is_waiting =
            |it: &&Arc<Workload>| has_changed || it.obstacle == Some(Obstacle::Unconfirmed);
        let affected = self.state.workloads.values().filter(is_waiting);
        self.unplanned.extend(affected.map(|it| it.name.clone()));
    }

    pub(super) fn edit_restored(&mut self, change: impl FnOnce(&mut Restored)) {
        if let Some(restored) = &mut self.state.restored {
            change(Arc::make_mut(restored));
        }
    }

    /// Returns whether a workload has, or may have, tasks that the state doesn't know.
    pub(super) fn may_have_unknown_tasks(&self, name: &Name, now: Timestamp) -> bool {
        self.restored_for(name)
            .is_some_and(|it| self.awaits_reports(it, now) || it.tasks_of(name).next().is_some())
    }

    fn restored_for(&self, name: &Name) -> Option<&Restored> {
        let restored = self.state.restored.as_deref();
        restored.filter(|it| !it.abandoned.contains(name))
    }

    fn awaits_reports(&self, restored: &Restored, now: Timestamp) -> bool {
        let resumed = self.clock.resumed.filter(|_| self.is_subscribed);
        restored.is_looking(now) && resumed.is_none_or(|time| now < time + REPORT_TIME)
    }

    /// Removes the launches that unknown tasks or volumes may make needless. Returns the reason.
    pub(super) fn hold_back_launches(
        &self,
        workload: &Workload,
        plan: &mut Plan,
        now: Timestamp,
    ) -> Option<Obstacle> {
        let restored = self.restored_for(&workload.name);
        let is_early = restored.is_some_and(|it| self.awaits_reports(it, now));
        let first = self
            .clock
            .resumed
            .filter(|_| is_early)
            .map(|time| time + REPORT_TIME);
        let end = first.max(self.clock.reports_due).filter(|it| *it > now);
        if is_early || end.is_some() {
            plan.wake = plan.wake.into_iter().chain(end).min();
            return (!std::mem::take(&mut plan.launch).is_empty()).then_some(Obstacle::Unconfirmed);
        }
        let restored = restored?;
        let tasks = Vec::from_iter(restored.tasks_of(&workload.name).map(|(id, _)| id));
        let mut others =
            BTreeSet::from_iter(tasks.iter().filter_map(|id| Some(instance_of(id)?.0)));
        plan.launch.retain(|launch| match launch {
            Launch::Again(id) => !others.remove(id),
            Launch::Run(_) => tasks.is_empty(),
            Launch::New => true,
        });
        plan.launch
            .truncate(plan.launch.len().saturating_sub(others.len()));
        let mut obstacle = tasks.first().map(|&id| Obstacle::UnknownTask(id.clone()));
        let paths = volume_paths(&workload.spec().task);
        if !paths.is_empty() && plan.launch.contains(&Launch::New) {
            let similar = restored
                .volumes
                .iter()
                .find(|it| paths.contains(&it.1.path));
            let similar = similar.map(|(id, _)| Obstacle::UnknownVolume(id.clone()));
            let unlisted = self
                .agents
                .is_listed
                .is_none()
                .then_some(Obstacle::Unconfirmed);
            if let Some(reason) = similar.or(unlisted) {
                plan.launch.retain(|it| *it != Launch::New);
                obstacle.get_or_insert(reason);
            }
        }
        // An absent agent may have the singleton's task, or the service's data.
        let is_singleton = workload.spec().service().is_some_and(Service::is_singleton);
        if (is_singleton || !paths.is_empty()) && plan.launch.contains(&Launch::New) {
            let reason = match &restored.absent {
                None => Some(Obstacle::Unconfirmed),
                Some(_) => restored
                    .absent_hosts()
                    .next()
                    .cloned()
                    .map(Obstacle::AgentAway),
            };
            if let Some(reason) = reason {
                plan.launch.retain(|it| *it != Launch::New);
                obstacle.get_or_insert(reason);
            }
        }
        obstacle
    }

    /// Lets a service go on beside unknown tasks and volumes. Returns whether it has waited for any.
    pub(super) fn abandon_unknown(&mut self, name: &Name) -> bool {
        let Some((workload, restored)) =
            self.state.workloads.get(name).zip(self.restored_for(name))
        else {
            return false;
        };
        let waits = match &workload.obstacle {
            Some(Obstacle::UnknownTask(_) | Obstacle::UnknownVolume(_)) => true,
            Some(Obstacle::AgentAway(host)) => {
                restored.absent_hosts().any(|it| it == host)
                    && workload.instances.values().all(|it| it.agent.host != *host)
            }
            _ => false,
        };
        if waits {
            self.edit_restored(|it| _ = it.abandoned.insert(name.clone()));
            self.unplanned.insert(name.clone());
        }
        waits
    }

    /// Makes instances of unknown tasks or volumes.
    pub(super) fn adopt_unknown(
        &mut self,
        name: &Name,
        adoption: Adoption,
        turn: &mut Turn<'_, '_>,
    ) -> Result<(), Refusal> {
        let unknown = || Refusal::UnknownWorkload(name.clone());
        let workload = self.state.workload(name).ok_or_else(unknown)?;
        let restored = self.state.restored.clone().unwrap_or_default();
        let adopter = Adopter {
            scheduler: self,
            restored: &restored,
            workload,
            revision: workload.target().unwrap_or(&workload.current),
            now: turn.now,
        };
        let instances = match adoption {
            Adoption::Tasks(tasks) => adopter.tasks(tasks),
            Adoption::Volumes(ids) => {
                let id = format!(
                    "{}.instance-{}",
                    super::offers::id_prefix(name),
                    turn.env.uuid()
                );
                adopter.volumes(id.into(), &ids).map(|it| vec![it])
            }
        };
        let refusal = |reason| Refusal::Conflict(format!("'{name}' has adopted nothing: {reason}"));
        for instance in instances.map_err(refusal)? {
            self.edit_restored(|restored| {
                restored.tasks.remove(&instance.task_id);
                restored
                    .volumes
                    .retain(|id, _| !instance.volumes.values().any(|it| it == id));
            });
            if instance.phase != Phase::Idle {
                self.index_task(name, &instance, turn.now);
                self.unconfirmed.insert(instance.task_id.clone());
                turn.effects
                    .push(Effect::Reconcile(TaskRef::of(&instance).collect()));
            }
            if let Some(workload) = self.edit(name) {
                workload.spares.retain(|id| *id != instance.id);
            }
            self.put_instance(name, instance);
        }
        // Other services may have waited for these volumes.
        self.unplanned.extend(self.state.workloads.keys().cloned());
        Ok(())
    }
}

/// Checks an adoption, and builds its instances. An error is the reason for a user.
struct Adopter<'a> {
    scheduler: &'a Scheduler,
    restored: &'a Restored,
    workload: &'a Workload,
    revision: &'a Revision,
    now: Timestamp,
}

impl Adopter<'_> {
    fn tasks(&self, tasks: Vec<AdoptedTask>) -> Result<Vec<Instance>, String> {
        let (name, spec) = (&self.workload.name, &self.revision.spec);
        if spec.is_pod() {
            return Err(
                "the tasks of a pod can't be adopted. End them with `mesos kill`".to_owned(),
            );
        }
        let mut tasks = BTreeMap::from_iter(tasks.into_iter().map(|it| (it.id.clone(), it)));
        let own = self.restored.tasks_of(name);
        let own = own.filter_map(|(id, agent)| Some(self.task(tasks.remove(id)?, agent)));
        let instances = own.collect::<Result<Vec<_>, _>>()?;
        let known = self.workload.tasks().filter(|it| it.goal == Goal::Run);
        let total = instances.len() + known.filter(|it| it.config == self.revision.config).count();
        match spec.service().map(|it| it.count) {
            _ if instances.is_empty() => Err("it has no unknown task".to_owned()),
            Some(Count::Fixed(count)) if total > count as usize => Err(format!(
                "it would have {total} instances, and stop some. First run \
                 `mesos scale --no-wait {name} {total}`, or end tasks with `mesos kill`"
            )),
            _ => Ok(instances),
        }
    }

    fn task(&self, task: AdoptedTask, agent: &AgentId) -> Result<Instance, String> {
        let differs = |part| {
            format!(
                "task {} has other {part} than its definition. First deploy the one that it runs",
                task.id
            )
        };
        let (id, launches) = instance_of(&task.id).ok_or_else(|| differs("properties"))?;
        let before = self.workload.instances.get(&id);
        if let Some(before) = before.filter(|it| it.phase != Phase::Idle) {
            return Err(format!(
                "the end of task {} is not confirmed yet",
                before.task_id
            ));
        }
        let spec = &self.revision.spec;
        if !task.volumes.keys().eq(volume_paths(&spec.task)) {
            return Err(differs("volumes"));
        }
        let is_own = |volume: &VolumeId| {
            self.restored.volumes.contains_key(volume)
                || before.is_some_and(|it| it.volumes.values().any(|own| own == volume))
        };
        if let Some(volume) = task.volumes.values().find(|it| !is_own(it)) {
            return Err(format!("volume {volume} is not listed as unknown"));
        }
        let service = spec.service();
        Ok(Instance {
            ports: host_ports(&spec.task, &task.ports).ok_or_else(|| differs("ports"))?,
            task_id: task.id.clone(),
            launches,
            volumes: task.volumes.clone(),
            health: vec![Health::default(); service.map_or(0, |it| it.health_checks.len())],
            ready: vec![false; service.map_or(0, |it| it.readiness_checks.len())],
            ..self.instance(id, agent)?
        })
    }

    fn volumes(&self, id: InstanceId, ids: &[VolumeId]) -> Result<Instance, String> {
        if let Some((task, _)) = self.restored.tasks_of(&self.workload.name).next() {
            return Err(format!("first adopt or end its task {task}"));
        }
        let (mut volumes, mut agents) = (BTreeMap::new(), BTreeSet::new());
        for id in ids {
            let volume = self.restored.volumes.get(id);
            let volume = volume.ok_or_else(|| format!("volume {id} is not listed as unknown"))?;
            volumes.insert(volume.path.clone(), id.clone());
            agents.insert(&volume.agent);
        }
        let paths = volume_paths(&self.revision.spec.task);
        let fits = ids.len() == paths.len() && volumes.keys().eq(paths.iter().copied());
        match agents.pop_first() {
            Some(agent) if fits && agents.is_empty() => Ok(Instance {
                task_id: format!("{id}._app.1").into(),
                launches: 1,
                phase: Phase::Idle,
                volumes,
                ..self.instance(id, agent)?
            }),
            _ => Err(format!(
                "an instance has one volume for each of the paths {paths:?}, all on one agent"
            )),
        }
    }

    fn instance(&self, id: InstanceId, agent: &AgentId) -> Result<Instance, String> {
        let known = self.scheduler.agents.known.get(agent);
        let unlisted = || format!("the master does not list the agent {agent}");
        Ok(Instance {
            id,
            version: self.revision.version,
            config: self.revision.config,
            agent: Arc::clone(&known.ok_or_else(unlisted)?.agent),
            has_data: true,
            created: self.now,
            staged: self.now,
            ..Instance::default()
        })
    }
}

/// Returns the instance of a service's task, and the number of the task in it.
pub(super) fn instance_of(task: &TaskId) -> Option<(InstanceId, u32)> {
    const SEPARATOR: &str = ".instance-";
    let text = task.as_str();
    let id = text.get(..text.find(SEPARATOR)? + SEPARATOR.len() + UUID_BYTES)?;
    Some((id.into(), text.rsplit_once('.')?.1.parse().ok()?))
}

fn volume_paths(task: &Task) -> BTreeSet<&String> {
    task.persistent_volumes().map(|(it, _)| &it.path).collect()
}

/// Returns the agent's port for each port of a definition. `discovered` has one for each protocol.
fn host_ports(task: &Task, mut discovered: &[u32]) -> Option<Vec<Option<u16>>> {
    let mut ports = Vec::new();
    for port in &task.ports {
        let number = *discovered.split_off(..port.protocols().count())?.first()?;
        ports.push(
            u16::try_from(number)
                .ok()
                .filter(|_| port.host != HostPort::None),
        );
    }
    discovered.is_empty().then_some(ports)
}
