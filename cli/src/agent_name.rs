//! Finds the agent that a user names, by the rule in [`model::agent_name`].

use std::error::Error;

use client::cluster::{Cluster, ClusterError};
use extensions::machine_names;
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

/// Returns the name of an agent's machine, if it has one.
pub(crate) fn machine_name(agent: &Agent) -> Option<&str> {
    machine_names::name(&agent.agent_info.attributes)
}

/// Returns an agent's host for a list or a message, with the name of its machine.
pub(crate) fn label(agent: &Agent) -> String {
    machine_names::label(machine_name(agent), &agent.agent_info.hostname)
}

/// Does the same as [`label`] for a missing agent.
pub(crate) fn label_of_missing(agent: &MissingAgent) -> String {
    machine_names::label(agent.name.as_deref(), name_of(agent))
}

/// Returns the names of a registered agent: with its host name, and with the name of its machine.
pub(crate) fn names(agent: &Agent) -> [AgentNames<'_>; 2] {
    let hostnames = [
        Some(agent.agent_info.hostname.as_str()),
        machine_name(agent),
    ];
    hostnames.map(|hostname| AgentNames {
        id: id_of(agent),
        hostname: hostname.unwrap_or_default(),
        ip: ip_of(agent).and_then(|it| it.parse().ok()),
    })
}

/// Does the same as [`names`] for a missing agent.
pub(crate) fn names_of_missing(agent: &MissingAgent) -> [AgentNames<'_>; 2] {
    [&agent.hostname, &agent.name].map(|hostname| AgentNames {
        id: agent.id.as_str(),
        hostname: hostname.as_deref().unwrap_or_default(),
        ip: agent.address.map(|it| it.ip()),
    })
}

/// Returns the one of these agents that has the name, if any.
pub(crate) fn select<'a>(
    agents: &'a [Agent],
    name: &str,
) -> Result<Option<&'a Agent>, SeveralAgents> {
    let id = agent_name::find(name, agents.iter().flat_map(names))?;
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
    let hosts = agents.iter().flat_map(names).map(|it| it.hostname);
    let hosts = hosts.filter(|it| !it.is_empty());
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

/// An agent that a user has named.
#[derive(Debug)]
pub(crate) enum Found {
    Connected(Box<Agent>),
    Missing(Box<MissingAgent>),
}

/// Finds the only agent with this name, for a command that also acts on missing agents.
///
/// A machine's former agent can still be listed under the name of its present one. Neither goes first, because
/// removing the wrong one would give up its volumes.
pub(crate) async fn find_any(cluster: &Cluster, name: &str) -> Result<Found, Box<dyn Error>> {
    let (registered, missing) = (cluster.agents().await?.agents, missing(cluster).await?);
    Ok(select_any(&registered, &missing, name)?)
}

fn select_any(registered: &[Agent], missing: &[MissingAgent], name: &str) -> Result<Found, String> {
    let all = registered.iter().flat_map(names);
    let all = all.chain(missing.iter().flat_map(names_of_missing));
    let id = agent_name::find(name, all);
    let id = id.map_err(|error| format!("{error}. `mesos agents` shows their states."))?;
    // A disconnected agent is in both lists.
    if let Some(agent) = missing.iter().find(|it| Some(&it.id) == id.as_ref()) {
        return Ok(Found::Missing(agent.clone().into()));
    }
    let agent = id.and_then(|id| registered.iter().find(|it| id_of(it) == id.as_str()));
    let agent = agent.ok_or_else(|| no_agent(name, registered))?;
    Ok(Found::Connected(agent.clone().into()))
}

/// Returns the host name of a missing agent, or its ID if that is all that the master knows.
pub(crate) fn name_of(agent: &MissingAgent) -> &str {
    agent.hostname.as_deref().unwrap_or(agent.id.as_str())
}

/// Returns a sentence such as `node1 is unreachable: health check timed out.`
pub(crate) fn describe(agent: &MissingAgent) -> String {
    let address = agent.address.map(|it| format!(" at {it}"));
    let name = agent.name.as_deref().unwrap_or(name_of(agent));
    let address = address.unwrap_or_default();
    let maintenance = agent
        .maintenance
        .map(|it| format!(" It is also {}.", it.name()));
    let maintenance = maintenance.unwrap_or_default();
    format!(
        "{name}{address} is {}: {}.{maintenance}",
        agent.state.name(),
        agent.reason
    )
}

/// Describes the missing agent with this name, if there is one.
pub(crate) async fn absence(cluster: &Cluster, name: &str) -> Option<String> {
    let missing = missing(cluster).await.ok()?;
    let found = missing
        .iter()
        .find(|it| names_of_missing(it).iter().any(|it| it.contains(name)));
    found.map(describe)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_name_that_a_missing_and_a_connected_agent_share_selects_neither() {
        let mut new = Agent::default();
        new.agent_info.id = Some(model::AgentId::from("m-S1").to_proto());
        new.agent_info.hostname = "10.0.0.4".to_owned();
        new.agent_info.attributes = model::attributes::parse("@name:db2").unwrap();
        let former = json!({"id": "m-S0", "state": "unreachable", "hostname": "10.0.0.4", "name": "db1",
            "reason": "", "tasks": 0});
        let (registered, missing) = ([new], [serde_json::from_value(former).unwrap()]);
        let find = |name| select_any(&registered, &missing, name);
        assert!(find("10.0.0.4").unwrap_err().contains("m-S0, m-S1"));
        for name in ["S0", "db1"] {
            assert!(matches!(find(name), Ok(Found::Missing(_))), "{name}");
        }
        for name in ["m-S1", "db2"] {
            assert!(matches!(find(name), Ok(Found::Connected(_))), "{name}");
        }
    }
}
