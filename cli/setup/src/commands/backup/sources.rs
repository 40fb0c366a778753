//! Reads the registry and the scheduler's state on a server, whether its daemons run or not.
//!
//! | server | source |
//! | --- | --- |
//! | the only one | the daemons' files. A running master locks its file, so it is asked instead |
//! | one of several | ZooKeeper |
//! | one whose ZooKeeper has no majority | that ZooKeeper's own data, or the daemons' copies if those are newer |

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use client::http_client::{Authorization, Client, Endpoint};
use client::settings::MASTER_PORT;
use http::Method;
use journal::{Stamp, export};
use master::registrar::Export as RegistryExport;
use scheduler::server::store::Export as StateExport;

use super::archive::{Contents, private_temporary_folder};
use super::note;
use crate::api::Servers;
use crate::cluster::Cluster;
use crate::commands::restore;
use crate::commands::state::{LoneZooKeeper, Store};
use crate::config::{SCHEDULER_DIR, WORK_DIR};
use crate::machine::Machine;
use crate::roster::ADMIN;
use crate::services::run;
use crate::{Result, checks, now, store, zookeeper};

/// Maximum time for a master's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum size of a registry. That of 50,000 agents has about 50 MB.
const MAX_REGISTRY_BYTES: usize = 1 << 30;

/// Gathers a backup.
pub(super) async fn read(server: &Machine) -> Result<Contents> {
    restore::check_not_interrupted()?;
    let cluster = store::load_cluster()?;
    let (registry, state) = if server.zookeeper.is_none() {
        read_single(server, &cluster).await?
    } else {
        let addresses = server.servers.iter();
        let addresses = addresses.map(|it| SocketAddr::from((*it, zookeeper::CLIENT_PORT)));
        match read_zookeeper(addresses).await {
            Ok(both) => both,
            Err(error) => {
                note(&format!(
                    "ZooKeeper can't be read: {error}\nSo the backup is from this server's own disk. It lacks what the \
                     other servers have changed without this one."
                ));
                read_survivor(server).await?
            }
        }
    };
    let folder = Path::new(SCHEDULER_DIR);
    Contents::new(cluster, Some(registry), Some(state), folder)
}

async fn read_single(server: &Machine, cluster: &Cluster) -> Result<(RegistryExport, StateExport)> {
    let registry = if checks::accepts(server.address, MASTER_PORT).await {
        let asked = ask_master(server.address, cluster).await;
        asked.map_err(|error| format!("The master doesn't give its registry: {error}"))?
    } else {
        read_file(WORK_DIR, |it| it.file)?
    };
    Ok((registry, read_file(SCHEDULER_DIR, |it| it.file)?))
}

/// Reads the one of a daemon's files that `name` selects.
fn read_file<C: journal::Contents>(
    work_dir: &str,
    name: fn(&journal::Subject) -> &str,
) -> Result<C> {
    let path = Path::new(work_dir).join(name(C::SUBJECT));
    Ok(export::from_path(&path, now().as_secs())?)
}

async fn ask_master(address: Ipv4Addr, cluster: &Cluster) -> Result<RegistryExport> {
    let admin = cluster.roster.login(ADMIN);
    let admin = admin.ok_or("the cluster has no administrator")?;
    let login = Authorization::basic(ADMIN, admin.secret.expose())?;
    let servers = Servers::new(&cluster.authority.certificate, &[])?;
    let client = Client::new(servers.node().clone(), Some(login))
        .with_timeout(RESPONSE_TIMEOUT)
        .with_max_response_bytes(MAX_REGISTRY_BYTES);
    let endpoint = Endpoint::new(address.to_string(), MASTER_PORT, "/registrar(1)/registry");
    let response = client
        .request(Method::GET, &endpoint, Vec::new().into())
        .await?;
    if !response.status().is_success() {
        let text = String::from_utf8_lossy(response.body());
        return Err(format!("{} {}", response.status(), text.trim()).into());
    }
    // The master's file would have the same stamp.
    let stamp = Stamp {
        cluster: String::new(),
        epoch: 1,
        saved: now().as_secs(),
    };
    Ok(RegistryExport::new(
        stamp,
        serde_json::from_slice(response.body())?,
    ))
}

async fn read_zookeeper(
    servers: impl IntoIterator<Item = SocketAddr>,
) -> Result<(RegistryExport, StateExport)> {
    let store = Store::new(servers)?;
    Ok((store.read().await?, store.read().await?))
}

async fn read_survivor(server: &Machine) -> Result<(RegistryExport, StateExport)> {
    let written = last_write_of_zookeeper();
    let (registry, state) = match read_zookeepers_data(server).await {
        Ok((registry, state)) => (Some(registry), Some(state)),
        Err(error) => {
            note(&format!(
                "This server's ZooKeeper has no usable data: {error}\nThe daemons' copies may lack the last 30 seconds."
            ));
            (None, None)
        }
    };
    Ok((
        newer(registry, written, read_file(WORK_DIR, |it| it.copy))?,
        newer(state, written, read_file(SCHEDULER_DIR, |it| it.copy))?,
    ))
}

/// Chooses between the contents of a ZooKeeper that last wrote at `written`, and a daemon's copy. The daemon may have
/// followed the other servers while this server's ZooKeeper was down.
fn newer<C: journal::Contents>(stored: Option<C>, written: u64, copy: Result<C>) -> Result<C> {
    match (stored, copy) {
        (Some(_), Ok(copy)) if copy.stamp().saved > written => Ok(copy),
        (Some(stored), _) => Ok(stored),
        (None, copy) => copy,
    }
}

/// Returns the time of the last change of this server's transaction logs, in seconds since 1970.
fn last_write_of_zookeeper() -> u64 {
    let files = fs::read_dir(Path::new(zookeeper::DATA_DIR).join("version-2"));
    let files = files.into_iter().flatten().flatten();
    let logs = files.filter(|it| it.file_name().as_encoded_bytes().starts_with(b"log."));
    let latest = logs
        .filter_map(|it| it.metadata().ok()?.modified().ok())
        .max();
    let latest = latest.and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok());
    latest.unwrap_or_default().as_secs()
}

/// Runs a second ZooKeeper on a copy of this server's data, so that the first one can still rejoin the others.
async fn read_zookeepers_data(server: &Machine) -> Result<(RegistryExport, StateExport)> {
    let copy = private_temporary_folder()?;
    let data = format!("{}/.", zookeeper::DATA_DIR);
    run(Command::new("cp")
        .args(["--archive", &data])
        .arg(copy.path()))?;
    let address = TcpListener::bind((server.address, 0))?.local_addr()?;
    let lone = LoneZooKeeper::start(server, copy.path(), address.port()).await?;
    let both = read_zookeeper([address]).await;
    lone.stop().await;
    both
}
