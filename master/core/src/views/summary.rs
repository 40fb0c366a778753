//! `/state-summary`: agents and frameworks, with their number of tasks by state.

use std::collections::{BTreeMap, HashMap};

use messages::v1::TaskState;
use model::ids::{AgentId, FrameworkId};
use serde::Serialize;

use super::About;
use super::agent::AgentView;
use super::framework::FrameworkSummary;
use super::output::{Json, Output};
use crate::counts::TaskCounts;
use crate::snapshot::Snapshot;

/// The task states in the summary.
const STATES: [TaskState; 10] = [
    TaskState::TaskStaging,
    TaskState::TaskStarting,
    TaskState::TaskRunning,
    TaskState::TaskKilling,
    TaskState::TaskFinished,
    TaskState::TaskKilled,
    TaskState::TaskFailed,
    TaskState::TaskLost,
    TaskState::TaskError,
    TaskState::TaskUnreachable,
];

/// Writes the response of `/state-summary`.
pub async fn state_summary<W: Output>(snapshot: &Snapshot, about: &About, out: &mut W) {
    let tasks = AllTasks::count(snapshot);
    let none = Tasks::default();
    let mut json = Json::new(out);
    json.begin_object();
    json.members(&MasterSummary {
        hostname: snapshot.info.hostname(),
        cluster: about.cluster.as_deref(),
    });
    let agents = snapshot.agents.registered().values().map(|agent| {
        let tasks = tasks.by_agent.get(agent.id()).unwrap_or(&none);
        AgentSummary {
            agent: AgentView::of(snapshot, agent),
            tasks: tasks.by_state(),
            framework_ids: &tasks.peers,
        }
    });
    json.list("slaves", Box::new(agents)).await;
    let frameworks = snapshot.frameworks.registered().values().map(|framework| {
        let tasks = tasks.by_framework.get(framework.id()).unwrap_or(&none);
        FrameworkWithTasks {
            framework: FrameworkSummary::of(framework, snapshot),
            tasks: tasks.by_state(),
            slave_ids: &tasks.peers,
        }
    });
    json.list("frameworks", Box::new(frameworks)).await;
    json.end_object();
}

#[derive(Serialize)]
struct MasterSummary<'a> {
    hostname: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<&'a str>,
}

#[derive(Serialize)]
struct AgentSummary<'a> {
    #[serde(flatten)]
    agent: AgentView<'a>,
    #[serde(flatten)]
    tasks: BTreeMap<&'static str, u32>,
    framework_ids: &'a [&'a str],
}

#[derive(Serialize)]
struct FrameworkWithTasks<'a> {
    #[serde(flatten)]
    framework: FrameworkSummary<'a>,
    #[serde(flatten)]
    tasks: BTreeMap<&'static str, u32>,
    slave_ids: &'a [&'a str],
}

/// The tasks of an agent or a framework.
#[derive(Default)]
struct Tasks<'a> {
    counts: TaskCounts,
    /// The frameworks of an agent's tasks, or the agents of a framework's tasks.
    peers: Vec<&'a str>,
}

impl Tasks<'_> {
    fn by_state(&self) -> BTreeMap<&'static str, u32> {
        let counts = STATES.map(|state| (state.as_str_name(), self.counts.get(state)));
        counts.into()
    }
}

struct AllTasks<'a> {
    by_agent: HashMap<&'a AgentId, Tasks<'a>>,
    by_framework: BTreeMap<&'a FrameworkId, Tasks<'a>>,
}

impl<'a> AllTasks<'a> {
    fn count(snapshot: &'a Snapshot) -> Self {
        let mut by_agent: HashMap<&AgentId, Tasks<'_>> = HashMap::new();
        let mut by_framework = BTreeMap::new();
        for framework in snapshot.frameworks.registered().values() {
            let id = framework.id();
            let mut tasks = Tasks::default();
            for task in framework.all_tasks() {
                tasks.counts.add(task.state());
                let agent = by_agent.entry(task.agent()).or_default();
                agent.counts.add(task.state());
                if agent.peers.last() != Some(&id.as_str()) {
                    agent.peers.push(id.as_str());
                    tasks.peers.push(task.agent().as_str());
                }
            }
            by_framework.insert(id, tasks);
        }
        Self {
            by_agent,
            by_framework,
        }
    }
}
