//! The words for a published port that may not work.

use std::time::Duration;

use scheduler_core::Timestamp;
use scheduler_core::proxy::{ConnectFailure, split_address};
use scheduler_core::state::{Instance, PortFault, Workload};

/// Time after a task's start in which a refused connection may only mean that a program is not ready yet.
const START_TIME: Duration = Duration::from_secs(60);

/// Returns whether a fault needs attention. Otherwise `mesos deploy` would fail for a slow start without a health check.
pub(super) fn needs_attention(workload: &Workload, fault: &PortFault, now: Timestamp) -> bool {
    let is_new = |it: &Instance| it.started.is_some_and(|it| now.since(it) < START_TIME);
    match fault {
        PortFault::Unanswered {
            failure: ConnectFailure::Refused,
            ..
        } => !workload.tasks().any(is_new),
        _ => true,
    }
}

/// Returns whether requests to a workload, or its own, are known to fail.
pub(super) fn has_dead_port(workload: &Workload) -> bool {
    matches!(
        workload.port_fault,
        Some(PortFault::Taken { .. } | PortFault::Unanswered { .. })
    )
}

/// Returns whether a proxy can't connect to an instance.
pub(super) fn is_unanswered(workload: &Workload, instance: &Instance) -> bool {
    let Some(PortFault::Unanswered { addresses, .. }) = &workload.port_fault else {
        return false;
    };
    let mut own = (0..instance.ports.len()).filter_map(|port| {
        let local = workload.loopback_address_of(instance, port);
        local.or_else(|| workload.address_of(instance, port))
    });
    own.any(|it| addresses.contains(&it))
}

pub(super) fn summary(fault: &PortFault) -> String {
    match fault {
        PortFault::Taken { port, reason } => format!("port {port} is not published: {reason}"),
        PortFault::ProxyMissing(host) => format!("its ports are not published on {host} yet"),
        PortFault::ProxySilent(host) => {
            format!("the proxy on {host} doesn't answer, and may be out of date")
        }
        PortFault::ProxyFull(host) => format!("the proxy on {host} is full"),
        PortFault::Network(fault) => super::network_faults::summary(fault),
        PortFault::Unanswered {
            port,
            host,
            addresses,
            failure,
        } => {
            let first = addresses.first().map_or("", |it| split_address(it).0);
            let result = match failure {
                ConnectFailure::Refused => "refuses connections",
                ConnectFailure::Silent => "doesn't answer",
            };
            let others = match addresses.len() {
                ..=1 => String::new(),
                count => format!(" ({count} instances fail)"),
            };
            format!("{first} {result} behind port {port} of {host}{others}")
        }
    }
}

pub(super) fn advice(fault: &PortFault) -> String {
    match fault {
        PortFault::Taken { port, .. } if port.number < 1024 => format!(
            "Port {port} must be free, and the proxy needs the privilege for it: see \"Ports 80 and 443\" in \
             docs/run/networking.md. Or choose a number from 1024."
        ),
        PortFault::Taken { port, .. } => format!("Free port {port}, or choose another number."),
        PortFault::ProxyMissing(host) => {
            format!(
                "The service `mesos-proxy` publishes them. If this lasts, `mesos why mesos-proxy` says why it doesn't run on {host}."
            )
        }
        PortFault::ProxySilent(host) => format!(
            "The scheduler must reach the proxy on {host}. `mesos addresses mesos-proxy --all` lists its port."
        ),
        PortFault::Network(fault) => super::network_faults::advice(fault),
        PortFault::ProxyFull(host) => {
            format!("Have the clients of {host} close connections, or use other agents.")
        }
        PortFault::Unanswered {
            port,
            failure: ConnectFailure::Refused,
            ..
        } => format!(
            "The program behind port {port} must listen on the number in `container`, or else on $PORT0, and not only \
             on 127.0.0.1. If it does, see docs/operate/firewalls.md."
        ),
        PortFault::Unanswered { port, host, .. } if port.is_local() => format!(
            "The firewall of {host} must let the machine itself reach its containers: see docs/operate/firewalls.md."
        ),
        PortFault::Unanswered { host, .. } => format!(
            "The proxy on {host} must reach the ports of tasks on all agents: see docs/operate/firewalls.md."
        ),
    }
}
