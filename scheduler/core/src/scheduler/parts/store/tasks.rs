//! The instances in the store, and the index of their tasks. The index has exactly the tasks of instances that are not idle.

use std::mem;
use std::sync::Arc;

use model::{AgentId, TaskId};

use crate::plan::health_verdicts;
use crate::scheduler::parts::Store;
use crate::scheduler::{Changed, TaskRef};
use crate::state::{Instance, Phase, Workload, authority};
use crate::{InstanceId, Name, Timestamp};

/// The facts about a task that only this leader has. They are not stored.
#[derive(Debug, Clone)]
pub(crate) struct TaskEntry {
    workload: Name,
    instance: InstanceId,
    /// Whether the master has not reported the task since the scheduler's latest outage.
    is_unconfirmed: bool,
    /// Time of the latest launch, kill or status request for the task. Any of these calls may be lost.
    pub(crate) last_call: Timestamp,
    /// The UUID of the latest update with the result of a health check, to recognise its repetition.
    pub(crate) last_result: Option<Vec<u8>>,
}

impl Store {
    /// Returns the tasks that have not ended.
    pub(crate) fn task_refs(&self) -> Vec<TaskRef> {
        let instances = self.workloads.values().flat_map(|it| it.tasks());
        instances.flat_map(TaskRef::of).collect()
    }

    /// Returns the workload and instance of a task that has not ended.
    pub(crate) fn find_task(&self, task_id: &TaskId) -> Option<(Arc<Workload>, Arc<Instance>)> {
        let entry = self.tasks.get(task_id)?;
        let workload = self.workloads.get(&entry.workload)?;
        let instance = workload.instances.get(&entry.instance)?;
        Some((Arc::clone(workload), Arc::clone(instance)))
    }

    /// Finds an instance by its own ID or by that of its latest task.
    pub(crate) fn find_instance(&self, id: &str) -> Option<(Arc<Workload>, Arc<Instance>)> {
        let instance_id = id.rsplit_once("._app.").map_or(id, |(start, _)| start);
        let search = |workload: &Arc<Workload>| {
            let instance = workload.instances.get(instance_id)?;
            let is_named = instance_id == id || instance.task_id.as_str() == id;
            is_named.then(|| (Arc::clone(workload), Arc::clone(instance)))
        };
        self.find_task(&id.into())
            .or_else(|| self.workloads.values().find_map(search))
    }

    /// Returns the instances of these workloads. The caller may change the store while it visits them.
    pub(crate) fn instances_of<'a>(
        &self,
        names: impl IntoIterator<Item = &'a Name>,
    ) -> Vec<(Arc<Workload>, Arc<Instance>)> {
        let mut all = Vec::new();
        for workload in names.into_iter().filter_map(|it| self.workloads.get(it)) {
            let instances = workload.instances.values().cloned();
            all.extend(instances.map(|it| (Arc::clone(workload), it)));
        }
        all
    }

    /// Iterates over the workloads that have a task on an agent.
    pub(crate) fn workloads_on(&self, agent: &AgentId) -> impl Iterator<Item = &Name> {
        let is_there = |it: &&Arc<Workload>| it.tasks().any(|task| task.agent.id == *agent);
        self.workloads.values().filter(is_there).map(|it| &it.name)
    }

    pub(crate) fn task_mut(&mut self, task: &TaskId) -> Option<&mut TaskEntry> {
        self.tasks.get_mut(task)
    }

    /// Adds or replaces an instance whose task is new.
    pub(crate) fn add_task(
        &mut self,
        name: &Name,
        instance: Instance,
        now: Timestamp,
    ) -> Arc<Instance> {
        self.index_tasks(name, &instance, now);
        if instance.phase != Phase::Idle {
            self.record_seen(&instance);
        }
        self.put_instance(name, instance)
    }

    /// Replaces an instance. If it is idle, its task has ended.
    pub(crate) fn put_instance(&mut self, name: &Name, instance: Instance) -> Arc<Instance> {
        if instance.phase == Phase::Idle {
            self.unindex_tasks(name, &instance);
        }
        let (id, instance) = (instance.id.clone(), Arc::new(instance));
        if let Some(workload) = self.edit(name) {
            workload.instances.insert(id, Arc::clone(&instance));
        }
        instance
    }

    /// Changes an instance, other than by a start or an end of its task.
    pub(crate) fn edit_instance(
        &mut self,
        name: &Name,
        id: &InstanceId,
        change: impl FnOnce(&mut Instance),
    ) {
        if let Some(instance) = self.edit(name).and_then(|it| it.instances.get_mut(id)) {
            change(Arc::make_mut(instance));
        }
    }

    /// Replaces an instance after a health check. Most results tell the plan nothing new, and then cause none.
    pub(crate) fn put_health(
        &mut self,
        workload: &Workload,
        new: Arc<Instance>,
        resumed: Option<Timestamp>,
    ) {
        let verdicts = |it| health_verdicts(workload, it, resumed);
        let old = workload.instances.get(&new.id);
        if !old.is_some_and(|old| verdicts(old).eq(verdicts(&new))) {
            self.edit(&workload.name);
        }
        if let Some(workload) = self.edit_without_replanning(&workload.name) {
            workload.instances.insert(new.id.clone(), new);
        }
    }

    pub(crate) fn remove_instance(&mut self, name: &Name, instance: &Instance) {
        self.unindex_tasks(name, instance);
        self.seen_instances.remove(&instance.id);
        if let Some(workload) = self.edit(name) {
            workload.instances.remove(&instance.id);
        }
    }

    /// Records that this leader has launched or stopped an instance, so that an earlier leader's routes to it are void.
    pub(crate) fn drop_inherited_routes(&mut self, instance: &Instance) {
        for port in instance.ports.iter().flatten() {
            let address = authority(instance.agent.address(), *port);
            self.changes.insert(Changed::Address(address));
        }
        if let Some((workload, _)) = self.find_task(&instance.task_id) {
            let ports = 0..instance.ports.len();
            let local: Vec<_> = ports
                .filter_map(|it| workload.loopback_address_of(instance, it))
                .collect();
            self.changes.extend(local.into_iter().map(Changed::Address));
        }
    }

    /// Records that an instance's task exists now. So no later state has launched another one, or replaced its copies.
    pub(crate) fn record_seen(&mut self, instance: &Instance) {
        if !instance.volumes.is_empty() {
            self.seen_instances.insert(instance.id.clone());
        }
        instance.copies().for_each(|it| self.trust(it));
    }

    pub(crate) fn has_seen(&self, instance: &InstanceId) -> bool {
        self.seen_instances.contains(instance)
    }

    pub(crate) fn is_unconfirmed(&self, task: &TaskId) -> bool {
        self.tasks.get(task).is_some_and(|it| it.is_unconfirmed)
    }

    pub(crate) fn has_unconfirmed_task(&self, instance: &Instance) -> bool {
        instance.task_ids().any(|it| self.is_unconfirmed(it))
    }

    /// Records that these tasks may have ended. No instance is stopped for their sake until the master reports them.
    pub(crate) fn mark_unconfirmed(&mut self, tasks: &[TaskRef]) {
        for task in tasks {
            self.set_unconfirmed(&task.task_id, true);
        }
    }

    pub(crate) fn set_unconfirmed(&mut self, task: &TaskId, is_unconfirmed: bool) {
        if let Some(entry) = self.tasks.get_mut(task)
            && mem::replace(&mut entry.is_unconfirmed, is_unconfirmed) != is_unconfirmed
        {
            self.changes
                .insert(Changed::Workload(entry.workload.clone()));
        }
    }

    pub(super) fn index_tasks(&mut self, name: &Name, instance: &Instance, last_call: Timestamp) {
        let entry = TaskEntry {
            workload: name.clone(),
            instance: instance.id.clone(),
            is_unconfirmed: false,
            last_call,
            last_result: None,
        };
        let ids = instance.task_ids();
        self.tasks.extend(ids.map(|id| (id.clone(), entry.clone())));
    }

    fn unindex_tasks(&mut self, name: &Name, instance: &Instance) {
        for id in instance.task_ids() {
            if self.tasks.remove(id).is_some() {
                let agent = instance.agent.id.clone();
                let ended = Changed::TaskEnded(name.clone(), instance.id.clone(), agent);
                self.changes.insert(ended);
            }
        }
    }
}
