//! `mesos-membership`: the daemon that keeps a machine's certificate and logins up to date.
//!
//! On an agent it only asks the servers (`upkeep.rs`). On a server it also takes their calls (`server.rs`), passes
//! people's requests on to the other daemons (`gateway.rs`), and restarts ZooKeeper after a renewal (`zookeeper_restart.rs`).
//! The other daemons only read the files that it writes, so they go on while it is down.

pub(crate) mod gateway;
mod logins;
mod server;
pub(crate) mod upkeep;
mod zookeeper_restart;

use std::process::ExitCode;

use daemon::ExitReason;
use runtime::tls::Tls;
use tracing::{Level, warn};

use crate::api::Servers;
use crate::machine::{Cluster, FOLDER, Machine};
use crate::{Result, config, upgrade};

/// Runs the daemon.
pub fn main() -> ExitCode {
    daemon::main(run())
}

async fn run() -> Result<ExitReason> {
    daemon::logging::to_stderr(Level::INFO)?;
    let mut machine = Machine::load()?
        .ok_or("This machine belongs to no cluster. Run `mesos init` or `mesos join`.")?;
    // The other daemons start after this one. They also work with their former settings.
    match upgrade::apply(&machine) {
        Ok(changes) => changes.iter().for_each(|change| warn!("{change}")),
        Err(error) => warn!(
            "can't apply the settings of this release, until the next start of mesos-membership: {error}"
        ),
    }
    let servers = Servers::new(&machine.authority, &machine.servers)?;
    if !machine.is_server() {
        daemon::notify_ready();
        tokio::select! {
            () = daemon::interrupted() => return Ok(ExitReason::Asked),
            never = upkeep::follow_servers(machine, servers) => match never {},
        }
    }
    // The other daemons start after this one, so they never see a certificate that expired while the machine was off.
    let cluster = Cluster::load()?;
    upkeep::update_server(&mut machine, &cluster).await?;
    let variables = config::tls_variables(FOLDER.as_ref()).into_iter().collect();
    if let Some(tls) = Tls::new(&variables)? {
        tls.use_by_default();
    }
    let others = servers.at(&machine.other_servers());
    let (server, failed) = server::start(&machine, cluster, others).await?;
    let work = async {
        tokio::select! {
            reason = failed => ExitReason::Failed(reason.unwrap_or_default()),
            never = upkeep::follow_roster(machine.clone(), &server) => match never {},
            never = server.compare_rosters() => match never {},
            never = zookeeper_restart::when_due(&machine, &server) => match never {},
        }
    };
    Ok(daemon::serve(&server.node, work).await)
}
