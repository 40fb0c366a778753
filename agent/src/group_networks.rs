//! The actor to which schedulers send the lists of groups' networks. It passes them on to the containerizer. In a closed
//! cluster, only a server's certificate may send them.

use std::net::SocketAddr;
use std::sync::Arc;

use containerizer::Containerizer;
use group_network::{ACTOR, Update, probe};
use runtime::{Actor, Context, Declaration, Node, Pid, Placement, SpawnError};
use tokio::net::UdpSocket;
use tracing::warn;

/// Maximum number of updates that wait or are being applied. A scheduler repeats one that gets no report.
const MAX_UPDATES: usize = 16;

struct GroupNetworks {
    containerizer: Arc<dyn Containerizer>,
    /// The number of updates without a report.
    open: usize,
    probe_port: Option<u16>,
}

/// Starts the actor. It answers probes on `probe_port`.
pub(crate) fn start(
    containerizer: &Arc<dyn Containerizer>,
    probe_port: Option<u16>,
    node: &Node,
) -> Result<(), SpawnError> {
    let actor = GroupNetworks {
        containerizer: Arc::clone(containerizer),
        open: 0,
        probe_port,
    };
    node.spawn(ACTOR, actor, Placement::Here).map(drop)
}

impl GroupNetworks {
    fn update(&mut self, from: &Pid, update: Update, context: &mut Context<'_, Self>) {
        if self.open >= MAX_UPDATES {
            return warn!(%from, "dropping an update of groups' networks: {MAX_UPDATES} others wait");
        }
        self.open += 1;
        let (from, updating) = (from.clone(), self.containerizer.update_networks(update));
        context.run(updating, move |actor, report, context| {
            actor.open -= 1;
            if let Some(report) = report {
                context.send(&from, report);
            }
        });
    }
}

impl Actor for GroupNetworks {
    const KIND: &'static str = ACTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("A scheduler's lists of groups' networks.", Self::update);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        if let Some(port) = self.probe_port {
            let address = SocketAddr::new(context.node().address().ip(), port);
            context.run(answer_probes(address), |_, (), _| {});
        }
    }
}

async fn answer_probes(mut address: SocketAddr) {
    let mut socket = UdpSocket::bind(address).await;
    // Behind NAT, the machine doesn't have the address that it advertises.
    if socket
        .as_ref()
        .is_err_and(|it| it.kind() == std::io::ErrorKind::AddrNotAvailable)
    {
        address.set_ip(std::net::Ipv4Addr::UNSPECIFIED.into());
        socket = UdpSocket::bind(address).await;
    }
    let socket = match socket {
        Ok(socket) => socket,
        Err(error) => {
            return warn!(
                "cannot use --network_probe_port, so `mesos join` will report closed UDP ports: {error}"
            );
        }
    };
    // One more byte, so that a longer datagram differs.
    let mut buffer = [0; probe::REQUEST.len() + 1];
    while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
        if buffer.get(..length) == Some(probe::REQUEST) {
            // The sender tries again.
            let _ = socket.send_to(probe::ANSWER, from).await;
        }
    }
}
