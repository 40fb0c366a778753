//! A group's router on this machine: a network namespace with a link to each container, and a resolver.
//!
//! All its state is in its folder, so that the agents of one machine share it, and the next agent finds it:
//!
//! | file | content |
//! | --- | --- |
//! | `ns` | the namespace |
//! | `subnet` | written when the namespace is set up |
//! | `rules`, `tunnel` | the input of `nft` and `wg` that is in effect |
//! | `names`, `tasks` | the services and their instances, for the resolver |
//! | `clients/ADDRESS`, `clients/ADDRESS.names` | each container on this machine, and the names that only it has |
//! | `resolver.pid`, `resolver.version`, `wireguard.pid` | the processes of the helper programs |

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};

use agent_network::{Member, NetworkId};
use extensions::networks::{List, Subnet};

use super::machine::Machine;
use super::tools::{create_public, lock, replace, set_ipv4, short_hash, text_of};
use super::{resolver, rules, tunnel};
use crate::Error;
use crate::{conntrack, failed, invalid, namespace};

const CLIENTS: &str = "clients";
const NAMES: &str = "names";

/// The router has one address for all its links, and its resolver has one of loopback.
const SETTINGS: [(&str, u8); 7] = [
    ("ip_forward", 1),
    ("conf/all/route_localnet", 1),
    ("conf/all/arp_announce", 2),
    ("conf/all/arp_ignore", 0),
    ("conf/default/arp_ignore", 0),
    ("conf/all/send_redirects", 0),
    ("conf/default/send_redirects", 0),
];

/// The exclusive access to a router, which may not exist yet.
#[derive(Debug)]
pub(crate) struct Router<'a> {
    pub(crate) machine: &'a Machine,
    pub(crate) id: &'a NetworkId,
    pub(crate) folder: PathBuf,
    _lock: File,
}

impl<'a> Router<'a> {
    pub(crate) async fn lock(machine: &'a Machine, id: &'a NetworkId) -> Result<Self, Error> {
        machine.create_folder()?;
        let folder = machine.router_folder(id);
        let _lock = lock(&folder).await?;
        Ok(Self {
            machine,
            id,
            folder,
            _lock,
        })
    }

    /// Runs a program in the router's namespace, and returns its output.
    pub(crate) async fn run(&self, words: &[&str], input: &str) -> Result<String, Error> {
        self.machine.tools.run_in(&self.folder, words, input).await
    }

    fn exists(&self) -> bool {
        namespace::exists(&self.folder) && self.folder.join("subnet").exists()
    }

    /// Returns the addresses of the containers on this machine.
    pub(crate) fn clients(&self) -> BTreeSet<Ipv4Addr> {
        let files = self
            .folder
            .join(CLIENTS)
            .read_dir()
            .into_iter()
            .flatten()
            .flatten();
        files
            .filter_map(|it| it.file_name().to_str()?.parse().ok())
            .collect()
    }

    /// Links the container with the folder `owner` to the router, which is created for the first one. The link ends with
    /// either namespace.
    pub(crate) async fn add(
        &self,
        member: &Member,
        owner: &Path,
        list: &List,
    ) -> Result<(), Error> {
        let (position, address) = self.link_of(member)?;
        if !self.exists() {
            self.create(list.subnet).await?;
        }
        write_client(&self.folder, member, address, "")?;
        self.apply(list).await?;
        // The path of `--work_dir` may have characters that `ip` reads as syntax.
        let path = namespace::path(owner);
        let namespace = File::open(&path).map_err(failed("open", &path))?;
        let path = format!("/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd());
        let link = format!("mc{}", short_hash(member.container.as_str()));
        let commands = rules::link_commands(&link, position, address, path.as_ref());
        self.run(&["ip", "-batch", "-"], &commands).await.map(drop)
    }

    /// Returns the position of this network among a member's, and the member's address in it.
    fn link_of(&self, member: &Member) -> Result<(usize, Ipv4Addr), Error> {
        let mut links = member.links().enumerate();
        let found = links
            .find_map(|(position, (id, address))| (id == self.id).then_some((position, address)));
        found.ok_or_else(|| invalid("the container is no member of this network"))
    }

    async fn create(&self, subnet: Subnet) -> Result<(), Error> {
        // An agent may have died halfway.
        self.clear().await?;
        let clients = self.folder.join(CLIENTS);
        create_public(&clients).map_err(failed("create", &clients))?;
        namespace::create(&self.folder)?;
        set_ipv4(&self.folder, &SETTINGS)?;
        self.run(&["ip", "-batch", "-"], &rules::router_commands(subnet))
            .await?;
        replace(&self.folder.join("subnet"), &subnet.to_string())
    }

    /// Puts the services and members of a list into effect. Runs no program if nothing has changed.
    pub(crate) async fn apply(&self, list: &List) -> Result<(), Error> {
        if !self.exists() {
            let folder = self.folder.display();
            return Err(invalid(format!(
                "the router '{folder}' is gone; restart the group's tasks on this machine"
            )));
        }
        let subnet = text_of(&self.folder.join("subnet"));
        if subnet != list.subnet.to_string() {
            return Err(invalid(format!(
                "the group's containers on this machine still use the subnet {subnet}; stop them all to change it"
            )));
        }
        let (path, rules) = (
            self.folder.join("rules"),
            rules::router_rules(list, &self.clients()),
        );
        if text_of(&path) != rules {
            // If the agent dies now, neither text is known to be in effect.
            replace(&path, "")?;
            self.run(&["nft", "-f", "-"], &rules).await?;
            self.forget_stale_flows(list)?;
            replace(&path, &rules)?;
        }
        for (file, text) in [("names", rules::names(list)), ("tasks", rules::tasks(list))] {
            let path = self.folder.join(file);
            if text_of(&path) != text {
                replace(&path, &text)?;
            }
        }
        resolver::keep_running(self, list.subnet).await
    }

    /// Removes the flows of UDP that lead from a service's address to a container that is no longer its instance.
    fn forget_stale_flows(&self, list: &List) -> Result<(), Error> {
        let services = rules::instances(list);
        let is_stale = |flow: &conntrack::UdpFlow| {
            let is_translated = flow.destination != flow.receiver;
            let instances = services.get(&flow.destination);
            instances.map_or(is_translated, |it| !it.contains(&flow.receiver))
        };
        let forgotten = namespace::enter(&self.folder, || conntrack::forget_udp_if(is_stale));
        forgotten.map_err(system("drop the flows of UDP to former instances"))
    }

    /// Forgets a container, unless a later one has taken its address.
    pub(crate) fn remove_client(&self, member: &Member) -> Result<(), Error> {
        let path = client_file(&self.folder, self.link_of(member)?.1);
        if text_of(&path).lines().next() != Some(&client_heading(member)) {
            return Ok(());
        }
        // Only a member of its own network has this file.
        let _ = fs::remove_file(path.with_added_extension(NAMES));
        fs::remove_file(&path).map_err(failed("remove", &path))
    }

    pub(crate) async fn remove_if_unused(self) -> Result<(), Error> {
        if self.exists() && !self.clients().is_empty() {
            return Ok(());
        }
        self.clear().await?;
        fs::remove_dir(&self.folder).map_err(failed("remove", &self.folder))
    }

    /// Removes all but the folder, which is the lock.
    async fn clear(&self) -> Result<(), Error> {
        tunnel::remove(self).await?;
        resolver::stop(self).await;
        namespace::remove(&self.folder)?;
        let remove = |entry: io::Result<fs::DirEntry>| {
            let path = entry?.path();
            if path.is_dir() {
                fs::remove_dir_all(path)
            } else {
                fs::remove_file(path)
            }
        };
        let removed = self
            .folder
            .read_dir()
            .and_then(|mut it| it.try_for_each(remove));
        removed.map_err(failed("empty", &self.folder))
    }
}

/// Notes a container in the folder of its router. `servers` has the lines of `resolv.conf` for names outside the group.
pub(crate) fn write_client(
    folder: &Path,
    member: &Member,
    address: Ipv4Addr,
    servers: &str,
) -> Result<(), Error> {
    let text = format!(
        "{}\nhostname {}\n{servers}",
        client_heading(member),
        member.hostname
    );
    replace(&client_file(folder, address), &text)
}

/// Writes the answers that the resolver in a member's own router has for that member alone.
pub(crate) fn write_answers(
    folder: &Path,
    member: &Member,
    answers: &[(Ipv4Addr, String)],
) -> Result<(), Error> {
    let path = client_file(folder, member.address).with_added_extension(NAMES);
    let text: String = answers
        .iter()
        .map(|(address, name)| format!("{address} {name}\n"))
        .collect();
    if text_of(&path) == text {
        return Ok(());
    }
    replace(&path, &text)
}

fn client_file(folder: &Path, address: Ipv4Addr) -> PathBuf {
    folder.join(CLIENTS).join(address.to_string())
}

fn client_heading(member: &Member) -> String {
    format!("container {}", member.container)
}

pub(crate) fn system(action: &str) -> impl FnOnce(io::Error) -> Error {
    let action = action.to_owned();
    |reason| Error::System { action, reason }
}
