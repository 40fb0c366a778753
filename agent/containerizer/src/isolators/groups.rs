//! The cgroups of containers, in which other isolators set limits.

use std::collections::BTreeSet;
use std::sync::Arc;

use messages::v1::ResourceStatistics;
use model::ids::ContainerId;

use crate::cgroups::Cgroups;
use crate::isolator::{Container, Isolator, IsolatorError};
use crate::process::ProcessId;
use crate::process_table::{Entry, ProcessTable};

/// Counts the processes of each container, and recovers and removes its cgroups. The launcher creates them.
#[derive(Debug)]
pub(super) struct Groups(pub(super) Arc<Cgroups>);

impl Isolator for Groups {
    fn usage(&self, _: &Container, processes: &[&Entry], usage: &mut ResourceStatistics) {
        let threads = processes.iter().map(|entry| entry.threads).sum::<u64>();
        usage.processes = u32::try_from(processes.len()).ok();
        usage.threads = u32::try_from(threads).ok();
    }

    /// Moves the container's processes into the cgroups that the earlier agent didn't use.
    fn recover(&self, id: &ContainerId, root: ProcessId) -> Result<(), IsolatorError> {
        let Self(cgroups) = self;
        let not_listed = |reason| IsolatorError::System {
            action: "list the processes".to_owned(),
            reason,
        };
        let inside = cgroups.processes(id).map_err(not_listed)?;
        let first = Entry::read(root.pid).ok().flatten();
        let first = first.filter(|entry| entry.id() == root && !entry.is_zombie);
        // An agent may have been killed before the first process entered them.
        let is_outside = first.is_some_and(|it| !inside.contains(&it.pid));
        if cgroups.has(id) && !is_outside {
            return Ok(());
        }
        if !inside.is_empty() || is_outside {
            tracing::warn!(
                container = %id,
                "moving a running container into new cgroups; a new memory limit only counts \
                 what it allocates from now on"
            );
        }
        cgroups.create(id)?;
        let (mut sessions, mut moved) = (BTreeSet::new(), BTreeSet::new());
        loop {
            let table = ProcessTable::read().map_err(not_listed)?;
            let inside = cgroups.processes(id).map_err(not_listed)?;
            let members = table.members(root, &mut sessions).into_iter();
            let members = members.chain(table.find(&inside));
            let living = members.filter(|entry| !entry.is_zombie);
            let found: Vec<_> = living.filter(|entry| moved.insert(entry.pid)).collect();
            // New processes start in the cgroups of their parent. So all are inside if none is new.
            if found.is_empty() {
                return Ok(());
            }
            for entry in found {
                let added = cgroups.add(id, entry.pid);
                if !matches!(Entry::read(entry.pid), Ok(None)) {
                    added?;
                }
            }
        }
    }

    fn cleanup(&self, id: &ContainerId) {
        self.0.remove(id);
    }
}
