//! The progress of moving instances off an agent.

use model::{AgentId, FrameworkId};
use scheduler_core::Timestamp;
use scheduler_core::spec::Count;
use scheduler_core::state::{Phase, State};
use serde::{Deserialize, Serialize};

use super::Status;

/// The tasks that a scheduler still has on an agent.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Evacuation {
    /// The scheduler's framework ID.
    pub framework_id: Option<FrameworkId>,
    /// Number of tasks of services that are yet to be replaced or to end.
    pub left: usize,
    /// The name and summary of each of those services.
    pub moving: Vec<(String, String)>,
    /// The names of the jobs that have a run there.
    pub runs: Vec<String>,
    /// The names of the services that run there on persistent volumes, and so move only by `mesos volumes move`.
    pub bound: Vec<String>,
}

impl Evacuation {
    /// Describes the tasks on the agent with this ID. Those of per-agent services just end with it.
    pub fn new(state: &State, agent: &AgentId, now: Timestamp) -> Self {
        let mut evacuation = Self {
            framework_id: state.framework_id.clone(),
            ..Self::default()
        };
        for (name, workload) in &state.workloads {
            let tasks = workload.tasks().filter(|it| it.agent.id == *agent);
            let tasks = Vec::from_iter(tasks.filter(|it| it.phase != Phase::Unreachable));
            match workload.spec().service() {
                _ if tasks.is_empty() => {}
                None => evacuation.runs.push(name.to_string()),
                Some(_) if tasks.iter().any(|it| it.keeps_volumes()) => {
                    evacuation.bound.push(name.to_string());
                }
                Some(service) if service.count == Count::PerAgent => {}
                Some(_) => {
                    evacuation.left += tasks.len();
                    let summary = Status::brief(workload, state, now)
                        .steady_summary()
                        .to_owned();
                    evacuation.moving.push((name.to_string(), summary));
                }
            }
        }
        evacuation
    }
}
