//! `mesos-membership`: the daemon that keeps a machine's certificate, logins and teams up to date.
//!
//! On an agent it only asks the servers. On a server it also takes their calls, passes people's requests on to the other
//! daemons, and restarts ZooKeeper after a renewal. The other daemons only read the files that it writes, so they go on
//! while it is down. `membership-core` decides.
//!
//! | part | job |
//! | --- | --- |
//! | [`server`], [`agent`] | the actors around the two cores |
//! | [`host`], `system` | the port to the machine, and its real adapter |
//! | [`api`] | the client of the servers |
//! | [`gateway`], `logins`, [`relay`] | the one port through which people reach all daemons |
//! | [`store`], [`config`], `users`, [`files`] | the machine's state, and the files that follow from it |
//! | [`upgrade`] | brings the settings of a new release into those files, and keeps the operator's changes |
//! | [`backup_marker`] | the result of the latest daily backup |
//! | [`services`], [`zookeeper`] | the machine's daemons |

pub mod agent;
pub mod api;
pub mod backup_marker;
pub mod config;
pub mod files;
pub mod gateway;
pub mod host;
mod logins;
pub mod recommended;
pub mod relay;
pub mod server;
pub mod services;
pub mod store;
mod system;
mod task_ports;
pub mod upgrade;
mod users;
pub mod zookeeper;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use daemon::{ExitReason, Surroundings};
use membership_core::server::own_update;
pub use membership_core::{
    Result, Secret, authority, cluster, date, defaults, list, machine, people, protocol, roster,
    teams, token, update,
};
use runtime::tls::Tls;
use runtime::{Limits, World};
use tracing::{Level, warn};

use self::api::Servers;
use self::host::Host as _;
use self::machine::Machine;
use self::system::System;
pub use self::system::{certificate, is_due};

/// Runs the daemon.
pub fn main() -> ExitCode {
    daemon::main(run())
}

/// Returns the time since 1970.
pub fn now() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default()
}

async fn run() -> Result<ExitReason> {
    daemon::logging::to_stderr(Level::INFO)?;
    let machine = store::load_machine()?
        .ok_or("This machine belongs to no cluster. Run `mesos init` or `mesos join`.")?;
    // The other daemons start after this one. They also work with their former settings.
    match upgrade::apply(&machine) {
        Ok(changes) => changes.iter().for_each(|change| warn!("{change}")),
        Err(error) => warn!(
            "can't apply the settings of this release, until the next start of mesos-membership: {error}"
        ),
    }
    if machine.runs_agent {
        task_ports::keep_closed();
    }
    let servers = Servers::new(&machine.authority, &machine.servers)?;
    if machine.is_server() {
        return run_server(machine, servers).await;
    }
    let system = System::new(servers.node().clone());
    agent::start(
        machine,
        store::load_receipt()?,
        servers.clone(),
        Box::new(system),
    )?;
    daemon::notify_ready();
    daemon::interrupted().await;
    Ok(ExitReason::Asked)
}

async fn run_server(machine: Machine, servers: Servers) -> Result<ExitReason> {
    let cluster = store::load_cluster()?;
    let system = System::new(servers.node().clone());
    if cluster.has_revoked(&machine) {
        system.step_down().await?;
    }
    // The other daemons start after this one, so they never see a certificate that expired while the machine was off.
    let update = own_update(
        &machine,
        &Arc::new(cluster.clone()),
        &system.local_state(),
        now(),
    )?;
    let machine = match system.apply(update).await {
        Ok(()) => store::load_machine()?.unwrap_or(machine),
        Err(error) => {
            warn!(
                error,
                "starting with this machine's former certificate and logins"
            );
            machine
        }
    };
    let variables = config::tls_variables(store::FOLDER.as_ref())
        .into_iter()
        .collect();
    if let Some(tls) = Tls::new(&variables)? {
        tls.use_by_default();
    }
    let surroundings = Surroundings {
        world: World::Real,
        shown: [].into(),
        limits: Limits {
            bodies: server::MAX_BODIES_BYTES,
            ..Limits::default()
        },
    };
    let chassis = server::listen((machine.address, protocol::PORT).into(), surroundings).await?;
    let system = System::new(chassis.node.clone());
    let published = server::start(
        &chassis,
        machine.clone(),
        cluster,
        servers,
        Box::new(system),
    )
    .await?;
    let has_failed = || f64::from(u8::from(backup_marker::has_failed()));
    (chassis.node.metrics()).pull_gauge("membership/backup_failed", has_failed);
    gateway::install(&chassis.node, &machine, published)?;
    Ok(daemon::serve(&chassis.node, std::future::pending()).await)
}
