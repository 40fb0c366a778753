//! The words for a private network that may not work.

use extensions::networks::probe::{PORT, TUNNEL_PORTS};
use scheduler_core::state::NetworkFault;

pub(super) fn summary(fault: &NetworkFault) -> String {
    match fault {
        NetworkFault::AgentSilent(host) => {
            format!("the agent on {host} doesn't answer, so its private network may be out of date")
        }
        NetworkFault::AgentFailed { host, reason } => {
            format!("its private network fails on {host}: {reason}")
        }
        NetworkFault::TunnelBlocked { from, to, port } => {
            format!("the tunnel from {from} to {to} doesn't pass UDP port {port}")
        }
        NetworkFault::NoAddress(owner) => format!("{owner} has no address in its private network"),
    }
}

pub(super) fn advice(fault: &NetworkFault) -> String {
    match fault {
        NetworkFault::AgentSilent(host) => {
            format!("The scheduler and the agent on {host} must reach each other's port.")
        }
        NetworkFault::AgentFailed { host, .. } => {
            format!("Remove the cause on {host}. Its agent then tries again by itself.")
        }
        NetworkFault::TunnelBlocked { from, to, port } => format!(
            "Open UDP port {port} between {from} and {to}, or {PORT}-{} between all machines.",
            TUNNEL_PORTS.end()
        ),
        NetworkFault::NoAddress(_) => {
            "`mesos restart` gives instances new addresses. If the subnet is full, the schedulers need a larger \
             --network_subnet."
                .to_owned()
        }
    }
}
