//! The daemons of a machine, and their supervisor.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use client::settings::MASTER_PORT;

use crate::config::ENVIRONMENT;
use crate::defaults::Adopted;
use crate::machine::Machine;
use crate::{Result, defaults, protocol, zookeeper};

pub use crate::protocol::AGENT_PORT;

/// The scheduler's port in a new cluster.
pub const SCHEDULER_PORT: u16 = 5054;
/// The scheduler's port in a cluster without [`defaults::SCHEDULER_PORT`].
const FORMER_SCHEDULER_PORT: u16 = 8080;
/// Maximum time for a connection that only shows that a port is open.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// A daemon, in the order of their starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// Runs on every machine.
    Membership,
    /// Runs on each of several servers.
    ZooKeeper,
    /// Runs on each server.
    Master,
    /// Runs on each server.
    Scheduler,
    /// Runs on every machine but a server with `--no-agent`.
    Agent,
}

impl Service {
    /// Returns the daemons that a machine runs.
    pub fn of(machine: &Machine) -> Vec<Self> {
        let all = [
            (Self::Membership, true),
            (Self::ZooKeeper, machine.zookeeper.is_some()),
            (Self::Master, machine.is_server()),
            (Self::Scheduler, machine.is_server()),
            (Self::Agent, machine.runs_agent),
        ];
        all.into_iter()
            .filter_map(|(it, runs)| runs.then_some(it))
            .collect()
    }

    /// Returns the daemons that must restart when a default is adopted.
    pub(crate) fn readers_of(default: &str) -> &'static [Self] {
        let of_master = [
            defaults::PREEMPTION,
            defaults::PREEMPTION_GRACE,
            defaults::IDLE_OFFERS,
        ];
        if of_master.iter().any(|it| it.name == default) {
            &[Self::Master]
        } else {
            &[Self::Scheduler, Self::Agent]
        }
    }

    /// Returns the name of its unit.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Membership => "mesos-membership",
            Self::ZooKeeper => "mesos-zookeeper",
            Self::Master => "mesos-master",
            Self::Scheduler => "mesos-scheduler",
            Self::Agent => "mesos-agent",
        }
    }

    /// Returns the ports on which it listens, the one for its clients first.
    pub fn ports(self, machine: &Machine) -> Vec<u16> {
        match self {
            Self::Membership => Vec::from_iter(machine.is_server().then_some(protocol::PORT)),
            Self::ZooKeeper => [&[zookeeper::CLIENT_PORT][..], &zookeeper::QUORUM_PORTS].concat(),
            Self::Master => vec![MASTER_PORT],
            Self::Scheduler => vec![scheduler_port(&machine.defaults)],
            Self::Agent => vec![AGENT_PORT],
        }
    }

    /// Returns the shell command with which another supervisor runs it.
    pub fn command(self) -> String {
        let (name, folder) = (self.name(), zookeeper::FOLDER);
        match self {
            Self::Membership => format!("exec {} membership", program("mesos").display()),
            Self::ZooKeeper => format!(
                "umask 077 && . {folder}/environment && exec setpriv --reuid={name} --regid={name} --clear-groups \
                 java -cp \"$CLASSPATH\" $JAVA_OPTS {} {folder}/zoo.cfg",
                zookeeper::MAIN_CLASS
            ),
            _ => format!(
                ". {ENVIRONMENT} && exec {} --config_dir=/etc/{name}",
                program(name).display()
            ),
        }
    }
}

/// Returns the port of this server's scheduler: the one in its flag's file, which the operator may have changed.
pub fn scheduler_port(adopted: &Adopted) -> u16 {
    let configured = || {
        let file = daemon::text_file::read(Path::new("/etc/mesos-scheduler/port")).ok()?;
        file.lines().ok()?.first()?.text.parse().ok()
    };
    let has_moved = adopted.contains(defaults::SCHEDULER_PORT.name);
    configured().unwrap_or(if has_moved {
        SCHEDULER_PORT
    } else {
        FORMER_SCHEDULER_PORT
    })
}

/// Returns the path of one of our programs. Packages have the daemons in `sbin`.
pub fn program(name: &str) -> PathBuf {
    let own = std::env::current_exe().unwrap_or_default();
    let in_sbin = own.parent().map(|it| it.with_file_name("sbin").join(name));
    let mut places = [own.with_file_name(name)].into_iter().chain(in_sbin);
    places.find(|it| it.exists()).unwrap_or_else(|| name.into())
}

/// Returns whether systemd runs, and has the units of our package.
pub fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists() && systemctl("cat", &[Service::Membership]).is_ok()
}

/// Runs `systemctl` with an action such as `disable --now`.
pub fn systemctl(action: &str, services: &[Service]) -> Result<()> {
    let names = services.iter().map(|it| it.name());
    run(Command::new("systemctl")
        .args(action.split(' '))
        .args(names))
}

/// Runs a program to its end. The error has its output.
pub fn run(command: &mut Command) -> Result<()> {
    let words = [command.get_program()]
        .into_iter()
        .chain(command.get_args());
    let shown = Vec::from_iter(words.map(|it| it.display().to_string())).join(" ");
    let output = command
        .output()
        .map_err(|error| format!("Can't run `{shown}`: {error}"))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(format!(
            "`{shown}` failed: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        )
        .into()),
    }
}

/// Returns whether a port accepts connections.
pub async fn accepts(address: Ipv4Addr, port: u16) -> bool {
    let connecting = tokio::net::TcpStream::connect((address, port));
    matches!(
        tokio::time::timeout(CONNECT_TIMEOUT, connecting).await,
        Ok(Ok(_))
    )
}
