//! Admits only some users of this machine to a port. Loopback alone is no protection, since all users share it.

mod containers;
mod socket_owner;

use std::fs;
use std::io;
use std::iter;
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use procfs::process::{FDTarget, Process};
use runtime::{Client, ConnectionCheck};

use self::socket_owner::SocketOwner;
use crate::flags::{Flag, FlagError, Flags};

/// The flags of [`LocalUsers`].
pub const LOCAL_USERS: &[Flag] = &[
    Flag::text(
        "local_users",
        "Comma-separated IDs of the only users of this machine who may connect.\n\
         Clients on other machines are not affected.",
    ),
    Flag::bool(
        "local_users_in_containers",
        "With --local_users, also admit processes in containers with an image.\n\
         If false, those reach only the domain socket for executors. That needs root.",
    )
    .default("true"),
    Flag::integer(
        "local_users_parent",
        "With --local_users, also admit each process that descends from this process ID.",
    ),
];

const REFUSAL: &str =
    "This port is another user's. Start your own `mesos-local`, `mesos ui` or `mesos relay`.\n";

const CONTAINER_REFUSAL: &str = "This port is closed to containers, which would become root through it. \
                                 `mesos-local --local_users_in_containers` admits them.\n";

/// The users of this machine who may connect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalUsers {
    user_ids: Vec<u32>,
    /// The process whose descendants are admitted under any user, as a cluster's tasks must be.
    parent_pid: Option<i32>,
    /// Whether those users and processes may also connect from a container.
    admits_containers: bool,
}

impl LocalUsers {
    /// Admits one user.
    pub fn only(user_id: u32) -> Self {
        Self {
            user_ids: vec![user_id],
            parent_pid: None,
            admits_containers: true,
        }
    }

    /// Reads [`LOCAL_USERS`]. Returns `None` if all users may connect.
    pub(crate) fn read(flags: &Flags) -> Result<Option<Self>, FlagError> {
        let Some(list) = flags.get::<Option<String>>("local_users")? else {
            return Ok(None);
        };
        let user_ids: Result<Vec<u32>, _> = list.split(',').map(|id| id.trim().parse()).collect();
        let invalid = |_| FlagError::WrongType {
            name: "local_users",
            shown: list.clone(),
            expected: "a list of numeric user IDs, as `id -u` prints them",
        };
        Ok(Some(Self {
            user_ids: user_ids.map_err(invalid)?,
            parent_pid: flags
                .get::<Option<u32>>("local_users_parent")?
                .map(u32::cast_signed),
            admits_containers: flags.get("local_users_in_containers")?,
        }))
    }

    /// Checks that this system tells who owns a socket. Some sandboxes and very small kernels don't.
    ///
    /// # Errors
    ///
    /// If it doesn't, so that nobody would be admitted.
    pub fn check_support() -> io::Result<()> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let client = TcpStream::connect(listener.local_addr()?)?;
        let owner = SocketOwner::find(client.local_addr()?, client.peer_addr()?)?;
        owner.map(drop).ok_or(io::ErrorKind::Unsupported.into())
    }

    /// Returns the reason why a client is not admitted, if there is one.
    fn check(&self, client: Client) -> io::Result<Option<&'static str>> {
        let (peer, local) = match client {
            Client::Tcp { peer, local } => (peer, local),
            Client::Domain { user_id, pid } => {
                let is_admitted = self.user_ids.contains(&user_id)
                    || pid.is_some_and(|pid| self.is_descendant(pid));
                return Ok((!is_admitted).then_some(REFUSAL));
            }
        };
        let Some(owner) = SocketOwner::find(peer, local)? else {
            // The client is on another machine, or has closed its socket to hide its owner.
            let is_remote = peer.ip() != local.ip() && !local.ip().to_canonical().is_loopback();
            return Ok((!is_remote).then_some(REFUSAL));
        };
        let is_listed = self.user_ids.contains(&owner.user_id);
        if is_listed && self.admits_containers {
            return Ok(None);
        }
        // A client can hide its socket from this search, so only a process that is found gets it admitted.
        let holder = newest_processes()
            .filter(|process| is_listed || self.is_descendant(process.pid))
            .find(|process| holds(process, owner));
        Ok(match holder {
            None if !is_listed => Some(REFUSAL),
            Some(holder) if self.admits_containers || !containers::contain(holder.pid)? => None,
            _ => Some(CONTAINER_REFUSAL),
        })
    }

    fn is_descendant(&self, pid: i32) -> bool {
        let parent_of = |&pid: &i32| Some(Process::new(pid).ok()?.stat().ok()?.ppid);
        self.parent_pid.is_some_and(|parent| {
            iter::successors(parent_of(&pid), parent_of).any(|ancestor| ancestor == parent)
        })
    }
}

impl ConnectionCheck for LocalUsers {
    fn refusal(&self, client: Client) -> Option<String> {
        match self.check(client) {
            Ok(refusal) => refusal.map(str::to_owned),
            Err(error) => Some(format!("Can't tell who has connected: {error}\n")),
        }
    }
}

/// Lists the processes by descending ID, since most clients are commands that have just started.
fn newest_processes() -> impl Iterator<Item = Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut pids: Vec<i32> = entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect();
    pids.sort_unstable();
    pids.into_iter().rev().flat_map(Process::new)
}

/// Returns whether a process has a socket open.
fn holds(process: &Process, socket: SocketOwner) -> bool {
    let mut files = process.fd().into_iter().flatten().flatten();
    files.any(|file| matches!(file.target, FDTarget::Socket(inode) if inode == socket.inode))
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::os::fd::OwnedFd;
    use std::process::Command;

    use super::*;

    /// Returns a client, and the addresses that its server sees.
    fn connect() -> (TcpStream, TcpStream, SocketAddr, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (server, peer) = listener.accept().unwrap();
        (client, server, peer, listener.local_addr().unwrap())
    }

    fn own_id() -> u32 {
        rustix::process::geteuid().as_raw()
    }

    #[test]
    fn only_a_listed_user_is_admitted() {
        LocalUsers::check_support().unwrap();
        let (_client, _server, peer, local) = connect();
        assert_eq!(
            LocalUsers::only(own_id()).refusal(Client::Tcp { peer, local }),
            None
        );
        let refusal = LocalUsers::only(own_id() + 1).refusal(Client::Tcp { peer, local });
        assert_eq!(refusal.as_deref(), Some(REFUSAL));
    }

    #[test]
    fn a_closed_socket_is_not_taken_for_roots() {
        let (client, _server, peer, local) = connect();
        // The process of another test may briefly inherit the socket, so wait for its real end.
        drop(client);
        while SocketOwner::find(peer, local).unwrap().is_some() {
            std::thread::yield_now();
        }
        assert!(
            LocalUsers::only(0)
                .refusal(Client::Tcp { peer, local })
                .is_some()
        );
    }

    #[test]
    fn a_listener_on_the_clients_port_does_not_vouch_for_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let peer = listener.local_addr().unwrap();
        let local = "127.0.0.1:9".parse().unwrap();
        let refusal = LocalUsers::only(own_id()).refusal(Client::Tcp { peer, local });
        assert!(refusal.is_some());
    }

    #[test]
    fn a_client_on_another_machine_is_not_affected() {
        let peer = "192.0.2.7:40000".parse().unwrap();
        let local = "192.0.2.1:5050".parse().unwrap();
        assert_eq!(
            LocalUsers::only(0).refusal(Client::Tcp { peer, local }),
            None
        );
    }

    #[test]
    fn a_descendant_is_admitted_under_any_user() {
        let (client, _server, peer, local) = connect();
        let mut child = Command::new("sleep")
            .arg("600")
            .stdin(OwnedFd::from(client))
            .spawn()
            .unwrap();
        let below = |pid: u32| LocalUsers {
            parent_pid: Some(pid.cast_signed()),
            ..LocalUsers::only(own_id() + 1)
        };
        let as_descendant = below(std::process::id()).refusal(Client::Tcp { peer, local });
        let as_stranger = below(child.id()).refusal(Client::Tcp { peer, local });
        let on_domain_socket = |pid: u32| {
            below(std::process::id()).refusal(Client::Domain {
                user_id: own_id(),
                pid: Some(pid.cast_signed()),
            })
        };
        let domain_refusals = [child.id(), 1].map(on_domain_socket);
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(as_descendant, None);
        assert!(as_stranger.is_some());
        assert_eq!(domain_refusals, [None, Some(REFUSAL.to_owned())]);
    }

    #[test]
    fn a_process_of_the_host_is_admitted_where_containers_are_not() {
        let (_client, _server, peer, local) = connect();
        let users = LocalUsers {
            admits_containers: false,
            ..LocalUsers::only(own_id())
        };
        assert_eq!(users.refusal(Client::Tcp { peer, local }), None);
    }
}
