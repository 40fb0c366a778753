//! The name of a daemon that was given none, and whether its machine has moved from Apache Mesos.
//!
//! Whitelists, maintenance schedules and constraints have the names of machines, and a master refuses an agent that
//! returns with another name. So the first start on a work directory records which rules it follows.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::{Address, choice};

/// The file in the work directory. The number is the version of its format.
const RECORD: &str = ".identity-1.json";

/// Entries of a work directory that only Apache Mesos writes, and those that only our daemons do.
const OF_APACHE: [&str; 2] = ["meta/slaves", "replicated_log/CURRENT"];
const OWN: [&str; 4] = [
    choice::RECORD,
    "meta/agent.redb",
    "registry_copy",
    "replicated_log/registry.redb",
];

/// The reach of a daemon of release 1.15 or earlier. Without `--ip`, those releases took the default route.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum EarlierReach {
    /// No such daemon has used the work directory.
    Absent,
    /// This is the first start after the upgrade, so the settings still tell.
    #[default]
    Unrecorded,
    Loopback,
    Network,
}

/// The rules by which a daemon names itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Identity {
    /// Whether Apache Mesos has used the work directory before our daemons.
    pub(super) has_moved: bool,
    /// Whether release 1.14 or an earlier one has used the work directory. Its agent is registered by that release's name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_earlier_name: bool,
    #[serde(default)]
    pub(super) earlier_reach: EarlierReach,
    /// The first address with its name, for a start during an outage of DNS.
    first: Option<(IpAddr, String)>,
}

impl Identity {
    /// Returns the recorded identity, or else derives one from the files in the work directory.
    pub(super) fn of(work_dir: &Path) -> Self {
        let recorded = fs::read(work_dir.join(RECORD)).ok();
        if let Some(identity) = recorded.and_then(|bytes| serde_json::from_slice(&bytes).ok()) {
            return identity;
        }
        let has = |entry: &&str| work_dir.join(entry).exists();
        let is_apaches = OF_APACHE.iter().any(has);
        let is_first = !OWN.iter().any(has) && (is_apaches || !choice::has_state(work_dir));
        Self {
            has_moved: is_apaches && is_first,
            has_earlier_name: !is_first,
            earlier_reach: if OWN.iter().any(has) {
                EarlierReach::Unrecorded
            } else {
                EarlierReach::Absent
            },
            first: None,
        }
    }

    /// Records what the first start, or the first one after an upgrade, has decided.
    pub(super) fn record(mut self, address: &Address, work_dir: &Path) -> io::Result<()> {
        match self.earlier_reach {
            EarlierReach::Unrecorded if address.listen.ip().is_loopback() => {
                self.earlier_reach = EarlierReach::Loopback
            }
            EarlierReach::Unrecorded => self.earlier_reach = EarlierReach::Network,
            _ if self.first.is_some() => return Ok(()),
            _ => {}
        }
        let public = address.advertise.unwrap_or(address.listen).ip();
        self.first
            .get_or_insert_with(|| (public, address.hostname.clone()));
        choice::write(work_dir, RECORD, &serde_json::to_string(&self)?)
    }

    /// Returns the address of the first start, if the daemon had this name then.
    pub(super) fn first_address(&self, name: &str) -> Option<IpAddr> {
        let (ip, first_name) = self.first.as_ref()?;
        (first_name == name).then_some(*ip)
    }

    /// Returns the name to which an address resolves, as Apache Mesos does.
    pub(super) fn host_name(&self, ip: IpAddr) -> String {
        if self.has_earlier_name || (ip.is_loopback() && !self.has_moved) {
            return earlier_host_name(ip);
        }
        let first = self.first.clone().filter(|(first, _)| *first == ip);
        (dns_lookup::lookup_addr(&ip).ok())
            .or(first.map(|(_, name)| name))
            .unwrap_or_else(|| earlier_host_name(ip))
    }
}

/// Returns the address that Apache Mesos advertises: the first one of the system's host name.
pub(super) fn apaches_address() -> Option<IpAddr> {
    let mut addresses = addresses_of(&system_name());
    addresses.find(IpAddr::is_ipv4)
}

/// Returns the name that release 1.14 gives: `localhost` for loopback, else the system's host name if it resolves to
/// `ip`, else the address.
pub(super) fn earlier_host_name(ip: IpAddr) -> String {
    if ip.is_loopback() {
        return "localhost".to_owned();
    }
    let name = system_name();
    if addresses_of(&name).any(|address| address == ip) {
        name
    } else {
        ip.to_string()
    }
}

fn system_name() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

pub(super) fn addresses_of(name: &str) -> impl Iterator<Item = IpAddr> + use<> {
    let addresses = (name, 0).to_socket_addrs().into_iter().flatten();
    addresses.map(|address: SocketAddr| address.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder_with(entries: &[&str]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for entry in entries {
            fs::create_dir_all(folder.path().join(entry)).unwrap();
        }
        folder
    }

    #[test]
    fn only_the_first_start_decides_whether_a_machine_has_moved() {
        for (entries, expected) in [
            (&[][..], Some(false)),
            (&["meta/slaves"], Some(true)),
            (&["replicated_log/CURRENT"], Some(true)),
            (&["meta/agent.redb"], None),
            (&["meta/slaves", "meta/agent.redb"], None),
        ] {
            let folder = folder_with(entries);
            let has_moved = || {
                let identity = Identity::of(folder.path());
                (!identity.has_earlier_name).then_some(identity.has_moved)
            };
            assert_eq!(has_moved(), expected, "{entries:?}");
            let address = Address {
                listen: ([192, 0, 2, 1], 5051).into(),
                advertise: None,
                hostname: "a".to_owned(),
                require_peer_address_match: false,
                chosen: None,
            };
            Identity::of(folder.path())
                .record(&address, folder.path())
                .unwrap();
            fs::create_dir_all(folder.path().join("registry_copy")).unwrap();
            assert_eq!(has_moved(), expected, "{entries:?}");
        }
    }
}
