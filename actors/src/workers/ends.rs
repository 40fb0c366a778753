//! Explains why workers have ended, with their last output.

use std::net::SocketAddr;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use messages::v1::Task;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::timeout;
use tracing::{info, warn};

/// Maximum number of ended workers whose output waits to be read. Further ones are explained without it.
const MAX_UNEXPLAINED_ENDS: usize = 16;

/// Maximum time for reading the output of an ended worker.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum part of that output to show, in bytes and in lines.
const MAX_OUTPUT_BYTES: u64 = 2000;
const MAX_OUTPUT_LINES: usize = 5;

/// The kind of a worker's end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EndCause {
    /// The coordinator has asked for it.
    Ordered,
    /// The cluster has taken the worker away, as by preemption or with its agent.
    Evicted,
    /// The worker has crashed, exited or hung. Its work may be the reason.
    Failed,
    /// Further workers would fail in the same way.
    Fatal,
}

/// The end of a worker while the framework runs.
pub(super) struct WorkerEnd {
    /// `None` if the end was reported before, or the worker was no task of the pool.
    pub(super) task: Option<Task>,
    /// The address of its node, if it has joined.
    pub(super) address: Option<SocketAddr>,
    pub(super) cause: EndCause,
    /// The sentences for the user.
    pub(super) text: String,
}

/// Adds the worker's last output to each end, logs it, and passes it to `explained`. Returns the first fatal one's text.
pub(super) async fn explain_ends(
    mut ends: UnboundedReceiver<WorkerEnd>,
    cluster: &Cluster,
    explained: impl Fn(WorkerEnd),
) -> Option<String> {
    // The agents that have not responded. All workers of a dead machine end together, and must not each wait for it.
    let mut silent = Vec::new();
    loop {
        if ends.is_empty() {
            silent.clear();
        }
        let mut end = ends.recv().await?;
        let has_failed = matches!(end.cause, EndCause::Failed | EndCause::Fatal);
        // A task that never started has no output, and that of a lost one can't be read.
        if let Some(task) = &end.task
            && has_failed
            && ends.len() < MAX_UNEXPLAINED_ENDS
            && !silent.contains(&task.agent_id)
        {
            match timeout(OUTPUT_TIMEOUT, last_errors(task, cluster)).await {
                Ok(Ok(lines)) if !lines.is_empty() => {
                    end.text += &format!(". Its stderr ends with: {}", lines.join(" | "));
                }
                Ok(_) => {}
                Err(_) => silent.push(task.agent_id.clone()),
            }
        }
        match end.cause {
            EndCause::Fatal => return Some(end.text),
            _ if end.task.is_none() => {}
            EndCause::Ordered => info!("{}", end.text),
            EndCause::Evicted | EndCause::Failed => warn!("{}", end.text),
        }
        explained(end);
    }
}

/// Returns the last lines of a task's standard error.
async fn last_errors(task: &Task, cluster: &Cluster) -> Result<Vec<String>, ClusterError> {
    let size = cluster.read_sandbox(task, "stderr", -1).await?.offset;
    let start = size.saturating_sub(MAX_OUTPUT_BYTES).cast_signed();
    let text = cluster.read_sandbox(task, "stderr", start).await?.data;
    let lines: Vec<_> = text.lines().filter(|it| !it.trim().is_empty()).collect();
    let last = lines
        .iter()
        .skip(lines.len().saturating_sub(MAX_OUTPUT_LINES));
    Ok(last.map(|it| it.replace(char::is_control, " ")).collect())
}
