//! Recovery of the containers that an earlier agent has left.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::ids::ContainerId;
use tokio::task::spawn_blocking;

use super::Shared;
use crate::containerizer::{ContainerResources, RecoverError, Termination};
use crate::process::Process;
use crate::records::ContainerRecord;

impl Shared {
    pub(super) async fn recover(
        self: Arc<Self>,
        known: BTreeSet<ContainerId>,
    ) -> Result<BTreeSet<ContainerId>, RecoverError> {
        let recovering = spawn_blocking(move || self.recover_all(&known));
        recovering.await.unwrap_or(Err(RecoverError::Stopping))
    }

    /// Takes over the known containers that still run, and returns their IDs. Removes all others. Blocks.
    fn recover_all(
        self: &Arc<Self>,
        known: &BTreeSet<ContainerId>,
    ) -> Result<BTreeSet<ContainerId>, RecoverError> {
        let (mut running, mut leftovers) = (BTreeSet::new(), Vec::new());
        let mut records = self.records.read()?;
        // Parents first.
        records.sort_by(|(one, _), (other, _)| one.cmp(other));
        for (id, record) in records {
            let is_known = match id.parent() {
                Some(parent) => running.contains(&parent),
                None => known.contains(&id),
            };
            match &record {
                Some(record) if self.recover_one(&id, record, is_known)? => {
                    running.insert(id);
                }
                _ => leftovers.push((id, record)),
            }
        }
        // Nested containers first, since they are in their parent's cgroups.
        for (id, record) in leftovers.iter().rev() {
            match record {
                Some(record) => self.destroy_leftovers(id, record),
                None => self.clean_up(id),
            }
        }
        // The agent doesn't know nested ones.
        running.retain(|id| id.parent().is_none());
        Ok(running)
    }

    /// Takes over a container of an earlier agent. Returns `false` if it is unknown or has ended.
    fn recover_one(
        self: &Arc<Self>,
        id: &ContainerId,
        record: &ContainerRecord,
        is_known: bool,
    ) -> Result<bool, RecoverError> {
        // Orphans need this, too: only processes inside the cgroups are killed.
        for isolator in &self.isolators.all {
            if let Err(error) = isolator.recover(id, record.process) {
                tracing::warn!(container = %id, %error, "cannot recover the container's isolation");
            }
        }
        if !is_known || !record.is_launched {
            return Ok(false);
        }
        let process = Process::find(record.process).map_err(|reason| RecoverError::Process {
            container: id.clone(),
            pid: record.process.pid,
            reason,
        });
        let Some(process) = process? else {
            return Ok(false);
        };
        self.adopt(id, record, Arc::new(process));
        Ok(true)
    }

    /// Kills the processes of a container that doesn't go on, and remembers the limit that it has exceeded.
    fn destroy_leftovers(&self, id: &ContainerId, record: &ContainerRecord) {
        tracing::info!(container = %id, "destroying what is left of a container");
        if let Err(error) = self.isolators.processes.kill(id, record.process) {
            // The record stays, so that the next agent tries again.
            return self.count_destroy_error(id, &error);
        }
        if let Some(limitation) = self.limitation(id) {
            let termination = Termination {
                status: None,
                limitation: Some(limitation),
            };
            self.table().add_ended(id, termination);
        }
        self.clean_up(id);
    }

    /// Watches over a container that an earlier agent has launched.
    fn adopt(self: &Arc<Self>, id: &ContainerId, record: &ContainerRecord, process: Arc<Process>) {
        let mut table = self.table();
        let resources = ContainerResources::default();
        table.add(id, &record.directory, resources, record.in_docker);
        table.set_process(id, Some(Arc::clone(&process)));
        table.set_running(id);
        if let Some(bytes) = record.memory_limit {
            table.set_memory_limit(id, bytes);
        }
        drop(table);
        tokio::spawn(Arc::clone(self).watch(id.clone(), process));
    }
}
