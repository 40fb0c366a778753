//! Keeps a machine's files up to date: its certificate, the logins and teams, the revoked certificates and the list of masters.

use std::convert::Infallible;
use std::fs;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::server::Server;
use super::zookeeper_restart;
use crate::api::Servers;
use crate::authority::needs_renewal;
use crate::files::File;
use crate::machine::{Cluster, Machine};
use crate::protocol::{Call, Grant};
use crate::services::{Service, has_systemd, systemctl};
use crate::{Result, config, defaults, list, now, teams, upgrade};

/// Time between looks at the clock and, on a server, at the roster.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Limits of the time between two calls of an agent, in seconds. The servers choose it.
const REFRESH_SECONDS: RangeInclusive<u64> = 2..=30;
/// Time after which a failed update is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Returns the machine's certificate. It is empty if the file can't be read.
pub(crate) fn certificate() -> String {
    fs::read_to_string(config::kept("certificate.pem")).unwrap_or_default()
}

/// Returns whether the machine needs a new certificate.
pub(crate) fn is_due() -> bool {
    needs_renewal(&certificate(), now())
}

/// Writes the files that follow from a grant.
fn write(machine: &mut Machine, grant: &Grant, cluster: Option<&Cluster>) -> Result<()> {
    for file in config::credentials(machine, grant, cluster) {
        file.write()?;
    }
    // A server must start even if this fails.
    if let Err(error) = teams::create_users(&grant.teams) {
        warn!("{error}. That user's tasks fail on this machine");
    }
    if grant.certificate.is_some() {
        info!("renewed this machine's certificate");
    }
    // A single server has grown to several.
    if machine.servers != grant.servers {
        let mut grown = machine.clone();
        grown.servers.clone_from(&grant.servers);
        config::masters_file(&grown).write()?;
        match has_systemd() {
            true => systemctl("try-restart --no-block", &[Service::Agent])?,
            false => warn!("the list of masters has changed: restart mesos-agent. Its tasks go on"),
        }
        grown.save()?;
        *machine = grown;
    }
    // A server that is behind sends fewer defaults.
    if !grant.defaults.is_subset(&machine.defaults) {
        *machine = adopt_defaults(machine.clone(), grant)?;
    }
    Ok(())
}

/// Changes the machine's settings for the defaults in a grant, and restarts the daemons that read them.
fn adopt_defaults(mut machine: Machine, grant: &Grant) -> Result<Machine> {
    let new = grant.defaults.difference(&machine.defaults);
    let readers: Vec<_> = new.flat_map(|it| defaults::readers(it)).copied().collect();
    machine.defaults.extend(grant.defaults.iter().cloned());
    for change in upgrade::apply(&machine)? {
        warn!("{change}");
    }
    if has_systemd() {
        systemctl("try-restart --no-block", &readers)?;
    }
    machine.save()?;
    Ok(machine)
}

/// Updates the files of a server from its own copy of the roster.
pub(super) async fn update_server(machine: &mut Machine, cluster: &Cluster) -> Result<()> {
    // The names in the present certificate. Those from `mesos init` need no such record.
    let names = (!cluster.roster.names.is_empty())
        .then(|| File::public(config::kept("names"), list(cluster.names())));
    let renews = is_due() || names.as_ref().is_some_and(|it| !it.is_written());
    let grant = cluster.grant_to(machine, renews.then(now))?;
    if grant.certificate.is_some() {
        zookeeper_restart::note_renewal(machine).await?;
    }
    write(machine, &grant, Some(cluster))?;
    names.iter().try_for_each(|it| it.write().map(drop))
}

/// Updates the files of a server whenever its roster has changed, or its certificate is due.
pub(super) async fn follow_roster(mut machine: Machine, server: &Server) -> Infallible {
    let (mut written, mut log) = (None, FailureLog::default());
    loop {
        let cluster = server.cluster();
        if is_due() || !written.as_ref().is_some_and(|it| Arc::ptr_eq(it, &cluster)) {
            let is_done = log.note(update_server(&mut machine, &cluster).await);
            written = is_done.then_some(cluster);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Updates the files of an agent from any server, regularly and when its certificate becomes due.
pub(super) async fn follow_servers(mut machine: Machine, servers: Servers) -> Infallible {
    let mut log = FailureLog::default();
    loop {
        // Spreads the agents over the servers.
        let mut order = machine.servers.clone();
        order.rotate_left(
            (machine.address.to_bits() as usize)
                .checked_rem(machine.servers.len())
                .unwrap_or(0),
        );
        let call = Call::Refresh {
            machine: machine.proof(),
            renews: is_due(),
        };
        let grant: Result<Grant> = servers.at(&order).call(&call).await.map_err(Into::into);
        let seconds = grant.as_ref().ok().and_then(|it| it.refresh_seconds);
        let seconds = seconds
            .unwrap_or(u64::MAX)
            .clamp(*REFRESH_SECONDS.start(), *REFRESH_SECONDS.end());
        let is_done = log.note(grant.and_then(|it| write(&mut machine, &it, None)));
        let next = Instant::now() + Duration::from_secs(seconds);
        sleep(if is_done && !is_due() {
            POLL_INTERVAL
        } else {
            RETRY_DELAY
        })
        .await;
        while is_done && Instant::now() < next && !is_due() {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Logs a failure when it begins, changes or ends.
#[derive(Default)]
struct FailureLog(Option<String>);

impl FailureLog {
    /// Returns whether the result is a success.
    fn note(&mut self, result: Result<()>) -> bool {
        let failure = result.err().map(|it| it.to_string());
        match &failure {
            Some(reason) if failure != self.0 => {
                warn!(reason, "can't update this machine's certificate and logins")
            }
            None if self.0.is_some() => {
                info!("this machine's certificate and logins are up to date again")
            }
            _ => {}
        }
        self.0 = failure;
        self.0.is_none()
    }
}
