//! The inputs of the requests that change something, and their answers.

use std::collections::BTreeMap;

use scheduler_core::{DeploymentId, Name, Version};
use serde::{Deserialize, Serialize};

use super::Edit;

/// The answer to a change.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Receipt {
    /// The ID of the deployment that it has started.
    pub deployment: Option<DeploymentId>,
    /// The number of the run that it has made due.
    pub run: Option<u64>,
    /// Its changes, as lines of text.
    pub changes: Vec<String>,
    /// The path and the text of each warning. The first lines of `changes` repeat them, for earlier commands.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<(String, String)>,
    /// The effect on each definition that the request had. The last lines of `changes` word them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub edits: Vec<Edit>,
    /// The version to which a rollback returns each service or job.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub returns: BTreeMap<Name, Version>,
    /// Whether the scheduler knows the parameter `conceal`, and has left those values out.
    pub conceals: bool,
}

/// The answer to a request for a one-off container.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OneOff {
    /// The job whose run is that container. The client triggers it, and removes it.
    pub job: Name,
    /// The paths of the volumes that it lacks.
    pub left_out: Vec<String>,
}

/// The arguments and variables of a run on request.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RunInputs {
    /// Words that follow the job's command.
    pub arguments: Vec<String>,
    /// Variables, which override the job's.
    pub env: BTreeMap<String, String>,
}
