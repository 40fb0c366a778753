//! Finds the agent that a user names, by the rule in [`model::agent_name`].

use std::error::Error;

use client::cluster::{Cluster, ClusterError};
use master_core::views::{Absence, MissingAgent};
use messages::v1::master::response::get_agents::Agent;
use model::agent_name::{self, AgentNames, SeveralAgents};
use serde::Deserialize;

use crate::suggest::did_you_mean;

/// Returns an agent's ID.
pub(crate) fn id_of(agent: &Agent) -> &str {
    agent.agent_info.id.as_ref().map_or("", |id| &id.value)
}

/// Returns an agent's IP address.
pub(crate) fn ip_of(agent: &Agent) -> Option<&str> {
    let (_, address) = agent.pid().split_once('@')?;
    Some(address.rsplit_once(':')?.0.trim_matches(['[', ']']))
}

/// Returns the names of a registered agent.
pub(crate) fn names(agent: &Agent) -> AgentNames<'_> {
    AgentNames {
        id: id_of(agent),
        hostname: &agent.agent_info.hostname,
        ip: ip_of(agent).and_then(|it| it.parse().ok()),
    }
}

/// Returns the names of a missing agent.
pub(crate) fn names_of_missing(agent: &MissingAgent) -> AgentNames<'_> {
    AgentNames {
        id: agent.id.as_str(),
        hostname: agent.hostname.as_deref().unwrap_or_default(),
        ip: agent.address.map(|it| it.ip()),
    }
}

/// Returns the one of these agents that has the name, if any.
pub(crate) fn select<'a>(
    agents: &'a [Agent],
    name: &str,
) -> Result<Option<&'a Agent>, SeveralAgents> {
    let id = agent_name::find(name, agents.iter().map(names))?;
    Ok(id.and_then(|id| agents.iter().find(|it| id_of(it) == id.as_str())))
}

/// Finds the only registered agent with this name.
pub(crate) async fn find_agent(cluster: &Cluster, name: &str) -> Result<Agent, Box<dyn Error>> {
    let all = cluster.agents().await?.agents;
    if let Some(agent) = select(&all, name)? {
        return Ok(agent.clone());
    }
    let absence = absence(cluster, name).await;
    Err(absence.unwrap_or_else(|| no_agent(name, &all)).into())
}

/// Returns the message for a name that none of the agents has.
pub(crate) fn no_agent(name: &str, agents: &[Agent]) -> String {
    let hosts = agents.iter().map(|it| it.agent_info.hostname.as_str());
    format!(
        "No registered agent has the host name or ID '{name}'. `mesos agents` lists them{}",
        did_you_mean(name, hosts)
    )
}

/// Returns the agents that are missing and may return, the latest first. A master of Apache Mesos
/// names none.
pub(crate) async fn missing(cluster: &Cluster) -> Result<Vec<MissingAgent>, ClusterError> {
    #[derive(Deserialize)]
    struct Response {
        agents: Vec<MissingAgent>,
    }
    let mut agents = match cluster.json::<Response>("/master/missing-agents").await {
        Err(ClusterError::Refused { status: 404, .. }) => Vec::new(),
        response => response?.agents,
    };
    agents.retain(|it| it.state != Absence::Gone);
    let since = |agent: &MissingAgent| agent.since.unwrap_or(f64::INFINITY);
    agents.sort_by(|a, b| since(b).total_cmp(&since(a)));
    Ok(agents)
}

/// Finds the only missing agent with this name. Returns `None` if the name means a connected agent, or none.
pub(crate) async fn find_missing(
    cluster: &Cluster,
    name: &str,
) -> Result<Option<MissingAgent>, Box<dyn Error>> {
    let (registered, missing) = (cluster.agents().await?.agents, missing(cluster).await?);
    let id = match select(&registered, name)? {
        Some(agent) => Some(id_of(agent).into()),
        None => agent_name::find(name, missing.iter().map(names_of_missing))?,
    };
    Ok(missing.into_iter().find(|it| Some(&it.id) == id.as_ref()))
}

/// Returns the host name of a missing agent, or its ID if that is all that the master knows.
pub(crate) fn name_of(agent: &MissingAgent) -> &str {
    agent.hostname.as_deref().unwrap_or(agent.id.as_str())
}

/// Returns a sentence such as `node1 is unreachable: health check timed out.`
pub(crate) fn describe(agent: &MissingAgent) -> String {
    let address = agent.address.map(|it| format!(" at {it}"));
    let (name, address) = (name_of(agent), address.unwrap_or_default());
    format!(
        "{name}{address} is {}: {}.",
        agent.state.name(),
        agent.reason
    )
}

/// Describes the missing agent with this name, if there is one.
pub(crate) async fn absence(cluster: &Cluster, name: &str) -> Option<String> {
    let missing = missing(cluster).await.ok()?;
    let found = missing
        .iter()
        .find(|it| names_of_missing(it).contains(name));
    found.map(describe)
}
