//! `mesos-scheduler`: a daemon that runs services and jobs. It is an ordinary framework.
//!
//! Each process has a `Candidate` actor, which takes part in the election and receives the HTTP
//! requests. The elected one takes over the [`Store`] and spawns the `Leader` actor, which feeds the
//! decision core of the crate `scheduler-core`. The others pass requests on to it.

mod agents;
mod backend;
mod candidate;
mod forward;
mod leader;
mod metrics;
mod options;
mod probe;
pub mod store;

use std::collections::BTreeMap;
use std::error::Error;
use std::process::ExitCode;
use std::sync::Arc;

use daemon::flags::Flags;
use daemon::{Build, ExitReason, logging, publish_flags};
use runtime::http::Access;
use runtime::{Handle, Limits, Node, NodeConfig, Placement, World};
use scheduler_core::backend::Backend;
use tokio::sync::mpsc;
use tracing::{info, warn};
use zookeeper::ZooKeeper;
use zookeeper::election::Candidacy;

pub use options::{Options, PROGRAM};

use backend::Shared;
use candidate::Candidate;
use store::{RedbStore, SealedStore, Store, StoreError, ZooKeeperStore};

/// The places where a scheduler keeps its state and stands for election.
pub struct Ports {
    /// The store of the state.
    pub store: Arc<dyn Store>,
    /// The ensemble that elects the leader, if there are several schedulers.
    pub zookeeper: Option<Arc<dyn ZooKeeper>>,
}

impl Ports {
    /// Opens the places that the options name. Blocks on disk I/O.
    ///
    /// # Errors
    ///
    /// If the file of the state can't be opened.
    pub fn real(options: &Options) -> Result<Self, StoreError> {
        if options.zk.is_some()
            && let Some(file) = options
                .work_dir
                .as_ref()
                .map(|it| it.join("scheduler.redb"))
            && file.exists()
        {
            warn!(
                file = %file.display(),
                "with --zk this state is not used, and its tasks run on without a scheduler"
            );
        }
        let open = |url| zookeeper::open(url, options.zk_session_timeout);
        let zookeeper = options.zk.as_ref().map(open);
        let store: Arc<dyn Store> = match (&zookeeper, &options.work_dir) {
            (Some(zookeeper), _) => Arc::new(ZooKeeperStore::new(Arc::clone(zookeeper))),
            (None, Some(folder)) => Arc::new(RedbStore::open(folder)?),
            (None, None) => return Err(StoreError::NoPlace),
        };
        let store = Arc::new(SealedStore::new(store, options.secrets_key.as_deref()));
        Ok(Self { store, zookeeper })
    }
}

/// A scheduler's settings that are not part of [`Options`].
#[derive(Debug)]
pub struct Surroundings {
    /// The real system or a simulation.
    pub world: World,
    /// All flags, without secrets.
    pub shown: BTreeMap<String, String>,
    /// Limits on the resources that clients can use.
    pub limits: Limits,
}

/// A running scheduler.
pub struct Running {
    /// Its node.
    pub node: Node,
    /// Yields the reason when it can't continue.
    pub ended: mpsc::UnboundedReceiver<String>,
    shared: Arc<Shared>,
    candidacy: Option<Candidacy>,
}

impl Running {
    /// Returns the interface that the HTTP API uses. It refuses requests unless this scheduler leads.
    pub fn backend(&self) -> Arc<dyn Backend> {
        self.shared.clone()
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
    options: Options,
    ports: Ports,
    surroundings: Surroundings,
) -> Result<Running, Box<dyn Error>> {
    let address = &options.address;
    let mut config = NodeConfig::new(address.listen);
    config.advertise = address.advertise;
    config.hostname = Some(address.hostname.clone());
    config.delegate = Some(PROGRAM.name.into());
    config.world = surroundings.world;
    config.limits = surroundings.limits;
    let node = Node::start(config).await?;
    node.configure_http(options.http.clone());
    address.check_access(options.authentication.is_open(Access::Write), &node);
    let authentication = options.authentication.clone();
    authentication.protect(options.authorization.clone(), |_, _| false, &node);
    runtime::publish_version(&node, Build::current());
    runtime::system::publish(node.metrics());

    let (failed, ended) = mpsc::unbounded_channel();
    let shared = Shared::new(options.info(node.address().port()), failed, node.metrics());
    let candidate = Candidate::new(options, ports, Arc::clone(&shared), &node);
    let candidacy = candidate.candidacy();
    let candidate: Handle<_> = node.spawn(PROGRAM.name, candidate, Placement::Here)?;
    let flags = publish_flags(surroundings.shown);
    candidate.call(move |_, context| context.publish("flags", flags));
    Ok(Running {
        node,
        ended,
        shared,
        candidacy,
    })
}

/// Runs the program `mesos-scheduler`.
pub fn main() -> ExitCode {
    match daemon::load_flags(&PROGRAM) {
        Ok(flags) => daemon::main(run(flags)),
        Err(code) => code,
    }
}

async fn run(flags: Flags) -> Result<ExitReason, Box<dyn Error>> {
    logging::start(PROGRAM.name, &flags)?;
    daemon::log_ignored(&flags);
    let options = Options::read(&flags, |name| std::env::var(name).ok())?;
    let authorization = options.authorization.clone();
    let ports = Ports::real(&options)?;
    let surroundings = Surroundings {
        world: World::Real,
        shown: flags.shown(),
        limits: Limits::from_flags(&flags)?,
    };
    let mut running = start(options, ports, surroundings).await?;
    info!("listening at {}", runtime::tls::url(running.node.address()));
    tokio::spawn(authorization.watch(&PROGRAM, running.node.clone(), |_| {}));
    daemon::notify_ready();
    let reason = tokio::select! {
        () = daemon::interrupted() => {
            info!("received a signal, shutting down; the tasks keep running");
            ExitReason::Asked
        }
        reason = running.ended.recv() => ExitReason::Failed(reason.unwrap_or_default()),
    };
    running.resign().await;
    Ok(reason)
}
