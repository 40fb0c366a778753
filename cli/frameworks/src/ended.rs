//! The end of a task.

use messages::v1::TaskState;
use serde::{Deserialize, Serialize};

/// Result of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ended {
    /// The task succeeded.
    Finished,
    /// The task failed, or was killed on request.
    Failed {
        /// Last state of the task.
        #[serde(with = "by_name")]
        state: TaskState,
        /// Reason, if known.
        message: String,
    },
    /// The task never started or was lost, through no fault of its own.
    Lost {
        /// Last state of the task.
        #[serde(with = "by_name")]
        state: TaskState,
        /// Reason, if known.
        message: String,
    },
}

/// Stores a state as its name.
mod by_name {
    use serde::{Deserializer, Serializer, de};

    use super::{Deserialize, TaskState};

    pub(super) fn serialize<S: Serializer>(state: &TaskState, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(state.as_str_name())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<TaskState, D::Error> {
        let name = String::deserialize(from)?;
        TaskState::from_str_name(&name).ok_or_else(|| de::Error::custom("unknown task state"))
    }
}
