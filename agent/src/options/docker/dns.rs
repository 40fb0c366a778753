//! The flag `--default_container_dns`.

use std::collections::{BTreeMap, BTreeSet};

use containerizer::NetworkDns;
use daemon::flags::Flags;
use docker::settings::{DefaultDns, Dns};
use serde::Deserialize;
use serde_json::Value;
use tracing::warn;

use crate::options::{OptionError, unfit};

const FLAG: &str = "default_container_dns";

/// Keys that have no meaning here. Apache Mesos accepts them.
type Unknown = BTreeMap<String, Value>;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Given {
    mesos: Vec<Network>,
    docker: Vec<Network>,
    #[serde(flatten)]
    unknown: Unknown,
}

#[derive(Debug, Deserialize)]
struct Network {
    network_mode: String,
    network_name: Option<String>,
    dns: GivenDns,
    #[serde(flatten)]
    unknown: Unknown,
}

#[derive(Debug, Deserialize)]
struct GivenDns {
    #[serde(flatten)]
    known: Dns,
    /// Docker has no such setting.
    domain: Option<String>,
    #[serde(flatten)]
    unknown: Unknown,
}

/// Checks the flag, and returns its settings for Docker.
pub(super) fn read(flags: &Flags) -> Result<DefaultDns, OptionError> {
    let given: Given = flags.read_json(FLAG)?.unwrap_or_default();
    select(given).or_else(|(network, expected)| unfit(FLAG, network, expected))
}

/// Returns the settings for CNI networks by their names. `None` stands for all others.
pub(crate) fn read_for_cni(
    flags: &Flags,
) -> Result<BTreeMap<Option<String>, NetworkDns>, OptionError> {
    let given: Given = flags.read_json(FLAG)?.unwrap_or_default();
    let convert = |GivenDns { known, domain, .. }| NetworkDns {
        nameservers: known.nameservers,
        domain,
        search: known.search,
        options: known.options,
    };
    let networks = given.mesos.into_iter();
    Ok(networks
        .map(|it| (it.network_name, convert(it.dns)))
        .collect())
}

/// Logs warnings about the parts of the flag that have no effect.
pub(super) fn advise(flags: &Flags) {
    let Ok(Some(given)) = flags.read_json::<Given>(FLAG) else {
        return;
    };
    if given.docker.iter().any(|it| it.dns.domain.is_some()) {
        warn!("ignoring 'domain' for Docker's networks in --{FLAG}; use 'search'");
    }
    let inner = given.docker.iter().chain(&given.mesos);
    let inner = inner.flat_map(|it| it.unknown.keys().chain(it.dns.unknown.keys()));
    for key in given.unknown.keys().chain(inner) {
        warn!("ignoring the unknown key '{key}' in --{FLAG}");
    }
}

/// Sorts the settings by network. The error has the network and the expected value.
fn select(given: Given) -> Result<DefaultDns, (String, &'static str)> {
    const ONCE: &str = "expected only one entry for each network";
    let refuse = |network: &Network, expected| {
        let name = network.network_name.iter().map(|name| format!(" '{name}'"));
        let name: String = name.collect();
        Err((format!("{}{name}", network.network_mode), expected))
    };
    let mut names = BTreeSet::new();
    for network in &given.mesos {
        if network.network_mode != "CNI" {
            return refuse(network, "expected the network_mode CNI in 'mesos'");
        }
        if !names.insert(&network.network_name) {
            return refuse(network, ONCE);
        }
    }
    let mut all = DefaultDns::default();
    for network in &given.docker {
        let dns = network.dns.known.clone();
        let former = match (network.network_mode.as_str(), &network.network_name) {
            ("BRIDGE", _) => all.bridge.replace(dns),
            ("USER", None) => all.user.replace(dns),
            ("USER", Some(name)) => all.named.insert(name.clone(), dns),
            _ => {
                return refuse(
                    network,
                    "expected the network_mode BRIDGE or USER in 'docker'",
                );
            }
        };
        if former.is_some() {
            return refuse(network, ONCE);
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn network(mode: &str, name: Option<&str>) -> Value {
        let dns = json!({"search": [name.unwrap_or(mode)], "domain": "example"});
        json!({"network_mode": mode, "network_name": name, "dns": dns})
    }

    fn selected(given: Value) -> Result<DefaultDns, (String, &'static str)> {
        select(serde_json::from_value(given).unwrap())
    }

    #[test]
    fn each_network_gets_its_settings() {
        let docker = [("BRIDGE", None), ("USER", None), ("USER", Some("a"))];
        let docker = docker.map(|(mode, name)| network(mode, name));
        let all = selected(json!({"docker": docker, "mesos": [network("CNI", None)]})).unwrap();
        assert_eq!(all.bridge.unwrap().search, ["BRIDGE"]);
        assert_eq!(all.user.unwrap().search, ["USER"]);
        assert_eq!(all.named["a"].search, ["a"]);
    }

    #[test]
    fn wrong_modes_and_repeated_networks_are_named() {
        for (part, mode, name, count, shown) in [
            ("docker", "HOST", None, 1, "HOST"),
            ("docker", "CNI", None, 1, "CNI"),
            ("mesos", "HOST", None, 1, "HOST"),
            ("docker", "BRIDGE", None, 2, "BRIDGE"),
            ("docker", "USER", None, 2, "USER"),
            ("docker", "USER", Some("a"), 2, "USER 'a'"),
            ("mesos", "CNI", Some("a"), 2, "CNI 'a'"),
        ] {
            let given = json!({part: vec![network(mode, name); count]});
            assert_eq!(selected(given).unwrap_err().0, shown);
        }
    }
}
