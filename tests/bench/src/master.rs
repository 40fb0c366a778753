//! Starts the masters to measure, and agents of this project.

use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::Result;
use crate::closed::Closed;
use crate::http::{Connection, PEER_TIMEOUT, Peer};
use crate::process::Process;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Maximum time for a daemon to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum time for a starting master to respond. Apache Mesos never answers a request that arrives too early.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

const OUR_MASTER: &str = "our master";
const REFERENCE_ATTEMPTS: usize = 3;

/// One of the masters to compare.
#[derive(Debug, Clone, Copy)]
pub struct Side<'a> {
    /// Folder for the files of daemons.
    pub folder: &'a Path,
    /// Shell command that starts the other master, or `None` for ours.
    pub reference: Option<&'a str>,
    /// Size of `cluster.busy`.
    pub scale: Scale,
    /// Set if our daemons form a closed cluster.
    pub closed: Option<&'a Arc<Closed>>,
    /// A program with its arguments that starts our master. Mostly empty.
    pub wrapper: &'a [String],
    /// The Debian package for `heal`.
    pub package: Option<&'a Path>,
}

/// The size and duration of `cluster.busy`.
#[derive(Debug, Clone, Copy)]
pub struct Scale {
    pub agents: usize,
    /// Time under load, without the failover.
    pub time: Duration,
}

/// A running master without agents. Dropping it stops the master.
pub struct Master {
    pub address: SocketAddr,
    closed: Option<Arc<Closed>>,
    daemon: Daemon,
}

impl Master {
    /// Starts a master and waits until it leads. The reference gets further attempts, since a failed start of it says
    /// nothing about what is measured.
    pub fn start(side: Side<'_>) -> Result<Self> {
        for _ in 1..side.reference.map_or(1, |_| REFERENCE_ATTEMPTS) {
            match Self::start_once(side) {
                Ok(master) => return Ok(master),
                Err(error) => eprintln!("bench: {error}; trying again"),
            }
        }
        Self::start_once(side)
    }

    fn start_once(side: Side<'_>) -> Result<Self> {
        let address = free_address()?;
        let (name, mut command) = match side.reference {
            Some(text) => {
                let mut command = Command::new("sh");
                command.args(["-c", text]);
                ("the reference master", command)
            }
            None => (
                OUR_MASTER,
                under(
                    side.wrapper,
                    program("mesos-master", address.port())?,
                    side.folder,
                )?,
            ),
        };
        if let Some(closed) = side.closed {
            closed.close_master(&mut command);
        }
        let mut master = Self {
            address,
            closed: side.closed.cloned(),
            daemon: Daemon::start(name, command, side.folder, address.port())?,
        };
        master.wait_until_leading()?;
        Ok(master)
    }

    /// Starts one of several masters of this project, without waiting for anything.
    pub fn candidate(folder: &Path, zookeeper: &str, flags: &[&str]) -> Result<Self> {
        let address = free_address()?;
        let mut command = program("mesos-master", address.port())?;
        command.arg(format!("--zk={zookeeper}")).args(flags);
        Ok(Self {
            address,
            closed: None,
            daemon: Daemon::start(OUR_MASTER, command, folder, address.port())?,
        })
    }

    /// Returns the master as its clients need it.
    pub fn peer(&self) -> Peer {
        Peer {
            address: self.address,
            closed: self.closed.clone(),
        }
    }

    /// Waits until the master leads.
    pub fn wait_until_leading(&mut self) -> Result<()> {
        let peer = self.peer();
        let started = Instant::now();
        let leads = || -> Result<()> {
            // Before its election, Apache Mesos shows its state but ignores agents.
            if metric(peer.clone(), "master/elected", FIRST_RESPONSE_TIMEOUT)? != Some(1.0) {
                return Err("it is not elected".into());
            }
            Ok(Connection::open(peer.clone(), PEER_TIMEOUT)?
                .get("/master/state", &mut Vec::new())?)
        };
        while let Err(error) = leads() {
            self.daemon.check()?;
            if started.elapsed() > PEER_TIMEOUT {
                let (name, last) = (self.daemon.name, self.daemon.last_line());
                return Err(format!("{name} doesn't lead: {error}. It said: {last}").into());
            }
            sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Kills the master with SIGKILL.
    pub fn kill(mut self) -> Result<()> {
        self.daemon.kill()
    }

    /// Returns the master's process.
    pub fn process(&self) -> Result<Process> {
        Process::listening_at(self.address.port())
    }

    /// Starts an agent for this master, and waits until it is active.
    pub fn start_agent(&self, folder: &Path, flags: &[&str]) -> Result<Daemon> {
        self.start_agent_under(&[], folder, flags)
    }

    /// Does the same through a program that starts the agent.
    pub fn start_agent_under(
        &self,
        wrapper: &[String],
        folder: &Path,
        flags: &[&str],
    ) -> Result<Daemon> {
        let agent = agent(wrapper, folder, &self.address.to_string(), flags)?;
        self.wait_for("master/slaves_active", 1)?;
        Ok(agent)
    }

    /// Waits until a metric has the given value. Fails if it stands still at another.
    pub fn wait_for(&self, name: &str, wanted: usize) -> Result<()> {
        let (mut last, mut changed) = (None, Instant::now());
        loop {
            let found = metric(self.peer(), name, PEER_TIMEOUT)?;
            if found == Some(wanted as f64) {
                return Ok(());
            }
            if found != last {
                (last, changed) = (found, Instant::now());
            }
            if changed.elapsed() > PEER_TIMEOUT {
                return Err(format!("{name} is {found:?} and not {wanted}").into());
            }
            sleep(POLL_INTERVAL);
        }
    }
}

pub fn metric(master: Peer, name: &str, timeout: Duration) -> Result<Option<f64>> {
    let mut body = Vec::new();
    Connection::open(master, timeout)?.get("/metrics/snapshot", &mut body)?;
    let all: serde_json::Value = serde_json::from_slice(&body)?;
    Ok(all.get(name).and_then(serde_json::Value::as_f64))
}

/// Starts one of several masters of this project. Returns its address without waiting for anything.
pub fn start_candidate(folder: &Path, zookeeper: &str) -> Result<(SocketAddr, Daemon)> {
    let Master {
        address, daemon, ..
    } = Master::candidate(folder, zookeeper, &[])?;
    Ok((address, daemon))
}

/// Starts an agent that finds its master in ZooKeeper, without waiting for anything.
pub fn start_agent(folder: &Path, zookeeper: &str) -> Result<Daemon> {
    agent(&[], folder, zookeeper, &[])
}

/// Starts an agent of this project with 64 CPUs.
fn agent(wrapper: &[String], folder: &Path, master: &str, flags: &[&str]) -> Result<Daemon> {
    let port = free_address()?.port();
    let mut command = under(wrapper, program("mesos-agent", port)?, folder)?;
    command
        .args(flags)
        .arg(format!("--master={master}"))
        .arg("--resources=cpus:64;mem:65536;disk:65536");
    let mut agent = Daemon::start("the agent", command, folder, port)?;
    agent.leaves_tasks = true;
    Ok(agent)
}

/// Starts `mesos-scheduler`, and returns its address.
pub fn start_scheduler(folder: &Path, master: SocketAddr) -> Result<(SocketAddr, Daemon)> {
    let address = free_address()?;
    let mut command = program("mesos-scheduler", address.port())?;
    command.arg(format!("--master={master}"));
    let daemon = Daemon::start("the scheduler", command, folder, address.port())?;
    Ok((address, daemon))
}

/// Returns an address whose port is free until somebody uses it.
pub fn free_address() -> Result<SocketAddr> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?)
}

/// Waits until an address accepts connections.
pub fn wait_for_listener(address: SocketAddr) -> Result<()> {
    let started = Instant::now();
    while TcpStream::connect(address).is_err() {
        if started.elapsed() > PEER_TIMEOUT {
            return Err(format!("nothing listens at {address}").into());
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Returns the command for a daemon of this project, which must be in the same folder as this
/// program.
pub fn program(name: &str, port: u16) -> Result<Command> {
    let path = std::env::current_exe()?.with_file_name(name);
    if !path.exists() {
        return Err(format!("{} is missing: build it first", path.display()).into());
    }
    let mut command = Command::new(path);
    command
        .args(["--ip=127.0.0.1", "--work_dir=."])
        .arg(format!("--port={port}"));
    Ok(command)
}

/// Puts a program with its arguments before a command.
///
/// `mesos` selects a daemon by its first argument, which a wrapper doesn't pass on. So the daemon gets a link, as in a package.
pub fn under(wrapper: &[String], command: Command, folder: &Path) -> Result<Command> {
    let Some((program, arguments)) = wrapper.split_first() else {
        return Ok(command);
    };
    let mut inner = PathBuf::from(command.get_program());
    if let Some(name) = inner
        .file_name()
        .filter(|name| name.as_encoded_bytes().starts_with(b"mesos-"))
    {
        let link = tempfile::tempdir_in(folder)?.keep().join(name);
        symlink(inner.with_file_name("mesos"), &link)?;
        inner = link;
    }
    let mut wrapped = Command::new(program);
    wrapped.args(arguments).arg(inner).args(command.get_args());
    Ok(wrapped)
}

/// A running process. Dropping it stops the process.
pub struct Daemon {
    name: &'static str,
    command: Command,
    child: Child,
    /// Whether it is an agent, whose tasks go on when it stops.
    leaves_tasks: bool,
    output: PathBuf,
}

impl Daemon {
    /// Starts a process in a new folder below `folder`, with `port` in `$PORT`. Errors call it `name`.
    pub fn start(
        name: &'static str,
        mut command: Command,
        folder: &Path,
        port: u16,
    ) -> Result<Self> {
        // Keep the folder until the benchmark ends. After removing many files, ext4 without a
        // journal takes much longer to create new ones for some minutes.
        let folder = tempfile::tempdir_in(folder)?.keep();
        let output = folder.join("output");
        let file = File::create(&output)?;
        command
            .current_dir(&folder)
            .env("TMPDIR", &folder)
            .env("PORT", port.to_string())
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file);
        Ok(Self {
            name,
            child: command.spawn()?,
            command,
            leaves_tasks: false,
            output,
        })
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Starts an ended process again, in the same folder.
    pub fn restart(&mut self) -> Result<()> {
        self.child = self.command.spawn()?;
        Ok(())
    }

    /// Returns the process.
    pub fn process(&self) -> Process {
        Process::with_id(self.child.id())
    }

    /// Sends a signal to the daemon.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Fails if the daemon has ended.
    fn check(&mut self) -> Result<()> {
        let Some(status) = self.child.try_wait()? else {
            return Ok(());
        };
        Err(format!("{} has ended ({status}): {}", self.name, self.last_line()).into())
    }

    fn last_line(&self) -> String {
        let output = fs::read_to_string(&self.output).unwrap_or_default();
        output.lines().last().unwrap_or_default().to_owned()
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // Send SIGTERM first, so that a script can stop its children.
        let _ = self.signal(Signal::TERM);
        let started = Instant::now();
        while started.elapsed() < STOP_TIMEOUT && matches!(self.child.try_wait(), Ok(None)) {
            sleep(POLL_INTERVAL);
        }
        let _ = self.kill();
        if self.leaves_tasks {
            let _ = self.command.arg("--recover=cleanup").status();
        }
    }
}
