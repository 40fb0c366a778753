//! Prints the output of a single command while it runs.

use std::convert::Infallible;
use std::io::{self, Write as _};
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use extensions::output::Stream;
use messages::v1::Task;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

/// Interval for asking for more output.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The attempt whose output is being printed.
#[derive(Default)]
pub(crate) struct LiveOutput {
    task: Option<Task>,
    /// The place after what was printed. `None` until the agent has answered.
    cursor: Option<String>,
}

impl LiveOutput {
    /// Prints the output of each attempt, until the future is dropped.
    pub(crate) async fn follow(
        &mut self,
        mut running: watch::Receiver<Option<Task>>,
        cluster: &Cluster,
    ) -> Infallible {
        while let Ok(Some(task)) = running
            .wait_for(Option::is_some)
            .await
            .map(|task| task.clone())
        {
            // The next poll tries again, and the last one reports an error.
            let _ = self.print_new(&task, cluster).await;
            sleep(POLL_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// Prints the rest of the last attempt's output. Returns false if none could be read, as from an agent before 1.15.
    pub(crate) async fn finish(&mut self, task: &Task, cluster: &Cluster) -> bool {
        match (self.print_new(task, cluster).await, &self.cursor) {
            (Err(_), None) => return false,
            (Err(error), Some(_)) => warn!(%error, "can't read the end of the command's output"),
            (Ok(()), _) => {}
        }
        true
    }

    async fn print_new(&mut self, task: &Task, cluster: &Cluster) -> Result<(), ClusterError> {
        if let Some(earlier) = self.task.clone().filter(|own| own.task_id != task.task_id) {
            if let Err(error) = self.print_pages(&earlier, cluster).await {
                warn!(%error, "can't read the end of an earlier attempt's output");
            }
            self.cursor = None;
        }
        self.task = Some(task.clone());
        self.print_pages(task, cluster).await
    }

    async fn print_pages(&mut self, task: &Task, cluster: &Cluster) -> Result<(), ClusterError> {
        loop {
            let query = self
                .cursor
                .as_ref()
                .map(|cursor| format!("&cursor={cursor}"));
            let page = cluster
                .read_output(task, &query.unwrap_or_default())
                .await?;
            if page.dropped_bytes > 0 {
                warn!(
                    "rotation has deleted {} bytes of the output before they were read",
                    page.dropped_bytes
                );
            }
            for piece in &page.pieces {
                // The command goes on if nobody reads its output any more.
                let _ = match piece.stream {
                    Stream::Stdout => io::stdout()
                        .write_all(&piece.data)
                        .and_then(|()| io::stdout().flush()),
                    Stream::Stderr => io::stderr().write_all(&piece.data),
                };
            }
            self.cursor = Some(page.next);
            if !page.has_more {
                return Ok(());
            }
        }
    }
}
