//! Code that the commands for operators share: finding agents, making calls, and parsing arguments.

use std::error::Error;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use messages::v1::master::response::get_agents::Agent;
use messages::v1::master::{Call, Response, call::Type};
use model::resources::advice;
use model::{Resources, Role};

use crate::commands::printable;
use crate::suggest::did_you_mean;

/// Interval for checking whether the cluster has carried out a change.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Error for `--json` together with a change.
pub(super) const ONLY_LISTS_HAVE_JSON: &str =
    "--json works only for the list, without a subcommand";

/// Maximum number of items that a message names.
const MAX_NAMED: usize = 10;

/// Returns a call of this type without arguments.
pub(super) fn call(kind: Type) -> Call {
    Call {
        r#type: Some(kind.into()),
        ..Call::default()
    }
}

/// Makes a call. Explains a refusal by the ACLs, for which Apache Mesos gives no reason.
pub(super) async fn send(cluster: &Cluster, call: Call) -> Result<Response, Box<dyn Error>> {
    let name = call.r#type().as_str_name();
    cluster.call(call).await.map_err(|error| match error {
        ClusterError::Refused { status: 403, text } => {
            let advice = "Set MESOS_PRINCIPAL and MESOS_SECRET to a principal that --acls allows.";
            let message = format!("The master forbids {name}. {advice}\n{text}");
            message.trim_end().into()
        }
        error => error.into(),
    })
}

/// Writes a line that is not the command's result to standard error.
pub(super) fn note(line: &str) {
    let _ = writeln!(io::stderr(), "{}", printable(line));
}

/// Joins the first few items by commas.
pub(super) fn some_of(items: &[String]) -> String {
    let mut text = items.get(..MAX_NAMED).unwrap_or(items).join(", ");
    if items.len() > MAX_NAMED {
        let _ = write!(text, ", … ({} in all)", items.len());
    }
    text
}

/// Returns an agent's ID.
pub(super) fn id_of(agent: &Agent) -> &str {
    agent.agent_info.id.as_ref().map_or("", |id| &id.value)
}

/// Returns an agent's IP address.
pub(super) fn ip_of(agent: &Agent) -> Option<&str> {
    let (_, address) = agent.pid().split_once('@')?;
    Some(address.rsplit_once(':')?.0.trim_matches(['[', ']']))
}

/// Returns whether a text is an agent's host name, its IP address, its ID or the last part of that.
/// Unlike with tasks, the start of an ID doesn't count: a mistyped host name could match it.
pub(super) fn is_named(agent: &Agent, name: &str) -> bool {
    let id = id_of(agent);
    agent.agent_info.hostname.eq_ignore_ascii_case(name)
        || ip_of(agent) == Some(name)
        || id == name
        || id.rsplit_once('-').is_some_and(|(_, end)| end == name)
}

/// Finds the only registered agent with this name.
pub(super) async fn find_agent(cluster: &Cluster, name: &str) -> Result<Agent, Box<dyn Error>> {
    let all = cluster.agents().await?.agents;
    let mut agents: Vec<_> = all.iter().filter(|agent| is_named(agent, name)).collect();
    if agents.len() > 1 {
        let ids: Vec<_> = agents.iter().map(|it| id_of(it).to_owned()).collect();
        let ids = some_of(&ids);
        return Err(format!("'{name}' names several agents. Give one of their IDs: {ids}").into());
    }
    if let Some(agent) = agents.pop() {
        return Ok(agent.clone());
    }
    let absence = super::agents::absence(cluster, name).await;
    Err(absence.unwrap_or_else(|| no_agent(name, &all)).into())
}

/// Returns the message for a name that none of the agents has.
pub(super) fn no_agent(name: &str, agents: &[Agent]) -> String {
    let hosts = agents.iter().map(|it| it.agent_info.hostname.as_str());
    format!(
        "No registered agent has the host name or ID '{name}'. `mesos agents` lists them{}",
        did_you_mean(name, hosts)
    )
}

/// Parses resources such as `cpus:1;mem:32`, and explains common mistakes.
pub(super) fn parse_resources(text: &str) -> Result<Resources, String> {
    if let Some(advice) = advice(text) {
        return Err(advice);
    }
    let resources = Resources::parse(text, &Role::any())
        .map_err(|error| format!("{error}. An example is 'cpus:1;mem:512'"))?;
    if resources.is_empty() {
        return Err("expected at least one resource, such as 'cpus:1;mem:512'".to_owned());
    }
    if resources.iter().any(|it| !it.is_unreserved()) {
        return Err("the role is an argument of its own: leave it out here".to_owned());
    }
    Ok(resources)
}

#[cfg(test)]
mod tests {
    use messages::v1::{AgentId, AgentInfo};

    use super::*;

    #[test]
    fn agents_are_not_named_by_the_start_of_their_id() {
        let value = "db12-S13".to_owned();
        let agent = Agent {
            agent_info: AgentInfo {
                hostname: "node1".to_owned(),
                id: Some(AgentId { value }),
                ..AgentInfo::default()
            },
            pid: Some("slave(1)@10.0.0.2:5051".to_owned()),
            ..Agent::default()
        };
        for name in ["Node1", "10.0.0.2", "db12-S13", "S13"] {
            assert!(is_named(&agent, name), "{name}");
        }
        for name in ["", "db1", "3", "node", "10.0.0"] {
            assert!(!is_named(&agent, name), "{name}");
        }
    }

    #[test]
    fn long_lists_are_cut() {
        let items: Vec<_> = (0..12).map(|number| number.to_string()).collect();
        assert_eq!(some_of(&items[..2]), "0, 1");
        assert!(some_of(&items).ends_with("8, 9, … (12 in all)"));
    }
}
