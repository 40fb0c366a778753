//! The addresses of a service's single instances.

use model::TaskId;
use scheduler_core::Timestamp;
use scheduler_core::state::{Instance, Phase, Workload};
use serde::{Deserialize, Serialize};

/// The addresses of an instance that runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct InstanceAddresses {
    /// ID of its task.
    pub task_id: TaskId,
    /// The host name of its agent.
    pub host: String,
    /// Whether it gets connections from published ports.
    pub is_available: bool,
    /// Its ports, in the order of the definition.
    pub ports: Vec<PortAddress>,
}

/// The address of one port of an instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PortAddress {
    /// The port's name.
    pub name: Option<String>,
    /// `host:port`.
    pub address: String,
}

impl InstanceAddresses {
    /// Lists the instances that run, the oldest first. Peers often need each other before they can be healthy.
    pub fn all(workload: &Workload, now: Timestamp) -> Vec<Self> {
        let mut running = Vec::from_iter(workload.tasks().filter(|it| it.phase == Phase::Running));
        running.sort_by_key(|it| it.created);
        let describe = |instance: &Instance| {
            let ports = workload.spec_of(instance).task.ports.iter().enumerate();
            let ports = ports.filter_map(|(index, port)| {
                let (name, address) = (port.name.clone(), workload.address_of(instance, index)?);
                Some(PortAddress { name, address })
            });
            Self {
                task_id: instance.task_id.clone(),
                host: instance.agent.host.clone(),
                is_available: workload.is_available(instance, now),
                ports: ports.collect(),
            }
        };
        running.into_iter().map(describe).collect()
    }
}

/// Returns the ports on which the proxies offer a service.
pub(super) fn published(workload: &Workload) -> Vec<u16> {
    let own = workload.publishing_specs().flat_map(|it| it.published());
    let used = workload
        .used_ports
        .values()
        .chain(workload.former_ports.keys());
    let mut ports = Vec::new();
    for port in own.chain(used.copied()) {
        if !ports.contains(&port) {
            ports.push(port);
        }
    }
    ports
}
