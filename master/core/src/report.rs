//! Parsing and validation of the messages with which agents register and reregister.

mod interner;
mod message;
mod tasks;

use std::sync::Arc;

use messages::binary::{encoded_size, size_in_memory};
use messages::internal::archive;
use messages::v1;
use model::Resources;
use model::ids::{AgentId, FrameworkId};
use model::validation::report::{self, ReportError, Reported};
use runtime_core::DecodeError;
use thiserror::Error;
use uuid::Uuid;

pub use self::message::Reregistration;
pub(crate) use self::tasks::TaskDecoder;
use crate::agents::{AgentCapabilities, Arrival};
use crate::executor::Executor;
use crate::frameworks::description_bytes;
use crate::limits::{FREE_TASK_BYTES, RECORD_BYTES};
use crate::task::Task;

/// An agent's reregistration, with its tasks and executors.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) arrival: Arrival,
    pub(crate) executors: Vec<(FrameworkId, Executor)>,
    pub(crate) tasks: Vec<Task>,
    pub(crate) frameworks: Vec<v1::FrameworkInfo>,
    pub(crate) completed: Vec<archive::Framework>,
    /// Approximate memory of the agent's description, with the resources of tasks that have unusually many.
    pub(crate) description_bytes: usize,
}

/// The reason for ignoring a reregistration.
#[derive(Debug, Error)]
pub(crate) enum ReadError {
    #[error("a task can't be decoded: {0}")]
    Task(#[from] DecodeError),
    #[error(transparent)]
    Invalid(#[from] ReportError),
}

/// Returns the approximate memory of an agent's description.
pub(crate) fn arrival_bytes(
    info: &v1::AgentInfo,
    checkpointed: &[v1::Resource],
    version: Option<&str>,
) -> usize {
    size_in_memory(info) + resource_bytes(checkpointed) + version.map_or(0, str::len)
}

/// Returns the approximate memory of resources.
pub(crate) fn resource_bytes(resources: &[v1::Resource]) -> usize {
    resources.iter().map(encoded_size).sum()
}

/// Reads the agent's description from a registration or reregistration.
pub(crate) fn read_arrival(
    mut info: v1::AgentInfo,
    checkpointed: &[v1::Resource],
    version: Option<&str>,
    capabilities: &[v1::agent_info::Capability],
    resource_version: Option<&v1::Uuid>,
) -> Result<Arrival, ReportError> {
    let version = version.unwrap_or_default();
    report::check_agent(&info, version)?;
    let own = Arc::new(Resources::from_proto(&std::mem::take(&mut info.resources))?);
    let total = match checkpointed {
        [] => Arc::clone(&own),
        _ => Arc::new(own.apply_checkpointed(&Resources::from_proto(checkpointed)?)?),
    };
    Ok(Arrival {
        own,
        total,
        info,
        version: Arc::from(version),
        capabilities: AgentCapabilities::from_proto(capabilities),
        resource_version: resource_version.and_then(|it| Uuid::from_slice(&it.value).ok()),
    })
}

impl Report {
    pub(crate) fn read(
        mut message: Reregistration,
        decoder: &mut TaskDecoder,
    ) -> Result<Self, ReadError> {
        let (message, encoded_tasks) = message.parts();
        let (checkpointed, version) = (&message.checkpointed_resources, message.version.as_deref());
        let mut description_bytes = arrival_bytes(&message.slave, checkpointed, version);
        let arrival = read_arrival(
            message.slave,
            &message.checkpointed_resources,
            message.version.as_deref(),
            &message.agent_capabilities,
            message.resource_version_uuid.as_ref(),
        )?;
        let agent = AgentId::from(arrival.info.id.as_ref().ok_or(ReportError::NoAgentId)?);
        let mut reported = Reported::new(agent.as_str(), &message.frameworks)?;
        for info in &message.executor_infos {
            reported.add_executor(info)?;
        }
        let ids = message.frameworks.iter().filter_map(|it| it.id.as_ref());
        let frameworks = ids.map(FrameworkId::from).collect();
        let mut tasks = Vec::new();
        for encoded in encoded_tasks {
            let (task, resource_bytes) = decoder.decode(encoded, &agent, &frameworks)?;
            description_bytes += resource_bytes.saturating_sub(FREE_TASK_BYTES);
            tasks.push(task);
        }
        for task in &tasks {
            let (id, agent) = (task.id().as_str(), task.agent().as_str());
            reported.add_task(id, agent, task.framework().as_str())?;
        }
        let executors = read_executors(message.executor_infos, &agent)?;
        let executors_hold = executors
            .iter()
            .map(|(id, it)| (id.as_str(), it.resources()));
        let tasks_hold = tasks
            .iter()
            .map(|it| (it.framework().as_str(), it.resources()));
        report::check_held(executors_hold.chain(tasks_hold))?;
        Ok(Self {
            executors,
            tasks,
            frameworks: message.frameworks,
            completed: message.completed_frameworks,
            arrival,
            description_bytes,
        })
    }

    /// Returns the approximate memory of its tasks and executors.
    pub(crate) fn work_bytes(&self) -> usize {
        let executors = self.executors.iter().map(|it| it.1.bytes());
        self.tasks.iter().map(Task::bytes).chain(executors).sum()
    }

    /// Returns the approximate memory of its completed tasks.
    pub(crate) fn history_bytes(&self) -> usize {
        let bytes = |it: &archive::Framework| encoded_size(it) + it.tasks.len() * RECORD_BYTES;
        self.completed.iter().map(bytes).sum()
    }

    /// Returns the approximate memory of the whole report.
    pub(crate) fn bytes(&self) -> usize {
        let frameworks = self.frameworks.iter().map(|it| description_bytes(it, None));
        self.description_bytes
            + self.work_bytes()
            + self.history_bytes()
            + frameworks.sum::<usize>()
    }
}

fn read_executors(
    infos: Vec<v1::ExecutorInfo>,
    agent: &AgentId,
) -> Result<Vec<(FrameworkId, Executor)>, ReportError> {
    let mut executors = Vec::with_capacity(infos.len());
    for info in infos {
        let framework = info.framework_id.as_ref().map(FrameworkId::from);
        let resources = Resources::from_proto(&info.resources)?;
        let executor = Executor::new(info, agent, resources);
        executors.extend(framework.map(|framework| (framework, executor)));
    }
    Ok(executors)
}
