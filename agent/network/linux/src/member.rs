//! A container's own part of its networks: its interfaces, its rules and its files in `/etc`.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use agent_network::Member;
use extensions::networks::Subnet;
use serde::{Deserialize, Serialize};

use super::interfaces::{self, BRIDGE, Bridge, OpenPorts};
use super::tools::{Tools, set_ipv4, text_of};
use super::{rules, store};
use crate::Error;
use crate::{failed, invalid, namespace};

/// The file with the [`Note`], in a container's folder.
const FILE: &str = "group/member.json";

/// Maximum size of `/etc/hosts` that is read. The container can write to it.
const MAX_HOSTS_BYTES: u64 = 1 << 20;

/// Linux takes an interface's value or that of `all`, whichever is greater. A new namespace has those of the machine.
const SETTINGS: [(&str, u8); 5] = [
    ("conf/all/arp_ignore", 0),
    ("conf/all/arp_announce", 0),
    ("conf/group0/arp_ignore", 0),
    ("conf/group0/arp_announce", 0),
    ("conf/group0/route_localnet", 1),
];

/// The bridge's address is on no interface, and ARP must still use it.
const BRIDGE_SETTINGS: [(&str, u8); 2] =
    [("conf/eth0/arp_ignore", 0), ("conf/eth0/arp_announce", 0)];

/// A container that its lists have admitted.
#[derive(Debug, Clone)]
pub struct Joiner {
    pub(crate) member: Member,
    /// The subnet of its own network.
    pub(crate) subnet: Subnet,
    pub(crate) ports: OpenPorts,
    pub(crate) folder: PathBuf,
}

/// The result of a container's first CNI network.
#[derive(Debug, Clone, Copy)]
pub struct FirstNetwork<'a> {
    /// The container's addresses there.
    pub addresses: &'a [IpAddr],
    /// The gateway of the first address. On a bridge, that is the machine's own address.
    pub gateway: Option<IpAddr>,
    /// Whether the network is the default route for IPv4.
    pub is_way_out: bool,
}

/// The note by which any agent takes a container out of its networks.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Note {
    #[serde(flatten)]
    pub(crate) member: Member,
    /// Its address on the bridge, if that was taken off the interface.
    #[serde(default)]
    bridge_address: Option<Ipv4Addr>,
}

impl Joiner {
    /// Iterates over its addresses as it sees them, for each of its networks.
    pub fn addresses(&self) -> impl Iterator<Item = Ipv4Addr> {
        let further = self.member.further.iter().map(|link| link.seen_address());
        [self.member.address].into_iter().chain(further)
    }

    pub(crate) fn write_note(&self, bridge_address: Option<Ipv4Addr>) -> Result<(), Error> {
        let (path, member) = (self.folder.join(FILE), self.member.clone());
        (path.parent().map_or(Ok(()), fs::create_dir_all)).map_err(failed("create", &path))?;
        store::write(
            &path,
            &Note {
                member,
                bridge_address,
            },
        )
    }

    /// Closes the container to the outside, and sets up its interfaces. `first` is the result of its first CNI network.
    pub(crate) async fn connect(
        &self,
        tools: &Tools,
        first: Option<FirstNetwork<'_>>,
    ) -> Result<(), Error> {
        let gateway = first.and_then(|it| it.gateway);
        if gateway.is_none() && !self.ports.to_machine.is_empty() {
            return Err(invalid(
                "a loopback port needs a bridge whose gateway is this machine",
            ));
        }
        let bridge = first.and_then(bridge_of);
        set_ipv4(&self.folder, &SETTINGS)?;
        if let Some(bridge) = bridge {
            self.write_note(Some(bridge.address))?;
            set_ipv4(&self.folder, &BRIDGE_SETTINGS)?;
        }
        let rules = interfaces::filter_rules(&self.member, self.subnet, &self.ports, gateway)
            + &interfaces::translation_rules(&self.member, bridge);
        tools
            .run_in(&self.folder, &["nft", "-f", "-"], &rules)
            .await?;
        let commands = interfaces::commands(&self.member, self.subnet, bridge);
        let words = ["ip", "-4", "-batch", "-"];
        tools
            .run_in(&self.folder, &words, &commands)
            .await
            .map(drop)
    }

    /// Points the container's `resolv.conf` to the group's resolver. Returns the lines of the servers for other names.
    pub(crate) fn use_resolver(&self) -> Result<String, Error> {
        let path = self.folder.join("resolv.conf");
        let (own, servers) = rules::with_resolver(&text_of(&path));
        fs::write(&path, own).map_err(failed("write", &path))?;
        // The resolver would carry its queries to the outside.
        Ok(if self.ports.is_internal {
            String::new()
        } else {
            servers
        })
    }
}

/// Returns a network as a bridge, if it is the way out and has one address of IPv4.
fn bridge_of(result: FirstNetwork<'_>) -> Option<Bridge> {
    let addresses: Vec<_> = result.addresses.iter().filter(|it| it.is_ipv4()).collect();
    match (&addresses[..], result.gateway?) {
        ([IpAddr::V4(address)], IpAddr::V4(gateway)) if result.is_way_out => Some(Bridge {
            address: *address,
            gateway,
        }),
        _ => None,
    }
}

impl Note {
    pub(crate) fn read(folder: &Path) -> Result<Option<Self>, Error> {
        store::read(&folder.join(FILE))
    }

    /// Gives the bridge's interface its address back. The plugin reads it there, to find the rules that it must remove.
    pub(crate) async fn restore_bridge(&self, tools: &Tools, folder: &Path) {
        if let Some(address) = self.bridge_address.filter(|_| namespace::exists(folder)) {
            let commands =
                format!("address flush dev {BRIDGE}\naddress add {address}/32 dev {BRIDGE}\n");
            // An earlier attempt to leave may have removed the interface.
            let _ = tools
                .run_in(folder, &["ip", "-4", "-batch", "-"], &commands)
                .await;
        }
    }
}

/// Updates a container's `/etc/hosts`, if that exists yet. It is mounted, so it must stay the same file.
pub(crate) fn write_hosts(folder: &Path, names: &[(Ipv4Addr, String)]) -> Result<(), Error> {
    let path = folder.join("hosts");
    let write = || {
        // The container's root owns the file. With a lease on it, it could block this call and all other groups.
        let file = File::options()
            .read(true)
            .write(true)
            .custom_flags(libc::O_NONBLOCK)
            .open(&path)?;
        let mut former = Vec::new();
        (&file).take(MAX_HOSTS_BYTES).read_to_end(&mut former)?;
        let text = rules::hosts(&String::from_utf8_lossy(&former), names);
        if text.as_bytes() != former {
            file.write_all_at(text.as_bytes(), 0)?;
            file.set_len(text.len() as u64)?;
        }
        io::Result::Ok(())
    };
    match write() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        written => written.map_err(failed("write", &path)),
    }
}
