//! Port mappings, and the built-in replacement for the plugin `mesos-cni-port-mapper` of Apache Mesos.
//!
//! It puts the same rules into the same chain of iptables, on which a site's firewall may rely.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use messages::v1::network_info::PortMapping;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::Mutex;

use super::config::Object;
use super::conntrack;
use super::plugin::{self, PluginError, Plugins};

pub(super) const NAME: &str = "mesos-cni-port-mapper";

const PROGRAM: &str = "iptables";

/// The rules that lead to the chain: for packets from other machines, and from this one.
const JUMPS: [&str; 2] = [
    "PREROUTING -m addrtype --dst-type LOCAL -j",
    "OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j",
];

/// Held while a chain is set up, which takes several calls of iptables.
static CHAINS: Mutex<()> = Mutex::const_new(());

/// A checked port mapping. It has the JSON form of the capability `portMappings`.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Mapping {
    host_port: u16,
    container_port: u16,
    protocol: &'static str,
}

impl Mapping {
    pub(super) fn of(given: &PortMapping) -> Result<Self, String> {
        let port = |number: u32| {
            let port = u16::try_from(number).ok().filter(|port| *port != 0);
            port.ok_or_else(|| format!("{number} in port_mappings is not a port from 1 to 65535"))
        };
        let protocol = match given.protocol().to_lowercase().as_str() {
            "" | "tcp" => "tcp",
            "udp" => "udp",
            "sctp" => "sctp",
            other => {
                return Err(format!(
                    "'{other}' in port_mappings is not tcp, udp or sctp"
                ));
            }
        };
        Ok(Self {
            host_port: port(given.host_port)?,
            container_port: port(given.container_port)?,
            protocol,
        })
    }
}

/// The port mapper of a network, with the mappings of a container.
#[derive(Debug)]
pub(super) struct PortMapper {
    chain: String,
    /// Interfaces whose incoming packets are not mapped.
    excluded: Vec<String>,
    mappings: Vec<Mapping>,
}

/// Rules in a chain of the table `nat`, each as arguments of iptables.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Rules {
    chain: String,
    rules: Vec<Vec<String>>,
    /// The ports of the host that they map for UDP. Missing in the files of older agents.
    #[serde(default)]
    udp_ports: Vec<u16>,
}

impl PortMapper {
    pub(super) fn new(config: &Object, mappings: &[Mapping]) -> Result<Self, String> {
        let chain = config.get("chain").and_then(Value::as_str);
        let chain =
            chain.ok_or("the port mapper needs the name of an iptables chain in 'chain'")?;
        let excluded = config.get("excludeDevices").map(Vec::<String>::deserialize);
        let excluded = excluded.transpose();
        let excluded = excluded.map_err(|_| "'excludeDevices' must be a list of names")?;
        Ok(Self {
            chain: chain.to_owned(),
            excluded: excluded.unwrap_or_default(),
            mappings: mappings.to_vec(),
        })
    }

    /// Returns the rules for a container with these addresses. Each goes in front of the former ones.
    pub(super) fn rules(self, container: &str, addresses: &[IpAddr]) -> Result<Rules, String> {
        let mut rules = Vec::new();
        for mapping in &self.mappings {
            let address = addresses.iter().find(|it| it.is_ipv4());
            let address =
                address.ok_or("the port mapper needs an IPv4 address from its delegate")?;
            let (protocol, port) = (mapping.protocol, mapping.host_port);
            let rule = |words: String| {
                let words = format!("-p {protocol} -m {protocol} --dport {port} {words}");
                let words = words
                    .split_whitespace()
                    .chain(["-m", "comment", "--comment"]);
                let tag = format!("container_id: {container}");
                words.map(str::to_owned).chain([tag]).collect::<Vec<_>>()
            };
            // A rule can exclude only one interface.
            let mut excluded = self.excluded.iter();
            let first = excluded.next().map(|it| format!("! -i {it}"));
            let (first, target) = (first.unwrap_or_default(), mapping.container_port);
            rules.push(rule(format!(
                "{first} -j DNAT --to-destination {address}:{target}"
            )));
            rules.extend(excluded.map(|it| rule(format!("-i {it} -j RETURN"))));
        }
        let udp = self.mappings.iter().filter(|it| it.protocol == "udp");
        Ok(Rules {
            udp_ports: udp.map(|it| it.host_port).collect(),
            chain: self.chain,
            rules,
        })
    }
}

impl Rules {
    pub(super) fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Adds the rules, and their chain if it is missing. `folder` is the container's.
    pub(super) async fn add(&self, plugins: &Plugins, folder: &Path) -> Result<(), PluginError> {
        if self.rules.is_empty() {
            return Ok(());
        }
        let (iptables, chain) = (
            Iptables {
                plugins,
                folder,
                table: "nat",
            },
            self.chain.as_str(),
        );
        let turn = CHAINS.lock().await;
        iptables.ensure_chain(chain).await?;
        for jump in JUMPS {
            let jump: Vec<_> = jump.split(' ').chain([chain]).collect();
            iptables.ensure(&jump).await?;
        }
        drop(turn);
        for rule in self.arguments() {
            iptables.run("-I", &rule).await?;
        }
        self.forget_flows();
        Ok(())
    }

    /// Removes the rules that exist. The chain stays for other containers.
    pub(super) async fn delete(&self, plugins: &Plugins, folder: &Path) -> Result<(), PluginError> {
        let iptables = Iptables {
            plugins,
            folder,
            table: "nat",
        };
        for rule in self.arguments() {
            if iptables.finds("-C", &rule).await? {
                iptables.run("-D", &rule).await?;
            }
        }
        self.forget_flows();
        Ok(())
    }

    /// Makes clients that already send UDP follow the changed rules. Blocks.
    fn forget_flows(&self) {
        let ports = &self.udp_ports;
        if !ports.is_empty()
            && let Err(error) = conntrack::forget_udp(ports)
        {
            tracing::warn!(?ports, %error, "clients that already send UDP may miss the task; load nf_conntrack_netlink");
        }
    }

    fn arguments(&self) -> Vec<Vec<&str>> {
        let rules = self.rules.iter();
        let rules = rules.map(|rule| [&self.chain].into_iter().chain(rule).map(String::as_str));
        rules.map(Iterator::collect).collect()
    }
}

/// A table of iptables, used for the container with this folder.
pub(super) struct Iptables<'a> {
    pub(super) plugins: &'a Plugins,
    pub(super) folder: &'a Path,
    pub(super) table: &'static str,
}

impl Iptables<'_> {
    /// Appends a rule, which starts with its chain, unless it exists.
    pub(super) async fn ensure(&self, rule: &[&str]) -> Result<(), PluginError> {
        match self.finds("-C", rule).await? {
            true => Ok(()),
            false => self.run("-A", rule).await,
        }
    }

    /// Creates a chain, unless it exists.
    pub(super) async fn ensure_chain(&self, chain: &str) -> Result<(), PluginError> {
        if !self.finds("-S", &[chain, "1"]).await? {
            self.run("-N", &[chain]).await?;
        }
        Ok(())
    }

    /// Returns all rules of the table, one in a line.
    pub(super) async fn list(&self) -> Result<String, PluginError> {
        self.run("-S", &[]).await?;
        // A large table exceeds the part of the output that `Plugins` reads.
        let [stdout, _] = plugin::output_files(self.folder);
        let bytes = fs::read(stdout).map_err(|reason| PluginError::Start {
            name: PROGRAM.to_owned(),
            reason,
        })?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    async fn run(&self, operation: &str, arguments: &[&str]) -> Result<(), PluginError> {
        let dirs: Vec<PathBuf> = std::env::split_paths(&plugin::search_path()).collect();
        let program = plugin::find(PROGRAM, &dirs).map_err(|_| PluginError::Start {
            name: PROGRAM.to_owned(),
            reason: std::io::Error::other("it is not in the agent's PATH; install it"),
        })?;
        let mut command = Command::new(program);
        command
            .args(["-w", "-t", self.table, operation])
            .args(arguments);
        self.plugins
            .run(PROGRAM, command, "", self.folder)
            .await
            .map(drop)
    }

    /// Runs a query, and returns whether the rule or chain exists.
    pub(super) async fn finds(
        &self,
        operation: &str,
        arguments: &[&str],
    ) -> Result<bool, PluginError> {
        match self.run(operation, arguments).await {
            Ok(()) => Ok(true),
            // Some versions take a missing chain for a wrong argument, which is 2.
            Err(PluginError::Failed { status, .. }) if matches!(status.code(), Some(1 | 2)) => {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_excluded_device_bypasses_the_mapping() {
        let config = json!({"chain": "C", "excludeDevices": ["a", "b"]});
        let mapping = Mapping {
            host_port: 31000,
            container_port: 80,
            protocol: "tcp",
        };
        let mappings = [mapping];
        let mapper = || PortMapper::new(config.as_object().unwrap(), &mappings).unwrap();
        let addresses = ["fd00::2", "10.0.0.2"].map(|it| it.parse().unwrap());
        let rules = mapper().rules("id", &addresses).unwrap();
        let rules: Vec<_> = rules.arguments().iter().map(|it| it.join(" ")).collect();
        let expected = [
            "! -i a -j DNAT --to-destination 10.0.0.2:80",
            "-i b -j RETURN",
        ]
        .map(|it| {
            format!("C -p tcp -m tcp --dport 31000 {it} -m comment --comment container_id: id")
        });
        assert_eq!(rules, expected);
        assert!(
            mapper()
                .rules("id", &addresses[..1])
                .unwrap_err()
                .contains("IPv4")
        );
    }
}
