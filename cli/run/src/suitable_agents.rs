//! Tells a batch whose launches fail which other agents it could wait for.

use std::convert::Infallible;
use std::time::Duration;

use client::cluster::Cluster;
use messages::v1::master::response::get_agents::Agent;
use model::{Resources, Role};
use runtime::Handle;
use tokio::sync::watch;

use crate::Needs;
use crate::framework::Framework;

/// Minimum time between two requests to the master.
const INTERVAL: Duration = Duration::from_secs(2);

/// Passes the master's list on for as long as the framework asks for it.
pub(crate) async fn tell(
    framework: &Handle<Framework>,
    mut is_asking: watch::Receiver<bool>,
    needs: Option<&Needs>,
    role: &Role,
    cluster: &Cluster,
) -> Infallible {
    while is_asking.wait_for(|it| *it).await.is_ok() {
        let listed = cluster.agents().await;
        if !listed.as_ref().is_err_and(|error| error.is_temporary()) {
            // A user who may not list the agents waits for none.
            let listed = listed.unwrap_or_default();
            let agents = listed.agents.into_iter();
            let agents =
                agents.filter(|agent| needs.is_some_and(|needs| suits(agent, needs, role)));
            // An agent that has not returned to a new master yet may suit, too.
            let infos = agents
                .map(|agent| agent.agent_info)
                .chain(listed.recovered_agents);
            let ids = infos.filter_map(|info| Some(info.id?.value)).collect();
            framework.call(move |framework, context| framework.set_agents(ids, context));
        }
        tokio::time::sleep(INTERVAL).await;
    }
    std::future::pending().await
}

/// Returns whether an agent would offer enough for a task if it were idle.
fn suits(agent: &Agent, needs: &Needs, role: &Role) -> bool {
    let usable = Resources::from_proto_lossy(&agent.total_resources).allocatable_to(role);
    agent.active
        && !agent.deactivated()
        && usable
            .quantities()
            .contains(&needs.resources().quantities())
}
