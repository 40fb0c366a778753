//! The start of an agent: its node, its actors and their shared state.

use std::sync::Arc;
use std::time::Duration;

use agent_core::checkpoint::Records;
use agent_core::{Agent as Core, IncompatibleError, Snapshot};
use arc_swap::ArcSwap;
use daemon::flags::Program;
use daemon::logging;
use daemon::{Build, Chassis, Profile};
use files::{FileRoots, Files};
use runtime::http::{Access, Request};
use runtime::{Env, Limits, LocalMessage, Node, NodeError, Placement, SpawnError, World};
use thiserror::Error;
use tokio::sync::oneshot;
use tracing::info;

use crate::actor::{Agent, AwaitWrites, Leave, MachineShutdown, SharedSnapshot};
use crate::api::About;
use crate::checkpoints::CheckpointError;
use crate::domain_socket::{self, DomainSocketError};
use crate::executor_tokens::ExecutorTokens;
use crate::login::Login;
use crate::options::Options;
use crate::ports::Ports;
use crate::results::Index;

/// The name of the agent's actor, as in Apache Mesos.
const ACTOR: &str = "slave(1)";

/// Maximum time to send the agent's last messages, or to write its last changes.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings of an agent that don't come from its own flags.
#[derive(Debug)]
pub struct Surroundings {
    /// The real system, or a simulation.
    pub world: World,
    /// Limits on the data that others can make the agent hold.
    pub limits: Limits,
}

/// The reason why an agent can't start.
#[derive(Debug, Error)]
pub enum StartError {
    /// The node can't start, for example because its port is in use.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The socket for executors can't be created.
    #[error(transparent)]
    DomainSocket(#[from] DomainSocketError),
    /// The node already has an actor of the same name.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
    /// The checkpoints can't be read.
    #[error(transparent)]
    Checkpoints(#[from] CheckpointError),
    /// The list of the sandboxes that are kept for detached batches can't be read.
    #[error("cannot read the index of results in 'meta/results-v1' of --work_dir: {0}")]
    Results(std::io::Error),
    /// The lists and members of the groups' networks can't be read.
    #[error("{0}")]
    Networks(Box<dyn std::error::Error + Send + Sync>),
    /// The configuration doesn't fit the running tasks, or the reservations and volumes.
    #[error(transparent)]
    Incompatible(#[from] IncompatibleError),
}

/// The result of an agent that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ended {
    /// A human-readable reason.
    pub reason: String,
    /// Exit code for the agent's process.
    pub exit_code: i32,
}

/// A running agent.
#[derive(Debug)]
pub struct Running {
    /// The agent's node.
    pub node: Node,
    chassis: Chassis,
    published: SharedSnapshot,
    ending: oneshot::Receiver<Ended>,
    ended: Option<Ended>,
}

impl Running {
    /// Returns the latest state of the agent.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.published.load_full()
    }

    /// Reads the ACLs again whenever they change. `program` has the flags of this process.
    pub fn watch_acls(&self, program: &'static Program) {
        let changed = |_| info!("the ACLs have changed");
        self.chassis.watch_acls(program, changed);
    }

    /// Asks the agent to shut down its executors and to leave the cluster. [`ended`](Self::ended)
    /// returns when it has done so.
    pub fn leave(&self) {
        self.send(Leave);
    }

    /// Asks the agent to kill its tasks and to exit. It keeps its ID.
    pub fn shut_down_with_machine(&self) {
        self.send(MachineShutdown);
    }

    fn send(&self, message: impl LocalMessage) {
        let agent = self.node.pid(ACTOR);
        self.node.send_local(&agent, &agent, message);
    }

    /// Returns whether [`ended`](Self::ended) has seen the agent end.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    /// Waits until the agent has written what it has received so far, unless its disk is too slow.
    pub(crate) async fn written(&self) {
        let (sender, written) = oneshot::channel();
        self.send(AwaitWrites(sender));
        let _ = tokio::time::timeout(FLUSH_TIMEOUT, written).await;
    }

    /// Waits until the agent has ended and its last messages are sent. Can be cancelled and called
    /// again.
    pub async fn ended(&mut self) -> Ended {
        let ended = match &self.ended {
            Some(ended) => ended.clone(),
            None => (&mut self.ending).await.unwrap_or_else(|_| Ended {
                reason: "The agent ended".to_owned(),
                exit_code: 1,
            }),
        };
        self.ended = Some(ended.clone());
        self.node.flush(FLUSH_TIMEOUT).await;
        ended
    }
}

/// Starts an agent on its own node.
///
/// # Errors
///
/// Fails if the agent can't listen on its port.
pub async fn start(
    mut options: Options,
    ports: Ports,
    surroundings: Surroundings,
) -> Result<Running, StartError> {
    let authorization = options.common.authorization.clone();
    let tokens = options.executor_tokens.clone();
    // Executors use the operator API for the containers of their tasks.
    let is_exempt = move |endpoint: &str, request: &Request| {
        let is_executor = |tokens: &ExecutorTokens| tokens.executor(request).is_some();
        endpoint.ends_with("/api/v1") && tokens.as_ref().is_some_and(is_executor)
    };
    let profile = Profile {
        actor: ACTOR,
        // Without roles, anybody can send messages as its master.
        admits_anybody: options.common.roles.is_none()
            || options.common.authentication.is_open(Access::Write),
        exemption: Some(Box::new(is_exempt)),
    };
    let surroundings = daemon::Surroundings {
        world: surroundings.world,
        shown: options.core.flags.clone(),
        limits: surroundings.limits,
    };
    let chassis = daemon::start(profile, &options.common, surroundings).await?;
    let node = chassis.node.clone();
    if let Some(socket) = options.core.domain_socket.take() {
        options.core.domain_socket = domain_socket::serve(socket, &node).await?;
    }

    options.core.pid = node.pid(ACTOR);
    info!(
        pid = %options.core.pid,
        hostname = options.core.hostname,
        resources = %options.core.resources,
        master = %options.master,
        "the agent starts"
    );
    let login = Login::new(options.credential.take());
    let about = About {
        build: Build::current(),
        flags: options.core.flags.clone(),
        authorization: authorization.clone(),
        tokens: options.executor_tokens.clone(),
        needs_tokens: options.authenticates_executors,
    };
    crate::metrics::fetcher_cache::publish(&options.containers, &node);
    let containers = options.containers.clone();
    let mut core = core(options, ports.checkpoints.read()?, &node)?;
    let (index, kept) = Index::open(ports.checkpoints.results()).map_err(StartError::Results)?;
    core.restore_results(kept);
    let published: SharedSnapshot = Arc::new(ArcSwap::from_pointee(core.snapshot()));
    crate::metrics::publish(&published, &ports.containerizer, &node);
    if matches!(node.world(), World::Real) {
        let uploads = crate::upload_cache::start(&containers, Arc::clone(&published), &node)?;
        ports.containerizer.use_uploads(uploads);
        if let Some(routers) = ports.containerizer.routers() {
            let networks = agent_network::start(routers, &node).map_err(StartError::Networks)?;
            ports.containerizer.use_networks(networks);
        }
        crate::storage::start(&published, node.pid(ACTOR), &node)?;
    }
    crate::image_requests::start(&ports.containerizer, &node)?;
    crate::results::start(index, node.pid(ACTOR), &node)?;
    if let Some(files) = ports.disk.volume_files(&published.load().config) {
        crate::volume_copies::start(&published, files, &node)?;
    }
    let files = FileRoots::new(authorization).with_sandboxes(ports.disk.stored_sandboxes());
    if let Some(log) = logging::file() {
        files.attach_log(log, "/slave/log");
    }
    node.spawn("files", Files::new(files.clone()), Placement::Here)?;
    let (tell, ending) = oneshot::channel();
    let agent = Agent::new(
        core,
        Arc::clone(&published),
        ports,
        files,
        login,
        about,
        tell,
    );
    chassis.spawn(agent, Placement::OwnThread).await?;
    Ok(Running {
        node,
        chassis,
        published,
        ending,
        ended: None,
    })
}

fn core(options: Options, records: Records, node: &Node) -> Result<Core, IncompatibleError> {
    let mut random = || {
        let (high, low) = node.uuid().as_u64_pair();
        // The uuid has some fixed bits. They are at different positions in the two halves.
        high ^ low
    };
    let time = node.world().wall_time().into();
    let mut env = Env::new(Duration::ZERO, time, &mut random);
    let mut core = Core::recover(options.core, records, &mut env)?;
    // Tasks can set the module's limits by their variables, which a shared executor doesn't have.
    if options.containers.logrotate.is_some() {
        core.forbid_shared_executors();
    }
    Ok(core)
}
