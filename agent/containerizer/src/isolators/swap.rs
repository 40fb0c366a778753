//! `--cgroups_limit_swap`, a part of `cgroups/mem`: containers can't exceed their memory limit by swapping.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use model::ids::ContainerId;

use crate::cgroups::{Cgroups, Controller, Version};
use crate::isolator::{IsolatorError, write};

#[derive(Debug, Clone)]
pub(super) struct Swap {
    is_limited: bool,
    cgroups: Arc<Cgroups>,
}

impl Swap {
    pub(super) const fn new(is_limited: bool, cgroups: Arc<Cgroups>) -> Self {
        Self {
            is_limited,
            cgroups,
        }
    }

    /// Returns the name of the control file. Version 1 limits the sum of memory and swap space. Version 2 can
    /// only limit swap space alone, so containers get none.
    fn name(&self) -> &'static str {
        match self.cgroups.version() {
            Version::V1 => "memory.memsw.limit_in_bytes",
            Version::V2 => "memory.swap.max",
        }
    }

    fn file(&self, id: &ContainerId) -> PathBuf {
        self.cgroups.file(Controller::Memory, id, self.name())
    }

    fn write(&self, id: &ContainerId, memory_limit: Option<u64>) -> Result<(), IsolatorError> {
        let file = self.file(id);
        match (self.cgroups.version(), memory_limit) {
            (Version::V1, Some(bytes)) => write(&file, bytes),
            (Version::V1, None) => write(&file, -1),
            (Version::V2, Some(_)) => write(&file, 0),
            (Version::V2, None) => write(&file, "max"),
        }
    }

    /// Returns whether the kernel counts the swap space of containers.
    fn is_counted(&self) -> bool {
        let root = self.cgroups.ancestors(Controller::Memory).next();
        root.is_none_or(|root| root.join(self.name()).exists())
    }

    /// Fails if containers could swap beyond their limits.
    pub(super) fn check_kernel(&self) -> Result<(), IsolatorError> {
        // A kernel without this file can't swap at all.
        let is_unbounded = self.cgroups.version() == Version::V2
            && !self.is_counted()
            && Path::new("/proc/swaps").exists();
        if self.is_limited && is_unbounded {
            return Err(IsolatorError::Invalid(format!(
                "--cgroups_limit_swap needs {} in cgroups; boot the kernel with swapaccount=1",
                self.name()
            )));
        }
        Ok(())
    }

    /// Changes the limit on swap space together with that on memory, which `set_memory` sets to `limit`.
    pub(super) fn set_limits(
        &self,
        id: &ContainerId,
        limit: Option<u64>,
        set_memory: impl FnOnce() -> Result<(), IsolatorError>,
    ) -> Result<(), IsolatorError> {
        if !self.is_limited {
            return set_memory();
        }
        if !self.is_counted() {
            // Version 1 can still keep a container at its limit from swapping.
            if self.cgroups.version() == Version::V1 && limit.is_some() {
                write(
                    &self
                        .cgroups
                        .file(Controller::Memory, id, "memory.swappiness"),
                    0,
                )?;
            }
            return set_memory();
        }
        // In version 1, the limit on the sum can never be below that on memory.
        let former = self.cgroups.read(Controller::Memory, id, self.name());
        if limit.unwrap_or(u64::MAX) > former.trim().parse().unwrap_or(0) {
            self.write(id, limit)?;
            set_memory()
        } else {
            set_memory()?;
            self.write(id, limit)
        }
    }

    /// Removes the limit that an earlier agent has set, if this one sets none.
    pub(super) fn recover(&self, id: &ContainerId) -> Result<(), IsolatorError> {
        if self.is_limited || id.parent().is_some() || !self.file(id).exists() {
            return Ok(());
        }
        self.write(id, None)
    }
}
