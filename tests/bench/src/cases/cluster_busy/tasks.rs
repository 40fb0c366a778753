//! The frameworks and tasks of the cluster, as both agents and schedulers describe them.

use messages::v1;

use crate::Result;
use crate::agents::{self, framework_id};
use crate::scheduler::scalar;

pub const FRAMEWORKS: usize = 200;
const ROLES: usize = 20;
const TASKS_PER_AGENT: usize = 20;
/// Number of tasks that fit on an agent.
const SLOTS: f64 = 64.0;

/// The identity of a task. A framework numbers its tasks in the order of their launches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskKey {
    pub framework: usize,
    pub number: usize,
}

impl TaskKey {
    /// Parses the result of [`Self::id`].
    pub fn parse(id: &v1::TaskId) -> Result<Self> {
        let numbers = id.value.strip_prefix("service-");
        let numbers = numbers.and_then(|it| it.split_once(".task-"));
        let (framework, number) = numbers.ok_or_else(|| format!("unknown task {}", id.value))?;
        Ok(Self {
            framework: framework.parse()?,
            number: number.parse()?,
        })
    }

    pub fn id(self) -> v1::TaskId {
        v1::TaskId {
            value: format!("service-{}.task-{}", self.framework, self.number),
        }
    }

    /// Returns the agent of a task that runs from the start. Tasks are scattered evenly.
    pub const fn first_agent(self, agents: usize) -> usize {
        let position = (self.number * FRAMEWORKS + self.framework) as u64;
        (position.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as usize % agents
    }

    /// Returns the task as its framework launches it.
    pub fn info(self, agent_id: v1::AgentId) -> v1::TaskInfo {
        v1::TaskInfo {
            name: format!("service-{}", self.framework),
            task_id: self.id(),
            agent_id,
            resources: resources().into(),
            command: Some(v1::CommandInfo {
                value: Some("./serve".to_owned()),
                ..Default::default()
            }),
            labels: Some(self.labels()),
            ..Default::default()
        }
    }

    /// Returns the task as its agent reports it.
    pub fn report(self, agent_id: v1::AgentId, status: v1::TaskStatus) -> v1::Task {
        let allocated = |resource| v1::Resource {
            allocation_info: Some(v1::resource::AllocationInfo {
                role: Some(role(self.framework)),
            }),
            ..resource
        };
        v1::Task {
            name: format!("service-{}", self.framework),
            task_id: self.id(),
            framework_id: framework_id(self.framework),
            agent_id,
            state: status.state,
            resources: resources().map(allocated).into(),
            status_update_state: Some(status.state),
            status_update_uuid: status.uuid.clone(),
            statuses: vec![status],
            labels: Some(self.labels()),
            ..Default::default()
        }
    }

    /// Returns labels that no other task has, so that the master can't share them.
    fn labels(self) -> v1::Labels {
        let label = |key: &str, value| v1::Label {
            key: key.to_owned(),
            value: Some(value),
        };
        let labels = vec![
            label("team", role(self.framework)),
            label("service", format!("service-{}", self.framework)),
            label("instance", self.number.to_string()),
        ];
        v1::Labels { labels }
    }
}

/// Returns the tasks that a framework has from the start.
pub fn first_tasks(framework: usize, agents: usize) -> impl Iterator<Item = TaskKey> {
    let count = agents * TASKS_PER_AGENT / FRAMEWORKS;
    (0..count).map(move |number| TaskKey { framework, number })
}

pub fn framework_info(number: usize) -> v1::FrameworkInfo {
    v1::FrameworkInfo {
        user: "root".to_owned(),
        name: format!("framework {number}"),
        id: Some(framework_id(number)),
        role: Some(role(number)),
        checkpoint: Some(true),
        failover_timeout: Some(3600.0),
        ..Default::default()
    }
}

fn role(framework: usize) -> String {
    format!("team{}", framework % ROLES)
}

/// Returns the resources of each task. They divide those of an agent, so a task fits in any offer.
fn resources() -> [v1::Resource; 2] {
    [
        scalar("cpus", agents::CPUS / SLOTS),
        scalar("mem", agents::MEM / SLOTS),
    ]
}
