//! `memory.low` of the cgroups above those of containers, a part of `cgroups/mem`.
//!
//! Version 2 protects the memory of a container only as far as each cgroup above it is protected, too.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use model::ids::ContainerId;

use crate::cgroups::{Cgroups, Controller, Version};
use crate::isolator::{IsolatorError, write};

const LOW: &str = "memory.low";

#[derive(Debug)]
pub(super) struct MemoryProtection {
    cgroups: Arc<Cgroups>,
    /// The bytes that each container is guaranteed.
    requests: Mutex<BTreeMap<ContainerId, u64>>,
}

impl MemoryProtection {
    pub(super) fn new(cgroups: Arc<Cgroups>) -> Self {
        Self {
            cgroups,
            requests: Mutex::default(),
        }
    }

    /// Records the memory that a container is guaranteed, or 0 at its end, and protects the sum of all.
    pub(super) fn set(&self, id: &ContainerId, bytes: u64) {
        if self.cgroups.version() == Version::V1 || id.parent().is_some() {
            return;
        }
        // Held while writing, so that the latest sum is the one that stays.
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        match bytes {
            0 => requests.remove(id),
            bytes => requests.insert(id.clone(), bytes),
        };
        let sum = requests.values().copied().fold(0, u64::saturating_add);
        if let Err(error) = self.protect(sum) {
            tracing::warn!("the kernel may reclaim memory that containers are guaranteed: {error}");
        }
    }

    fn protect(&self, bytes: u64) -> Result<(), IsolatorError> {
        let mut ancestors = self.cgroups.ancestors(Controller::Memory);
        if let Some(root) = ancestors.next() {
            write(&root.join(LOW), bytes)?;
        }
        // Others share the cgroups above `--cgroups_root`, and an operator may have protected more. So these
        // values only grow.
        for folder in ancestors {
            let children = fs::read_dir(folder).into_iter().flatten().flatten();
            let children = children.filter(|entry| entry.file_type().is_ok_and(|it| it.is_dir()));
            let needed = children
                .map(|child| low(&child.path()))
                .fold(0, u64::saturating_add);
            if needed > low(folder) {
                write(&folder.join(LOW), needed)?;
            }
        }
        Ok(())
    }
}

/// Returns the protected bytes of a cgroup.
fn low(folder: &Path) -> u64 {
    match fs::read_to_string(folder.join(LOW))
        .unwrap_or_default()
        .trim()
    {
        "max" => u64::MAX,
        bytes => bytes.parse().unwrap_or(0),
    }
}
