//! The end of a container: its processes are killed, and all that its launch has done is undone.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use model::ids::ContainerId;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::Shared;
use crate::container::Container;
use crate::containerizer::{DestroyError, Termination};
use crate::process::{KillError, Process};

/// Delay before the next attempt to find the processes of a container that must be killed.
const KILL_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Shared {
    /// Cancels the launch of a container or kills its processes. Waits until its pipeline or its watcher has torn
    /// it down.
    pub(super) async fn destroy(
        self: Arc<Self>,
        container: Arc<Container>,
    ) -> Result<Option<Termination>, DestroyError> {
        container.begin_destroy();
        if let Some(process) = container.process.get() {
            self.kill(&container.id, process).await?;
        }
        Ok(container.ended().await)
    }

    /// Undoes a launch in reverse order, however far it has come. Only the sandbox stays. Can be repeated. Blocks.
    pub(super) async fn tear_down(self: &Arc<Self>, container: &Container) -> Termination {
        let id = &container.id;
        container.begin_destroy();
        // Before nested containers, so that an executor can't report their end as that of its tasks.
        if let Some(process) = container.process.get().filter(|it| !it.has_exited()) {
            // Failures to kill are logged, here and below.
            let _ = self.kill(id, process).await;
        }
        let nested = self.table().nested_in(id);
        for nested in nested {
            let _ = Arc::clone(self).destroy(nested).await;
        }
        let mut status = None;
        if let Some(process) = container.process.get() {
            if let Err(error) = process.exited().await {
                tracing::error!(container = %id, %error, "cannot wait for a process");
            }
            // Mostly nothing is left, and a first attempt on this thread is enough.
            if self.processes.kill_with_first(id, process).is_err() {
                let _ = self.kill(id, process).await;
            }
            status = process.reap();
        }
        if let Some(limitation) = self.limitation(container) {
            self.exits.add_limitation(id, &limitation);
            container.limitation.get_or_init(|| limitation);
        }
        // The first process of a nested container is only the supervisor of its command.
        let status = self.exits.find(id).map_or(status, |it| it.status);
        self.clean_up(container).await;
        let limitation = container.limitation.get().cloned();
        Termination { status, limitation }
    }

    /// Kills all processes of a container. Tries again for as long as they can't be found, which happens while
    /// the agent has too many open files.
    async fn kill(
        self: &Arc<Self>,
        id: &ContainerId,
        first: &Arc<Process>,
    ) -> Result<(), DestroyError> {
        loop {
            let (shared, own, first) = (Arc::clone(self), id.clone(), Arc::clone(first));
            let killing = spawn_blocking(move || shared.processes.kill_with_first(&own, &first));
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

    pub(super) fn count_destroy_error(&self, id: &ContainerId, error: &dyn std::error::Error) {
        self.destroy_errors.fetch_add(1, Ordering::Relaxed);
        tracing::error!(container = %id, "cannot destroy all of the container: {error}");
    }

    /// Removes the isolation, cgroups, images and record of a container without processes. If an isolator fails,
    /// the record stays, so that the next agent tries again. Blocks.
    pub(super) async fn clean_up(&self, container: &Container) {
        // An update that is under way finishes first, and later ones do nothing.
        let mut applied = container.applied.lock().await;
        *applied = None;
        let mut is_clean = true;
        for isolator in self.isolators.all().rev() {
            if let Err(error) = isolator.cleanup(container).await {
                self.count_destroy_error(&container.id, &error);
                is_clean = false;
            }
        }
        self.processes.remove(&container.id);
        if let Err(error) = self.provisioner.remove(&container.id) {
            self.count_destroy_error(&container.id, &error);
        }
        if container.id.parent().is_none() {
            self.exits.remove(&container.id);
        }
        if is_clean {
            container.record.remove();
        }
    }
}
