//! `/missing-agents`: the agents of the cluster that the master has no connection to.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use model::ids::AgentId;
use serde::{Deserialize, Serialize};

use super::output::{Json, Output};
use crate::agents::Agent;
use crate::snapshot::Snapshot;

/// An agent that the master has no connection to. Facts that the master lacks are `None`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MissingAgent {
    /// The agent's ID.
    pub id: AgentId,
    /// The way in which it is missing.
    pub state: Absence,
    /// The start of that state, in seconds since 1970.
    pub since: Option<f64>,
    /// Its host name.
    pub hostname: Option<String>,
    /// Its last address.
    pub address: Option<SocketAddr>,
    /// The cause, for people.
    pub reason: String,
    /// Number of its tasks that the master knows.
    pub tasks: usize,
}

/// A way in which an agent can be missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Absence {
    /// It is registered, but its connection broke.
    Disconnected,
    /// It was registered with the previous master, and still has time to return.
    Recovering,
    /// The master has stopped waiting for it. It can still return.
    Unreachable,
    /// An operator has declared that it will never return.
    Gone,
}

impl Absence {
    /// Returns the name, as in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Disconnected => "disconnected",
            Self::Recovering => "recovering",
            Self::Unreachable => "unreachable",
            Self::Gone => "gone",
        }
    }
}

impl MissingAgent {
    fn new(id: &AgentId, state: Absence, reason: &str) -> Self {
        Self {
            id: id.clone(),
            state,
            since: None,
            hostname: None,
            address: None,
            reason: reason.to_owned(),
            tasks: 0,
        }
    }
}

/// Returns the missing agents, in the order of [`Absence`].
pub fn missing(snapshot: &Snapshot) -> Vec<MissingAgent> {
    let agents = &snapshot.agents;
    let disconnected = agents.registered().values().filter(|it| !it.is_connected());
    let disconnected = disconnected.map(|agent| MissingAgent {
        hostname: Some(agent.hostname().to_owned()),
        address: Some(agent.pid().address),
        tasks: visible_tasks(snapshot, agent),
        ..MissingAgent::new(agent.id(), Absence::Disconnected, "its connection broke")
    });
    let recovering = agents.recovered().iter().map(|(id, info)| MissingAgent {
        since: snapshot.elected.map(|time| time.seconds()),
        hostname: Some(info.hostname.clone()),
        ..MissingAgent::new(id, Absence::Recovering, "not back since master failover")
    });
    let tasks = unreachable_tasks(snapshot);
    let unreachable = agents.unreachable().iter().map(|(id, since)| {
        let last_seen = agents.last_seen(id);
        let reason = last_seen.map_or("marked by an earlier master", |it| &it.reason);
        MissingAgent {
            since: Some(since.seconds()),
            hostname: last_seen.map(|it| it.hostname.clone()),
            address: last_seen.and_then(|it| it.address),
            tasks: tasks.get(id).copied().unwrap_or_default(),
            ..MissingAgent::new(id, Absence::Unreachable, reason)
        }
    });
    let gone = agents.gone().iter().map(|(id, since)| MissingAgent {
        since: Some(since.seconds()),
        ..MissingAgent::new(id, Absence::Gone, "marked by an operator")
    });
    let all = disconnected.chain(recovering).chain(unreachable);
    all.chain(gone).collect()
}

/// Writes the response of `/missing-agents`.
pub async fn missing_agents<W: Output>(snapshot: &Snapshot, out: &mut W) {
    let mut json = Json::new(out);
    json.begin_object();
    json.list("agents", Box::new(missing(snapshot).into_iter()))
        .await;
    json.end_object();
}

/// Returns the number of an agent's tasks that the ACLs have left in a snapshot.
fn visible_tasks(snapshot: &Snapshot, agent: &Agent) -> usize {
    let frameworks = snapshot.frameworks.registered();
    let visible = agent.tasks().iter().filter(|(framework, task)| {
        let framework = frameworks.get(framework);
        framework.is_some_and(|it| it.tasks().contains_key(task))
    });
    visible.count()
}

/// Returns the number of unreachable tasks on each agent.
fn unreachable_tasks(snapshot: &Snapshot) -> BTreeMap<&AgentId, usize> {
    let mut counts = BTreeMap::new();
    for framework in snapshot.frameworks.registered().values() {
        for task in framework.unreachable_tasks().values() {
            *counts.entry(task.agent()).or_default() += 1;
        }
    }
    counts
}
