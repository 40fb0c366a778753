//! Restarts ZooKeeper after a renewal, since its port for clients reads a certificate only at the start.
//!
//! One server does so at a time, and only while all others run. So ZooKeeper keeps its majority and its sessions.

use std::convert::Infallible;
use std::fs;
use std::process::Command;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::server::Server;
use super::upkeep::certificate;
use crate::authority::{DAY, validity};
use crate::checks::accepts;
use crate::files::{self, File};
use crate::machine::Machine;
use crate::services::{Service, has_systemd, run, systemctl};
use crate::zookeeper::{CLIENT_PORT, USER};
use crate::{Result, config, now};

/// The file that exists while a restart is due. It has the end of the certificate in use, in seconds since 1970.
const MARKER: &str = "zookeeper_restart_due";
/// Time before the end of that certificate from which a dead server no longer delays the restart.
const URGENCY: Duration = DAY.saturating_mul(7);
/// Time between two attempts of the first server. Later ones wait a multiple, so that they don't collide forever.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum time for ZooKeeper to open its port again.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Time that a restarted ZooKeeper gets to catch up, and its clients to return, before the next one restarts.
const SETTLING_TIME: Duration = Duration::from_secs(10);

/// Notes that the machine's certificate is about to be replaced.
pub(super) async fn note_renewal(machine: &Machine) -> Result<()> {
    let marker = config::kept(MARKER);
    if machine.zookeeper.is_some()
        && !marker.exists()
        && accepts(machine.address, CLIENT_PORT).await
    {
        // A certificate from the future is as useless as an expired one.
        let end = validity(&certificate()).filter(|it| it.start <= now());
        File::public(marker, end.map_or(0, |it| it.end.as_secs()).to_string()).write()?;
    }
    Ok(())
}

/// Restarts ZooKeeper whenever that is due and safe.
pub(super) async fn when_due(machine: &Machine, server: &Server) -> Infallible {
    let rank = machine
        .servers
        .iter()
        .take_while(|it| **it != machine.address)
        .count();
    loop {
        sleep(ATTEMPT_INTERVAL * u32::try_from(rank + 1).unwrap_or(1)).await;
        let Ok(end) = fs::read_to_string(config::kept(MARKER)) else {
            continue;
        };
        let is_urgent = now() + URGENCY > Duration::from_secs(end.trim().parse().unwrap_or(0));
        let others = machine
            .other_servers()
            .into_iter()
            .map(|it| accepts(it, CLIENT_PORT));
        if !is_urgent && join_all(others).await.contains(&false) {
            continue;
        }
        // Each server announces first and looks afterwards, so two never both proceed.
        server.announce_restart(true).await;
        if !server.does_another_restart().await
            && let Err(error) = restart(machine).await
        {
            warn!(%error, "can't restart ZooKeeper for its new certificate");
        }
        server.announce_restart(false).await;
    }
}

async fn restart(machine: &Machine) -> Result<()> {
    info!("restarting ZooKeeper for its new certificate");
    let restart = || match has_systemd() {
        true => systemctl("try-restart", &[Service::ZooKeeper]),
        // Its supervisor starts it again.
        false => run(Command::new("pkill").args(["--euid", USER])),
    };
    spawn_blocking(move || restart().map_err(|it| it.to_string())).await??;
    files::remove(&config::kept(MARKER))?;
    let started = async {
        loop {
            sleep(ATTEMPT_INTERVAL).await;
            if accepts(machine.address, CLIENT_PORT).await {
                return sleep(SETTLING_TIME).await;
            }
        }
    };
    Ok(timeout(START_TIMEOUT, started)
        .await
        .map_err(|_| "it has not opened its port again")?)
}
