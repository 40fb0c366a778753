//! Recovery of the containers that an earlier agent has left.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::ids::ContainerId;

use super::Shared;
use crate::container::Container;
use crate::containerizer::{RecoverError, Termination};
use crate::process::Process;
use crate::resources::ContainerResources;
use crate::sandbox;

impl Shared {
    /// Takes over the known containers that still run, and returns their IDs. Removes all others. Blocks.
    pub(super) async fn recover(
        self: Arc<Self>,
        known: BTreeSet<ContainerId>,
    ) -> Result<BTreeSet<ContainerId>, RecoverError> {
        let (mut running, mut leftovers) = (BTreeSet::new(), Vec::new());
        for (id, kind, record) in self.records.read()? {
            let is_known = match id.parent() {
                Some(parent) => running.contains(&parent),
                None => known.contains(&id),
            };
            let parent = self.table().running_parent(&id);
            let container = Arc::new(Container::new(id, kind, record, parent));
            self.recover_isolation(&container).await;
            if is_known && let Some(process) = find_process(&container)? {
                running.insert(container.id.clone());
                self.adopt(container, Arc::new(process)).await;
            } else {
                leftovers.push(container);
            }
        }
        for isolator in self.isolators.all() {
            if let Err(error) = isolator.cleanup_orphans(&running).await {
                tracing::warn!(%error, "cannot clean up after the containers of an earlier agent");
            }
        }
        // Nested containers first, since they are in their parent's cgroups.
        for container in leftovers.iter().rev() {
            self.destroy_leftovers(container).await;
        }
        let adopted: Vec<_> = running
            .iter()
            .filter_map(|id| self.table().living(id))
            .collect();
        self.provisioner.recover(&adopted);
        Ok(running)
    }

    /// Hands a container to this agent's launcher and isolators. Orphans need this, too: only processes inside the
    /// cgroups are killed.
    async fn recover_isolation(&self, container: &Container) {
        let (id, record) = (&container.id, container.record.get().clone());
        let names = record.isolators.keys();
        for name in names.filter(|name| self.isolators.get(name).is_none()) {
            tracing::warn!(container = %id, "{name} has left --isolation and won't clean up after it");
        }
        let Some(process) = record.process else {
            return;
        };
        let mut results = vec![self.processes.adopt(id, process)];
        for isolator in self.isolators.all() {
            results.push(isolator.recover(container).await);
        }
        for error in results.into_iter().filter_map(Result::err) {
            tracing::warn!(container = %id, %error, "cannot recover the container's isolation");
        }
    }

    /// Watches over a container that an earlier agent has launched.
    async fn adopt(self: &Arc<Self>, container: Arc<Container>, process: Arc<Process>) {
        container.process.get_or_init(|| Arc::clone(&process));
        // They are unknown until the agent's first update.
        *container.applied.lock().await = Some(ContainerResources::default());
        container.set_running();
        self.table().add(&container);
        tokio::spawn(Arc::clone(self).watch(container, process, None));
    }

    /// Kills the processes of a container that doesn't go on, and remembers the limit that it has exceeded.
    async fn destroy_leftovers(&self, container: &Container) {
        let (id, process) = (&container.id, container.record.get().process);
        if let Some(process) = process {
            tracing::info!(container = %id, "destroying what is left of a container");
            if let Err(error) = self.processes.kill(id, process) {
                // The record stays, so that the next agent tries again.
                return self.count_destroy_error(id, &error);
            }
        }
        let exit = self.exits.find(id);
        if exit.is_none() {
            self.forget_launch(container);
        }
        if let Some(limitation) = self.limitation(container) {
            self.exits.add_limitation(id, &limitation);
            let (status, limitation) = (exit.and_then(|it| it.status), Some(limitation));
            self.table()
                .end(container, Termination { status, limitation });
        }
        self.clean_up(container).await;
    }

    /// Removes the sandbox of a nested container whose command never started, so that its executor can repeat the launch.
    fn forget_launch(&self, container: &Container) {
        let (id, is_supervised) = (&container.id, container.record.get().is_supervised);
        let Some(parent) = container.parent.as_ref().filter(|_| is_supervised) else {
            return;
        };
        self.exits.remove(id);
        let removed = sandbox::remove_nested(&parent.root_sandbox, &parent.directory, id.leaf());
        if let Err(error) = removed {
            self.count_destroy_error(id, &error);
        }
    }
}

/// Returns the first process of a container, if it still runs and may be taken over.
fn find_process(container: &Container) -> Result<Option<Process>, RecoverError> {
    let record = container.record.get();
    let Some(process) = record.process.filter(|_| record.is_launched) else {
        return Ok(None);
    };
    Process::find(process).map_err(|reason| RecoverError::Process {
        container: container.id.clone(),
        pid: process.pid,
        reason,
    })
}
