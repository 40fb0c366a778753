//! A group's router on this machine: a network namespace with a link to each container, and a resolver.
//!
//! All its state is in its folder, so that the agents of one machine share it, and the next agent finds it:
//!
//! | file | content |
//! | --- | --- |
//! | `ns` | the namespace |
//! | `subnet` | written when the namespace is set up |
//! | `rules`, `tunnel` | the input of `nft` and `wg` that is in effect |
//! | `names`, `clients/ADDRESS` | the services, and each container on this machine. The resolver reads them |
//! | `resolver.pid`, `wireguard.pid` | the processes of the helper programs |

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};

use group_network::{List, Subnet};

use super::super::{conntrack, failed, invalid, namespace};
use super::lists::NetworkId;
use super::machine::Machine;
use super::member::Member;
use super::tools::{Helper, command, create_public, lock, replace, set_ipv4, short_hash, text_of};
use super::{rules, tunnel};
use crate::isolator::IsolatorError;

const CLIENTS: &str = "clients";
const DNS_PORT: u16 = 53;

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
pub(super) struct Router<'a> {
    pub(super) machine: &'a Machine,
    pub(super) id: &'a NetworkId,
    pub(super) folder: PathBuf,
    _lock: File,
}

impl<'a> Router<'a> {
    pub(super) async fn lock(
        machine: &'a Machine,
        id: &'a NetworkId,
    ) -> Result<Self, IsolatorError> {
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
    pub(super) async fn run(&self, words: &[&str], input: &str) -> Result<String, IsolatorError> {
        self.machine
            .tools
            .run_in(&self.folder, &self.folder, words, input)
            .await
    }

    fn exists(&self) -> bool {
        namespace::exists(&self.folder) && self.folder.join("subnet").exists()
    }

    fn resolver(&self) -> Helper {
        Helper(self.folder.join("resolver.pid"))
    }

    /// Returns the addresses of the containers on this machine.
    pub(super) fn clients(&self) -> BTreeSet<Ipv4Addr> {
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

    /// Links a container to the router, which is created for the first one. The link ends with either namespace.
    pub(super) async fn add(&self, member: &Member, list: &List) -> Result<(), IsolatorError> {
        if !self.exists() {
            self.create(list.subnet).await?;
        }
        write_client(&self.folder, member, "")?;
        self.apply(list).await?;
        // The path of `--work_dir` may have characters that `ip` reads as syntax.
        let path = namespace::path(&member.folder);
        let namespace = File::open(&path).map_err(failed("open", &path))?;
        let path = format!("/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd());
        let link = format!("mc{}", short_hash(member.container.as_str()));
        let commands = rules::link_commands(&link, member.address, path.as_ref());
        self.run(&["ip", "-batch", "-"], &commands).await.map(drop)
    }

    async fn create(&self, subnet: Subnet) -> Result<(), IsolatorError> {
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
    pub(super) async fn apply(&self, list: &List) -> Result<(), IsolatorError> {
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
        let (path, names) = (self.folder.join("names"), rules::names(list));
        if text_of(&path) != names {
            replace(&path, &names)?;
        }
        if self.resolver().runs() {
            Ok(())
        } else {
            self.start_resolver(list.subnet)
        }
    }

    /// Removes the flows of UDP that lead from a service's address to a container that is no longer its instance.
    fn forget_stale_flows(&self, list: &List) -> Result<(), IsolatorError> {
        let services = rules::instances(list);
        let is_stale = |flow: &conntrack::UdpFlow| {
            let is_translated = flow.destination != flow.receiver;
            let instances = services.get(&flow.destination);
            instances.map_or(is_translated, |it| !it.contains(&flow.receiver))
        };
        let forgotten = namespace::enter(&self.folder, || conntrack::forget_udp_if(is_stale));
        forgotten.map_err(system("drop the flows of UDP to former instances"))
    }

    /// Starts the resolver with sockets in the router. It stays in the machine's namespace, to reach the name servers.
    fn start_resolver(&self, subnet: Subnet) -> Result<(), IsolatorError> {
        let address = (rules::RESOLVER, DNS_PORT);
        let bind = || Ok((UdpSocket::bind(address)?, TcpListener::bind(address)?));
        let (udp, tcp) = match namespace::enter(&self.folder, bind) {
            // An agent has died before it could note the process.
            Err(error) if error.kind() == ErrorKind::AddrInUse => return Ok(()),
            sockets => sockets.map_err(system("open the sockets of the group's resolver"))?,
        };
        let own = std::env::current_exe().map_err(system("find the agent's program"))?;
        let mut resolver = command(own.with_file_name("mesos"));
        resolver
            .arg0("mesos-resolver")
            .arg(subnet.to_string())
            .current_dir(&self.folder);
        self.resolver().start(
            resolver
                .stdin(OwnedFd::from(udp))
                .stdout(OwnedFd::from(tcp)),
        )
    }

    /// Forgets a container, unless a later one has taken its address.
    pub(super) fn remove_client(&self, member: &Member) -> Result<(), IsolatorError> {
        let path = client_file(&self.folder, member);
        if text_of(&path).lines().next() != Some(&client_heading(member)) {
            return Ok(());
        }
        fs::remove_file(&path).map_err(failed("remove", &path))
    }

    pub(super) async fn remove_if_unused(self) -> Result<(), IsolatorError> {
        if self.exists() && !self.clients().is_empty() {
            return Ok(());
        }
        self.clear().await?;
        fs::remove_dir(&self.folder).map_err(failed("remove", &self.folder))
    }

    /// Removes all but the folder, which is the lock.
    async fn clear(&self) -> Result<(), IsolatorError> {
        tunnel::remove(self).await?;
        self.resolver().stop().await;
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
pub(super) fn write_client(
    folder: &Path,
    member: &Member,
    servers: &str,
) -> Result<(), IsolatorError> {
    let text = format!(
        "{}\nhostname {}\n{servers}",
        client_heading(member),
        member.hostname
    );
    replace(&client_file(folder, member), &text)
}

fn client_file(folder: &Path, member: &Member) -> PathBuf {
    folder.join(CLIENTS).join(member.address.to_string())
}

fn client_heading(member: &Member) -> String {
    format!("container {}", member.container)
}

fn system(action: &str) -> impl FnOnce(io::Error) -> IsolatorError {
    let action = action.to_owned();
    |reason| IsolatorError::System { action, reason }
}
