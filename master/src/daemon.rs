//! Startup of a master: its node, actors and shared state.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use arc_swap::ArcSwap;
use daemon::flags::{Program, ZkUrl};
use daemon::{Chassis, Profile, Surroundings, VERSION};
use files::{FileRoots, Files};
use master_core::{Master as Core, Snapshot};
use messages::v1;
use runtime::http::Access;
use runtime::{Node, NodeError, Placement, SpawnError};
use thiserror::Error;
use tokio::sync::oneshot;
use tracing::{info, warn};
use zookeeper::election::Candidacy;
use zookeeper::{self, ZooKeeper};

use crate::actor::{AclsChanged, Master, Peers, SharedSnapshot};
use crate::allocator::Allocator;
use crate::api::redirect;
use crate::capabilities::capabilities;
use crate::election::{Election, Leader};
use crate::flags::{Options, RegistryKind};
use crate::rate_limits::Throttle;
use crate::registrar::{
    LeasedLog, Log, LogError, MemoryLog, RedbLog, Registrar, RegistryCopier, RegistryCopy,
    ZooKeeperLog,
};
use crate::task_logins::TaskLogins;
use crate::whitelist::Whitelist;

/// The reason why a master can't start.
#[derive(Debug, Error)]
pub enum StartError {
    /// The node can't start, for example because the port is in use.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The registry can't be opened.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The node already has an actor of the same name.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
}

/// A running master.
#[derive(Debug)]
pub struct Running {
    /// Its node.
    pub node: Node,
    chassis: Chassis,
    published: SharedSnapshot,
    candidacy: Option<Candidacy>,
    /// Resolves with the reason when the master can't continue.
    pub ended: oneshot::Receiver<String>,
}

impl Running {
    /// Returns the latest snapshot of the master's state.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.published.load_full()
    }

    /// Reads the ACLs again whenever they change. `program` has the flags of this process.
    pub fn watch_acls(&self, program: &'static Program) {
        let (node, master) = (self.node.clone(), self.node.pid("master"));
        let changed = move |acls| node.send_local(&master, &master, AclsChanged(acls));
        self.chassis.watch_acls(program, changed);
    }

    /// Leaves the election, so that another master can lead at once. To be called before the process
    /// ends.
    pub async fn resign(&self) {
        if let Some(candidacy) = &self.candidacy {
            candidacy.resign().await;
        }
    }
}

/// The places where a master stores the registry and stands for election.
pub struct Ports {
    /// The registry's log.
    pub log: Arc<dyn Log>,
    /// The ensemble that elects the leader, if there are several masters.
    pub zookeeper: Option<Arc<dyn ZooKeeper>>,
    /// Copies a shared registry to this machine.
    pub copier: Option<RegistryCopier>,
}

impl Ports {
    /// Opens the places that the options name. Blocks on disk I/O, so it should only be called at
    /// startup.
    pub fn real(options: &Options) -> Result<Self, LogError> {
        match &options.zk {
            Some(url) if options.registry == RegistryKind::Durable => {
                let zookeeper = zookeeper::open(url, options.zk_session_timeout);
                let copy = RegistryCopy::open(&options.work_dir)?;
                Ok(Self::shared(zookeeper, url, copy))
            }
            Some(url) => {
                let zookeeper = zookeeper::open(url, options.zk_session_timeout);
                Ok(Self {
                    log: Arc::new(LeasedLog::new(Arc::clone(&zookeeper), url.clone())),
                    zookeeper: Some(zookeeper),
                    copier: None,
                })
            }
            None => Ok(Self {
                log: match options.registry {
                    RegistryKind::Durable => Arc::new(RedbLog::open(&options.work_dir)?),
                    RegistryKind::Memory => Arc::new(MemoryLog::default()),
                },
                zookeeper: None,
                copier: None,
            }),
        }
    }

    /// Creates the ports of one of several masters, whose registry is in ZooKeeper.
    pub fn shared(zookeeper: Arc<dyn ZooKeeper>, url: &ZkUrl, copy: RegistryCopy) -> Self {
        let (own, url) = (|| Arc::clone(&zookeeper), || url.clone());
        Self {
            log: Arc::new(ZooKeeperLog::new(own(), url(), copy.clone())),
            copier: Some(RegistryCopier::new(own(), url(), copy)),
            zookeeper: Some(zookeeper),
        }
    }
}

/// Starts a master. Without ZooKeeper there are no other masters, so it leads at once.
pub async fn start(
    mut options: Options,
    ports: Ports,
    surroundings: Surroundings,
) -> Result<Running, StartError> {
    for warning in &options.warnings {
        warn!("{warning}");
    }
    let profile = Profile {
        actor: "master",
        admits_anybody: options.is_open(),
        exemption: None,
    };
    let task_logins = Arc::new(TaskLogins::default());
    options
        .common
        .authentication
        .also_accept(Arc::<TaskLogins>::clone(&task_logins));
    let shown = surroundings.shown.clone();
    let chassis = daemon::start(profile, &options.common, surroundings).await?;
    let node = chassis.node.clone();
    let admits_any_framework =
        options.common.authentication.is_open(Access::Client) && !options.logins.frameworks;

    let info = master_info(&options, &node);
    info!(
        id = info.id,
        pid = info.pid(),
        hostname = info.hostname(),
        "the master starts"
    );
    let started = node.world().wall_time().into();
    let config = master_core::Config {
        acls: options.common.authorization.acls(),
        authenticate_agents: options.logins.agents,
        certifies_agents: options.common.roles.is_some(),
        authenticate_frameworks: options.logins.frameworks,
        // Agents and frameworks need connections, too.
        max_operator_streams: (options.core.max_operator_streams)
            .min(node.max_connections().div_ceil(2)),
        ..options.core
    };
    let core = Core::new(info.clone(), config, started);
    let published: SharedSnapshot = Arc::new(ArcSwap::from_pointee(core.snapshot()));
    task_logins.0.get_or_init(|| Arc::clone(&published));
    crate::metrics::publish(&published, &node);

    let registrar = node.spawn(
        node.next_id("registrar"),
        Registrar::new(ports.log, options.timeouts),
        Placement::Here,
    )?;
    let allocator_id = node.next_id("hierarchical-allocator");
    let whitelist = options
        .whitelist
        .map(|path| Whitelist::new(path, node.pid(allocator_id.clone()), node.metrics()));
    let allocator_config = master_core::allocator::Config {
        whitelist: whitelist.as_ref().map(Whitelist::hosts),
        ..options.allocator
    };
    let allocator = node.spawn(
        allocator_id,
        Allocator::new(allocator_config, node.pid("master")),
        Placement::OwnThread,
    )?;
    if let Some(whitelist) = whitelist {
        node.spawn(node.next_id("whitelist"), whitelist, Placement::OwnThread)?;
    }
    if let Some(copier) = ports.copier {
        node.spawn("registry-copier", copier, Placement::OwnThread)?;
    }
    let roots = FileRoots::new(options.common.authorization.clone());
    if let Some(log) = daemon::logging::file() {
        roots.attach_log(log, "/master/log");
    }
    node.spawn("files", Files::new(roots.clone()), Placement::Here)?;
    let leader = Leader::default();
    let election = ports
        .zookeeper
        .map(|zookeeper| Election::new(&zookeeper, info.clone(), options.quorum, node.metrics()));
    if election.is_none() && options.quorum.is_some() {
        warn!("--quorum has no effect without --zk: this master doesn't know of any others");
    }
    let candidacy = election.as_ref().map(|election| election.candidacy.clone());
    if election.is_some() {
        let (leader, own) = (Arc::clone(&leader), info.clone());
        node.intercept(move |request| redirect::to_leader(&leader, &own, request.target()));
    }
    let (failed, ended) = oneshot::channel();
    let peers = Peers {
        allocator: allocator.pid().clone(),
        registrar: registrar.pid().clone(),
    };
    let about = crate::api::About {
        cluster: options.cluster,
        is_open: chassis.is_open,
        admits_any_framework,
        trusts_agents: options.logins.agents,
        certifies_agents: options.common.roles.is_some(),
        flags: shown,
        files: roots,
    };
    let master = Master::new(
        core,
        info,
        (election, leader),
        Arc::clone(&published),
        peers,
        about,
        failed,
    )
    .trusting(options.logins.credentials)
    .throttled(Throttle::new(options.rate_limits, node.metrics()));
    let master = chassis.spawn(master, Placement::OwnThread).await?;
    crate::metrics::publish_queues(master.pid().id.clone(), allocator.pid().id.clone(), &node);
    let explain = crate::api::explain::endpoint(allocator);
    master.call(move |_, context| context.publish("explain", explain));
    Ok(Running {
        node,
        chassis,
        published,
        candidacy,
        ended,
    })
}

/// Returns the master's description. Its id is new at each start.
fn master_info(options: &Options, node: &Node) -> v1::MasterInfo {
    let address = node.address();
    let hostname = options.common.address.hostname.clone();
    v1::MasterInfo {
        id: node.uuid().to_string(),
        ip: ip_number(address),
        port: u32::from(address.port()),
        pid: Some(node.pid("master").to_string()),
        hostname: Some(hostname.clone()),
        version: Some(VERSION.to_owned()),
        address: Some(v1::Address {
            hostname: Some(hostname),
            ip: Some(address.ip().to_string()),
            port: i32::from(address.port()),
        }),
        domain: options.domain.clone(),
        capabilities: capabilities(),
    }
}

/// Returns an IPv4 address as Apache Mesos encodes it: the bytes in network order, read as a native
/// integer.
fn ip_number(address: SocketAddr) -> u32 {
    match address.ip() {
        IpAddr::V4(ip) => u32::from_ne_bytes(ip.octets()),
        IpAddr::V6(_) => 0,
    }
}
