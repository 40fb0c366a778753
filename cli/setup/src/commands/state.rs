//! Puts an existing registry and scheduler's state into place, before any daemon can start without them.
//!
//! With several servers, this one's ZooKeeper runs alone for that. The others take the data from it when they join.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use tokio::process::Child;
use tokio::time::{sleep, timeout};

use crate::config::{self, SCHEDULER_DIR, WORK_DIR};
use crate::machine::Machine;
use crate::services::{program, run};
use crate::{Result, checks, zookeeper};

/// Maximum time for ZooKeeper to open its port.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum time for a killed one to end.
const END_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Exports or work directories to take the data from.
pub(super) struct Sources {
    pub(super) registry: Option<PathBuf>,
    pub(super) state: Option<PathBuf>,
}

/// Restores the data on a server whose keys are written, and whose daemons don't run.
pub(super) async fn restore(machine: &Machine, sources: Sources) -> Result<()> {
    let server = match machine.zookeeper {
        Some(_) => Some(start_zookeeper(machine).await?),
        None => None,
    };
    let restore = |subject: &str, source: PathBuf, work_dir: &str, more: Option<OsString>| {
        let destination = match server {
            Some(_) => format!("--zk={}", zookeeper::url(&[machine.address])),
            None => format!("--work_dir={work_dir}"),
        };
        let mut mesos = Command::new(program("mesos"));
        mesos
            .args([subject, "restore", "--force", &destination])
            .arg(source)
            .args(more);
        // It warns of uploads that the backup lacks.
        mesos.stderr(Stdio::inherit());
        // With a list of masters, it would wait for one to lead.
        run(mesos
            .arg(format!("--master={}", machine.address))
            .envs(config::daemon_variables()))
    };
    let mut key = OsString::from("--secrets_key=");
    key.push(config::kept("secrets_key"));
    let result = (sources
        .registry
        .map_or(Ok(()), |it| restore("registry", it, WORK_DIR, None)))
    .and_then(|()| {
        sources
            .state
            .map_or(Ok(()), |it| restore("state", it, SCHEDULER_DIR, Some(key)))
    });
    if let Some(mut server) = server {
        // It has synced all that it has confirmed. It may have ended already.
        let _ = server.kill().await;
    }
    result
}

/// Ends the ZooKeeper that an interrupted restore has left. If it stays, the check of its ports reports that.
pub(super) async fn end_former_zookeeper() {
    let arguments = ["-KILL", "--euid", zookeeper::USER, "--full", "alone.cfg"];
    let ended = async {
        // It fails when there is no such process, or no such user.
        while run(Command::new("pkill").args(arguments)).is_ok() {
            sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(END_TIMEOUT, ended).await;
}

async fn start_zookeeper(machine: &Machine) -> Result<Child> {
    end_former_zookeeper().await;
    let mut java = tokio::process::Command::from(zookeeper::alone(machine)?);
    let mut server = java.kill_on_drop(true).spawn()?;
    let started = timeout(START_TIMEOUT, async {
        while !checks::accepts(machine.address, zookeeper::CLIENT_PORT).await {
            sleep(POLL_INTERVAL).await;
        }
    });
    let has_started = tokio::select! {
        started = started => started.is_ok(),
        _ = server.wait() => false,
    };
    match has_started {
        true => Ok(server),
        false => Err(format!(
            "ZooKeeper doesn't start. See {}/alone.log.",
            zookeeper::DATA_DIR
        )
        .into()),
    }
}
