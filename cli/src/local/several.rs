//! Several masters with a ZooKeeper server. Each has a process of its own, so that users can kill it.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use client::cluster::Cluster;
use client::detector::detector;
use daemon::flags::MasterLocator;
use runtime::{Node, World, tls};
use runtime_core::libprocess::Peer;

use crate::local::flags::Local;
use crate::local::process::{self, LatestPid};
use crate::local::{Problem, arguments, load, say, zookeeper};

/// Several running masters.
pub(crate) struct Several {
    /// The address of ZooKeeper, by which others find the leading master.
    pub(crate) locator: MasterLocator,
    /// The address of the first master.
    pub(crate) address: SocketAddr,
    /// The masters' addresses and processes.
    masters: Vec<(SocketAddr, LatestPid)>,
}

impl Several {
    /// Starts a ZooKeeper server and the masters.
    pub(crate) fn start(local: &Local, rest: &[String], log_dir: &Path) -> Result<Self, Problem> {
        let ip: IpAddr = local.ip.parse()?;
        let reachable = match ip.is_unspecified() {
            true => Ipv4Addr::LOCALHOST.into(),
            false => ip,
        };
        let address = process::free((ip, local.zookeeper_port).into()).map_err(|error| {
            format!("{error}. --zookeeper_port sets another port for ZooKeeper")
        })?;
        let folder = local.work_dir.join("zookeeper");
        let server = zookeeper::command(address, &folder, &log_dir.join("zookeeper.log"))?;
        let url = format!("zk://{reachable}:{}/mesos", address.port());
        let url_file = write_login(&url, &folder)?;

        let folder = local.work_dir.join("masters");
        let _ = fs::remove_dir_all(&folder);
        let mut commands = Vec::new();
        for number in 1..=local.masters {
            let port = match local.port {
                0 => 0,
                first => first.saturating_add(number - 1),
            };
            let address = process::free((ip, port).into())?;
            let set = vec![
                format!("--ip={ip}"),
                format!("--port={}", address.port()),
                format!("--zk=file://{}", url_file.display()),
                format!("--quorum={}", local.masters / 2 + 1),
                format!("--work_dir={}", folder.join(number.to_string()).display()),
                format!("--log_dir={}/master-{number}", log_dir.display()),
                format!("--quiet={}", !local.verbose),
            ];
            let address = SocketAddr::new(reachable, address.port());
            commands.push((address, command(rest, set)?));
        }

        let pid = process::keep_running("ZooKeeper".to_owned(), server)?;
        say(&format!("  zookeeper {url}  pid {}", pid.get()));
        let mut masters = Vec::new();
        for ((address, command), number) in commands.into_iter().zip(1..) {
            let pid = process::keep_running(format!("Master {number}"), command)?;
            say(&format!(
                "  master {number}  {}  pid {}",
                tls::url(address),
                pid.get()
            ));
            masters.push((address, pid));
        }
        let (address, _) = masters.first().ok_or("there are no masters")?;
        Ok(Self {
            locator: url.parse()?,
            address: *address,
            masters,
        })
    }

    /// Prints which master leads, whenever that changes. Never returns.
    pub(crate) async fn report_leaders(&self) -> ! {
        let node = Node::offline(World::Real);
        let detector = detector(&self.locator);
        let cluster = Cluster::new(&self.locator.to_string(), None);
        let mut leader = None;
        loop {
            leader = detector.detect(&node, leader.as_ref()).await;
            let Some(Peer::Resolved(pid)) = &leader else {
                continue;
            };
            let mut masters = self.masters.iter().zip(1..);
            let leading = masters.find(|((address, _), _)| *address == pid.address);
            if let Some(((_, pid), number)) = leading {
                // Waits until the master has read the registry.
                let _ = cluster.agents().await;
                say(&format!(
                    "Master {number} leads. To see another one take over: kill -9 {}",
                    pid.get()
                ));
            }
        }
    }
}

/// Writes ZooKeeper's URL with a new password to a private file. Every user of the machine reaches ZooKeeper, but only
/// the masters may then change who leads.
fn write_login(url: &str, folder: &Path) -> io::Result<PathBuf> {
    let password = Node::offline(World::Real).uuid().simple();
    let url = url.replacen("zk://", &format!("zk://master:{password}@"), 1);
    let file = folder.join("url");
    daemon::store::replace_file(&file, url.as_bytes())?;
    Ok(file)
}

/// Returns the command that starts a master. Fails if a flag is invalid.
fn command(rest: &[String], set: Vec<String>) -> Result<Command, Problem> {
    master::Options::read(&load(&master::PROGRAM, rest, set.clone())?, |_| None)?;
    let own = std::env::current_exe()?;
    // Packages have the daemons in `sbin`.
    let places = ["mesos-master", "../sbin/mesos-master"].map(|it| own.with_file_name(it));
    let Some(program) = places.iter().find(|program| program.exists()) else {
        return Err(format!("mesos-master is missing beside {}", own.display()).into());
    };
    let mut command = process::command(program);
    command.args(arguments(&master::PROGRAM, rest, set));
    // Variables for other daemons on this machine must not affect the cluster.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("MESOS_") || text.starts_with("LIBPROCESS_") {
            command.env_remove(name);
        }
    }
    Ok(command)
}
