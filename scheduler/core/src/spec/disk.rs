//! The disks on which persistent volumes are created.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Constraint, Task, Volume};

/// The disk that a new persistent volume needs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskChoice {
    /// Its kind.
    pub kind: DiskKind,
    /// The size of the largest mount disk that the volume may take.
    pub max_megabytes: Option<u64>,
    /// Patterns for the field `path`, which is the disk's folder on the agent.
    pub constraints: Vec<Constraint>,
    /// Whether the volume has no quota. It then reserves only [`UNSIZED_MEGABYTES`](super::UNSIZED_MEGABYTES).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_unsized: bool,
}

/// The kinds of disks that agents offer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskKind {
    /// The disk of the agent's work directory.
    #[default]
    Root,
    /// Another disk, which volumes share.
    Path,
    /// Another disk, which one volume takes as a whole.
    Mount,
}

static ROOT_DISK: DiskChoice = DiskChoice {
    kind: DiskKind::Root,
    max_megabytes: None,
    constraints: Vec::new(),
    is_unsized: false,
};

impl DiskChoice {
    /// Returns the choice for a volume without a size.
    pub fn without_size() -> Self {
        Self {
            is_unsized: true,
            ..Self::default()
        }
    }
}

impl Task {
    /// Returns the disk for one of its persistent volumes.
    pub fn disk_of(&self, volume: &Volume) -> &DiskChoice {
        self.disks.get(&volume.path).unwrap_or(&ROOT_DISK)
    }

    /// Returns the paths of its persistent volumes.
    pub(crate) fn volume_paths(&self) -> BTreeSet<&String> {
        self.persistent_volumes().map(|(it, _)| &it.path).collect()
    }
}
