//! A container, from the start of its launch to its end.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use model::ids::ContainerId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use crate::containerizer::{Answer, Limitation, Termination};
use crate::isolator::IsolatorError;
use crate::process::{Process, ProcessId};
use crate::records::RecordFile;
use crate::resources::ContainerResources;
use crate::{process_table, sandbox};

/// The kinds of containers. The kind selects the stages of the launch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// An executor with its tasks.
    Plain,
    /// Mesos' own executor of a task that runs in Docker. It keeps the agent's user, and the task's container
    /// settings are meant for Docker.
    BesideDocker,
    /// A command within the network and limits of another container, with a sandbox in that one's. The tasks of a
    /// group are of this kind.
    Nested,
    /// Like a nested one, but with input and output and without a sandbox of its own. It ends with the agent.
    Session,
}

#[derive(Debug, Clone, PartialEq)]
enum Phase {
    Launching,
    /// The first process executes the command.
    Running,
    /// Nothing more may start in the container.
    Destroying,
    Ended(Termination),
}

/// The facts from a launch that are needed to give a shared executor another task.
#[derive(Debug)]
pub(crate) struct LaunchedExecutor {
    /// The executor's process, which is in all namespaces of the container.
    pub(crate) pid: i32,
    pub(crate) has_fetched: bool,
}

/// A container, shared by the tasks that launch, watch, update and destroy it.
#[derive(Debug)]
pub(crate) struct Container {
    pub(crate) id: ContainerId,
    pub(crate) kind: Kind,
    /// The container in which it is nested. `None` also if that had ended when this one was recovered.
    pub(crate) parent: Option<Arc<Self>>,
    /// The sandbox.
    pub(crate) directory: PathBuf,
    /// The sandbox of the top-level container, which is this one unless it is nested. Links below it are the
    /// task's, and are never followed.
    pub(crate) root_sandbox: PathBuf,
    /// The record from which the next agent recovers it.
    pub(crate) record: RecordFile,
    /// The first process, once it is started.
    pub(crate) process: OnceLock<Arc<Process>>,
    /// Set at the end of a plain container's launch, so not if an earlier agent has launched it.
    pub(crate) executor: OnceLock<LaunchedExecutor>,
    /// The limit that it has exceeded. Set at its end, before the isolators forget it.
    pub(crate) limitation: OnceLock<Limitation>,
    /// The resources that the isolators have applied, locked while they work. `None` before the container is
    /// isolated, and after their cleanup.
    pub(crate) applied: tokio::sync::Mutex<Option<ContainerResources>>,
    /// The stages of its launch that have succeeded, with their times.
    pub(crate) stage_times: Mutex<Vec<(String, Duration)>>,
    /// The latest resources from the agent.
    requested: Mutex<ContainerResources>,
    phase: watch::Sender<Phase>,
}

impl Container {
    /// Creates a container that has no resources yet.
    pub(crate) fn new(
        id: ContainerId,
        kind: Kind,
        record: RecordFile,
        parent: Option<Arc<Self>>,
    ) -> Self {
        let directory = record.get().directory.clone();
        Self {
            id,
            kind,
            root_sandbox: parent
                .as_ref()
                .map_or(&directory, |it| &it.root_sandbox)
                .clone(),
            parent,
            directory,
            record,
            process: OnceLock::new(),
            executor: OnceLock::new(),
            limitation: OnceLock::new(),
            applied: tokio::sync::Mutex::default(),
            stage_times: Mutex::default(),
            requested: Mutex::default(),
            phase: watch::Sender::new(Phase::Launching),
        }
    }

    /// Opens the sandbox without following the task's links.
    pub(crate) fn open_sandbox(&self) -> io::Result<OwnedFd> {
        sandbox::open_folder(&self.root_sandbox, &self.directory)
    }

    /// Returns the folder of a shared executor's present task, relative to the sandbox. Blocks.
    pub(crate) fn task_folder(&self) -> Option<PathBuf> {
        let executor = self.inner_process().filter(|_| self.kind == Kind::Plain)?;
        // The executor stays in that folder while the task runs.
        let current = fs::read_link(format!("/proc/{}/cwd", executor.pid)).ok()?;
        let sandbox = fs::canonicalize(&self.directory).ok()?;
        let folder = current.strip_prefix(sandbox).ok()?;
        (folder.parent()? == Path::new("tasks")).then(|| folder.to_owned())
    }

    /// Returns the container whose limits hold for this one: itself, or the nearest one above it that has limits.
    pub(crate) fn limited(&self) -> &Self {
        match &self.parent {
            Some(parent) if !self.record.get().has_own_limits => parent.limited(),
            _ => self,
        }
    }

    /// Returns the process of the command, which is in all namespaces of the container. Blocks.
    pub(crate) fn inner_process(&self) -> Option<ProcessId> {
        let inner = process_table::inner_process(self.process.get()?.id()).ok()?;
        let is_supervised = self.record.get().is_supervised;
        match is_supervised {
            true => process_table::first_child(inner.pid).ok(),
            false => Some(inner),
        }
    }

    /// Returns the latest resources, in which an operator's memory limit takes precedence. They are empty between
    /// the recovery of the container and its first update.
    pub(crate) fn resources(&self) -> ContainerResources {
        let memory_limit = self.record.get().memory_limit;
        let requested = self.requested.lock();
        let mut resources = requested.unwrap_or_else(PoisonError::into_inner).clone();
        resources.mem_limit_bytes = memory_limit.or(resources.mem_limit_bytes);
        resources
    }

    pub(crate) fn set_resources(&self, resources: ContainerResources) {
        *self
            .requested
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = resources;
    }

    /// Returns the state that an isolator has stored, also under an earlier agent, or else the default.
    pub(crate) fn state<T: DeserializeOwned + Default>(
        &self,
        isolator: &str,
    ) -> Result<T, IsolatorError> {
        let record = self.record.get();
        let state = record.isolators.get(isolator).map(T::deserialize);
        Ok(state.transpose()?.unwrap_or_default())
    }

    /// Stores the state of an isolator in the container's record. Blocks.
    pub(crate) fn store_state(
        &self,
        isolator: &str,
        state: &impl Serialize,
    ) -> Result<(), IsolatorError> {
        let state = serde_json::to_value(state)?;
        Ok(self.record.change(|record| {
            record.isolators.insert(isolator.to_owned(), state);
        })?)
    }

    pub(crate) fn is_running(&self) -> bool {
        *self.phase.borrow() == Phase::Running
    }

    pub(crate) fn is_destroyed(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Destroying | Phase::Ended(_))
    }

    /// Marks the container as running its command. Returns `false` if it is being destroyed.
    pub(crate) fn set_running(&self) -> bool {
        self.advance(Phase::Running, |phase| *phase == Phase::Launching)
    }

    /// Cancels the launch, and lets no nested container start.
    pub(crate) fn begin_destroy(&self) {
        let is_alive = |phase: &Phase| matches!(phase, Phase::Launching | Phase::Running);
        self.advance(Phase::Destroying, is_alive);
    }

    /// Cancels the launch. Returns `false` if that is over.
    pub(crate) fn cancel_launch(&self) -> bool {
        self.advance(Phase::Destroying, |phase| *phase == Phase::Launching)
    }

    /// Notifies those who wait for the container's end.
    pub(crate) fn set_ended(&self, termination: Termination) {
        self.phase.send_replace(Phase::Ended(termination));
    }

    fn advance(&self, next: Phase, is_allowed_from: impl FnOnce(&Phase) -> bool) -> bool {
        self.phase.send_if_modified(|phase| {
            let is_allowed = is_allowed_from(phase);
            if is_allowed {
                *phase = next;
            }
            is_allowed
        })
    }

    /// Waits until the container's destruction has begun.
    pub(crate) async fn destroyed(&self) {
        let is_destroyed = |phase: &Phase| matches!(phase, Phase::Destroying | Phase::Ended(_));
        let _ = self.phase.subscribe().wait_for(is_destroyed).await;
    }

    /// Waits until the container has ended. The result is `None` if the agent shuts down first.
    pub(crate) fn ended(&self) -> Answer<Option<Termination>> {
        let mut phase = self.phase.subscribe();
        Box::pin(async move {
            loop {
                if let Phase::Ended(termination) = &*phase.borrow_and_update() {
                    return Some(termination.clone());
                }
                phase.changed().await.ok()?;
            }
        })
    }
}

#[cfg(test)]
impl Container {
    /// Creates a plain container whose sandbox and record are in `folder`.
    pub(crate) fn in_folder(id: &str, folder: &Path) -> Arc<Self> {
        let records = crate::records::Records::open(folder.join("run")).unwrap();
        let record = records.create(&id.into(), Kind::Plain, folder.join(id));
        Arc::new(Self::new(id.into(), Kind::Plain, record, None))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_container_that_is_being_destroyed_does_not_run() {
        let folder = tempfile::tempdir().unwrap();
        let container = Container::in_folder("a", folder.path());
        let ended = container.ended();
        container.begin_destroy();
        container.destroyed().await;
        assert!(!container.set_running() && !container.is_running());
        container.set_ended(Termination::default());
        container.begin_destroy();
        assert_eq!(ended.await, Some(Termination::default()));
    }
}
