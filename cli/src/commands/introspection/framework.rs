//! The node and the workers of a framework that uses the kit for Rust.

use std::collections::BTreeMap;
use std::error::Error;

use actors::workers::{NodeLabel, WORKER_ACTORS_PATH};
use client::cluster::Cluster;
use http::Method;
use messages::v1::{FrameworkId, Task};
use model::task_state::TaskStateExt as _;
use runtime_core::percent;

use super::actors::{MAX_ROWS, section};
use super::node_client::NodeClient;
use crate::agent_name::{id_of, label};
use crate::find::{self, FindError};

/// Returns a client of the framework with this name, and its ID. Returns `None` if the user sees no such framework.
pub(super) async fn find(
    name: &str,
    cluster: &Cluster,
) -> Result<Option<(NodeClient, FrameworkId)>, Box<dyn Error>> {
    let mut frameworks = cluster.frameworks().await?;
    // A program that was killed stays registered for its failover timeout, beside its next run.
    let all = &mut frameworks.frameworks;
    if all
        .iter()
        .any(|framework| framework.connected && framework.framework_info.name == name)
    {
        all.retain(|framework| framework.connected);
    }
    let info = match find::framework(&frameworks, name) {
        Err(FindError::None { .. }) => return Ok(None),
        found => &found?.framework_info,
    };
    if frameworks
        .frameworks
        .iter()
        .all(|it| it.framework_info.id != info.id)
    {
        return Err(format!("The framework '{name}' has ended").into());
    }
    let label = NodeLabel::of(info).ok_or_else(|| {
        format!("The framework '{name}' doesn't name its node. If it has one with a port, give its HOST:PORT")
    })?;
    Ok(Some((
        NodeClient::framework(&label)?,
        info.id.clone().unwrap_or_default(),
    )))
}

/// Returns a client of a task's framework, and the path at which that shows the task's own actors. Returns `None` if the
/// task is no worker, or its framework can't be reached.
pub(super) async fn worker(task: &Task, cluster: &Cluster) -> Option<(NodeClient, String)> {
    let (node, _) = find(&task.framework_id.value, cluster).await.ok()??;
    let path = format!(
        "{WORKER_ACTORS_PATH}?task={}",
        percent::encode(&task.task_id.value)
    );
    node.request(Method::GET, &path).await.ok()?;
    Some((node, path))
}

/// Formats the framework's tasks that have not ended.
pub(super) async fn workers(id: &FrameworkId, cluster: &Cluster) -> Result<String, Box<dyn Error>> {
    let (tasks, agents) = (cluster.tasks().await?.tasks, cluster.agents().await?.agents);
    let hosts: BTreeMap<_, _> = agents.iter().map(|it| (id_of(it), label(it))).collect();
    let workers = tasks
        .iter()
        .filter(|it| it.framework_id == *id && find::is_active(it));
    let rows = workers.map(|task| {
        let agent = &task.agent_id.value;
        let host = hosts.get(agent.as_str()).unwrap_or(agent).clone();
        let state = task.state().name().trim_start_matches("TASK_");
        [task.name.clone(), host, state.to_lowercase()]
    });
    let rows: Vec<_> = rows.collect();
    Ok(section(
        ["WORKER", "HOST", "STATE"],
        &rows,
        MAX_ROWS,
        rows.len(),
    ))
}
