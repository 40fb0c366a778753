//! Operations that the agent has accepted but not completed.
//!
//! The master assumes that an operation succeeds, and may launch a task on its result right away. So
//! an accepted operation changes [`State::total`](crate::State::total) at once. The folders of volumes
//! take time, and operations are completed one after the other:
//!
//! 1. The operation is checkpointed as pending, with the resources from before it.
//! 2. The folders are created. An agent that is killed meanwhile repeats this step.
//! 3. The operation's status is checkpointed with the resources after it, and then sent.
//!
//! A `DESTROY` leaves the queue before its data is deleted: see [`erasure`](super::erasure). Only a
//! `CREATE` of the same folder waits for that, and operations that don't depend on it go ahead.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use messages::v1::{self, offer::operation::Type};
use model::resources::Resources;
use uuid::Uuid;

use crate::agent::Agent;
use crate::effect::{Effect, VolumeFolder};
use crate::handle::erasure::Erasures;
use crate::handle::recovery::Recovery;
use crate::limits::MAX_OVERTAKEN_OPERATIONS;
use crate::operation::{self, Rejection};
use crate::state::{Executor, ExecutorPhase};
use crate::turn::Turn;

/// The pending operations, and the resources that they start from.
#[derive(Debug)]
pub(crate) struct OperationQueue {
    /// The agent's total resources without the pending operations. All their volumes have folders.
    pub(crate) base: Resources,
    /// Pending operations, oldest first.
    pub(crate) pending: VecDeque<Arc<PendingOperation>>,
    /// The operation whose folders are being created.
    running: Option<Uuid>,
    /// Destroyed volumes that still have data. `base` no longer has them.
    pub(crate) erasures: Erasures,
    /// Whether resources or operations have changed since they were last written.
    pub(crate) is_changed: bool,
}

/// An operation that is not completed.
#[derive(Debug)]
pub(crate) struct PendingOperation {
    pub(crate) uuid: Uuid,
    pub(crate) operation: Arc<v1::Operation>,
    /// The folders that it creates or erases.
    pub(crate) folders: Vec<VolumeFolder>,
}

impl OperationQueue {
    pub(crate) fn new(base: Resources) -> Self {
        Self {
            base,
            pending: VecDeque::new(),
            running: None,
            erasures: Erasures::default(),
            is_changed: false,
        }
    }

    /// Returns whether a pending operation will create the folder at `path`.
    pub(crate) fn creates(&self, path: &Path) -> bool {
        self.pending.iter().any(|pending| {
            pending.operation.info.r#type() == Type::Create
                && pending.folders.iter().any(|folder| folder.path == path)
        })
    }

    /// Takes a pending operation out of the queue.
    fn remove(&mut self, uuid: Uuid) -> Option<Arc<PendingOperation>> {
        let index = self.pending.iter().position(|it| it.uuid == uuid)?;
        self.is_changed = true;
        self.pending.remove(index)
    }
}

impl Agent {
    /// Adds an operation to the queue. The caller applies it to the total resources.
    pub(crate) fn enqueue_operation(&mut self, uuid: Uuid, operation: v1::Operation) {
        let operation = Arc::new(operation);
        if self.is_own(&operation) {
            self.state.operations.insert(uuid, Arc::clone(&operation));
        }
        self.queue.pending.push_back(Arc::new(PendingOperation {
            uuid,
            folders: operation::folders(&self.config.work_dir, &operation.info),
            operation,
        }));
        self.queue.is_changed = true;
    }

    /// Returns the total resources after those pending operations that can succeed.
    pub(crate) fn expected_total(&self) -> Resources {
        let apply = |total: Resources, pending: &Arc<PendingOperation>| {
            operation::apply(&self.config, &total, &pending.operation.info).unwrap_or(total)
        };
        let queue = &self.queue;
        queue.pending.iter().fold(queue.base.clone(), apply)
    }

    /// Adds a pending operation of a former agent. A `DESTROY` that it had begun continues with the data.
    pub(crate) fn restore_operation(&mut self, uuid: Uuid, operation: v1::Operation) {
        let work_dir = &self.config.work_dir;
        let has_begun = self.queue.pending.is_empty()
            && operation.info.r#type() == Type::Destroy
            && !self.has_any(
                &self.queue.base,
                &operation::folders(work_dir, &operation.info),
            );
        self.enqueue_operation(uuid, operation);
        if has_begun && let Some(begun) = self.queue.remove(uuid) {
            self.queue.erasures.push(begun);
        }
    }

    /// Completes pending operations until one has to wait for the disk.
    pub(crate) fn advance_operations(&mut self, turn: &mut Turn<'_, '_>) {
        if self.recovery == Recovery::FindingContainers {
            return;
        }
        while self.queue.running.is_none()
            && let Some(next) = self.next_operation()
        {
            let info = &next.operation.info;
            // An earlier operation on which this one depends may have failed.
            let after = operation::apply(&self.config, &self.queue.base, info);
            match (info.r#type(), after) {
                (Type::Create, Ok(_)) => self.create_volumes(turn, &next),
                (Type::Destroy, Ok(after)) => {
                    self.queue.base = after;
                    self.queue.remove(next.uuid);
                    self.queue.erasures.push(next);
                }
                (_, after) => self.complete_operation(turn, next.uuid, after.map(drop)),
            }
        }
    }

    /// Returns the oldest operation that waits neither for an erasure nor for an earlier operation.
    fn next_operation(&self) -> Option<Arc<PendingOperation>> {
        let queue = &self.queue;
        let waits = |it: &PendingOperation| {
            it.operation.info.r#type() == Type::Create && queue.erasures.is_busy_with(&it.folders)
        };
        let apply = |total: Resources, pending: &Arc<PendingOperation>| {
            operation::apply(&self.config, &total, &pending.operation.info)
        };
        let can_overtake = |count: usize, later: &Arc<PendingOperation>| {
            let mut order = std::iter::once(later).chain(queue.pending.iter().take(count));
            count == 0 || order.try_fold(queue.base.clone(), apply).is_ok()
        };
        let candidates = queue.pending.iter().take(MAX_OVERTAKEN_OPERATIONS + 1);
        let next = (candidates.enumerate()).find(|(at, it)| !waits(it) && can_overtake(*at, it));
        next.map(|(_, it)| Arc::clone(it))
    }

    /// Starts to create the folders of volumes, unless one still has data of a destroyed volume.
    fn create_volumes(&mut self, turn: &mut Turn<'_, '_>, creation: &PendingOperation) {
        if let Some(error) = self.queue.erasures.failure_at(&creation.folders) {
            let why = format!("A destroyed volume is still in this one's place. {error}");
            return self.complete_operation(turn, creation.uuid, Err(Rejection::failed(why)));
        }
        self.queue.running = Some(creation.uuid);
        turn.push(Effect::CreateVolumes(creation.folders.clone()));
    }

    /// Completes the operation whose folders were created.
    pub(crate) fn volumes_changed(&mut self, turn: &mut Turn<'_, '_>, result: Result<(), String>) {
        if let Some(uuid) = self.queue.running.take() {
            self.complete_operation(turn, uuid, result.map_err(Rejection::failed));
        }
    }

    /// Removes an operation from the queue, and reports its result.
    fn complete_operation(
        &mut self,
        turn: &mut Turn<'_, '_>,
        uuid: Uuid,
        result: Result<(), Rejection>,
    ) {
        let Some(done) = self.queue.remove(uuid) else {
            return;
        };
        let info = &done.operation.info;
        let result = result.and_then(|()| operation::apply(&self.config, &self.queue.base, info));
        let result = result.map(|after| self.queue.base = after);
        if result.is_err() {
            self.state.total = self.expected_total();
        }
        self.report_operation(turn, done.uuid, (*done.operation).clone(), result);
        for folder in &done.folders {
            if !self.queue.creates(&folder.path) {
                self.launch_pending(turn, &folder.path);
            }
        }
    }

    /// Returns the folders of those volumes among `resources` that are still to be created.
    pub(crate) fn awaited_volumes(&self, resources: &Resources) -> Vec<PathBuf> {
        let paths = operation::paths(&self.config.work_dir, resources).into_iter();
        paths.filter(|path| self.queue.creates(path)).collect()
    }

    /// Returns whether a container has one of the volumes. The master offers the resources of a
    /// removed framework at once, while its executors are still shutting down.
    pub(crate) fn is_in_container(&self, folders: &[VolumeFolder]) -> bool {
        let mut executors = self.state.executors();
        executors
            .any(|it| it.phase != ExecutorPhase::Terminated && self.has_any(&it.allocated, folders))
    }

    /// Refuses to destroy a volume that a task uses and will go on using.
    pub(crate) fn check_unused(&self, info: &v1::offer::Operation) -> Result<(), Rejection> {
        if info.r#type() != Type::Destroy {
            return Ok(());
        }
        let folders = operation::folders(&self.config.work_dir, info);
        let stays = |it: &&Executor| {
            matches!(
                it.phase,
                ExecutorPhase::Registering | ExecutorPhase::Running
            )
        };
        let executors = self.state.executors().filter(stays);
        let launches = self.state.frameworks.values().flat_map(|it| &it.pending);
        let mut held = (executors.map(|it| &it.allocated)).chain(launches.map(|it| &it.resources));
        match held.any(|resources| self.has_any(resources, &folders)) {
            true => Err(Rejection::failed(
                "Persistent volumes in use; end their tasks first",
            )),
            false => Ok(()),
        }
    }

    fn has_any(&self, resources: &Resources, folders: &[VolumeFolder]) -> bool {
        let paths = operation::paths(&self.config.work_dir, resources);
        folders.iter().any(|folder| paths.contains(&folder.path))
    }
}
