//! `mesos init --restore`: makes a new machine the first server of a cluster that has lost all of them.

use std::path::Path;

use super::say;
use super::state::{self, Sources};
use crate::cluster::Cluster;
use crate::files::{self, File};
use crate::machine::Machine;
use crate::{Result, checks, config, now, protocol, store};

/// The file that exists until the data of a backup is in place.
const MARKER: &str = "restoring";

/// Reads the keys and the roster in a backup's folder.
pub(super) fn read(backup: &Path) -> Result<Cluster> {
    match backup.is_file() {
        true => Err(
            "--restore takes the folder with authority.json, state.json and registry.json.".into(),
        ),
        false => store::read_cluster(&backup.join("authority.json")),
    }
}

/// Removes the lost servers from the roster. Fails if one of them still runs.
pub(super) async fn forget_servers(cluster: &mut Cluster, machine: &Machine) -> Result<()> {
    for server in machine.other_servers() {
        if checks::accepts(server, protocol::PORT).await {
            return Err(format!(
                "The server {server} still runs, and has newer data. Use `mesos join` with a token from there."
            )
            .into());
        }
        cluster
            .roster
            .merge(cluster.roster.with_machine(server, None, now()));
    }
    Ok(())
}

/// Notes that no daemon may start before [`finish`].
pub(super) fn begin() -> Result<()> {
    File::public(config::kept(MARKER), "").write().map(drop)
}

/// Puts the data of a backup into place, if a restore has begun.
pub(super) async fn finish(machine: &Machine, backup: Option<&Path>) -> Result<()> {
    let marker = config::kept(MARKER);
    if !marker.exists() {
        return Ok(());
    }
    let backup =
        backup.ok_or("A restore was interrupted. Run `mesos init` with --restore again.")?;
    let source = |name: &str, lost: &str| {
        let file = Some(backup.join(name)).filter(|it| it.exists());
        if file.is_none() {
            say(&format!(
                "The backup has no {name}, so the cluster begins without its {lost}."
            ));
        }
        file
    };
    let registry = source("registry.json", "quota, weights and drains");
    let state = source("state.json", "services and jobs");
    state::restore(machine, Sources { registry, state }).await?;
    files::remove(&marker)
}
