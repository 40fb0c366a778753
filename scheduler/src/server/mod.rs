//! `mesos-scheduler`: a daemon that runs services and jobs. It is an ordinary framework.
//!
//! | actor | job | messages |
//! | --- | --- | --- |
//! | `Candidate`, in each process | stands for election, publishes the routes, and spawns the leader | `PassOn`, `Failed` |
//! | `Leader`, in the elected one | feeds the core of `scheduler-core`, and stores its writes in the [`Store`] | `Submit`, `Follow`, `Abdicate`, `Rivals`, `Reported`, `Introduced`, `ListProxies`, the networks' `Report` |
//! | `Batches`, in the elected one | feeds the core of `scheduler-batch`, and stores its writes in the same store | `BatchCall`, `PoolEvent`, the agents' `Holdings` and `Found` |
//! | `PoolFramework`, for each role with batches | is that role's framework | `PoolCall` |
//! | `Teams`, in the elected one | keeps the table of teams, and sends it to `Leader` and `Batches` | the agents' `Measured` |
//! | `UploadStore`, in each process | keeps the uploads on this server's disk | `Put`, `Keep`, `ListWanted`, `Read`, `Verify` |

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

mod agent_list;
mod batches;
#[allow(clippy::disallowed_methods)]
mod candidate;
mod effects;
#[allow(clippy::disallowed_methods)]
mod empty_start;
mod forward;
mod health;
mod leader;
mod metrics;
mod migration;
mod options;
mod probe;
#[allow(clippy::disallowed_methods)]
mod proxies;
pub mod store;
mod task_user;
mod teams;
pub mod uploads;
#[allow(clippy::disallowed_methods)]
mod view;
mod workload_metrics;

use std::error::Error;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;

use arc_swap::ArcSwap;
use daemon::flags::{Flags, ZkUrl};
use daemon::store::MemoryStore;
use daemon::{Chassis, Common, ExitReason, Profile};
use journal::{Contents as _, Copier, LocalCopy, LogError, ZooKeeperLog};
use model::acls::Acls;
use runtime::http::Access;
use runtime::{Node, Placement, World};
use scheduler_core::Groups;
use scheduler_core::access::has_scheduler_rules;
use scheduler_core::backend::Backend;
use tokio::sync::mpsc;
use tracing::{info, warn};
use zookeeper::ZooKeeper;
use zookeeper::election::Candidacy;

pub use daemon::Surroundings;
pub use options::{Options, PROGRAM};

use candidate::{Candidate, GroupsChanged};
use store::{Export, Keys, LogStore, Store, StoreError};
use view::View;

const NO_RULES: &str = "--acls has no rules for the scheduler, such as 'change_groups', so its clients share all groups";

/// The places where a scheduler keeps its state and stands for election.
pub struct Ports {
    /// The store of the state.
    pub store: Arc<dyn Store>,
    /// The ensemble that elects the leader, if there are several schedulers.
    pub zookeeper: Option<Arc<dyn ZooKeeper>>,
    /// Copies a shared state to this machine.
    pub copier: Option<Copier<Export>>,
}

impl Ports {
    /// Opens the places that the options name. Blocks on disk I/O.
    ///
    /// # Errors
    ///
    /// If the file of the state can't be opened.
    pub fn real(options: &Options) -> Result<Self, StoreError> {
        let keys = options.keys.clone();
        let Some(url) = &options.zk else {
            let folder = options.work_dir.as_ref().ok_or(StoreError::NoPlace)?;
            return Ok(Self {
                store: Arc::new(LogStore::in_file(folder, keys)?),
                zookeeper: None,
                copier: None,
            });
        };
        let copy = match &options.work_dir {
            Some(folder) => {
                let file = folder.join(Export::SUBJECT.file);
                if file.exists() {
                    warn!(file = %file.display(), "with --zk this state is not used: `mesos state restore` moves it there");
                }
                let warn =
                    |error: &LogError| warn!(%error, "this scheduler keeps no copy of the state");
                LocalCopy::open(folder).inspect_err(warn).ok()
            }
            None => {
                warn!(
                    "without --work_dir, this scheduler keeps no copy of the state in ZooKeeper, and doesn't check that it could take over"
                );
                None
            }
        };
        let zookeeper = zookeeper::open(&Export::SUBJECT.url(url), options.zk_session_timeout);
        Ok(Self::shared(zookeeper, url, copy, keys, &World::Real))
    }

    /// Creates the ports of one of several schedulers with `--zk=url`.
    pub fn shared(
        zookeeper: Arc<dyn ZooKeeper>,
        url: &ZkUrl,
        copy: Option<LocalCopy<Export>>,
        keys: Keys,
        world: &World,
    ) -> Self {
        let copier = (copy.clone()).map(|it| Copier::new(Arc::clone(&zookeeper), url.clone(), it));
        let copy = copy.unwrap_or_else(|| LocalCopy::new(MemoryStore::default(), ""));
        let log = ZooKeeperLog::new(Arc::clone(&zookeeper), url.clone(), copy);
        Self {
            store: Arc::new(LogStore::in_zookeeper(log, keys, world)),
            zookeeper: Some(zookeeper),
            copier,
        }
    }
}

/// A running scheduler.
pub struct Running {
    /// Its node.
    pub node: Node,
    /// Yields the reason when it can't continue.
    pub ended: mpsc::UnboundedReceiver<String>,
    chassis: Chassis,
    view: Arc<View>,
    candidacy: Option<Candidacy>,
}

impl Running {
    /// Returns the data that the HTTP API reads. The state is empty unless this scheduler leads.
    pub fn backend(&self) -> Arc<dyn Backend> {
        self.view.clone()
    }

    /// Leaves the election, so that another scheduler can lead at once. The tasks keep running.
    pub async fn resign(&self) {
        if let Some(candidacy) = &self.candidacy {
            candidacy.resign().await;
        }
    }
}

/// Starts a scheduler. Without ZooKeeper there are no others, so it leads at once.
///
/// # Errors
///
/// If its port can't be opened.
pub async fn start(
    mut options: Options,
    mut ports: Ports,
    surroundings: Surroundings,
) -> Result<Running, Box<dyn Error>> {
    let profile = Profile {
        actor: PROGRAM.name,
        admits_anybody: options.common.authentication.is_open(Access::Write),
        exemption: None,
    };
    let chassis = daemon::start(profile, &options.common, surroundings).await?;
    let node = chassis.node.clone();
    warn_of_rules(&options.common);
    let view = View::new(&options, node.address().port(), node.metrics());
    let unusable = node.metrics().gauge("scheduler/state_unusable");
    if let Some(copier) = ports.copier.take() {
        let (keys, view) = (options.keys.clone(), Arc::clone(&view));
        let copier = copier.with_review(move |state| {
            let checked = state.check(&keys);
            unusable.set(f64::from(u8::from(checked.is_err())));
            view.health.set_state_unusable(checked.is_err());
            if let Err(error) = checked {
                warn!("this scheduler could not take over: {error}");
            }
        });
        node.spawn(Export::SUBJECT.copier, copier, Placement::OwnThread)?;
    }
    let (failed, ended) = mpsc::unbounded_channel();
    // Simulations run the store by itself, on a disk of their own.
    if matches!(node.world(), World::Real) {
        options.upload_servers = start_uploads(&options, Arc::clone(&view), &node)?;
    }
    let candidate = Candidate::new(options, ports, Arc::clone(&view), failed, &node);
    let candidacy = candidate.candidacy();
    chassis.spawn(candidate, Placement::Here).await?;
    Ok(Running {
        node,
        ended,
        chassis,
        view,
        candidacy,
    })
}

/// Starts the store of uploads, unless it has no folder or doesn't know its peers. Returns the addresses of all stores.
fn start_uploads(
    options: &Options,
    view: Arc<View>,
    node: &Node,
) -> Result<Vec<SocketAddr>, Box<dyn Error>> {
    let servers = options.find_upload_servers(node.address())?;
    let Some(work_dir) = options.work_dir.as_ref().filter(|_| !servers.is_empty()) else {
        info!("without --work_dir and --upload_servers, this scheduler stores no uploads");
        return Ok(Vec::new());
    };
    let settings = uploads::Settings {
        peers: servers
            .iter()
            .copied()
            .filter(|it| *it != node.address())
            .collect(),
        max_group_bytes: options.max_group_upload_bytes,
        grace_rounds: uploads::GRACE_ROUNDS,
        readers: uploads::Readers {
            scheduler_role: options.core.role.clone(),
            group_roles: options.core.groups.roles.clone(),
        },
        teams: Arc::clone(&view.teams),
        team_bytes: Arc::clone(&view.upload_bytes),
        evicted: Arc::clone(&view.evicted_uploads),
        named: Box::new(move || {
            view.is_leading().then(|| {
                let mut named = uploads::Named::by(&view.snapshot());
                named
                    .in_use
                    .extend(view.batch_uploads.load().iter().cloned());
                named
            })
        }),
    };
    let disk = uploads::Folder::within(work_dir).with_reserve(options.disk_reserve_bytes);
    let store = uploads::UploadStore::new(settings, Box::new(disk));
    let store =
        store.map_err(|error| format!("can't read {}/uploads: {error}", work_dir.display()))?;
    node.spawn(::uploads::STORE, store, Placement::OwnThread)?;
    Ok(servers)
}

/// Warns if `--acls` does less than its author may expect.
fn warn_of_rules(common: &Common) {
    let acls = common.authorization.acls();
    let is_open = |access| common.authentication.is_open(access);
    if !has_scheduler_rules(&acls) {
        if *acls != Acls::default() {
            warn!("{NO_RULES}");
        }
    } else if is_open(Access::Read) || is_open(Access::Write) {
        warn!(
            "--acls knows a client's principal only with --authenticate_http_readonly and --authenticate_http_readwrite"
        );
    }
}

/// Starts a scheduler on this machine. `variable` reads the environment.
///
/// # Errors
///
/// If a flag is invalid, or the state or the port can't be opened.
pub async fn start_real(
    flags: &Flags,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Running, Box<dyn Error>> {
    let options = Options::read(flags, variable)?;
    options
        .common
        .address
        .remember(options.common.work_dir.as_deref());
    let ports = Ports::real(&options)?;
    start(options, ports, Surroundings::real(flags)?).await
}

/// Applies changes of the files in `--group_roles` and `--group_users`. Never returns.
async fn watch_groups(node: Node, groups: Groups) {
    let current = ArcSwap::from_pointee(groups);
    let read = || {
        let groups = options::groups(&daemon::reload_flags(&PROGRAM).map_err(|it| it.to_string())?);
        groups.map_err(|it| it.to_string())
    };
    let candidate = node.pid(PROGRAM.name);
    let changed = |groups: Arc<Groups>| {
        info!("the roles or users of the groups have changed");
        node.send_local(
            &candidate,
            &candidate,
            GroupsChanged(Groups::clone(&groups)),
        );
    };
    daemon::reload("groups", &current, node.clone(), read, changed).await;
}

/// Runs the program `mesos-scheduler`. Its tasks keep running when it ends.
pub fn main() -> ExitCode {
    daemon::run(&PROGRAM, async |flags| {
        let mut running = start_real(&flags, |name| std::env::var(name).ok()).await?;
        running.chassis.watch_acls(&PROGRAM, |acls| {
            if !has_scheduler_rules(&acls) {
                warn!("{NO_RULES}");
            }
        });
        let groups = options::groups(&flags)?;
        tokio::spawn(watch_groups(running.node.clone(), groups));
        let ended = async { ExitReason::Failed(running.ended.recv().await.unwrap_or_default()) };
        let reason = daemon::serve(&running.node, ended).await;
        running.resign().await;
        Ok(reason)
    })
}
