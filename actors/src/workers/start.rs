//! The start of a framework with workers on a real cluster: its team, its keys, its port and the upload of its program.

use std::env;
use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::thread;

use client::cluster::{Cluster, ClusterError};
use client::scheduler::Scheduler;
use messages::v1::master::{Call, call::Type};
use messages::v1::{CommandInfo, Environment, FrameworkInfo};
use model::teams;
use runtime::{Actor, Node, NodeConfig, NodeError, World};
use tokio::sync::oneshot;
use uploads::sending::{self, Archive, Item};

use super::address::node_config;
use super::error::WorkersError;
use super::keys::Keys;
use super::node_label::NodeLabel;
use super::run::{PROGRAM, Workers, role};
use crate::ending::OwnedNode;
use crate::framework::{RunError, Runner, Stopper};

/// Ends a framework when it is dropped.
struct StopOnDrop(Stopper);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl Runner {
    /// Runs `actor` until it stops, and meanwhile keeps copies of this program running as its
    /// [workers](crate::workers). Then ends them. So does dropping the future.
    ///
    /// The framework of a team's member gets the team's role and user. By default, `failover_timeout` is five minutes,
    /// and `checkpoint` is set.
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
        self.set_up_logging();
        let _stop = StopOnDrop(self.stopper());
        let (outcome, ended) = oneshot::channel();
        // Packing the program blocks, and the cluster's client needs an event loop of the runtime.
        thread::spawn(move || {
            let run = || runtime::run(self.start_workers(workers, actor));
            // The caller may have stopped waiting.
            let _ = outcome.send(catch_unwind(AssertUnwindSafe(run)));
        });
        let outcome = ended.await.map_err(|_| RunError::Interrupted)?;
        outcome.unwrap_or_else(|panic| resume_unwind(panic))
    }

    async fn start_workers<A: Actor>(
        mut self,
        workers: Workers,
        actor: A,
    ) -> Result<(), WorkersError> {
        let client = Node::offline(World::Real);
        let cluster = self.cluster(&client);
        let scheduler = Scheduler::new(&cluster);
        let mut info = self.framework_info.clone();
        let keys = Keys::generate().map_err(|error| WorkersError::Keys(error.to_string()))?;
        let prepare = async {
            join_team(&mut info, cluster.own_teams().await?)?;
            let node = listen(&keys, &cluster).await?;
            let (role, archive) = (role(&info)?, pack()?);
            let upload = sending::send(&scheduler, teams::of_role(role.as_str()), &archive).await;
            Ok::<_, WorkersError>((node, upload.map_err(upload_error)?, archive))
        };
        let (node, upload, archive) = tokio::select! {
            biased;
            () = self.interrupted() => return Err(RunError::Interrupted.into()),
            prepared = prepare => prepared?,
        };
        let label = NodeLabel::guard(&node, keys.certificate());
        info.labels.get_or_insert_default().labels.push(label);
        self.framework_info = info;
        let variables = keys.worker_variables().into();
        let command = CommandInfo {
            uris: vec![upload.uri()],
            environment: Some(Environment { variables }),
            ..CommandInfo::default()
        };
        let outcome = tokio::select! {
            outcome = self.run_workers_on(&client, &node, command, workers, actor) => outcome,
            never = sending::keep(&scheduler, &upload, &archive) => match never {},
        };
        node.shut_down().await;
        outcome
    }
}

/// Gives the framework of a team's member the role and the user of that team, unless it names others.
fn join_team(info: &mut FrameworkInfo, own_teams: Vec<String>) -> Result<(), WorkersError> {
    if info.role.is_none() && info.roles.is_empty() {
        if own_teams.len() > 1 {
            return Err(WorkersError::SeveralTeams(own_teams));
        }
        info.role = own_teams.first().map(|it| teams::role(it));
    }
    let role = role(info)?;
    let team = own_teams.iter().find(|it| teams::role(it) == role.as_str());
    if let Some(team) = team.filter(|_| info.user.is_empty()) {
        info.user = teams::user(team);
    }
    Ok(())
}

/// Starts the node to which the workers connect.
async fn listen(keys: &Keys, cluster: &Cluster) -> Result<OwnedNode, WorkersError> {
    let config = NodeConfig {
        tls: Some(Arc::new(keys.framework_tls().map_err(NodeError::from)?)),
        ..node_config(leader(cluster).await?, |name| env::var(name).ok())?
    };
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

/// Packs the running program.
fn pack() -> Result<Archive, WorkersError> {
    let source = env::current_exe().map_err(upload_error)?;
    let name = PROGRAM.into();
    Archive::pack(&[Item { source, name }]).map_err(upload_error)
}

fn upload_error(error: impl ToString) -> WorkersError {
    WorkersError::Upload(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_of_several_teams_must_choose_one() {
        let joined = |role: Option<&str>, teams: &[&str]| {
            let mut info = FrameworkInfo {
                role: role.map(str::to_owned),
                ..FrameworkInfo::default()
            };
            match join_team(&mut info, teams.iter().map(ToString::to_string).collect()) {
                Ok(()) => format!("{} {}", info.role(), info.user),
                Err(error) => error.to_string(),
            }
        };
        assert_eq!(joined(None, &[]), "* ");
        assert_eq!(joined(None, &["shop"]), "teams/shop team-shop");
        assert_eq!(
            joined(Some("teams/blog"), &["shop", "blog"]),
            "teams/blog team-blog"
        );
        assert!(joined(None, &["shop", "blog"]).contains("shop, blog. Choose one by MESOS_ROLE"));
    }
}
