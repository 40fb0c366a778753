//! The details of a running container that its framework gets.

use std::collections::BTreeSet;

use docker::models::ContainerInspectResponse;
use messages::v1::network_info::{IpAddress, Protocol};
use messages::v1::{Label, Labels, NetworkInfo, TaskInfo};
use model::image_rules::ImageRules;

use executor::machine::Started;

/// Label that old frameworks read the container's address from.
const ADDRESS_LABEL: &str = "Docker.NetworkSettings.IPAddress";

/// Returns what frameworks expect in the first status update of a running container. `secrets` are the names of
/// variables that must not be in it.
pub(super) fn details(
    task: &TaskInfo,
    mut found: ContainerInspectResponse,
    secrets: &BTreeSet<String>,
) -> Started {
    if let Some(variables) = found.config.as_mut().and_then(|it| it.env.as_mut()) {
        variables.retain(|it| {
            !it.split_once('=')
                .is_some_and(|(name, _)| secrets.contains(name))
        });
    }
    let settings = found.network_settings.as_ref();
    let networks = settings.and_then(|settings| settings.networks.as_ref());
    let networks = networks.into_iter().flatten().map(|(_, network)| network);
    let addresses = networks.flat_map(|it| [&it.ip_address, &it.global_ipv6_address]);
    let addresses = addresses.flatten().filter(|address| !address.is_empty());
    let addresses: Vec<_> = addresses.cloned().collect();
    let container = task.container.as_ref();
    let info = container.and_then(|it| it.network_infos.first()).cloned();
    let mut labels = Vec::new();
    labels.extend(addresses.first().cloned().map(|address| Label {
        key: ADDRESS_LABEL.to_owned(),
        value: Some(address),
    }));
    // The engine has merged the image's configuration into the container's.
    if let Some(config) = &found.config
        && ImageRules::of(task.labels.as_ref()) == ImageRules::Docker
    {
        labels.extend(extensions::declarations::labels(
            config.volumes.as_deref().unwrap_or_default(),
            config.exposed_ports.as_deref().unwrap_or_default(),
        ));
    }
    Started {
        name: found.name.clone().unwrap_or_default(),
        data: serde_json::to_vec(&[found]).ok().map(Into::into),
        labels: (!labels.is_empty()).then_some(Labels { labels }),
        network: (!addresses.is_empty()).then(|| NetworkInfo {
            ip_addresses: addresses.into_iter().map(ip_address).collect(),
            ..info.unwrap_or_default()
        }),
    }
}

fn ip_address(address: String) -> IpAddress {
    IpAddress {
        protocol: address.contains(':').then_some(Protocol::IPv6.into()),
        ip_address: Some(address),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn frameworks_get_both_addresses_and_no_secrets() {
        let network = json!({"IPAddress": "10.0.0.9", "GlobalIPv6Address": "fd00::9"});
        let found = json!({
            "Config": {"Env": ["A=1", "KEY=a=b"]},
            "NetworkSettings": {"Networks": {"mine": network}},
        });
        let found = serde_json::from_value(found).unwrap();
        let started = details(&TaskInfo::default(), found, &["KEY".to_owned()].into());
        let data: Value = serde_json::from_slice(&started.data.unwrap()).unwrap();
        assert_eq!(data[0]["Config"]["Env"], json!(["A=1"]));
        let addresses = started.network.unwrap().ip_addresses;
        let protocols: Vec<_> = addresses.iter().map(IpAddress::protocol).collect();
        assert_eq!(protocols, [Protocol::IPv4, Protocol::IPv6]);
    }

    #[test]
    fn only_a_task_with_dockers_rules_reports_what_its_image_declares() {
        let found = json!({"Config": {"Volumes": {"/data": {}}, "ExposedPorts": {"80/tcp": {}}}});
        let labels = |task: &TaskInfo| {
            let found = serde_json::from_value(found.clone()).unwrap();
            details(task, found, &BTreeSet::new()).labels
        };
        let mut task = TaskInfo::default();
        assert_eq!(labels(&task), None);
        ImageRules::Docker.mark(&mut task);
        let labels = labels(&task).unwrap().labels;
        let pairs: Vec<_> = labels.iter().map(|it| (&*it.key, it.value())).collect();
        assert_eq!(pairs, [("image_volume", "/data"), ("image_port", "80/tcp")]);
    }
}
