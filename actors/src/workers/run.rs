//! Runs a framework's actor together with the pool of its workers, in production and in the simulator.

use std::pin::pin;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use messages::v1::environment::Variable;
use messages::v1::{CommandInfo, FrameworkInfo, Task};
use model::Role;
use model::capabilities::framework_roles;
use model::task_reason::describe;
use runtime::{Actor, Node, Placement};
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::timeout;
use tracing::{info, warn};

use super::error::WorkersError;
use super::pool::{EndedWorker, Pool, PoolInput};
use super::reception::{RECEPTION, Reception};
use super::worker::FRAMEWORK_VARIABLE;
use crate::ending::pass_on_panic;
use crate::framework::{Inbox, Needs, RunError, Runner, needs_labels};

/// The name of the program in a worker's sandbox.
pub(super) const PROGRAM: &str = "worker";

/// Default time for which the workers live on while the framework has no master, in seconds.
const FAILOVER_TIMEOUT_SECS: f64 = 300.0;

/// Maximum number of ended workers whose output waits to be read. Further ones are logged without it.
const MAX_UNEXPLAINED_ENDS: usize = 16;

/// Maximum time for reading the output of an ended worker.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum part of that output to show, in bytes and in lines.
const MAX_OUTPUT_BYTES: u64 = 2000;
const MAX_OUTPUT_LINES: usize = 5;

/// The number and the size of a framework's workers.
#[derive(Debug, Clone)]
pub struct Workers {
    pub(super) count: usize,
    pub(super) needs: Needs,
}

impl Workers {
    /// Describes `count` workers that each get these resources. If the cluster has no room for all, fewer run.
    pub fn new(count: usize, needs: Needs) -> Self {
        Self { count, needs }
    }
}

impl Runner {
    /// Does the work of [`run_workers`](Self::run_workers) once the program is uploaded, also for the simulator.
    /// `client` reaches the master, and workers reach `node`. `command` has the upload and the keys.
    #[doc(hidden)]
    pub async fn run_workers_on<A: Actor>(
        mut self,
        client: &Node,
        node: &Node,
        mut command: CommandInfo,
        workers: Workers,
        actor: A,
    ) -> Result<(), WorkersError> {
        let cluster = self.cluster(client);
        let info = &mut self.framework_info;
        let role = role(info)?;
        info.failover_timeout.get_or_insert(FAILOVER_TIMEOUT_SECS);
        info.checkpoint.get_or_insert(true);
        let needs = needs_labels([workers.needs.resources().to_string()]);
        info.labels
            .get_or_insert_default()
            .labels
            .extend(needs.labels);

        let (inputs, inbox) = channel(2);
        node.spawn(RECEPTION, Reception::new(inputs.clone()), Placement::Here)?;
        let actor = node.spawn(A::KIND, actor, Placement::OwnThread)?;
        info!("waiting for workers at {}", node.address());
        command.value = Some(format!("exec ./{PROGRAM}"));
        command
            .environment
            .get_or_insert_default()
            .variables
            .push(Variable {
                name: FRAMEWORK_VARIABLE.to_owned(),
                value: Some(actor.pid().to_string()),
                ..Variable::default()
            });

        let (ended, ends) = channel(MAX_UNEXPLAINED_ENDS);
        let pool = Pool::new(workers, role, command, ended);
        let mut pool = pin!(self.run_on(client, pool, Some(Inbox::new(inbox))));
        let outcome = tokio::select! {
            biased;
            // Only an error ends the pool before it is told to finish.
            outcome = &mut pool => return Err(outcome.err().unwrap_or(RunError::Interrupted).into()),
            reason = actor.ended() => Ok(reason),
            Some(reason) = explain_ends(ends, &cluster) => Err(WorkersError::NoWorker(reason)),
        };
        // If the pool has just ended, its outcome tells why.
        let _ = inputs.send(PoolInput::Finish).await;
        let finished = pool.await;
        pass_on_panic(outcome?);
        Ok(finished.map(drop)?)
    }
}

/// Returns the role in which the workers run.
pub(super) fn role(info: &FrameworkInfo) -> Result<Role, WorkersError> {
    let roles = framework_roles(info).map_err(|error| WorkersError::Role(error.to_string()))?;
    match <[Role; 1]>::try_from(roles.into_iter().collect::<Vec<_>>()) {
        Ok([role]) => Ok(role),
        Err(roles) => Err(WorkersError::Role(format!("it has {}", roles.len()))),
    }
}

/// Logs why workers have ended. Returns the first fatal reason.
async fn explain_ends(mut ends: Receiver<EndedWorker>, cluster: &Cluster) -> Option<String> {
    loop {
        let EndedWorker {
            task,
            host,
            is_fatal,
        } = ends.recv().await?;
        let status = task.statuses.last().map(describe).unwrap_or_default();
        let mut text = format!("{} has ended on {host}. {status}", task.task_id.value);
        // A task that never started has no output, and that of a lost one can't be read.
        if let Ok(Ok(lines)) = timeout(OUTPUT_TIMEOUT, last_errors(&task, cluster)).await
            && !lines.is_empty()
        {
            text += &format!(". Its stderr ends with: {}", lines.join(" | "));
        }
        if is_fatal {
            return Some(text);
        }
        warn!("{text}");
    }
}

/// Returns the last lines of a task's standard error.
async fn last_errors(task: &Task, cluster: &Cluster) -> Result<Vec<String>, ClusterError> {
    let size = cluster.read_sandbox(task, "stderr", -1).await?.offset;
    let start = size.saturating_sub(MAX_OUTPUT_BYTES).cast_signed();
    let text = cluster.read_sandbox(task, "stderr", start).await?.data;
    let lines: Vec<_> = text.lines().collect();
    let last = lines
        .iter()
        .skip(lines.len().saturating_sub(MAX_OUTPUT_LINES));
    Ok(last.map(|it| it.replace(char::is_control, " ")).collect())
}
