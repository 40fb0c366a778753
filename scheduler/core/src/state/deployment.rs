//! The progress of a change of services.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{DeploymentId, Name, Timestamp, Version};

/// A change of services, and of jobs that run on deployment. It locks them until it ends.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Deployment {
    /// Its ID.
    pub id: DeploymentId,
    /// The version of the change, which is also the time of its start.
    pub version: Version,
    /// Its actions in the order of the dependencies, as Marathon shows them. An action waits only for
    /// its own dependencies, so one of a later step may begin early.
    pub steps: Arc<Vec<Vec<Action>>>,
    /// Index of the first step that is not complete. Its changes are not stored: a new leader finds it again.
    pub step: usize,
    /// Time when the step before it was completed.
    pub step_started: Timestamp,
    /// The deployment that this one undoes.
    pub reverts: Option<DeploymentId>,
    /// The user who has asked for it, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// Time and kind of its end. `None` while it is in progress.
    pub end: Option<(Timestamp, Outcome)>,
}

/// The part of a deployment that concerns one service or job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Action {
    /// The service or job.
    pub name: Name,
    /// The change that is made to it.
    pub kind: ActionKind,
    /// Its version before the deployment. `None` if it is new.
    pub before: Option<Version>,
}

/// The kinds of actions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ActionKind {
    /// A new service starts.
    Start,
    /// Instances are added or stopped, and the others stay.
    Scale,
    /// All instances are replaced.
    Restart,
    /// The service is removed.
    Stop,
}

/// The end of a deployment, or of one service's version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// All instances have the new version and are available.
    Succeeded,
    /// It has failed.
    Failed {
        /// The name of the service, a colon, and the cause.
        reason: String,
        /// The deployment that undoes it.
        reverted_by: Option<DeploymentId>,
    },
    /// A user has cancelled it, or forced another change.
    Cancelled,
}

impl Outcome {
    /// Returns the service that has failed. The records have its name only at the start of the reason, before a colon.
    pub(crate) fn failed_service(&self) -> Option<Name> {
        let Self::Failed { reason, .. } = self else {
            return None;
        };
        reason.split_once(':')?.0.parse().ok()
    }
}

impl Deployment {
    /// Iterates over the actions of all steps.
    pub fn actions(&self) -> impl Iterator<Item = &Action> + Clone {
        self.steps.iter().flatten()
    }
}
