//! The real machine behind the port [`Host`].

use std::fs;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use runtime::Node;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::authority::{needs_renewal, validity};
use crate::cluster::Cluster;
use crate::files::{self, File};
use crate::host::{Host, Work};
use crate::machine::Machine;
use crate::protocol::Grant;
use crate::services::{Service, accepts, has_systemd, run, systemctl};
use crate::update::{LocalState, Update};
use crate::zookeeper::{CLIENT_PORT, USER};
use crate::{Result, backup_marker, config, now, store, upgrade, users};

/// The file that exists while ZooKeeper must restart. It has the start and the end of the certificate in use, in seconds
/// since 1970. Release 1.12 wrote only the end.
const RESTART_MARKER: &str = "zookeeper_restart_due";
/// The file with the further names in a server's certificate.
const NAMES_FILE: &str = "names";
/// Maximum time for ZooKeeper to tell its state.
const STATE_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of that response.
const MAX_STATE_BYTES: u64 = 4096;

/// Returns the machine's certificate. It is empty if the file can't be read.
pub fn certificate() -> String {
    read("certificate.pem").unwrap_or_default()
}

/// Returns whether the machine needs a new certificate.
pub fn is_due() -> bool {
    needs_renewal(&certificate(), now())
}

fn read(name: &str) -> Option<String> {
    fs::read_to_string(config::kept(name)).ok()
}

fn parse_validity(marker: &str) -> Range<Duration> {
    let seconds = |text: &str| Duration::from_secs(text.trim().parse().unwrap_or(0));
    let (start, end) = marker.split_once(' ').unwrap_or(("0", marker));
    seconds(start)..seconds(end)
}

pub(crate) struct System {
    /// The node whose certificate ZooKeeper gets.
    node: Node,
}

impl System {
    pub(crate) const fn new(node: Node) -> Self {
        Self { node }
    }
}

/// Runs work that blocks on another thread.
fn blocking(work: impl FnOnce() -> Result<()> + Send + 'static) -> Work {
    let thread = spawn_blocking(|| work().map_err(|it| it.to_string()));
    thread
        .map(|it| it.map_err(|error| error.to_string())?)
        .boxed_local()
}

impl Host for System {
    fn local_state(&self) -> LocalState {
        LocalState {
            certificate: validity(&certificate()),
            names: read(NAMES_FILE).map(|it| it.trim().to_owned()),
            zookeeper_certificate: read(RESTART_MARKER).map(|it| parse_validity(&it)),
            host_name: fs::read_to_string("/proc/sys/kernel/hostname")
                .ok()
                .map(|it| it.trim().to_owned()),
            has_failed_backup: backup_marker::has_failed(),
        }
    }

    fn store(&self, cluster: Arc<Cluster>) -> Work {
        blocking(move || store::save_cluster(&cluster).map(drop))
    }

    fn apply(&self, update: Update) -> Work {
        Box::pin(async move {
            let machine = &update.machine;
            let runs_zookeeper =
                machine.zookeeper.is_some() && accepts(machine.address, CLIENT_PORT).await;
            blocking(move || write(update, runs_zookeeper)).await
        })
    }

    fn restart_zookeeper(&self) -> Work {
        blocking(|| {
            if has_systemd() {
                systemctl("try-restart", &[Service::ZooKeeper])?;
            } else {
                // Its supervisor starts it again.
                run(Command::new("pkill").args(["--euid", USER]))?;
            }
            files::remove(&config::kept(RESTART_MARKER))
        })
    }

    fn step_down(&self) -> Work {
        blocking(|| {
            if !has_systemd() {
                return Err("stop mesos-master, mesos-scheduler and ZooKeeper by hand".into());
            }
            let services = [Service::Scheduler, Service::Master, Service::ZooKeeper];
            // Each `disable` reloads systemd.
            if systemctl("is-enabled", &services).is_ok() {
                warn!(
                    "other servers have replaced this one: stopping its master, scheduler and ZooKeeper"
                );
                systemctl("disable --now --no-block", &services)?;
            }
            Ok(())
        })
    }

    fn zookeeper_serves(
        &self,
        server: Ipv4Addr,
        has_expired: bool,
    ) -> LocalBoxFuture<'static, bool> {
        let node = self.node.clone();
        let has_role = async move {
            let mut socket = node
                .connect((server, CLIENT_PORT).into(), None)
                .await
                .ok()?;
            socket.write_all(b"srvr").await.ok()?;
            socket.flush().await.ok()?;
            let mut text = Vec::new();
            // ZooKeeper may reset the connection after its response.
            let _ = socket.take(MAX_STATE_BYTES).read_to_end(&mut text).await;
            Some(String::from_utf8_lossy(&text).contains("Mode: "))
        };
        Box::pin(async move {
            let has_role = timeout(STATE_TIMEOUT, has_role).await == Ok(Some(true));
            if has_expired {
                !has_role && accepts(server, CLIENT_PORT).await
            } else {
                has_role
            }
        })
    }

    fn accepts(&self, address: Ipv4Addr, port: u16) -> LocalBoxFuture<'static, bool> {
        Box::pin(accepts(address, port))
    }
}

/// Writes the files that follow from an update.
fn write(update: Update, runs_zookeeper: bool) -> Result<()> {
    let Update {
        mut machine,
        grant,
        cluster,
        names,
    } = update;
    if !runs_zookeeper {
        // It will read the present certificate at its start, as after a boot.
        files::remove(&config::kept(RESTART_MARKER))?;
    } else if grant.certificate.is_some() && read(RESTART_MARKER).is_none() {
        let former = validity(&certificate()).unwrap_or_default();
        let text = format!("{} {}", former.start.as_secs(), former.end.as_secs());
        File::public(config::kept(RESTART_MARKER), text).write()?;
    }
    for file in config::credentials(&machine, &grant, cluster.as_deref()) {
        file.write()?;
    }
    if let Some(names) = names {
        File::public(config::kept(NAMES_FILE), names).write()?;
    }
    // A server must start even if this fails.
    if let Err(error) = users::create_users(&grant.teams) {
        warn!("{error}. That user's tasks fail on this machine");
    }
    if grant.certificate.is_some() {
        info!("renewed this machine's certificate");
    }
    if machine.servers != grant.servers {
        machine.servers.clone_from(&grant.servers);
        config::masters_file(&machine).write()?;
        if has_systemd() {
            systemctl("try-restart --no-block", &[Service::Agent])?;
        } else {
            warn!("the list of masters has changed: restart mesos-agent. Its tasks go on");
        }
        store::save_machine(&machine)?;
    }
    // A server that is behind sends fewer defaults.
    if grant.defaults.is_subset(&machine.defaults) {
        return Ok(());
    }
    adopt_defaults(machine, &grant)
}

/// Changes the machine's settings for the defaults in a grant, and restarts the daemons that read them.
fn adopt_defaults(mut machine: Machine, grant: &Grant) -> Result<()> {
    let new = grant.defaults.difference(&machine.defaults);
    let readers: Vec<_> = new
        .flat_map(|it| Service::readers_of(it))
        .copied()
        .collect();
    machine.defaults.extend(grant.defaults.iter().cloned());
    for change in upgrade::apply(&machine)? {
        warn!("{change}");
    }
    if has_systemd() {
        systemctl("try-restart --no-block", &readers)?;
    }
    store::save_machine(&machine).map(drop)
}
