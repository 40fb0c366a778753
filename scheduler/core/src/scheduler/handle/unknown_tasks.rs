//! Adopts the unknown tasks that run a stored version of their service, without a user's request.

use std::collections::BTreeMap;

use messages::v1::{self, TaskState};
use model::TaskId;

use super::adoption;
use crate::Name;
use crate::request::{AdoptedTask, Adoption};
use crate::scheduler::parts::{Agents, Ports, Session, Store};
use crate::scheduler::{Effect, Turn};
use crate::state::{Restored, instance_of};

/// The master's facts about the unknown tasks that run.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnknownTasks {
    facts: BTreeMap<TaskId, AdoptedTask>,
    is_listing: bool,
}

impl UnknownTasks {
    /// Asks the master for its tasks, if an unknown instance is within reach and not described yet.
    pub(crate) fn request(&mut self, store: &Store, agents: &Agents, turn: &mut Turn<'_, '_>) {
        let unknown = store.restored.iter().flat_map(|it| &it.tasks);
        let mut reachable = unknown.filter(|(_, agent)| agents.active(agent).is_some());
        if !self.is_listing
            && reachable.any(|(id, _)| instance_of(id).is_some() && !self.facts.contains_key(id))
        {
            self.is_listing = true;
            turn.effects.push(Effect::ListTasks);
        }
    }

    pub(crate) fn record(&mut self, store: &Store, tasks: &[v1::Task]) {
        let running = tasks.iter().filter(|task| {
            task.state() == TaskState::TaskRunning
                && store.framework_id == Some((&task.framework_id).into())
                && (store.restored.as_ref())
                    .is_some_and(|it| it.tasks.contains_key(task.task_id.value.as_str()))
        });
        self.facts = running
            .map(AdoptedTask::of)
            .map(|it| (it.id.clone(), it))
            .collect();
        self.is_listing = false;
    }

    /// Gives each service its unknown tasks, unless a user's request for that would be refused.
    pub(crate) fn adopt(
        &mut self,
        store: &mut Store,
        (session, agents, ports): (&Session, &Agents, &Ports),
        turn: &mut Turn<'_, '_>,
    ) {
        let restored = store.restored.clone().unwrap_or_default();
        self.facts.retain(|id, _| restored.tasks.contains_key(id));
        if self.facts.is_empty() || !session.has_all_reports(turn.now) {
            return;
        }
        let services: Vec<_> = store.services().map(|it| it.name.clone()).collect();
        for name in &services {
            self.adopt_for(store, name, (agents, ports), turn);
        }
        // An adopted proxy gets new lists, which would lack the unknown instances.
        let proxy = store
            .workloads
            .values()
            .find(|it| it.is_proxy())
            .map(|it| it.name.clone());
        let is_last = |restored: &Restored, proxy| {
            let instances = restored.tasks.keys().filter(|it| instance_of(it).is_some());
            restored.tasks_of(proxy).count() == instances.count()
        };
        if let Some(proxy) = &proxy
            && store.restored.as_ref().is_some_and(|it| is_last(it, proxy))
        {
            self.adopt_for(store, proxy, (agents, ports), turn);
        }
    }

    fn adopt_for(
        &self,
        store: &mut Store,
        name: &Name,
        (agents, ports): (&Agents, &Ports),
        turn: &mut Turn<'_, '_>,
    ) -> Option<()> {
        let own = store.restored.as_ref()?.tasks_of(name);
        let reachable = own.filter(|(_, agent)| agents.active(agent).is_some());
        // A task of an earlier release has no fingerprint, and only a user can tell which version it runs.
        let described = |(id, _)| {
            self.facts
                .get::<TaskId>(id)
                .filter(|it| it.fingerprint.is_some())
                .cloned()
        };
        let tasks: Vec<_> = reachable.map(described).collect::<Option<_>>()?;
        tasks.first()?;
        let tasks = Adoption::Tasks(tasks);
        adoption::adopt(
            store,
            agents,
            ports,
            name,
            tasks,
            adoption::Initiator::Scheduler,
            turn,
        )
        .ok()
    }
}
