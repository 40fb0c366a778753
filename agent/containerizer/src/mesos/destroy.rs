//! Destruction of a container with all its processes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use model::ids::ContainerId;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::{Shared, end};
use crate::containerizer::{DestroyError, Termination};
use crate::launcher::kill_sessions;
use crate::process::{KillError, Process};

/// Delay before the next attempt to find the processes of a container that must be killed.
const KILL_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Shared {
    pub(super) async fn destroy(
        self: Arc<Self>,
        id: ContainerId,
    ) -> Result<Option<Termination>, DestroyError> {
        let (found, process) = self.table().begin_destroy(&id);
        if let Some(process) = process {
            self.destroy_process(&id, &process).await?;
        }
        Ok(end(found).await)
    }

    /// Destroys the containers that are nested in one, and lets no others start.
    pub(super) async fn destroy_nested(self: &Arc<Self>, id: &ContainerId) {
        self.table().begin_destroy(id);
        let nested = self.table().nested_in(id);
        for id in nested {
            let _ = Arc::clone(self).destroy(id).await;
        }
    }

    /// Kills all processes of a container. Tries again for as long as they can't be found, which happens while
    /// the agent has too many open files.
    pub(super) async fn destroy_process(
        self: &Arc<Self>,
        id: &ContainerId,
        process: &Arc<Process>,
    ) -> Result<(), DestroyError> {
        loop {
            let (shared, own, process) = (Arc::clone(self), id.clone(), Arc::clone(process));
            let killing = spawn_blocking(move || shared.kill_all(&own, &process));
            let Err(reason) = killing.await.map_err(|_| DestroyError::Stopping)? else {
                return Ok(());
            };
            if matches!(reason, KillError::Stuck(_)) {
                self.count_destroy_error(id, &reason);
                let container = id.clone();
                return Err(DestroyError::Kill { container, reason });
            }
            tracing::warn!(container = %id, "trying again to destroy the container: {reason}");
            sleep(KILL_RETRY_DELAY).await;
        }
    }

    /// Makes one attempt to kill all processes of a container. Blocks.
    fn kill_all(&self, id: &ContainerId, first: &Process) -> Result<(), KillError> {
        self.isolators.processes.kill(id, first.id())?;
        if first.has_exited() {
            return Ok(());
        }
        // The first process has not entered its cgroups yet, or a privileged task has moved it out.
        kill_sessions(first.id())
    }

    pub(super) fn count_destroy_error(&self, id: &ContainerId, error: &KillError) {
        self.destroy_errors.fetch_add(1, Ordering::Relaxed);
        tracing::error!(container = %id, %error, "cannot kill all processes of the container");
    }

    /// Removes everything but the sandbox of an ended container. Blocks.
    pub(super) fn clean_up(&self, id: &ContainerId) {
        self.clean_up_isolators(id);
        self.records.remove(id);
    }

    /// Removes what the isolators have created for a container that has no processes. Blocks.
    pub(super) fn clean_up_isolators(&self, id: &ContainerId) {
        for isolator in self.isolators.all.iter().rev() {
            isolator.cleanup(id);
        }
    }
}
