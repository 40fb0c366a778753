//! The core in a state file. The whole file is written at each change, so this leaves out the
//! history, and all that the framework's own list of tasks has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use scheduler_core::state::{Goal, State, Workload};
use scheduler_core::{Version, records};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Inherited, Workloads};

/// Version of [`Stored`].
const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
pub(super) struct Stored {
    format: u32,
    adopted: u64,
    tasks: BTreeMap<String, StoredTask>,
    inherited: Inherited,
    serial: u64,
    /// The same records as in the daemon's store, except those of instances.
    records: BTreeMap<String, Value>,
}

/// The core's knowledge of a task beyond that of the framework.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct StoredTask {
    pub(super) version: Version,
    pub(super) is_stopping: bool,
}

impl Workloads {
    /// Returns the parts of the core's state that are stored.
    fn durable(&self) -> (State, BTreeMap<String, StoredTask>) {
        let (mut state, mut tasks) = (self.scheduler.state().clone(), self.restored.clone());
        state.past_deployments.clear();
        for workload in self.scheduler.state().workloads.values() {
            tasks.extend(workload.tasks().map(|instance| {
                let task = StoredTask {
                    version: instance.version,
                    is_stopping: instance.goal != Goal::Run,
                };
                (instance.id.to_string(), task)
            }));
        }
        let used: BTreeSet<_> = tasks.values().map(|it| it.version).collect();
        for (name, workload) in &self.scheduler.state().workloads {
            let mut workload = Workload::clone(workload);
            (workload.wanted, workload.waiting) = (0, None);
            workload.instances.clear();
            workload.outcomes.clear();
            workload.runs.history.clear();
            let own = [Some(workload.current.version), workload.stable];
            let revisions = workload.revisions.into_iter();
            workload.revisions = revisions
                .filter(|(version, _)| used.contains(version) || own.contains(&Some(*version)))
                .collect();
            state.workloads.insert(name.clone(), Arc::new(workload));
        }
        (state, tasks)
    }
}

impl PartialEq for Workloads {
    /// Compares the parts that are stored.
    fn eq(&self, other: &Self) -> bool {
        (self.adopted, &self.inherited) == (other.adopted, &other.inherited)
            && self.durable() == other.durable()
    }
}

impl From<Workloads> for Stored {
    fn from(workloads: Workloads) -> Self {
        let (state, tasks) = workloads.durable();
        let parse = |(key, json): (_, Vec<u8>)| Some((key, serde_json::from_slice(&json).ok()?));
        let records = records::dump(&state).into_iter().filter_map(parse);
        Self {
            format: FORMAT,
            adopted: workloads.adopted,
            tasks,
            inherited: workloads.inherited,
            serial: workloads.serial,
            records: records.collect(),
        }
    }
}

impl TryFrom<Stored> for Workloads {
    type Error = String;

    fn try_from(stored: Stored) -> Result<Self, String> {
        model::release::check_format(stored.format, FORMAT).map_err(|it| it.to_string())?;
        let encode = |(key, value): (_, Value)| (key, value.to_string().into_bytes());
        let records = stored.records.into_iter().map(encode).collect();
        let state = records::load(&records).map_err(|error| error.to_string())?;
        Ok(Self {
            adopted: stored.adopted,
            restored: stored.tasks,
            serial: stored.serial,
            ..Self::new(state, stored.inherited)
        })
    }
}
