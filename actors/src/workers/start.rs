//! The start of a framework with workers on a real cluster: its thread, its keys and its port.

use std::env;
use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use messages::v1::master::{Call, call::Type};
use messages::v1::{CommandInfo, Environment};
use runtime::{Actor, Node, NodeConfig, NodeError, World};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::address::node_config;
use super::description::{PROGRAM, Workers};
use super::error::WorkersError;
use super::keys::Keys;
use super::run::Coordination;
use crate::ending::OwnedNode;
use crate::framework::{RunError, Runner, Stopper};
use crate::node_label::NodeLabel;

/// Maximum time for which a framework that has failed or was interrupted waits for its coordinator's present handler.
const HANDLER_GRACE: Duration = Duration::from_secs(1);

/// Room for the messages to and from one worker. It is twice a map's largest value, and its envelope.
const BYTES_PER_WORKER: usize = 33 << 20;

/// A framework with workers on a thread of its own. Dropping it ends the framework.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) stopper: Stopper,
    /// `None` once the outcome was returned.
    ended: Option<oneshot::Receiver<thread::Result<Result<(), WorkersError>>>>,
}

impl Running {
    /// Waits for the framework's end, and passes its panic on. Only the first call that completes gets an error.
    pub(super) async fn end(&mut self) -> Result<(), WorkersError> {
        let Some(ended) = &mut self.ended else {
            return Ok(());
        };
        let outcome = ended.await;
        self.ended = None;
        let outcome = outcome.map_err(|_| RunError::Interrupted)?;
        outcome.unwrap_or_else(|panic| resume_unwind(panic))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stopper.stop();
    }
}

impl Runner {
    /// Runs `actor` until it stops, and meanwhile keeps copies of this program running as its
    /// [workers](crate::workers). Then ends them. So does dropping the future.
    ///
    /// By default, `failover_timeout` is five minutes, and `checkpoint` is set.
    ///
    /// # Errors
    ///
    /// If the program can't be uploaded, the master refuses the framework, or workers fail for 30 seconds before the
    /// first one has joined.
    ///
    /// # Panics
    ///
    /// If the actor panics.
    pub async fn run_workers<A: Actor>(
        self,
        workers: Workers,
        actor: A,
    ) -> Result<(), WorkersError> {
        self.spawn_workers(workers, Coordination::of(actor))
            .end()
            .await
    }

    pub(super) fn spawn_workers<A: Actor>(
        self,
        workers: Workers,
        coordination: Coordination<A>,
    ) -> Running {
        self.set_up_logging();
        let (stopper, (outcome, ended)) = (self.stopper(), oneshot::channel());
        // The caller may block, and the cluster's client needs an event loop of the runtime.
        thread::spawn(move || {
            let run = || runtime::run(self.start_workers(workers, coordination));
            // The caller may have stopped waiting.
            let _ = outcome.send(catch_unwind(AssertUnwindSafe(run)));
        });
        let ended = Some(ended);
        Running { stopper, ended }
    }

    async fn start_workers<A: Actor>(
        mut self,
        workers: Workers,
        coordination: Coordination<A>,
    ) -> Result<(), WorkersError> {
        let client = Node::offline(World::Real);
        let cluster = self.cluster(&client);
        let keys = Keys::generate().map_err(|error| WorkersError::Keys(error.to_string()))?;
        let node = tokio::select! {
            biased;
            () = self.interrupted() => return Err(RunError::Interrupted.into()),
            node = listen(&keys, &cluster, workers.count) => node?,
        };
        let label = NodeLabel::new(&node, keys.certificate());
        label.guard(&node);
        label.add_to(&mut self.framework_info);
        let program =
            env::current_exe().map_err(|error| WorkersError::Upload(error.to_string()))?;
        self.files.push((program, PROGRAM.into()));
        let _upload = self.start().await?;

        let variables = keys.worker_variables().into();
        let command = CommandInfo {
            environment: Some(Environment { variables }),
            ..CommandInfo::default()
        };
        let outcome = self
            .coordinate(&client, &node, command, workers, coordination)
            .await;
        if outcome.is_ok() {
            node.shut_down().await;
        } else {
            // The handler goes on in the background, and the coordinator ends after it.
            let _ = timeout(HANDLER_GRACE, node.shut_down()).await;
        }
        outcome
    }
}

/// Starts the node to which the workers connect.
async fn listen(keys: &Keys, cluster: &Cluster, workers: usize) -> Result<OwnedNode, WorkersError> {
    let mut config = NodeConfig {
        tls: Some(Arc::new(keys.framework_tls().map_err(NodeError::from)?)),
        ..node_config(leader(cluster).await?, |name| env::var(name).ok())?
    };
    // Otherwise, large inputs or outputs of many workers at once would cost some their connections.
    let (limits, needed) = (&mut config.limits, workers.saturating_mul(BYTES_PER_WORKER));
    (limits.bodies, limits.peers) = (limits.bodies.max(needed), limits.peers.max(needed));
    Ok(OwnedNode::new(Node::start(config).await?))
}

/// Returns the leading master's own address, which may differ from the one by which this machine reaches it.
async fn leader(cluster: &Cluster) -> Result<IpAddr, ClusterError> {
    let call = Call {
        r#type: Some(Type::GetMaster.into()),
        ..Call::default()
    };
    let master = cluster.call(call).await?.get_master;
    let ip = master.and_then(|it| it.master_info?.address?.ip?.parse().ok());
    ip.ok_or_else(|| ClusterError::Unreadable("it lacks the master's address".to_owned()))
}
