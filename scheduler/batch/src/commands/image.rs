//! The one image of a batch. Its first task asks the registry what the tag stands for, and the others get that digest.

use messages::v1::{TaskState, TaskStatus};
use serde::{Deserialize, Serialize};

/// The result of the lookup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImageLookup {
    /// No task has started yet.
    #[default]
    Pending,
    /// The tag stood for this digest.
    Found(String),
    /// The first task has told no digest: it ran in Docker, on an earlier release, or from a file. All tasks name the tag.
    Untold,
}

impl ImageLookup {
    pub(crate) fn is_pending(&self) -> bool {
        *self == Self::Pending
    }

    /// Learns from a task's status.
    pub(super) fn record(&mut self, status: &TaskStatus) {
        if self.is_pending()
            && matches!(
                status.state(),
                TaskState::TaskRunning | TaskState::TaskFinished
            )
        {
            let labels = status.labels.as_ref();
            let digest = labels.and_then(|all| extensions::declarations::digest(&all.labels));
            *self = digest.map_or(Self::Untold, |digest| Self::Found(digest.to_owned()));
        }
    }

    /// Returns the name under which tasks get the image.
    pub(super) fn name(&self, written: &str) -> String {
        match self {
            Self::Found(digest) if !written.contains('@') => format!("{written}@{digest}"),
            _ => written.to_owned(),
        }
    }
}
