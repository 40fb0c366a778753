//! The changes to their image that a service's containers keep on their agents, from one task to the next.

use std::net::SocketAddr;

use extensions::images::FilesId;
use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};

use super::{Phase, Revision, Workload};
use crate::spec::{Count, Service};
use crate::{InstanceId, Timestamp, Version};

/// The files of one container. The next task of the same definition on that agent gets them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerFiles {
    /// The ID of their agent.
    pub agent: AgentId,
    /// The address of its daemon.
    pub address: Option<SocketAddr>,
    /// The instance that has had them last.
    pub instance: InstanceId,
    /// Its task at that time.
    pub task_id: TaskId,
    /// The version of that task.
    pub version: Version,
    /// Whether no task has started with them yet, so that nothing is in them.
    #[serde(default)]
    pub is_blank: bool,
    /// Set from a shutdown or a drain of their agent until another task starts with them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shutdown: Option<Shutdown>,
}

/// The end of a task by its own agent, which keeps the container's files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shutdown {
    /// Time of that end.
    pub time: Timestamp,
    /// The agent's host name.
    pub host: String,
}

impl Workload {
    fn uses(&self, files: &ContainerFiles) -> bool {
        let instance = self.instances.get(&files.instance);
        instance.is_some_and(|it| it.task_id == files.task_id && it.phase != Phase::Idle)
    }

    /// Returns whether files belong to a version. A restart and scaling change nothing about that.
    fn suits(&self, files: &ContainerFiles, revision: &Revision) -> bool {
        self.revisions.get(&files.version).is_some_and(|own| {
            own.config == revision.config || revision.spec.has_same_instances(&own.spec)
        })
    }

    /// Iterates over the files that a new task of a version could get.
    pub(crate) fn vacant_files(
        &self,
        revision: &Revision,
    ) -> impl Iterator<Item = (&FilesId, &ContainerFiles)> {
        let all = self.container_files.iter();
        all.filter(move |(_, it)| !self.uses(it) && self.suits(it, revision))
    }

    /// Records that an agent has ended a task, whose files stay there.
    pub(crate) fn interrupt_files(&mut self, task: &TaskId, shutdown: Shutdown) {
        let mut all = self.container_files.iter();
        let own = all.find(|(_, files)| files.task_id == *task && !files.is_blank);
        if let Some(id) = own.map(|(id, _)| id.clone())
            && let Some(files) = self.container_files.get_mut(&id)
        {
            files.shutdown.get_or_insert(shutdown);
        }
    }

    /// Returns whether a restart is replacing tasks whose files their successors need.
    pub(crate) fn restarts_in_place(&self, target: &Revision) -> bool {
        let is_outdated = |it: &ContainerFiles| {
            (self.instances.get(&it.instance)).is_some_and(|it| it.config != target.config)
        };
        let mut all = self.container_files.values();
        // A rollback only needs new tasks for the files in its volumes, and keeps its order.
        !(target.undo.is_some() && target.spec.starts_first())
            && all.any(|it| self.uses(it) && is_outdated(it) && self.suits(it, target))
    }

    /// Returns the files that no task will get again: those of replaced versions, and those beyond the number of instances.
    /// Blank files displace no others, since their task may never start.
    pub(crate) fn surplus_files(&self) -> Vec<FilesId> {
        let (used, mut vacant): (Vec<_>, Vec<_>) = self
            .container_files
            .iter()
            .partition(|(_, it)| self.uses(it));
        vacant.sort_by_key(|(_, it)| it.is_blank);
        let stable = self.stable.and_then(|it| self.revisions.get(&it));
        let wanted = [&self.current, self.serving()].into_iter().chain(stable);
        let mut surplus = Vec::new();
        for revision in wanted.filter(|_| !self.is_removed) {
            let count = match revision.spec.service().map(Service::count_when_started) {
                Some(Count::Fixed(count)) => count as usize,
                Some(Count::PerAgent) | None => usize::MAX,
            };
            let written = used.iter().filter(|it| !it.1.is_blank);
            let taken = written.filter(|it| self.suits(it.1, revision)).count();
            let own = vacant.extract_if(.., |it| self.suits(it.1, revision));
            surplus.extend(own.skip(count.saturating_sub(taken)));
        }
        surplus
            .into_iter()
            .chain(vacant)
            .map(|(id, _)| id.clone())
            .collect()
    }
}
