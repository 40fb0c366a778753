//! Reads and writes a server's registry and scheduler's state while their daemons need not run.
//!
//! With several servers, this one's ZooKeeper runs alone for a restore. The others take the data from it when they join.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use daemon::flags::ZkUrl;
use journal::{Contents, export, restore};
use master::registrar::Export as RegistryExport;
use runtime::tls::Tls;
use scheduler::server::store::Export as StateExport;
use tokio::process::Child;
use tokio::time::{sleep, timeout};

use crate::config::{self, SCHEDULER_DIR, WORK_DIR};
use crate::machine::Machine;
use crate::services::run;
use crate::{Result, checks, now, zookeeper};

/// Time within which a server of ZooKeeper must accept a session.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time for ZooKeeper to open its port.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum time for a killed one to end.
const END_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Writes the data on a server whose keys are in place, and whose daemons don't run.
pub(super) async fn write(
    machine: &Machine,
    registry: Option<RegistryExport>,
    state: Option<StateExport>,
) -> Result<()> {
    if machine.zookeeper.is_none() {
        if let Some(registry) = registry {
            restore::to_work_dir(Path::new(WORK_DIR), registry, true)?;
        }
        if let Some(state) = state {
            restore::to_work_dir(Path::new(SCHEDULER_DIR), state, true)?;
        }
        return Ok(());
    }
    let (data_dir, port) = (Path::new(zookeeper::DATA_DIR), zookeeper::CLIENT_PORT);
    let store = Store::new([(machine.address, port).into()])?;
    let lone = LoneZooKeeper::start(machine, data_dir, port).await?;
    let written = async {
        if let Some(registry) = registry {
            store.write(registry).await?;
        }
        if let Some(state) = state {
            store.write(state).await?;
        }
        Ok(())
    };
    let written = written.await;
    lone.stop().await;
    written
}

/// The daemons' nodes in ZooKeeper.
pub(super) struct Store(ZkUrl);

impl Store {
    /// Prepares sessions with this server's certificate.
    pub(super) fn new(servers: impl IntoIterator<Item = SocketAddr>) -> Result<Self> {
        // ZooKeeper's client uses the encryption of the process.
        if let Some(tls) = Tls::new(&config::daemon_variables().into_iter().collect())? {
            tls.use_by_default();
        }
        let servers: Vec<_> = servers.into_iter().map(|it| it.to_string()).collect();
        Ok(Self(format!("zk://{}/mesos", servers.join(",")).parse()?))
    }

    pub(super) async fn read<C: Contents>(&self) -> Result<C> {
        let client = ::zookeeper::open(&C::SUBJECT.url(&self.0), SESSION_TIMEOUT);
        let found = export::from_zookeeper::<C>(&*client, &self.0, now().as_secs()).await?;
        let found = found.filter(|it| !it.is_blank());
        Ok(found.ok_or_else(|| format!("it has no {}", C::SUBJECT.name))?)
    }

    async fn write<C: Contents>(&self, contents: C) -> Result<()> {
        let client = ::zookeeper::open(&C::SUBJECT.url(&self.0), SESSION_TIMEOUT);
        Ok(restore::to_zookeeper(&*client, &self.0, contents, true).await?)
    }
}

/// A ZooKeeper that runs without the other servers.
pub(super) struct LoneZooKeeper(Child);

impl LoneZooKeeper {
    /// Starts it, and waits until it listens.
    pub(super) async fn start(machine: &Machine, data_dir: &Path, port: u16) -> Result<Self> {
        let mut java = tokio::process::Command::from(zookeeper::alone(machine, data_dir, port)?);
        let mut server = java.kill_on_drop(true).spawn()?;
        let started = timeout(START_TIMEOUT, async {
            while !checks::accepts(machine.address, port).await {
                sleep(POLL_INTERVAL).await;
            }
        });
        let has_started = tokio::select! {
            started = started => started.is_ok(),
            _ = server.wait() => false,
        };
        if has_started {
            return Ok(Self(server));
        }
        let log = fs::read_to_string(data_dir.join("alone.log")).unwrap_or_default();
        let cause = log.lines().find(|it| it.contains("Exception"));
        let cause = cause.or(log.lines().last()).unwrap_or_default();
        Err(format!("ZooKeeper doesn't start: {cause}").into())
    }

    pub(super) async fn stop(mut self) {
        // It has synced all that it has confirmed. It may have ended already.
        let _ = self.0.kill().await;
    }

    /// Ends the one that an interrupted command has left. If it stays, the check of its ports reports that.
    pub(super) async fn stop_leftover() {
        let arguments = ["-KILL", "--euid", zookeeper::USER, "--full", "alone.cfg"];
        let ended = async {
            // It fails when there is no such process, or no such user.
            while run(Command::new("pkill").args(arguments)).is_ok() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let _ = timeout(END_TIMEOUT, ended).await;
    }
}
