//! Runs an executor as the main part of a program.

use client::http_client::ContentType;
use daemon::logging;
use runtime::{Node, Placement, World};
use tracing::Level;

use super::actor::{ExecutorActor, ExecutorDriver};
use super::environment::{EnvironmentError, ExecutorEnvironment};
use crate::ending::pass_on_panic;

/// Runs the executor that `create` returns, until it stops and the agent has
/// [its last updates](ExecutorDriver::delivering_last_updates). Logs to standard error, unless the program has set up
/// logging.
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
    let _ = logging::to_stderr(Level::INFO);
    let environment = ExecutorEnvironment::read(|name| std::env::var(name).ok())?;
    let executor =
        create(ExecutorDriver::new(&environment, ContentType::Protobuf).delivering_last_updates());
    runtime::run(async {
        let node = Node::offline(World::Real);
        // A new node has no actor with this name.
        if let Ok(executor) = node.spawn("executor", executor, Placement::Here) {
            pass_on_panic(executor.ended().await);
        }
    });
    Ok(())
}
