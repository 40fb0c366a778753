//! Supervision of a running container: its limits, its logs, and its end.

use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use model::ids::ContainerId;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

use super::Shared;
use crate::containerizer::Limitation;
use crate::isolator::Container;
use crate::logs::{LogLimit, Rotation};
use crate::process::Process;
use crate::{logs, sandbox};

/// Time between checks of the size of a container's logs.
const LOG_ROTATION_INTERVAL: Duration = Duration::from_secs(10);
/// The same with the module for log rotation, whose limits are much lower.
const LOGROTATE_INTERVAL: Duration = Duration::from_secs(1);

impl Shared {
    /// Watches over a running container until its end. Kills it if it exceeds a limit.
    pub(super) async fn watch(self: Arc<Self>, id: ContainerId, process: Arc<Process>) {
        let container = self.table().running(&id).map(|(container, _)| container);
        if let Some(container) = container {
            tokio::select! {
                _ = process.exited() => {}
                () = self.rotate_logs(&container) => {}
                limitation = self.exceeded_limit(&container) => {
                    self.table().set_limitation(&id, Some(limitation));
                    let _ = Arc::clone(&self).destroy_process(&id, &process).await;
                }
            }
        }
        self.destroy_nested(&id).await;
        self.wait_and_kill_leftovers(&id, &process).await;
        let (shared, ended) = (Arc::clone(&self), id.clone());
        let status = spawn_blocking(move || shared.finish(&ended, &process)).await;
        self.table().end(&id, status.ok().flatten());
    }

    /// Waits until a container exceeds a limit.
    pub(super) async fn exceeded_limit(&self, container: &Container) -> Limitation {
        let mut limits = JoinSet::new();
        let isolators = self.isolators_of(&container.id).iter();
        for limit in isolators.filter_map(|one| one.watch(container)) {
            limits.spawn(limit);
        }
        let Some(Ok(limitation)) = limits.join_next().await else {
            return std::future::pending().await;
        };
        tracing::warn!(container = %container.id, "{}", limitation.message);
        limitation
    }

    /// Records the limit that an ended container has exceeded, cleans up, and returns its exit status. Blocks.
    fn finish(&self, id: &ContainerId, process: &Process) -> Option<ExitStatus> {
        let status = process.reap();
        let limitation = self.limitation(id);
        self.table().set_limitation(id, limitation);
        self.clean_up(id);
        status
    }

    /// Waits until a process has ended, and kills what it has left behind.
    async fn wait_and_kill_leftovers(self: &Arc<Self>, id: &ContainerId, process: &Arc<Process>) {
        if let Err(error) = process.exited().await {
            tracing::error!(container = %id, %error, "cannot wait for a process");
        }
        // Failures are logged, and the exit status is valid nevertheless.
        let _ = self.destroy_process(id, process).await;
    }

    /// Waits until a process has ended, kills what it has left behind, and returns its exit status.
    pub(super) async fn wait_and_reap(
        self: &Arc<Self>,
        id: &ContainerId,
        process: &Arc<Process>,
    ) -> Option<ExitStatus> {
        self.wait_and_kill_leftovers(id, process).await;
        // This blocks for as long as a debugger holds the ended process.
        let process = Arc::clone(process);
        spawn_blocking(move || process.reap()).await.ok().flatten()
    }

    /// Keeps the logs of a container small. Never returns.
    async fn rotate_logs(&self, container: &Container) {
        let (interval, rotation) = self.log_rotation(&container.id);
        loop {
            sleep(interval).await;
            let sandbox = container.directory.clone();
            let outermost = self.table().running(&container.id.root());
            let outermost = outermost.map_or_else(|| sandbox.clone(), |(it, _)| it.directory);
            let rotating = spawn_blocking(move || {
                let folder = sandbox::open_folder(&outermost, &sandbox)?;
                logs::rotate(&folder, rotation)
            });
            if let Ok(Err(error)) = rotating.await {
                tracing::warn!(container = %container.id, %error, "cannot rotate the logs");
            }
        }
    }

    /// Returns the time between checks of a container's logs, and their limits.
    fn log_rotation(&self, id: &ContainerId) -> (Duration, Rotation) {
        let Some(module) = &self.logrotate else {
            let (max_bytes, parts) = (self.max_log_bytes, 1);
            return (
                LOG_ROTATION_INTERVAL,
                Rotation::both(LogLimit { max_bytes, parts }),
            );
        };
        let own = self.records.get(id).ok().and_then(|it| it.log_rotation);
        (LOGROTATE_INTERVAL, own.unwrap_or(module.rotation))
    }

    pub(super) fn limitation(&self, id: &ContainerId) -> Option<Limitation> {
        let mut isolators = self.isolators_of(id).iter();
        isolators.find_map(|one| one.limitation(id))
    }
}
