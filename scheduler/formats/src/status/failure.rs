//! The last failure of a service or job.

use extensions::ends::{Exit, Limit};
use extensions::task_names::shown_in;
use model::{AgentId, TaskId};
use scheduler_core::state::Workload;
use serde::{Deserialize, Serialize};

/// A task that has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureStatus {
    /// Its ID.
    pub task_id: TaskId,
    /// Its name, such as `shop/web@1a2b3c4d`.
    pub name: String,
    /// Its service or job.
    pub workload: String,
    /// Its agent.
    pub agent_id: AgentId,
    /// The version that it ran.
    pub version: String,
    /// Time of its end.
    pub time: String,
    /// Its host and the reason.
    pub message: String,
    /// Whether its agent's disk was full.
    pub is_disk_full: bool,
    /// The end of its command, if that is known.
    pub exit: Option<Exit>,
}

/// Describes a workload's last failure.
pub(super) fn failure(workload: &Workload) -> Option<FailureStatus> {
    let failure = workload.last_failure.as_ref()?;
    Some(FailureStatus {
        name: shown_in(workload.name.as_str(), failure.task_id.as_str()),
        workload: workload.name.to_string(),
        task_id: failure.task_id.clone(),
        agent_id: failure.agent_id.clone(),
        version: failure.version.to_string(),
        time: failure.time.to_string(),
        is_disk_full: failure.details.limit == Some(Limit::AgentDisk),
        exit: failure.details.exit,
        message: format!(
            "on {}: {}",
            failure.host,
            failure.message.replace('\n', " ")
        ),
    })
}
