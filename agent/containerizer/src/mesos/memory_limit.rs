//! Memory limits that operators set for running containers. They replace the limits from the tasks' resources.

use model::ids::ContainerId;

use super::Shared;
use crate::containerizer::ContainerResources;

impl Shared {
    /// Applies and records a limit. The error is a message for the operator. Blocks.
    pub(super) fn limit_memory(&self, id: &ContainerId, bytes: u64) -> Result<(), String> {
        if !self.isolators.isolation.limits_mem() {
            return Err("memory limits need an agent with cgroups/mem in --isolation".to_owned());
        }
        if id.parent().is_some() {
            let root = id.root();
            return Err(format!(
                "a nested container has no limit of its own; set that of container '{root}'"
            ));
        }
        let running = self.table().running(id);
        let (container, _) = running.ok_or_else(|| format!("container '{id}' does not run"))?;
        let resources = ContainerResources {
            mem_limit_bytes: Some(bytes),
            ..*container.resources.borrow()
        };
        let mut isolators = self.isolators.all.iter();
        let updated = isolators.try_for_each(|one| one.update(id, &resources));
        updated.map_err(|error| error.to_string())?;
        self.record_memory_limit(id, bytes)
    }

    /// Remembers a limit for later updates of the resources, and for the next agent. Blocks.
    pub(super) fn record_memory_limit(&self, id: &ContainerId, bytes: u64) -> Result<(), String> {
        self.table().set_memory_limit(id, bytes);
        let recorded = self.records.set_memory_limit(id, bytes);
        recorded.map_err(|error| error.to_string())
    }
}
