//! Runs an executor as the main part of a program.

use client::http_client::ContentType;
use daemon::logging;
use runtime::{Node, NodeConfig, Placement, World};
use tracing::{Level, error};

use super::actor::{ExecutorActor, ExecutorDriver};
use super::environment::{EnvironmentError, ExecutorEnvironment};
use crate::ending::{OwnedNode, pass_on_panic};

/// Runs the executor that `create` returns, until it stops and the agent has
/// [its last updates](ExecutorDriver::delivering_last_updates). Logs to standard error, unless the program has set up
/// logging. Its node has no port, unless its driver uses [libprocess](super::Transport::Libprocess).
///
/// It blocks the calling thread, also inside tokio. Async code uses [`run_async`].
///
/// # Errors
///
/// If the program was not started by an agent.
///
/// # Panics
///
/// If the executor panics.
pub fn run<A: ExecutorActor>(
    create: impl FnOnce(ExecutorDriver) -> A,
) -> Result<(), EnvironmentError> {
    // Outside of the event loop, since `create` may block on a runtime of its own.
    let executor = create(new_driver()?);
    runtime::run(run_executor(executor));
    Ok(())
}

/// Does the same as [`run()`] in any runtime of tokio. Dropping the future ends the executor.
///
/// # Errors
///
/// If the program was not started by an agent.
pub async fn run_async<A: ExecutorActor>(
    create: impl FnOnce(ExecutorDriver) -> A,
) -> Result<(), EnvironmentError> {
    let executor = create(new_driver()?);
    run_executor(executor).await;
    Ok(())
}

/// Sets up logging, and creates the driver that the agent's environment describes.
fn new_driver() -> Result<ExecutorDriver, EnvironmentError> {
    let _ = logging::to_stderr(Level::INFO);
    let environment = ExecutorEnvironment::read(|name| std::env::var(name).ok())?;
    Ok(ExecutorDriver::new(&environment, ContentType::Protobuf).delivering_last_updates())
}

/// Runs an executor on a node of its own, until it stops.
async fn run_executor<A: ExecutorActor>(mut executor: A) {
    let node = OwnedNode::new(start_node(executor.driver().needs_port()).await);
    // A new node has no actor with this name.
    if let Ok(executor) = node.spawn("executor", executor, Placement::Here) {
        pass_on_panic(executor.ended().await);
    }
    node.shut_down().await;
}

/// Starts an executor's node. A driver that needs a port and gets none shuts its executor down.
async fn start_node(needs_port: bool) -> Node {
    if needs_port {
        match Node::start(NodeConfig::new(([0, 0, 0, 0], 0).into())).await {
            Ok(node) => return node,
            Err(error) => error!(%error, "the executor has no port"),
        }
    }
    Node::offline(World::Real)
}
