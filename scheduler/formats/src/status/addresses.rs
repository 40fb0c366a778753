//! The addresses of a service's single instances, and its published ports.

use std::collections::{BTreeMap, BTreeSet};

use model::TaskId;
use scheduler_core::Timestamp;
use scheduler_core::proxy::{Protocol, PublishedPort};
use scheduler_core::state::{Goal, Instance, Phase, Workload};
use serde::{Deserialize, Serialize};

use super::Status;

/// Maximum number of machines that are named for a loopback port.
const MAX_HOSTS: usize = 5;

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

/// Returns the numbers on which all agents offer a service with this protocol.
pub(super) fn published(workload: &Workload, protocol: Protocol) -> Vec<u16> {
    let own = workload
        .publishing_specs()
        .flat_map(|it| it.proxied_ports());
    let used = workload.used_ports.values();
    let used = used.chain(workload.former_ports.keys());
    let all = own.chain(used.copied().map(PublishedPort::tcp));
    let mut numbers = Vec::new();
    for port in all.filter(|it| it.protocol == protocol && !it.is_loopback) {
        if !numbers.contains(&port.number) {
            numbers.push(port.number);
        }
    }
    numbers
}

/// Returns each port of a service that has `loopback` or `mode: host`, with the machines on which it answers.
pub(super) fn loopback(workload: &Workload) -> Vec<String> {
    let mut hosts = BTreeMap::<_, BTreeSet<_>>::new();
    let running = workload.tasks().filter(|it| it.phase == Phase::Running);
    for instance in running.filter(|it| it.goal == Goal::Run) {
        let spec = workload.spec_of(instance);
        for port in spec
            .published()
            .filter(|it| it.is_loopback)
            .chain(spec.direct_ports())
        {
            hosts.entry(port).or_default().insert(&*instance.agent.host);
        }
    }
    let describe = |(port, hosts): (PublishedPort, BTreeSet<&str>)| {
        let mut shown: Vec<_> = hosts.iter().copied().take(MAX_HOSTS).collect();
        shown.extend((hosts.len() > MAX_HOSTS).then_some("…"));
        let noun = if port.is_loopback { "" } else { "port " };
        format!("{noun}{port} on {}", shown.join(", "))
    };
    hosts.into_iter().map(describe).collect()
}

pub(super) fn further_networks(workload: &Workload) -> BTreeMap<String, String> {
    let groups = workload.spec().further_networks().iter();
    let named = groups.flat_map(|it| workload.name.host_name_in(it).map(|name| (it, name)));
    named
        .map(|(group, name)| (group.to_string(), name.to_string()))
        .collect()
}

impl Status {
    /// Returns the words for all its published ports, such as `port 53, 53/udp of every agent`.
    pub fn published_text(&self) -> Option<String> {
        let tcp = self.published.iter().map(u16::to_string);
        let udp = self.published_udp.iter().map(|it| format!("{it}/udp"));
        let ports: Vec<_> = tcp.chain(udp).collect();
        let everywhere = format!("port {} of every agent", ports.join(", "));
        let everywhere = (!ports.is_empty()).then_some(everywhere);
        let all: Vec<_> = everywhere.iter().chain(&self.loopback).cloned().collect();
        (!all.is_empty()).then(|| all.join("; "))
    }
}
