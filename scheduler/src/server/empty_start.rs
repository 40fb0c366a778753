//! Refuses to start with an empty state while the cluster has this scheduler's tasks or volumes. The next
//! deployment would otherwise run everything twice, and databases on empty volumes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use client::login::Login;
use client::scheduler::is_scheduler;
use messages::v1::{FrameworkId, FrameworkInfo};
use model::capabilities::framework_roles;
use model::resources::Resource;
use model::task_state::TaskStateExt as _;
use model::{Resources, Role};
use runtime::{Instant, Node};
use scheduler_core::reserved_for;
use scheduler_core::state::State;
use tokio::time::sleep;
use tracing::{info, warn};
use zookeeper::detector::Detector;

use super::Options;

/// Delay before the master is asked again.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Maximum time to wait for agents that have not returned to a new master. Only they know their tasks.
const AGENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The check of a scheduler whose state is empty.
pub(super) struct EmptyStart {
    node: Node,
    detector: Arc<dyn Detector>,
    login: Login,
    name: String,
    role: Role,
    /// That role, and those of groups.
    roles: BTreeSet<Role>,
    /// The flag that names the place of the state.
    place: String,
}

/// The things in the cluster that an earlier state must have known.
#[derive(Default)]
struct Traces {
    frameworks: Vec<FrameworkId>,
    tasks: usize,
    volumes: usize,
    /// Whether agents are missing that may have more.
    is_incomplete: bool,
}

impl EmptyStart {
    pub(super) fn new(options: &Options, node: &Node) -> Self {
        let place = match (&options.zk, &options.work_dir) {
            (Some(url), _) => format!("--zk={url}"),
            (None, folder) => format!(
                "--work_dir={}",
                folder.clone().unwrap_or_default().display()
            ),
        };
        Self {
            node: node.clone(),
            detector: options.detector(),
            login: options.login.clone(),
            name: options.name.clone(),
            role: options.core.role.clone(),
            roles: options.core.roles(&State::default()),
            place,
        }
    }

    /// Waits until a master has answered. Returns the refusal if there is one.
    pub(super) async fn check(self) -> Result<(), String> {
        info!("the state is empty: asking the master for tasks and volumes of an earlier one");
        let (mut agent_deadline, mut has_warned) = (None, false);
        loop {
            match self.find_traces().await {
                Ok(traces) if traces.tasks + traces.volumes > 0 => {
                    return Err(self.refusal(&traces));
                }
                Ok(traces) if !traces.is_incomplete => return Ok(()),
                Ok(_) => {
                    let deadline = *agent_deadline.get_or_insert_with(|| {
                        info!("waiting for the agents to return to the master");
                        Instant::now() + AGENT_TIMEOUT
                    });
                    if Instant::now() >= deadline {
                        warn!(
                            "starting with an empty state, although not all agents have returned"
                        );
                        return Ok(());
                    }
                }
                Err(ClusterError::Unauthenticated | ClusterError::Refused { status: 403, .. }) => {
                    warn!(
                        "starting with an empty state unchecked: the master refuses to list its tasks and volumes"
                    );
                    return Ok(());
                }
                Err(error) if !std::mem::replace(&mut has_warned, true) => {
                    // Further lines advise users of the commands.
                    let error = error.to_string();
                    warn!(error = error.lines().next(), "waiting for a master");
                }
                Err(_) => {}
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn find_traces(&self) -> Result<Traces, ClusterError> {
        let master = self.detector.detect(&self.node, None).await;
        let master = master.ok_or(ClusterError::NoLeader)?.to_string();
        let (_, address) = master.split_once('@').unwrap_or_default();
        let cluster = Cluster::on(self.node.clone(), address, self.login.authorization.clone());

        // Agents first: one that returns meanwhile then counts as missing.
        let agents = cluster.agents().await?;
        let frameworks = cluster.frameworks().await?.frameworks;
        let all = frameworks.into_iter().map(|it| it.framework_info);
        let is_similar = |it: &FrameworkInfo| {
            is_scheduler(it) && framework_roles(it).is_ok_and(|roles| roles.contains(&self.role))
        };
        let (own, others): (Vec<_>, Vec<_>) =
            all.filter(is_similar).partition(|it| it.name == self.name);
        let mut traces = Traces {
            frameworks: own.into_iter().filter_map(|it| it.id).collect(),
            is_incomplete: !agents.recovered_agents.is_empty(),
            ..Traces::default()
        };
        if !traces.frameworks.is_empty() {
            let tasks = cluster.tasks().await?;
            let tasks = tasks.tasks.iter().chain(&tasks.unreachable_tasks);
            let active = tasks.filter(|it| !it.state().is_terminal());
            traces.tasks = active
                .filter(|it| traces.frameworks.contains(&it.framework_id))
                .count();
        }
        // Volumes belong to a role, so they may be those of another scheduler.
        if others.is_empty() || !traces.frameworks.is_empty() {
            let is_own = |it: &&Resource| {
                let has_role = it
                    .reservation_role()
                    .is_some_and(|it| self.roles.contains(it));
                has_role && it.is_persistent_volume() && reserved_for(it).is_some()
            };
            let totals = agents
                .agents
                .iter()
                .map(|it| Resources::from_proto_lossy(&it.total_resources));
            traces.volumes = totals.map(|it| it.iter().filter(is_own).count()).sum();
        }
        Ok(traces)
    }

    fn refusal(&self, traces: &Traces) -> String {
        let (
            Self {
                name, role, place, ..
            },
            Traces { tasks, volumes, .. },
        ) = (self, traces);
        let teardown =
            |id: &FrameworkId| format!(" `mesos teardown {}` ends the old tasks.", id.value);
        let teardowns = String::from_iter(traces.frameworks.iter().map(teardown));
        format!(
            "the state at {place} is empty, but the cluster has {tasks} task(s) and {volumes} volume(s) of the \
             scheduler '{name}' with the role '{role}'. Deploying again would run them twice. Correct that \
             flag if it is wrong, and give a second scheduler another --name. If the state is lost or has \
             moved, stop all schedulers and run `mesos state restore PATH {place}`, where PATH is an export \
             or a scheduler's former work directory. To begin without services, start once with \
             --fresh_start.{teardowns}"
        )
    }
}
