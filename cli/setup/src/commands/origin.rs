//! Tells a machine that has got another address from a copy of its disk.
//!
//! A copy has the original's key and volumes. If it took the original's place, the cluster would lock the original out,
//! and start its databases again from the copy's older data.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::install::agent_metric;
use crate::api::Servers;
use crate::config::{self, WORK_DIR};
use crate::files::File;
use crate::machine::Machine;
use crate::{Result, checks, store};

/// Version of [`Hardware`].
const VERSION: u32 = 1;
const HARDWARE_FILE: &str = "hardware.json";

/// The relation of this machine to the one whose files it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// It is that machine, perhaps with another address.
    Original,
    /// That machine runs elsewhere.
    Copy,
    /// It may be a copy of a machine that is off or cut off. Only the operator knows.
    Doubtful,
}

/// The network interface with which a machine has joined. A copy on the same network needs another MAC address.
#[derive(Serialize, Deserialize)]
struct Hardware {
    version: u32,
    mac_address: Option<[u8; 6]>,
}

/// Returns whether this machine has an address.
pub(super) fn has_address(address: Ipv4Addr) -> bool {
    checks::own_server(&[address]).is_ok()
}

/// Finds out whether this machine is the one that has joined as `machine`.
pub(super) async fn find(machine: &Machine) -> Result<Origin> {
    if has_address(machine.address) {
        return Ok(Origin::Original);
    }
    let servers = Servers::new(&machine.authority, &machine.servers)?;
    // Only the original takes a password that follows from this machine's secret.
    if agent_metric(machine, servers.node(), "slave/registered")
        .await
        .is_some()
    {
        return Ok(Origin::Copy);
    }
    // A machine that has joined with an earlier release has no record.
    let recorded = store::read::<Hardware>(&config::kept(HARDWARE_FILE), VERSION)?;
    let own = mac_addresses(None)?;
    let has_same_interface = recorded
        .and_then(|it| it.mac_address)
        .is_some_and(|it| own.contains(&it));
    Ok(if has_same_interface {
        Origin::Original
    } else {
        Origin::Doubtful
    })
}

/// Records the interface that has the machine's address.
pub(super) fn record_hardware(machine: &Machine) -> Result<()> {
    let hardware = Hardware {
        version: VERSION,
        mac_address: mac_addresses(Some(machine.address))?.pop(),
    };
    let text = serde_json::to_string(&hardware)?;
    File::secret(config::kept(HARDWARE_FILE), text).write()?;
    Ok(())
}

/// Returns the MAC addresses of all interfaces, or of those with this address. Tunnels and the loopback have none.
fn mac_addresses(with: Option<Ipv4Addr>) -> Result<Vec<[u8; 6]>> {
    let entries: Vec<_> = nix::ifaddrs::getifaddrs()?.collect();
    let has_address = |name: &str| {
        let own = entries.iter().filter(|it| it.interface_name == name);
        let mut addresses = own.filter_map(|it| Some(it.address?.as_sockaddr_in()?.ip()));
        with.is_none_or(|wanted| addresses.any(|it| it == wanted))
    };
    let wanted = entries.iter().filter(|it| has_address(&it.interface_name));
    let all = wanted.filter_map(|it| it.address?.as_link_addr()?.addr());
    Ok(all.filter(|it| *it != [0; 6]).collect())
}

/// Returns the file by which `mesos leave` marks the volumes of a copy, so that they don't join with it later.
pub(super) fn copy_marker() -> PathBuf {
    Path::new(WORK_DIR).join("copied")
}
