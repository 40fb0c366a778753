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
        let mut running = BTreeSet::new();
        let mut records = self.records.read()?;
        // Parents first.
        records.sort_by(|(one, _), (other, _)| one.cmp(other));
        for (id, record) in records {
            let is_known = match id.parent() {
                Some(parent) => running.contains(&parent),
                None => known.contains(&id),
            };
            let shared = Arc::clone(&self);
            let recovering = spawn_blocking(move || shared.recover_one(id, record, is_known));
            let recovered = recovering.await.unwrap_or(Err(RecoverError::Stopping));
            running.extend(recovered?);
        }
        // The agent doesn't know nested ones.
        running.retain(|id| id.parent().is_none());
        Ok(running)
    }

    /// Takes over a container of an earlier agent and returns its ID. If the container is unknown or has ended,
    /// removes what is left of it instead. Blocks.
    fn recover_one(
        self: &Arc<Self>,
        id: ContainerId,
        record: Option<ContainerRecord>,
        is_known: bool,
    ) -> Result<Option<ContainerId>, RecoverError> {
        if let Some(record) = record {
            // Orphans need this, too: only processes inside the cgroups are killed below.
            for isolator in &self.isolators.all {
                if let Err(error) = isolator.recover(&id, record.process) {
                    tracing::warn!(container = %id, %error, "cannot recover the container's isolation");
                }
            }
            if is_known && record.is_launched {
                let process =
                    Process::find(record.process).map_err(|reason| RecoverError::Process {
                        container: id.clone(),
                        pid: record.process.pid,
                        reason,
                    });
                if let Some(process) = process? {
                    self.adopt(&id, &record, Arc::new(process));
                    return Ok(Some(id));
                }
            }
            tracing::info!(container = %id, "destroying what is left of a container");
            if let Err(error) = self.isolators.processes.kill(&id, record.process) {
                // The record stays, so that the next agent tries again.
                self.count_destroy_error(&id, &error);
                return Ok(None);
            }
            if let Some(limitation) = self.limitation(&id) {
                let termination = Termination {
                    status: None,
                    limitation: Some(limitation),
                };
                self.table().add_ended(&id, termination);
            }
        }
        self.clean_up(&id);
        Ok(None)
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
