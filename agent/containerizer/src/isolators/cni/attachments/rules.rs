//! The rules of iptables that a container's steps have made, and the way to make them again.

use std::net::Ipv4Addr;

use serde_json::Value;
use sha2::{Digest as _, Sha512};

use super::super::plugin::{self, PluginError, Plugins};
use super::super::port_mapper::Iptables;
use super::super::result::Addressing;
use super::{Action, Attachments, Step};

/// Number of bytes of the hash in the name of a plugin's chain.
const CHAIN_HASH_BYTES: usize = 12;

impl Step {
    /// Returns the table in which it has made rules that can be made again.
    fn table(&self) -> Option<&'static str> {
        let input = match &self.action {
            Action::Rules(rules) => return (!rules.is_empty()).then_some("nat"),
            Action::Plugin(input) => input,
        };
        let text = |key: &str| input.get(key).and_then(Value::as_str);
        let masquerades = input.get("ipMasq") == Some(&Value::Bool(true))
            && text("ipMasqBackend") != Some("nftables");
        match plugin::name(input) {
            "bridge" | "ptp" if masquerades => Some("nat"),
            "portmap" if input.contains_key("runtimeConfig") => Some("nat"),
            "firewall" => Some("filter"),
            _ => None,
        }
    }
}

impl Attachments {
    /// Returns whether the container has rules in a table.
    pub(crate) fn has_rules_in(&self, table: &str) -> bool {
        self.steps.iter().any(|it| it.table() == Some(table))
    }

    /// Returns whether the container is in a network.
    pub(crate) fn is_in(&self, network: &str) -> bool {
        self.steps.iter().any(|it| it.network == network)
    }

    /// Returns the words by which its rules are recognized: its addresses and its ID.
    pub(crate) fn marks(&self) -> Vec<String> {
        let results = self.results.iter().flatten();
        let addresses = results.flat_map(|it| Addressing::parse(it).unwrap_or_default().addresses);
        addresses
            .map(|it| it.to_string())
            .chain([self.container.clone()])
            .collect()
    }

    /// Makes the container's rules again. Those that still exist are not doubled.
    pub(crate) async fn restore_rules(&self, plugins: &Plugins) -> Result<(), PluginError> {
        for step in self.steps.iter().filter(|it| it.table().is_some()) {
            match &step.action {
                Action::Rules(rules) => {
                    rules.delete(plugins, &self.folder).await?;
                    rules.add(plugins, &self.folder).await?;
                }
                // The specification forbids a second `ADD`, but these two plugins only add the rules that are missing.
                Action::Plugin(input) if matches!(plugin::name(input), "portmap" | "firewall") => {
                    plugins.add(self.call(step), input).await?;
                }
                Action::Plugin(_) => self.masquerade(plugins, step).await?,
            }
        }
        Ok(())
    }

    /// Makes the rules of `ipMasq` for IPv4, because a second `ADD` fails at the interface that exists. They must equal
    /// the plugin's own, or its `DEL` would fail and leave them behind.
    async fn masquerade(&self, plugins: &Plugins, step: &Step) -> Result<(), PluginError> {
        let (network, container) = (&step.network, &self.container);
        let chain = &chain_name(network, container);
        let comment = format!("name: {network:?} id: {container:?}");
        let iptables = Iptables {
            plugins,
            folder: &self.folder,
            table: "nat",
        };
        let addresses = self.call(step).previous.map(ipv4_addresses);
        for (address, prefix) in addresses.unwrap_or_default() {
            iptables.ensure_chain(chain).await?;
            for rule in [
                format!("{chain} -d {address}/{prefix} -j ACCEPT"),
                format!("{chain} ! -d 224.0.0.0/4 -j MASQUERADE"),
                format!("POSTROUTING -s {address} -j {chain}"),
            ] {
                let words = rule
                    .split(' ')
                    .chain(["-m", "comment", "--comment", comment.as_str()]);
                iptables.ensure(&words.collect::<Vec<_>>()).await?;
            }
        }
        Ok(())
    }
}

/// Returns the name that the plugins `bridge` and `ptp` give to a container's chain.
fn chain_name(network: &str, container: &str) -> String {
    let hash = Sha512::digest(format!("{network}{container}"));
    format!("CNI-{}", hex::encode(hash.split_at(CHAIN_HASH_BYTES).0))
}

/// Returns the IPv4 addresses in a plugin's result, each with the length of its prefix.
fn ipv4_addresses(result: &Value) -> Vec<(Ipv4Addr, u8)> {
    let listed = result
        .get("ips")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let texts = listed
        .filter_map(|it| it.get("address"))
        .chain(result.pointer("/ip4/ip"));
    let parse = |text: &Value| {
        let (address, prefix) = text.as_str()?.split_once('/')?;
        Some((address.parse().ok()?, prefix.parse().ok()?))
    };
    texts.filter_map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_has_the_name_that_the_plugin_gives_it() {
        assert_eq!(chain_name("n", "abc"), "CNI-5a1527d2fe74c1a342e29c75");
    }
}
