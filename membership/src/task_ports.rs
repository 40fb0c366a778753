//! Closes the ports of tasks to all but the cluster's machines and this machine's containers, by a table of nftables.
//!
//! A drop in one table holds whatever the others accept, so this works beside any firewall of the site.

use std::fs;
use std::io::{self, ErrorKind};
use std::process::Command;
use std::thread;
use std::time::Duration;

use extensions::machine_addresses::MachineAddresses;
use ipnet::IpNet;
use tracing::{info, warn};

use crate::Result;
use crate::config::kept;
use crate::files::File;
use crate::services::run;

/// The ports that agents give to tasks by default. Ports that a site adds, such as 80, are meant for strangers.
const TASK_PORTS: &str = "31000-32000";

/// The site's file with further networks that may reach them, one on each line.
const TRUSTED_FILE: &str = "/etc/mesos/trusted_networks";

/// The kept files with the machines' addresses, and with the rules in effect.
const MACHINES_FILE: &str = "machines";
const RULES_FILE: &str = "task_ports.nft";

const TABLE: &str = "mesos-task-ports";

/// Delay between two readings of the files.
const READ_INTERVAL: Duration = Duration::from_millis(500);
/// Number of readings after which the table is looked for, since a firewall's reload removes it.
const READINGS_PER_CHECK: u32 = 10;

/// Returns the file with the machines' addresses, as elements of a set.
pub(crate) fn machines_file(machines: &MachineAddresses) -> File {
    let ranges = machines.ranges().iter();
    let elements: Vec<_> = ranges
        .map(|(first, last)| format!("{first}-{last}"))
        .collect();
    File::secret(kept(MACHINES_FILE), elements.join(", "))
}

/// Starts the thread that keeps the table up to date. The table outlives it.
pub(crate) fn keep_closed() {
    thread::spawn(|| {
        let (mut applied, mut has_failed, mut last_warning) = (String::new(), false, None);
        for reading in (0..READINGS_PER_CHECK).cycle() {
            // A fault is tried again only at the next check.
            if reading == 0 || !has_failed {
                let result = update(&mut applied, reading == 0);
                has_failed = result.is_err();
                let warning = result.unwrap_or_else(|error| {
                    Some(format!(
                        "can't close the ports {TASK_PORTS} to strangers: {error}"
                    ))
                });
                if let Some(warning) = warning.as_ref().filter(|_| warning != last_warning) {
                    warn!("{warning}");
                }
                last_warning = warning;
            }
            thread::sleep(READ_INTERVAL);
        }
    });
}

/// Applies the rules if they differ from the `applied` ones, or if the table is gone. Returns a warning about the site's file.
fn update(applied: &mut String, checks_table: bool) -> Result<Option<String>> {
    // Until a server of this release has answered, nobody knows the machines.
    let Some(machines) = read(kept(MACHINES_FILE))? else {
        return Ok(None);
    };
    let (trusted, mistake) = parse_networks(&read(TRUSTED_FILE)?.unwrap_or_default());
    let forwarding = read("/proc/sys/net/ipv4/ip_forward")?;
    let rules = rules(
        machines.trim(),
        &trusted,
        forwarding.as_deref() == Some("1\n"),
    );
    let is_gone =
        || run(Command::new("nft").args(["list", "chain", "inet", TABLE, "input"])).is_err();
    if rules != *applied || (checks_table && is_gone()) {
        File::secret(kept(RULES_FILE), &rules).write()?;
        run(Command::new("nft").arg("-f").arg(kept(RULES_FILE)))?;
        info!("the ports {TASK_PORTS} answer only the cluster's machines, and {TRUSTED_FILE}");
        *applied = rules;
    }
    // A line with a mistake must not keep new machines out.
    Ok(mistake.map(|line| {
        format!("{TRUSTED_FILE}: ignoring {line:?}. Write one address or subnet on each line")
    }))
}

fn read(path: impl AsRef<std::path::Path>) -> io::Result<Option<String>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        bytes => Ok(Some(daemon::text_file::decode(&bytes?).into_owned())),
    }
}

/// Returns the networks in the site's file, and its first line that names none.
fn parse_networks(text: &str) -> (Vec<IpNet>, Option<String>) {
    let (mut networks, mut mistake) = (Vec::new(), None);
    let lines = text
        .split(['\r', '\n'])
        .filter_map(|line| line.split('#').next());
    for line in lines.map(str::trim).filter(|line| !line.is_empty()) {
        let address = || line.parse::<std::net::IpAddr>().map(IpNet::from);
        match line.parse::<IpNet>().or_else(|_| address()) {
            Ok(network) => networks.push(network.trunc()),
            Err(_) => mistake = mistake.or_else(|| Some(line.to_owned())),
        }
    }
    (networks, mistake)
}

/// Renders the table. Packets are dropped, so that a machine that has just joined gets through at its next attempt.
///
/// The mapped port of a container is forwarded. Its rule needs the tracking of connections, which a machine that forwards
/// nothing is spared.
fn rules(machines: &str, trusted: &[IpNet], is_forwarding: bool) -> String {
    let accept = |network: &IpNet| match network {
        IpNet::V4(_) => format!("    ip saddr {network} accept\n"),
        IpNet::V6(_) => format!("    ip6 saddr {network} accept\n"),
    };
    let trusted: String = trusted.iter().map(accept).collect();
    let mapped = if is_forwarding {
        format!(
            "meta l4proto {{ tcp, udp }} ct state new ct status dnat ct original proto-dst {TASK_PORTS} jump strangers"
        )
    } else {
        String::new()
    };
    format!(
        "table inet {TABLE}
delete table inet {TABLE}
table inet {TABLE} {{
  chain strangers {{
    iifname {{ \"lo\", \"mesosbr0\", \"docker0\" }} accept
    ip saddr {{ {machines} }} accept
{trusted}    drop
  }}
  chain input {{
    type filter hook input priority -1
    tcp dport {TASK_PORTS} tcp flags & (syn | ack) == syn jump strangers
    udp dport {TASK_PORTS} jump strangers
  }}
  chain forward {{
    type filter hook forward priority -1
    {mapped}
  }}
}}
"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_parsed_networks_get_into_the_rules() {
        let text =
            "# the office\n192.0.2.7/24 # all of it\n\n198.51.100.1\nfd00::/8\naccept; drop\n";
        let (networks, mistake) = parse_networks(text);
        assert_eq!(mistake.as_deref(), Some("accept; drop"));
        let rules = rules("10.0.0.1-10.0.0.3", &networks, false);
        let admitted = "10.0.0.3 } accept\n    ip saddr 192.0.2.0/24 accept\n    \
                        ip saddr 198.51.100.1/32 accept\n    ip6 saddr fd00::/8 accept\n    drop\n";
        assert!(rules.contains(admitted), "{rules}");
        assert!(!rules.contains("ct "), "{rules}");
    }
}
