//! The words for a published port that may not work.

use scheduler_core::state::PortFault;

pub(super) fn summary(fault: &PortFault) -> String {
    match fault {
        PortFault::Taken { port, reason } => format!("port {port} is not published: {reason}"),
        PortFault::ProxyMissing(host) => format!("the scheduler has no proxy on {host}"),
        PortFault::ProxySilent(host) => {
            format!("the proxy on {host} doesn't answer, and may be out of date")
        }
        PortFault::ProxyFull(host) => format!("the proxy on {host} is full"),
        PortFault::Network(fault) => super::network_faults::summary(fault),
    }
}

pub(super) fn advice(fault: &PortFault) -> String {
    match fault {
        PortFault::Taken {
            port: port @ ..1024,
            ..
        } => format!(
            "Port {port} must be free, and the proxy needs the privilege for it: see \"Ports 80 and 443\" in \
             docs/run/load-balancers.md. Or choose a number from 1024."
        ),
        PortFault::Taken { port, .. } => format!("Free port {port}, or choose another number."),
        PortFault::ProxyMissing(host) => {
            format!("`mesos why mesos-proxy` says why there is none on {host}.")
        }
        PortFault::ProxySilent(host) => format!(
            "The scheduler must reach the proxy on {host}. `mesos addresses mesos-proxy --all` lists its port."
        ),
        PortFault::Network(fault) => super::network_faults::advice(fault),
        PortFault::ProxyFull(host) => {
            format!("Have the clients of {host} close connections, or use other agents.")
        }
    }
}
