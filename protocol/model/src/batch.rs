//! The progress that a batch of `mesos run` publishes, for commands and pages.

use std::fmt;

use messages::v1::{FrameworkInfo, Label};
use serde::{Deserialize, Serialize};

/// The label of a batch's framework, whose value is its [`Progress`] as JSON. It also marks the job of a detached batch.
pub const LABEL: &str = "mesos.batch";

/// The number of the capability by which an agent says that its drains wait for no acknowledgement of a batch. Apache
/// Mesos doesn't use the number, and ignores it.
pub const DRAIN_CAPABILITY: i32 = 26;

/// The numbers of a batch's commands. Each command counts once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Commands that have succeeded.
    pub done: usize,
    /// Commands that have a task.
    pub running: usize,
    /// Commands that have yet to start, or to run again.
    pub waiting: usize,
    /// Commands that have used up their attempts.
    pub failed: usize,
}

impl Progress {
    /// Reads a framework's label. Returns `None` if the framework is no batch.
    pub fn of(framework: &FrameworkInfo) -> Option<Self> {
        let mut labels = framework.labels.iter().flat_map(|it| &it.labels);
        serde_json::from_str(labels.find(|it| it.key == LABEL)?.value()).ok()
    }

    /// Returns the label for the batch's framework.
    pub fn label(&self) -> Label {
        Label {
            key: LABEL.to_owned(),
            value: serde_json::to_string(self).ok(),
        }
    }

    /// Returns the number of all commands.
    pub fn total(&self) -> usize {
        let counts = [self.done, self.running, self.waiting, self.failed];
        counts.into_iter().fold(0, usize::saturating_add)
    }

    /// Returns the progress after the removal of the framework, which kills the running commands.
    #[must_use]
    pub const fn after_removal(self) -> Self {
        Self {
            running: 0,
            waiting: self.waiting.saturating_add(self.running),
            ..self
        }
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} done, {} running, {} waiting, {} failed",
            self.done, self.running, self.waiting, self.failed
        )
    }
}
