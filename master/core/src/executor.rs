//! Custom and default executors.

use std::sync::Arc;

use messages::{binary, v1};
use model::Resources;
use model::ids::{AgentId, ExecutorId};
use model::validation::executor::RunningExecutor;
use model::values::Values as _;

use crate::limits::RECORD_BYTES;

/// Maximum size, in bytes, of an executor's description that is quoted in errors. These errors
/// occur for each task that uses the executor's ID with another description.
const MAX_SHOWN_BYTES: usize = 4096;

/// An executor that a framework runs on an agent. There are no records of command executors, which
/// agents create themselves.
#[derive(Debug, Clone)]
pub struct Executor {
    id: ExecutorId,
    agent: AgentId,
    info: Arc<v1::ExecutorInfo>,
    is_large: bool,
    bytes: usize,
    resources: Resources,
}

impl Executor {
    pub(crate) fn new(info: v1::ExecutorInfo, agent: &AgentId, resources: Resources) -> Self {
        Self {
            id: ExecutorId::from(&info.executor_id),
            agent: agent.clone(),
            is_large: binary::encoded_size(&info) > MAX_SHOWN_BYTES,
            bytes: RECORD_BYTES + binary::size_in_memory(&info),
            info: Arc::new(info),
            resources,
        }
    }

    /// Returns it for a client that may not read its values.
    pub(crate) fn without_values(&self) -> Arc<Self> {
        let mut shown = self.clone();
        Arc::make_mut(&mut shown.info).hide_values();
        Arc::new(shown)
    }

    /// Returns the approximate memory of the record.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the executor's ID, which is unique per framework and agent.
    pub const fn id(&self) -> &ExecutorId {
        &self.id
    }

    /// Returns the executor's agent.
    pub const fn agent(&self) -> &AgentId {
        &self.agent
    }

    /// Returns the executor's description from the framework.
    pub fn info(&self) -> &v1::ExecutorInfo {
        &self.info
    }

    /// Returns the executor for the validation of new tasks.
    pub(crate) fn running(&self) -> RunningExecutor<'_> {
        RunningExecutor {
            info: &self.info,
            resources: &self.resources,
            is_large: self.is_large,
        }
    }

    /// Returns the executor's own resources, allocated to a role, without those of its tasks.
    pub const fn resources(&self) -> &Resources {
        &self.resources
    }
}
