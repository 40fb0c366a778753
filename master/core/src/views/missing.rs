//! `/missing-agents`: the agents of the cluster that the master has no connection to.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use messages::v1::DrainState;
use model::agent_name::address_in_id;
use model::ids::AgentId;
use serde::{Deserialize, Serialize};

use super::output::{Json, Output};
use crate::agents::{Agent, Deactivation};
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
    /// The name of its machine.
    #[serde(default)]
    pub name: Option<String>,
    /// The operator's order that keeps tasks away when it returns.
    #[serde(default)]
    pub maintenance: Option<OutOfService>,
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

/// A way in which an operator has taken an agent out of service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OutOfService {
    /// It keeps its tasks, and gets no new ones.
    Deactivated,
    /// Its tasks are being killed.
    Draining,
    /// Its tasks have ended.
    Drained,
}

impl OutOfService {
    fn of(deactivation: &Deactivation) -> Self {
        match deactivation.drain {
            None => Self::Deactivated,
            Some(_) if deactivation.is_draining() => Self::Draining,
            Some(_) => Self::Drained,
        }
    }

    /// Returns the name, as in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Deactivated => "deactivated",
            Self::Draining => "draining",
            Self::Drained => "drained",
        }
    }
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
    /// Returns the state of its drain, if it has one.
    pub fn drain(&self) -> Option<DrainState> {
        match self.maintenance? {
            OutOfService::Deactivated => None,
            OutOfService::Draining => Some(DrainState::Draining),
            OutOfService::Drained => Some(DrainState::Drained),
        }
    }

    fn new(id: &AgentId, state: Absence, reason: &str) -> Self {
        Self {
            id: id.clone(),
            state,
            since: None,
            hostname: None,
            name: None,
            maintenance: None,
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
    let complete = |agent: MissingAgent| MissingAgent {
        // An ID is all that the registry keeps of an unreachable agent.
        hostname: (agent.hostname).or_else(|| Some(address_in_id(agent.id.as_str())?.to_string())),
        name: agents.machine_name(&agent.id).map(str::to_owned),
        maintenance: agents.deactivated().get(&agent.id).map(OutOfService::of),
        ..agent
    };
    all.chain(gone).map(complete).collect()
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
