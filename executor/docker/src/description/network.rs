//! The network, ports and name servers of a container.

use docker::settings::DefaultDns;
use messages::v1::container_info::DockerInfo;
use messages::v1::container_info::docker_info::Network;
use messages::v1::{ContainerInfo, NetworkInfo, TaskInfo};
use tracing::warn;

use super::{Description, DescriptionError, Parameters, given};

/// Parameters that turn the agent's DNS settings off.
const DNS_PARAMETERS: &[&str] = &["dns", "dns-opt", "dns-option", "dns-search"];

impl Description {
    pub(super) fn add_network(
        &mut self,
        task: &TaskInfo,
        container: &ContainerInfo,
        docker: &DockerInfo,
        dns: &DefaultDns,
        parameters: &Parameters<'_>,
    ) -> Result<(), DescriptionError> {
        let (name, dns) = match docker.network() {
            Network::Host => ("host", None),
            Network::None => ("none", None),
            Network::Bridge => ("bridge", dns.bridge.as_ref()),
            Network::User => {
                let name = self.join(&container.network_infos)?;
                (name, dns.named.get(name).or(dns.user.as_ref()))
            }
        };
        // A parameter replaces the network. Docker's client would try to join both.
        if given(parameters, &["net", "network"]).is_none() {
            self.add("network", name);
        }
        if let Some(dns) = dns.filter(|_| given(parameters, DNS_PARAMETERS).is_none()) {
            for (option, values) in [
                ("dns", &dns.nameservers),
                ("dns-search", &dns.search),
                ("dns-option", &dns.options),
            ] {
                values.iter().for_each(|value| self.add(option, value));
            }
        }
        if let Some(hostname) = &container.hostname {
            self.add("hostname", hostname);
        }
        warn_about_ignored(&container.network_infos, docker);
        self.add_ports(task, docker)
    }

    /// Requests the addresses in a network of the kind `USER`, and returns its name.
    fn join<'a>(&mut self, infos: &'a [NetworkInfo]) -> Result<&'a str, DescriptionError> {
        let info = match infos {
            [] => return Err(DescriptionError::NoNetworkName),
            [info] => info,
            _ => return Err(DescriptionError::SeveralNetworks),
        };
        for address in info.ip_addresses.iter().flat_map(|it| &it.ip_address) {
            let option = if address.contains(':') { "ip6" } else { "ip" };
            if self.get(option).is_some() {
                warn!(
                    "ignoring {address} in 'network_infos': Docker takes one address of each IP version"
                );
            } else {
                self.add(option, address);
            }
        }
        info.name.as_deref().ok_or(DescriptionError::NoNetworkName)
    }

    fn add_ports(&mut self, task: &TaskInfo, docker: &DockerInfo) -> Result<(), DescriptionError> {
        for mapping in &docker.port_mappings {
            if matches!(docker.network(), Network::Host | Network::None) {
                return Err(DescriptionError::PortsWithoutNetwork);
            }
            let (host, inner) = (mapping.host_port, mapping.container_port);
            if !has_port(task, host) {
                return Err(DescriptionError::ForeignPort(host));
            }
            let protocol = mapping.protocol.as_deref().unwrap_or("tcp").to_lowercase();
            self.add("publish", format!("{host}:{inner}/{protocol}"));
        }
        Ok(())
    }
}

fn has_port(task: &TaskInfo, port: u32) -> bool {
    let ports = task.resources.iter().filter(|it| it.name == "ports");
    let mut ranges = ports.flat_map(|it| it.ranges.iter().flat_map(|ranges| &ranges.range));
    ranges.any(|range| (range.begin..=range.end).contains(&port.into()))
}

/// Reports fields that Apache Mesos ignores. Frameworks send them, so they must not fail the task.
fn warn_about_ignored(infos: &[NetworkInfo], docker: &DockerInfo) {
    for info in infos {
        let has_address = info.ip_addresses.iter().any(|it| it.ip_address.is_some());
        if docker.network() != Network::User && (info.name.is_some() || has_address) {
            warn!(
                "the name and addresses in 'network_infos' have no effect without the network USER"
            );
        }
        for port in info.port_mappings.iter().map(|it| it.host_port) {
            if docker.port_mappings.iter().all(|it| it.host_port != port) {
                warn!(
                    "port {port} in 'network_infos' is not mapped; put it into 'docker.port_mappings'"
                );
            }
        }
    }
}
