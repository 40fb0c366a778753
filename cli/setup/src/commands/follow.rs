//! The steps by which a former server follows a restored cluster, with its tasks and volumes.
//!
//! Its agent goes on. Its other daemons stop, and their data is set aside: a ZooKeeper that kept its data could win
//! the next election, and undo the restore.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use client::settings::Settings;
use journal::Contents as _;
use master::registrar::Export as RegistryExport;
use scheduler::server::store::Export as StateExport;

use super::install::Options;
use super::join::end_tasks;
use super::{backup, say};
use crate::api::{CallError, Servers};
use crate::cluster::Cluster;
use crate::config::{self, SCHEDULER_DIR, WORK_DIR};
use crate::files::{self, File};
use crate::machine::Machine;
use crate::protocol::{Call, Grant};
use crate::services::{Service, has_systemd, systemctl};
use crate::token::{Token, fingerprint};
use crate::{Result, checks, upgrade, zookeeper};

/// The file in the work directory that names the restore from which its registry and state descend.
const RESTORE_ID_FILE: &str = ".restore";

/// The files with secrets that only servers may have.
const SERVERS_SECRETS: [&str; 4] = [
    "cluster.json",
    "credentials",
    "scheduler_credential",
    "secrets_key",
];

/// Returns whether this machine is a server whose cluster goes on without it, at the servers of a token.
pub(super) async fn is_former_server(
    machine: &Machine,
    token: &Token,
    options: &Options,
) -> Result<bool> {
    let others = token.servers.iter().filter(|it| **it != machine.address);
    let others: Vec<Ipv4Addr> = others.copied().collect();
    let is_same_cluster = fingerprint(&machine.authority) == token.authority;
    if !machine.is_server() || !is_same_cluster || others.is_empty() {
        return Ok(false);
    }
    let call = Call::refresh(machine.proof(), false);
    match Servers::new(&machine.authority, &others)?
        .call::<Grant>(&call)
        .await
    {
        Err(CallError::Refused {
            status: 404 | 410, ..
        }) => options.check_unchanged(machine).map(|()| true),
        // This server's daemons must not start again if the token's servers have replaced it.
        Err(error) if token.servers != machine.servers => Err(error.into()),
        _ => Ok(false),
    }
}

/// Stops all daemons of a server but its agent, also for the next boot.
pub(super) fn stop_server(server: &Machine) -> Result<()> {
    let mut services = Service::of(server);
    services.retain(|it| *it != Service::Agent);
    if has_systemd() {
        return systemctl("disable --now", &services);
    }
    checks::ports(server, &services)
}

/// Stops a server, and removes those of its files that don't fit its `next` place. An interrupted call can be repeated.
pub(super) fn step_down(server: &Machine, next: &Machine) -> Result<()> {
    stop_server(server)?;
    if server.runs_agent && server.address != next.address {
        say(&format!(
            "Ending the tasks that this machine still has as {}. Its volumes stay.",
            server.address
        ));
        if has_systemd() {
            systemctl("stop", &[Service::Agent])?;
        }
        end_tasks()?;
    }
    remove_outdated_settings(server, next)?;
    if next.zookeeper.is_none() {
        for name in ["keystore.pem", "truststore.pem"] {
            files::remove(&Path::new(zookeeper::FOLDER).join(name))?;
        }
    }
    if !next.is_server() {
        remove_servers_secrets(server)?;
    }
    Ok(())
}

fn remove_outdated_settings(server: &Machine, next: &Machine) -> Result<()> {
    let settings = |it| {
        config::recommended(it)
            .into_iter()
            .chain(config::addresses(it))
    };
    let wanted: Vec<_> = settings(next).collect();
    for file in settings(server).filter(|it| !wanted.contains(it) && it.path.exists()) {
        let replacement = wanted.iter().find(|it| it.path == file.path);
        if replacement.is_some_and(File::is_written) {
            continue;
        }
        if !file.is_written() {
            let copy = file.path.with_added_extension("old");
            fs::rename(&file.path, &copy)?;
            let (path, copy) = (file.path.display(), copy.display());
            say(&format!("You have changed {path}. It is now {copy}."));
        }
        files::remove(&upgrade::conflict_file(&file.path))?;
        match replacement {
            Some(replacement) => replacement.write().map(drop)?,
            None => files::remove(&file.path)?,
        }
    }
    Ok(())
}

fn remove_servers_secrets(server: &Machine) -> Result<()> {
    for name in SERVERS_SECRETS {
        files::remove(&config::kept(name))?;
    }
    let mut settings = Settings::load()?;
    (settings.clusters).retain(|_, it| it.authority != server.authority);
    (settings.current).take_if(|it| !settings.clusters.contains_key(it));
    settings.save()?;
    if Path::new(backup::FOLDER).exists() {
        say(&format!(
            "The backups in {} have the cluster's keys. Remove them from this agent.",
            backup::FOLDER
        ));
    }
    Ok(())
}

/// Moves a server's registry and state away if they are from before its cluster's last restore.
pub(super) fn set_former_data_aside(cluster: &Cluster) -> Result<()> {
    let Some(id) = cluster.restore_id() else {
        return Ok(());
    };
    let work_dir = Path::new(WORK_DIR);
    let marker = File::public(work_dir.join(RESTORE_ID_FILE), &id);
    if marker.is_written() {
        return Ok(());
    }
    let (registry, state) = (RegistryExport::SUBJECT, StateExport::SUBJECT);
    let data = [
        work_dir.join(registry.file),
        work_dir.join(registry.copy),
        Path::new(SCHEDULER_DIR).join(state.file),
        Path::new(SCHEDULER_DIR).join(state.copy),
        PathBuf::from(zookeeper::DATA_DIR),
    ];
    let aside = work_dir.join(format!("before-restore-{id}"));
    for path in data.iter().filter(|it| it.exists()) {
        files::create_folder(&aside)?;
        let moved = fs::rename(path, aside.join(path.file_name().unwrap_or_default()));
        let (path, aside) = (path.display(), aside.display());
        moved.map_err(|error| format!("Can't move {path} to {aside}: {error}. Move it away."))?;
    }
    if aside.exists() {
        say(&format!(
            "This server's former registry and state are in {}. Remove that folder once the cluster works.",
            aside.display()
        ));
    }
    marker.write().map(drop)
}
