//! Deletion of the data of destroyed volumes.
//!
//! A volume is gone from the agent's checkpoint before its first file is deleted, so no task gets a
//! volume that lacks a part of its data. Its `DESTROY` stays pending, also across restarts, until all
//! data is deleted. A deletion that fails is repeated.

use std::sync::Arc;

use uuid::Uuid;

use crate::agent::Agent;
use crate::effect::{Effect, VolumeFolder};
use crate::handle::operation_queue::PendingOperation;
use crate::handle::recovery::Recovery;
use crate::limits::ERASURE_RETRY_INTERVAL;
use crate::timer::Timer;
use crate::turn::Turn;

/// The `DESTROY` operations whose data is not deleted yet. One at a time uses the disk.
#[derive(Debug, Default)]
pub(crate) struct Erasures {
    /// In the order of their next attempts.
    all: Vec<Erasure>,
    /// The operation whose data is being deleted.
    running: Option<Uuid>,
}

#[derive(Debug)]
struct Erasure {
    destroy: Arc<PendingOperation>,
    /// The error of the last attempt.
    failure: Option<String>,
    /// `false` from a failure until the time for the next attempt.
    is_due: bool,
}

impl Erasures {
    pub(crate) fn push(&mut self, destroy: Arc<PendingOperation>) {
        self.all.push(Erasure {
            destroy,
            failure: None,
            is_due: true,
        });
    }

    /// Returns the operations, in an order that attempts don't change. So a failed one needs no new checkpoint.
    pub(crate) fn operations(&self) -> impl Iterator<Item = &Arc<PendingOperation>> {
        let mut operations = Vec::from_iter(self.all.iter().map(|it| &it.destroy));
        operations.sort_by_key(|it| it.uuid);
        operations.into_iter()
    }

    /// Allows another attempt for those that have failed.
    pub(crate) fn retry(&mut self) {
        self.all.iter_mut().for_each(|it| it.is_due = true);
    }

    /// Returns whether an attempt to erase one of these folders is running or about to start.
    pub(crate) fn is_busy_with(&self, folders: &[VolumeFolder]) -> bool {
        self.of(folders).any(|it| it.is_due)
    }

    /// Returns the reason why one of these folders could not be erased.
    pub(crate) fn failure_at(&self, folders: &[VolumeFolder]) -> Option<&str> {
        self.of(folders).find_map(|it| it.failure.as_deref())
    }

    fn of<'a>(&'a self, folders: &[VolumeFolder]) -> impl Iterator<Item = &'a Erasure> {
        let erases = |it: &&Erasure| it.destroy.folders.iter().any(|it| folders.contains(it));
        self.all.iter().filter(erases)
    }
}

impl Agent {
    /// Starts to delete the data of the next destroyed volume that no container has.
    pub(crate) fn advance_erasures(&mut self, turn: &mut Turn<'_, '_>) {
        let erasures = &self.queue.erasures;
        // Containers of a former agent may still use a volume.
        if erasures.running.is_some() || self.recovery == Recovery::FindingContainers {
            return;
        }
        let mut due = erasures.all.iter().filter(|it| it.is_due);
        if let Some(next) = due.find(|it| !self.is_in_container(&it.destroy.folders)) {
            turn.push(Effect::EraseVolumes(next.destroy.folders.clone()));
            self.queue.erasures.running = Some(next.destroy.uuid);
        }
    }

    /// Completes the operation whose data was deleted, or schedules another attempt.
    pub(crate) fn volumes_erased(&mut self, turn: &mut Turn<'_, '_>, result: Result<(), String>) {
        let Erasures { all, running } = &mut self.queue.erasures;
        let uuid = running.take();
        let Some(index) = all.iter().position(|it| Some(it.destroy.uuid) == uuid) else {
            return;
        };
        let mut erasure = all.remove(index);
        let uuid = erasure.destroy.uuid;
        let Err(error) = result else {
            self.queue.is_changed = true;
            let operation = (*erasure.destroy.operation).clone();
            return self.report_operation(turn, uuid, operation, Ok(()));
        };
        if erasure.failure.as_ref() != Some(&error) {
            tracing::error!(operation = %uuid, "{error}");
        }
        if let Some(operation) = self.state.operations.get_mut(&uuid) {
            Arc::make_mut(operation).latest_status.message = Some(error.clone());
        }
        (erasure.failure, erasure.is_due) = (Some(error), false);
        all.push(erasure);
        turn.set_timer(Timer::ErasureRetry, ERASURE_RETRY_INTERVAL);
    }
}
