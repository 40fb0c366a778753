//! Questions to all agents of a cluster, within a time limit.

use std::collections::BTreeMap;
use std::time::Duration;

use client::agent_client::AgentClient;
use client::cluster::{Cluster, ClusterError};
use client::http_client::Authorization;
pub(crate) use client::scheduler::master_flags;
use futures_util::{StreamExt as _, stream};
use messages::v1::master::response::get_agents::Agent;
use messages::v1::{Task, agent, master};
use tokio::time::sleep;

/// Maximum number of open connections. Shells usually allow 1,024 open files.
const MAX_CONNECTIONS: usize = 256;
/// The same through a gateway, which limits all commands of a login together.
const MAX_GATEWAY_CONNECTIONS: usize = 64;

/// Maximum time for asking all agents for their ended tasks.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Calls `ask` for each item, many at a time. Returns the results that are there within `limit`, in any order.
pub(crate) async fn within<I: IntoIterator, F: Future>(
    limit: Duration,
    items: I,
    ask: impl FnMut(I::Item) -> F,
) -> Vec<F::Output> {
    let results = stream::iter(items).map(ask);
    let at_once = client::gateway::selected().map_or(MAX_CONNECTIONS, |_| MAX_GATEWAY_CONNECTIONS);
    let results = results.buffer_unordered(at_once);
    results.take_until(sleep(limit)).collect().await
}

/// Returns an agent's `ip:port`.
pub(crate) fn address_of(agent: &Agent) -> &str {
    agent
        .pid()
        .split_once('@')
        .map_or("", |(_, address)| address)
}

/// Returns the user's credentials if agents may see them. They may not if anybody can register one.
pub(crate) fn login_for_agents(
    cluster: &Cluster,
    master_flags: &BTreeMap<String, String>,
) -> Option<Authorization> {
    let flag = master_flags.get("authenticate_agents");
    let are_trusted = flag.is_some_and(|it| it == "true");
    let login = cluster.authorization.clone();
    login.filter(|it| are_trusted || it.is_scoped())
}

/// Returns the agents that first registered with an earlier master. An agent's ID starts with the
/// ID of that master.
pub(crate) async fn inherited<'a>(
    cluster: &Cluster,
    agents: &'a [Agent],
) -> Result<Vec<&'a Agent>, ClusterError> {
    let call = master::Call {
        r#type: Some(master::call::Type::GetMaster.into()),
        ..master::Call::default()
    };
    let leader = cluster.call(call).await?.get_master;
    let leader = leader.and_then(|it| it.master_info).unwrap_or_default();
    let inherited = agents.iter().filter(|agent| {
        let id = agent.agent_info.id.as_ref();
        id.is_some_and(|id| !id.value.starts_with(&leader.id))
    });
    Ok(inherited.collect())
}

/// The tasks that agents remember.
#[derive(Debug, Default)]
pub(crate) struct EndedTasks {
    pub(crate) tasks: Vec<Task>,
    /// Number of agents that were not heard.
    pub(crate) silent_agents: usize,
}

/// Asks agents for their ended tasks. A new master doesn't know those of frameworks that are still
/// active.
pub(crate) async fn ended_tasks(cluster: &Cluster) -> Result<EndedTasks, ClusterError> {
    let all = cluster.agents().await?;
    let returned = inherited(cluster, &all.agents).await?;
    let login = match returned.is_empty() {
        true => None,
        false => login_for_agents(cluster, &master_flags(cluster).await),
    };
    let call = agent::Call {
        r#type: Some(agent::call::Type::GetTasks.into()),
        ..agent::Call::default()
    };
    let (call, login) = (&call, &login);
    let answers = within(SEARCH_TIMEOUT, &returned, |agent| async move {
        let client = AgentClient::new(address_of(agent), login.clone()).ok()?;
        let tasks = client.call(call, SEARCH_TIMEOUT).await.ok()?.get_tasks?;
        Some(tasks.completed_tasks)
    });
    let answers: Vec<_> = answers.await.into_iter().flatten().collect();
    Ok(EndedTasks {
        silent_agents: all.recovered_agents.len() + returned.len() - answers.len(),
        tasks: answers.into_iter().flatten().collect(),
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::pending;

    use super::*;

    #[test]
    fn time_and_connections_are_bounded_if_agents_are_silent() {
        let asked = &Cell::new(0);
        let limit = Duration::from_millis(500);
        let answers = runtime::run(within(limit, 0..10_000, |number| async move {
            asked.set(asked.get() + 1);
            if number >= 10 {
                pending::<()>().await;
            }
        }));
        assert_eq!(answers.len(), 10);
        assert_eq!(asked.get(), 10 + MAX_CONNECTIONS);
    }
}
