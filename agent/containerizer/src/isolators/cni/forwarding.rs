//! Keeps the default bridge from making its machine a router.
//!
//! The plugin `bridge` turns forwarding on for all interfaces. So neighbours could reach any port of a container, and any
//! network behind the machine. The rules are in the table `mangle`, where no firewall's `ACCEPT` comes before them.

use std::fs;
use std::io;
use std::path::Path;

use super::default_bridge::INTERFACE;
use super::failed;
use super::plugin::{PluginError, Plugins};
use super::port_mapper::Iptables;
use crate::isolator::IsolatorError;

/// The interfaces that the machine had when the agent turned forwarding on, one on each line. It ends with the boot, as
/// that setting does. Interfaces that others create later, such as Docker's, are theirs to protect.
const UNROUTED_FILE: &str = "/run/mesos-unrouted-interfaces";

const CHAIN: &str = "MESOS-FORWARD";
const UNROUTED_CHAIN: &str = "MESOS-UNROUTED";

/// Adds the rules, unless they exist. `folder` is that of a container in the network, or about to join it.
pub(super) async fn restrict(plugins: &Plugins, folder: &Path) -> Result<(), IsolatorError> {
    static CHANGING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let _changing = CHANGING.lock().await;
    let iptables = Iptables {
        plugins,
        folder,
        table: "mangle",
    };
    let is_new = note_interfaces().map_err(failed("write", UNROUTED_FILE.as_ref()))?;
    let added = add_rules(&iptables, is_new).await;
    added.map_err(|error| super::invalid(format!("cannot restrict forwarding: {error}")))
}

/// Writes [`UNROUTED_FILE`] if the machine forwards nothing yet. Returns whether it has.
fn note_interfaces() -> io::Result<bool> {
    if fs::read_to_string("/proc/sys/net/ipv4/ip_forward")?.trim() != "0" {
        return Ok(false);
    }
    let mut names = String::new();
    for entry in fs::read_dir("/proc/sys/net/ipv4/conf")? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if !["all", "default", "lo", "docker0", INTERFACE].contains(&name.as_str()) {
            names.extend([name.as_str(), "\n"]);
        }
    }
    fs::write(UNROUTED_FILE, names).map(|()| true)
}

async fn add_rules(iptables: &Iptables<'_>, has_new_interfaces: bool) -> Result<(), PluginError> {
    // The jump comes last, so it stands for all rules.
    let jump = ["FORWARD", "-j", CHAIN];
    if !has_new_interfaces && iptables.finds("-C", &jump).await? {
        return Ok(());
    }
    iptables.ensure_chain(CHAIN).await?;
    iptables.ensure_chain(UNROUTED_CHAIN).await?;
    for rule in rules(&fs::read_to_string(UNROUTED_FILE).unwrap_or_default()) {
        let words: Vec<_> = rule.split(' ').collect();
        iptables.ensure(&words).await?;
    }
    iptables.ensure(&jump).await
}

/// Returns the rules that drop what nobody has mapped: towards the bridge, and between two `unrouted` interfaces.
fn rules(unrouted: &str) -> Vec<String> {
    let unmapped = "-m conntrack ! --ctstate DNAT,ESTABLISHED,RELATED";
    let mut rules = vec![format!(
        "{CHAIN} ! -i {INTERFACE} -o {INTERFACE} {unmapped} -j DROP"
    )];
    for name in unrouted.lines() {
        // A bridge's own traffic passes these rules, too, once `br_netfilter` is loaded.
        let is_bridge = Path::new("/sys/class/net")
            .join(name)
            .join("bridge")
            .exists();
        let elsewhere = if is_bridge {
            format!(" ! -o {name}")
        } else {
            String::new()
        };
        rules.push(format!("{CHAIN} -i {name}{elsewhere} -j {UNROUTED_CHAIN}"));
        rules.push(format!("{UNROUTED_CHAIN} -o {name} {unmapped} -j DROP"));
    }
    rules
}
