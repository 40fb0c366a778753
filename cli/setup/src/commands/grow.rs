//! Turns a single server into the first of several.

use std::net::Ipv4Addr;

use super::install::Options;
use super::say;
use super::state::{self, Sources};
use crate::cluster::Cluster;
use crate::config::{self, SCHEDULER_DIR, WORK_DIR};
use crate::machine::Machine;
use crate::services::{Service, has_systemd, systemctl};
use crate::{Result, checks, now, store, zookeeper};
use membership::certificate;

/// The daemons that write the state.
const WRITERS: [Service; 3] = [Service::Scheduler, Service::Master, Service::Membership];

/// Moves the state to ZooKeeper, and stores the new servers. Until then, a repetition begins anew.
pub(super) async fn grow(
    mut machine: Machine,
    cluster: Cluster,
    servers: &[Ipv4Addr],
    options: &Options,
) -> Result<(Machine, Cluster)> {
    checks::own_server(servers)?;
    let is_agent =
        |it: &&Ipv4Addr| **it != machine.address && cluster.roster.machine(**it).is_some();
    if let Some(agent) = servers.iter().find(is_agent) {
        return Err(format!(
            "{agent} is an agent of this cluster. Drain it and run `mesos leave` there first."
        )
        .into());
    }
    if options.no_agent && machine.runs_agent {
        return Err("This server has an agent already. `mesos drain` empties it.".into());
    }
    machine.servers = servers.to_vec();
    options.find_zookeeper(&mut machine)?;
    if !options.dry_run {
        state::end_former_zookeeper().await;
    }
    checks::ports(&machine, &[Service::ZooKeeper])?;
    if options.dry_run {
        return Ok((machine, cluster));
    }
    say(
        "Moving the state to ZooKeeper. Tasks go on, but nothing new starts until most servers have joined.",
    );
    if has_systemd() {
        systemctl("stop", &WRITERS)?;
    }
    checks::ports(&machine, &WRITERS)?;
    // The roster may have changed until its daemon stopped.
    let mut cluster = store::load_cluster()?;
    if let Err(error) = move_state(&machine, &cluster).await {
        if has_systemd() {
            systemctl("start", &WRITERS)?;
        }
        return Err(format!("{error}\nThe cluster still has its one server.").into());
    }
    // From here on, the single master's own state must not be used again.
    for file in config::addresses(&machine) {
        file.write()?;
    }
    cluster
        .roster
        .merge(cluster.roster.with_servers(servers.to_vec(), now()));
    store::save_machine(&machine)?;
    store::save_cluster(&cluster)?;
    Ok((machine, cluster))
}

async fn move_state(machine: &Machine, cluster: &Cluster) -> Result<()> {
    zookeeper::prepare(machine)?;
    for file in zookeeper::stores(machine, &certificate(), &cluster.authority) {
        file.write()?;
    }
    let [registry, state] = [WORK_DIR, SCHEDULER_DIR].map(|it| Some(it.into()));
    state::restore(machine, Sources { registry, state }).await
}
