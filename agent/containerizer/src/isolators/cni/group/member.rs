//! A container's own part of its group's network: its link, its rules and its files in `/etc`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use group_network::{List, Subnet};
use model::ids::ContainerId;
use serde::{Deserialize, Serialize};

use super::super::failed;
use super::lists::NetworkId;
use super::rules::{self, INTERFACE, Port};
use super::store;
use super::tools::{Tools, set_ipv4, text_of};
use crate::isolator::IsolatorError;

/// Folder in a container's folder. CNI plugins run at the same time, and have their temporary files outside of it.
const FOLDER: &str = "group";
const FILE: &str = "member.json";

/// Maximum size of `/etc/hosts` that is read. The container can write to it.
const MAX_HOSTS_BYTES: u64 = 1 << 20;

/// A container in a group's network.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(in super::super) struct Member {
    pub(super) container: ContainerId,
    pub(super) network: NetworkId,
    pub(in super::super) address: Ipv4Addr,
    pub(super) hostname: String,
    /// The ports that can be reached from outside the group. Only known while it joins.
    #[serde(skip)]
    pub(super) published: BTreeSet<Port>,
    /// The ports that only its own machine can reach. Only known while it joins.
    #[serde(skip)]
    pub(super) machine_ports: BTreeSet<Port>,
    /// The container's folder.
    #[serde(skip)]
    pub(super) folder: PathBuf,
}

impl Member {
    /// Reads the note in a container's folder.
    pub(super) fn read(folder: &Path) -> Result<Option<Self>, IsolatorError> {
        let member: Option<Self> = store::read(&folder.join(FOLDER).join(FILE))?;
        let folder = folder.to_owned();
        Ok(member.map(|it| Self { folder, ..it }))
    }

    /// Writes the note by which any agent takes the container out of the network.
    pub(super) fn store(&self) -> Result<(), IsolatorError> {
        let folder = self.folder.join(FOLDER);
        fs::create_dir_all(&folder).map_err(failed("create", &folder))?;
        store::write(&folder.join(FILE), self)
    }

    /// Closes the container to the outside, and sets up its end of the link to the router.
    pub(super) async fn connect(&self, tools: &Tools, subnet: Subnet) -> Result<(), IsolatorError> {
        let own = |name| format!("conf/{INTERFACE}/{name}");
        let settings = [
            (&*own("route_localnet"), 1),
            (&*own("arp_ignore"), 0),
            ("conf/all/arp_ignore", 0),
        ];
        set_ipv4(&self.folder, &settings)?;
        let files = self.folder.join(FOLDER);
        for (words, input) in [
            (
                ["nft", "-f", "-"],
                rules::container_rules(subnet, &self.published),
            ),
            (
                ["ip", "-batch", "-"],
                rules::container_commands(subnet, self.address),
            ),
        ] {
            tools.run_in(&self.folder, &files, &words, &input).await?;
        }
        Ok(())
    }

    /// Lets the machine reach the ports that are meant for it. `gateway` is its address on the container's bridge.
    pub(super) async fn admit_machine(
        &self,
        tools: &Tools,
        gateway: Option<IpAddr>,
    ) -> Result<(), IsolatorError> {
        if self.machine_ports.is_empty() {
            return Ok(());
        }
        let missing = "a loopback port needs a bridge whose gateway is this machine";
        let gateway = gateway.ok_or_else(|| IsolatorError::Invalid(missing.to_owned()))?;
        let rules = rules::machine_rules(gateway, &self.machine_ports);
        let (files, words) = (self.folder.join(FOLDER), ["nft", "-f", "-"]);
        tools.run_in(&self.folder, &files, &words, &rules).await?;
        Ok(())
    }

    /// Points the container's `resolv.conf` to the group's resolver. Returns the lines of its former servers.
    pub(super) fn use_resolver(&self) -> Result<String, IsolatorError> {
        let path = self.folder.join("resolv.conf");
        let (own, servers) = rules::with_resolver(&text_of(&path));
        fs::write(&path, own).map_err(failed("write", &path))?;
        Ok(servers)
    }

    /// Updates the container's `/etc/hosts`, if that exists yet. It is mounted, so it must stay the same file.
    pub(super) fn write_hosts(&self, list: &List) -> Result<(), IsolatorError> {
        let path = self.folder.join("hosts");
        let write = || {
            // The container's root owns the file. With a lease on it, it could block this call and all other groups.
            let file = File::options()
                .read(true)
                .write(true)
                .custom_flags(libc::O_NONBLOCK)
                .open(&path)?;
            let mut former = Vec::new();
            (&file).take(MAX_HOSTS_BYTES).read_to_end(&mut former)?;
            let text = rules::hosts(&String::from_utf8_lossy(&former), &self.hostname, list);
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
}
