//! The side of a worker: a node without a port, which connects to its framework.

use std::env;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use runtime::tls::Tls;
use runtime::units::DurationText;
use runtime::{Actor, AskError, Handle, Node, Pid, Placement, SpawnError};
use thiserror::Error;
use tokio::time::{sleep, timeout};

use super::reception::{Join, Joined, PRESENCE, Presence, RECEPTION};
use crate::ending::{OwnedNode, pass_on_panic};

/// The variable with the pid of the framework's actor. It makes a process a worker.
pub const FRAMEWORK_VARIABLE: &str = "MESOS_WORKER_FRAMEWORK";
/// The variable with the ID of the worker's task.
pub(super) const TASK_VARIABLE: &str = "MESOS_WORKER_TASK";
/// The variable with the framework's certificate.
pub(super) const CERTIFICATE_VARIABLE: &str = "MESOS_WORKER_FRAMEWORK_CERTIFICATE";
/// The secret variable with the workers' certificate and key.
pub(super) const KEY_VARIABLE: &str = "MESOS_WORKER_KEY";

/// Maximum time for a connection to the framework, and again for its first response.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which a worker with a [timeout](super::Workers::timeout) checks that its actor takes events.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The reason why a worker has failed. Print it to standard error, from which the framework shows it to its user.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum WorkerError {
    /// A variable of the task is missing or invalid.
    #[error("{name} is not as a framework sets it for its workers: {reason}")]
    Variable {
        /// The variable's name.
        name: &'static str,
        /// The mistake in it.
        reason: String,
    },
    /// No connection to the framework can be made.
    #[error(
        "this worker can't reach its framework at {address}: {reason}. Agents must reach that address. Open it in the \
         firewall, choose another by LIBPROCESS_IP and LIBPROCESS_PORT, or run the framework as a job"
    )]
    Unreachable {
        /// The framework's address.
        address: SocketAddr,
        /// The cause.
        reason: String,
    },
    /// The program at this address has other keys.
    #[error(
        "the program at {0} refuses this worker's key, or is not the framework that has launched it"
    )]
    Refused(SocketAddr),
    /// The connection to the framework at this address has ended.
    #[error("this worker has lost its framework at {0}")]
    Lost(SocketAddr),
    /// The worker's actor was busy for longer than this [timeout](super::Workers::timeout).
    #[error("this worker hangs: it has been busy for more than its timeout of {}", DurationText(*.0))]
    Hung(Duration),
    /// The node has an actor with the name of the worker's.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
}

/// The node of a task that [`Runner::run_workers`](crate::framework::Runner::run_workers) has launched. Dropping it
/// shuts the node down.
#[derive(Debug)]
pub struct Worker {
    node: OwnedNode,
    framework: Pid,
    timeout: Option<Duration>,
}

impl Worker {
    /// Starts a node from the task's environment, and connects it to its framework. Returns `None` if this process
    /// is no worker.
    ///
    /// # Errors
    ///
    /// If the framework can't be reached, or refuses the worker's key.
    pub async fn join() -> Result<Option<Self>, WorkerError> {
        if env::var_os(FRAMEWORK_VARIABLE).is_none() {
            return Ok(None);
        }
        let framework = variable(FRAMEWORK_VARIABLE)?.parse();
        let framework = framework.map_err(invalid(FRAMEWORK_VARIABLE))?;
        let tls = Tls::pinned(
            &variable(CERTIFICATE_VARIABLE)?,
            Some(&variable(KEY_VARIABLE)?),
        );
        let node = Node::offline_with(tls.map_err(invalid(KEY_VARIABLE))?);
        let task = env::var(TASK_VARIABLE).ok();
        Self::join_as(node, framework, task).await.map(Some)
    }

    /// Does the work of [`join`](Self::join) on a given node, for the simulator.
    #[doc(hidden)]
    pub async fn join_as(
        node: Node,
        framework: Pid,
        task: Option<String>,
    ) -> Result<Self, WorkerError> {
        let (node, address) = (OwnedNode::new(node), framework.address);
        node.spawn(PRESENCE, Presence, Placement::Here)?;
        let unreachable = |reason| WorkerError::Unreachable { address, reason };
        // A request doesn't tell why its connection has failed.
        match timeout(JOIN_TIMEOUT, node.connect(address, None)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => {
                return Err(WorkerError::Refused(address));
            }
            Ok(Err(error)) => return Err(unreachable(error.to_string())),
            Err(_) => return Err(unreachable("it doesn't answer".to_owned())),
        }
        let reception = Pid::new(RECEPTION, address);
        match node.ask(&reception, Join { task }, JOIN_TIMEOUT).await {
            Ok(Joined { timeout }) => Ok(Self {
                node,
                framework,
                timeout,
            }),
            Err(AskError::TimedOut(_)) => Err(unreachable("it doesn't answer".to_owned())),
            Err(_) => Err(WorkerError::Refused(address)),
        }
    }

    /// Returns the worker's node.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the pid of the framework's actor.
    pub fn framework(&self) -> &Pid {
        &self.framework
    }

    /// Runs the actor that `create` makes from the [framework's pid](Self::framework), until it stops. It has a thread
    /// of its own, so it may compute for long.
    ///
    /// # Errors
    ///
    /// If the connection to the framework ends before, or the actor exceeds its [timeout](super::Workers::timeout).
    ///
    /// # Panics
    ///
    /// If the actor panics.
    pub async fn run<A: Actor>(self, create: impl FnOnce(Pid) -> A) -> Result<(), WorkerError> {
        let Self {
            node,
            framework,
            timeout,
        } = self;
        let reception = Pid::new(RECEPTION, framework.address);
        let actor = node.spawn(A::KIND, create(framework), Placement::OwnThread)?;
        tokio::select! {
            biased;
            reason = actor.ended() => pass_on_panic(reason),
            // The actor may be in a long computation, which must not keep the task alive.
            () = node.wait(&reception) => return Err(WorkerError::Lost(reception.address)),
            Some(limit) = hang(&actor, timeout) => return Err(WorkerError::Hung(limit)),
        }
        node.shut_down().await;
        Ok(())
    }
}

/// Returns `limit` once the actor has ignored a probe for that long. Returns `None` without a limit, or if the actor ends.
async fn hang<A: Actor>(actor: &Handle<A>, limit: Option<Duration>) -> Option<Duration> {
    let limit = limit?;
    loop {
        sleep(PROBE_INTERVAL).await;
        match timeout(limit, actor.ask_as("probe", |_, _| ())).await {
            Ok(answer) => answer?,
            Err(_) => return Some(limit),
        }
    }
}

fn variable(name: &'static str) -> Result<String, WorkerError> {
    env::var(name).map_err(|_| invalid(name)("it is missing"))
}

fn invalid<E: ToString>(name: &'static str) -> impl Fn(E) -> WorkerError {
    move |error| WorkerError::Variable {
        name,
        reason: error.to_string(),
    }
}
