//! Responses of the master's endpoints, created from a [`Snapshot`](crate::Snapshot).
//!
//! V0's JSON has its own keys. The v1 operator API uses the messages of `mesos.v1.master`.
//! Responses that grow with the cluster are written to an [`Output`] item by item, so that they
//! never have to fit in memory.

mod agent;
mod framework;
mod maintenance;
mod missing;
pub mod operator;
mod output;
mod roles;
mod state;
mod summary;
mod task;

use std::collections::BTreeMap;

use messages::v1;
use model::endpoint::V0;
use serde::{Serialize, Serializer};

pub use agent::agents;
pub use framework::frameworks;
pub use maintenance::{maintenance_schedule, maintenance_status};
pub use missing::{Absence, MissingAgent, OutOfService, missing, missing_agents};
pub use output::{Output, whole};
pub use roles::{quota, roles, weights};
pub use state::state;
pub use summary::state_summary;
pub use task::{Order, TaskQuery, tasks};

/// Information for the views that is not part of the master's state.
#[derive(Debug, Clone, Default)]
pub struct About {
    /// The version and build of this program.
    pub version: v1::VersionInfo,
    /// The value of `--cluster`.
    pub cluster: Option<String>,
    /// All flags with their values.
    pub flags: BTreeMap<String, String>,
}

/// Serializes a field in V0's format.
fn v0<T, S>(value: &T, serializer: S) -> Result<S::Ok, S::Error>
where
    for<'a> V0<'a, T>: Serialize,
    S: Serializer,
{
    V0(value).serialize(serializer)
}

#[cfg(test)]
mod tests;
