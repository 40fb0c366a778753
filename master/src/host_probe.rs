//! Attempts to connect to the port of a silent agent, which tell whether its host is up.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use master_core::{HostAnswer, Input};
use model::ids::AgentId;
use runtime::{Context, World};
use tokio::time::timeout;

use crate::actor::Master;

/// Maximum number of attempts in progress. Each holds a socket.
pub(crate) const MAX_HOST_PROBES: usize = 256;

impl Master {
    pub(crate) fn probe_host(
        &mut self,
        agent: AgentId,
        (host, port): (String, u16),
        limit: Duration,
        context: &mut Context<'_, Self>,
    ) {
        let Ok(permit) = Arc::clone(&self.host_probes).try_acquire_owned() else {
            // A host that was not asked must not count as silent.
            let answer = HostAnswer::Accepts;
            return self.input(Input::HostAnswered { agent, answer }, context);
        };
        let node = context.node().clone();
        let probe = async move {
            let answer = timeout(limit, connect(node.world(), &host, port)).await;
            drop(permit);
            answer.ok().flatten()
        };
        context.run(probe, move |master, answer, context| {
            if let Some(answer) = answer {
                master.input(Input::HostAnswered { agent, answer }, context);
            }
        });
    }
}

async fn connect(world: &World, host: &str, port: u16) -> Option<HostAnswer> {
    let address = match host.parse() {
        Ok(ip) => SocketAddr::new(ip, port),
        Err(_) => world.resolve(host, port).await.ok()?,
    };
    match world.connect(address).await {
        Ok(_) => Some(HostAnswer::Accepts),
        Err(error) => (error.kind() == ErrorKind::ConnectionRefused).then_some(HostAnswer::Refuses),
    }
}
