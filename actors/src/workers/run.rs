//! Runs a framework's actor together with the pool of its workers, in production and in the simulator.

use std::pin::pin;

use messages::v1::environment::Variable;
use messages::v1::{CommandInfo, FrameworkInfo};
use model::Role;
use model::capabilities::framework_roles;
use runtime::{Actor, Handle, Node, Placement};
use tokio::sync::mpsc::{channel, unbounded_channel};
use tracing::info;

use super::description::Workers;
use super::ends::{WorkerEnd, explain_ends};
use super::error::WorkersError;
use super::pool::{Pool, PoolInput};
use super::reception::{RECEPTION, Reception};
use super::worker::FRAMEWORK_VARIABLE;
use crate::ending::pass_on_panic;
use crate::framework::{Inbox, RunError, Runner, needs_labels};

/// Default time for which the workers live on while the framework has no master, in seconds.
const FAILOVER_TIMEOUT_SECS: f64 = 300.0;

/// Maximum number of events that wait for the pool. A worker causes three at most.
const MAX_POOL_INPUTS: usize = 100_000;

/// The framework's own actor.
pub(super) struct Coordination<A: Actor> {
    pub(super) actor: A,
    /// Tells the actor that a worker has ended.
    pub(super) on_end: fn(&Handle<A>, WorkerEnd),
}

impl<A: Actor> Coordination<A> {
    /// Wraps an author's actor, which learns of ends by its links.
    pub(super) fn of(actor: A) -> Self {
        let on_end = |_: &Handle<A>, _| {};
        Self { actor, on_end }
    }
}

impl Runner {
    /// Does the work of [`run_workers`](Self::run_workers) once the program is uploaded, also for the simulator.
    /// `client` reaches the master, and workers reach `node`. Workers get the variables and URIs of `command`.
    #[doc(hidden)]
    pub async fn run_workers_on<A: Actor>(
        self,
        client: &Node,
        node: &Node,
        command: CommandInfo,
        workers: Workers,
        actor: A,
    ) -> Result<(), WorkersError> {
        self.coordinate(client, node, command, workers, Coordination::of(actor))
            .await
    }

    pub(super) async fn coordinate<A: Actor>(
        mut self,
        client: &Node,
        node: &Node,
        mut command: CommandInfo,
        workers: Workers,
        Coordination { actor, on_end }: Coordination<A>,
    ) -> Result<(), WorkersError> {
        let cluster = self.cluster(client);
        let info = &mut self.framework_info;
        let role = role(info)?;
        info.failover_timeout.get_or_insert(FAILOVER_TIMEOUT_SECS);
        info.checkpoint.get_or_insert(true);
        let needs = needs_labels([workers.task.needs().resources().to_string()]);
        info.labels
            .get_or_insert_default()
            .labels
            .extend(needs.labels);

        let (inputs, inbox) = channel(MAX_POOL_INPUTS);
        let reception = Reception::new(inputs.clone(), workers.timeout);
        node.spawn(RECEPTION, reception, Placement::Here)?;
        let actor = node.spawn(A::KIND, actor, Placement::OwnThread)?;
        info!("waiting for workers at {}", node.address());
        command
            .environment
            .get_or_insert_default()
            .variables
            .push(Variable {
                name: FRAMEWORK_VARIABLE.to_owned(),
                value: Some(actor.pid().to_string()),
                ..Variable::default()
            });

        // It needs no bound, because `explain_ends` reads no output while many ends wait.
        let (ended, ends) = unbounded_channel();
        let pool = Pool::new(workers, role, command, ended);
        let mut pool = pin!(self.run_on(client, pool, Some(Inbox::new(inbox))));
        let outcome = tokio::select! {
            biased;
            // Only an error ends the pool before it is told to finish.
            outcome = &mut pool => return Err(outcome.err().unwrap_or(RunError::Interrupted).into()),
            reason = actor.ended() => Ok(reason),
            Some(reason) = explain_ends(ends, &cluster, |end| on_end(&actor, end)) => Err(WorkersError::NoWorker(reason)),
        };
        // If the pool has just ended, its outcome tells why.
        let _ = inputs.send(PoolInput::Finish).await;
        let finished = pool.await;
        pass_on_panic(outcome?);
        Ok(finished.map(drop)?)
    }
}

/// Returns the role in which the workers run.
fn role(info: &FrameworkInfo) -> Result<Role, WorkersError> {
    let roles = framework_roles(info).map_err(|error| WorkersError::Role(error.to_string()))?;
    match <[Role; 1]>::try_from(roles.into_iter().collect::<Vec<_>>()) {
        Ok([role]) => Ok(role),
        Err(roles) => Err(WorkersError::Role(format!("it has {}", roles.len()))),
    }
}
