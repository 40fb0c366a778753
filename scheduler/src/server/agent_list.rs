//! The one list of agents in the process. Services, batches and teams each say how old it may be for them.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use client::cluster::{Cluster, ClusterError};
use messages::v1::master::response::{GetAgents, get_agents};
use runtime::Instant;
use scheduler_batch::host::AgentList;

/// The latest list, with the time of its request. Clones share it.
#[derive(Clone, Default)]
pub(super) struct SharedAgentList(Arc<ArcSwapOption<(Instant, Arc<AgentList>)>>);

impl SharedAgentList {
    /// Returns the latest list if it is younger than `max_age` at `now`. Otherwise asks the master.
    pub(super) async fn get(
        self,
        master: &Cluster,
        max_age: Duration,
        now: Instant,
    ) -> Result<Arc<AgentList>, ClusterError> {
        if let Some((requested, list)) = self.0.load_full().as_deref()
            && now < *requested + max_age
        {
            return Ok(Arc::clone(list));
        }
        let (agents, quotas) = tokio::join!(master.agents(), master.quotas());
        let list = Arc::new(AgentList {
            agents: all_agents(agents?),
            quotas: quotas.ok(),
        });
        self.0.store(Some(Arc::new((now, Arc::clone(&list)))));
        Ok(list)
    }
}

/// Lists the agents that have not returned to the master since its election as inactive, after the others.
fn all_agents(listed: GetAgents) -> Vec<get_agents::Agent> {
    let inactive = |agent_info| get_agents::Agent {
        agent_info,
        ..get_agents::Agent::default()
    };
    let recovered = listed.recovered_agents.into_iter().map(inactive);
    listed.agents.into_iter().chain(recovered).collect()
}
