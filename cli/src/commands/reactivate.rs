//! `mesos reactivate`.

use std::error::Error;
use std::time::Duration;

use client::cluster::Cluster;
use messages::v1::DrainState;
use messages::v1::master::Call;
use messages::v1::master::call::{ReactivateAgent, Type};
use messages::v1::master::response::get_agents::Agent;
use model::AgentId;
use tokio::time::{Instant, sleep};

use super::operator::{POLL_INTERVAL, call, send};
use crate::agent_name::{Found, find_any, id_of, select};
use crate::output::print_text;
use crate::scheduler::evacuate::Evacuated;

/// Maximum time to wait for the drain of an agent on which nothing runs. After a boot, a drained agent may repeat the
/// ends of its tasks, and is draining until they are acknowledged.
const EMPTY_DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// Offers a drained or deactivated agent again. The agent may be missing, as it is just after a boot.
pub(crate) async fn run(cluster: &Cluster, name: &str) -> Result<(), Box<dyn Error>> {
    let deadline = Instant::now() + EMPTY_DRAIN_TIMEOUT;
    // As for `mesos drain`, a registered agent goes before its predecessor.
    let registered = cluster.agents().await?.agents;
    let wanted = select(&registered, name)?.map_or(name, id_of);
    let mut found = find_any(cluster, wanted).await?;
    while matches!(&found, Found::Connected(it) if is_empty_and_draining(it))
        && Instant::now() < deadline
    {
        sleep(POLL_INTERVAL).await;
        found = find_any(cluster, wanted).await?;
    }
    let (id, drain, is_deactivated) = match &found {
        Found::Connected(it) => (AgentId::from(id_of(it)), drain_of(it), it.deactivated()),
        Found::Missing(it) => (it.id.clone(), it.drain(), it.maintenance.is_some()),
    };
    // A drain may have been interrupted while services moved.
    Evacuated::possibly(cluster, id.as_str()).await.end().await;
    if drain == Some(DrainState::Draining) {
        let advice = match found {
            Found::Connected(_) => format!("`mesos drain {name}` waits for its end"),
            Found::Missing(_) => "Repeat this when `mesos agents` lists it as drained".to_owned(),
        };
        let error = format!("{name} is still draining, which can't be cancelled. {advice}.");
        return Err(error.into());
    }
    if drain.is_none() && !is_deactivated {
        return print_text(&format!("{name} is neither drained nor deactivated.\n"));
    }
    let agent_id = id.to_proto();
    let call = Call {
        reactivate_agent: Some(ReactivateAgent { agent_id }),
        ..call(Type::ReactivateAgent)
    };
    send(cluster, call).await?;
    let when = match found {
        Found::Connected(_) => "",
        Found::Missing(_) => " as soon as its agent has connected",
    };
    print_text(&format!(
        "{name} takes tasks again{when}.\n`mesos rebalance` moves instances back to it.\n"
    ))
}

fn drain_of(agent: &Agent) -> Option<DrainState> {
    agent.drain_info.as_ref().map(|it| it.state())
}

fn is_empty_and_draining(agent: &Agent) -> bool {
    drain_of(agent) == Some(DrainState::Draining) && agent.allocated_resources.is_empty()
}
