//! Supervision of a running container: its limits, its logs, and its end.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

use super::Shared;
use super::last_output::LastOutput;
use crate::container::Container;
use crate::containerizer::{Limitation, LimitedResource};
use crate::logs::{LogLimit, Rotation};
use crate::process::Process;
use crate::sandbox::Output;
use crate::{blocking, logs};

/// Time between checks of the size of a container's logs.
const LOG_ROTATION_INTERVAL: Duration = Duration::from_secs(10);
/// The same with the module for log rotation, whose limits are much lower.
const LOGROTATE_INTERVAL: Duration = Duration::from_secs(1);

impl Shared {
    /// Tears a container down when its first process ends, or when it exceeds a limit. `logs` get its [`LastOutput`].
    pub(super) async fn watch(
        self: Arc<Self>,
        container: Arc<Container>,
        process: Arc<Process>,
        logs: Option<Output>,
    ) {
        let mut last_output = logs.map(LastOutput::new);
        let keep_logs = async {
            if let Some(it) = &mut last_output {
                it.hold(&process).await;
            }
            self.rotate_logs(&container).await;
        };
        tokio::select! {
            _ = process.exited() => {}
            () = self.exceeded_limit(&container) => {}
            () = keep_logs => {}
        }
        drop(blocking::spawn(async move {
            let termination = self.tear_down(&container).await;
            if let Some(it) = last_output {
                it.copy();
            }
            self.table().end(&container, termination);
        }));
    }

    /// Waits until a container must be killed for a limit.
    pub(super) async fn exceeded_limit(&self, container: &Arc<Container>) {
        let isolators = self.limiting_isolators(container);
        let mut limits: JoinSet<_> = isolators.filter_map(|one| one.watch(container)).collect();
        let Some(Ok(())) = limits.join_next().await else {
            return std::future::pending().await;
        };
        if let Some(limitation) = self.limitation(container) {
            tracing::warn!(container = %container.id, "{}", limitation.message);
        }
    }

    /// Returns the limit that a container has exceeded. Every status that names a limit has it from here.
    pub(super) fn limitation(&self, container: &Container) -> Option<Limitation> {
        let isolators = self.limiting_isolators(container);
        let exceeded = isolators.filter_map(|one| one.limitation(container));
        // A limit that kills explains more than one that doesn't.
        let found = exceeded.min_by_key(|it| it.resource == LimitedResource::Processes);
        container.limitation.get().cloned().or(found)
    }

    /// Keeps the logs of a container small, unless they are a result. Never returns.
    async fn rotate_logs(&self, container: &Arc<Container>) {
        if container.record.get().has_result {
            return std::future::pending().await;
        }
        let (interval, rotation) = self.log_rotation(container);
        loop {
            sleep(interval).await;
            let own = Arc::clone(container);
            let rotating = spawn_blocking(move || logs::rotate(&own.open_sandbox()?, rotation));
            if let Ok(Err(error)) = rotating.await {
                tracing::warn!(container = %container.id, %error, "cannot rotate the logs");
            }
        }
    }

    /// Returns the time between checks of a container's logs, and their limits.
    fn log_rotation(&self, container: &Container) -> (Duration, Rotation) {
        let Some(module) = &self.logrotate else {
            let (max_bytes, parts) = (self.max_log_bytes, 1);
            return (
                LOG_ROTATION_INTERVAL,
                Rotation::both(LogLimit { max_bytes, parts }),
            );
        };
        let own = container.record.get().log_rotation;
        (LOGROTATE_INTERVAL, own.unwrap_or(module.rotation))
    }
}
