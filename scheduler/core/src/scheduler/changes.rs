//! The consequences of a change of the state: which workloads are planned again, and whether offers are revived.
//!
//! Each part records a [`Changed`] in the method that makes the change, so no handler has to think of it. If a plan
//! begins to read a new fact, add the fact here. The tests find a missing one with `Scheduler::audit_plans`.
//!
//! Facts about agents and quota are the exception: the scheduler polls the master for them only while some plan sets
//! `Plan::watches_cluster`. A plan that waits for such a fact must set that flag, which the audit can't check.

use model::AgentId;

use super::parts::{LaunchQueue, PlanQueue, Ports, Store};
use crate::proxy::PublishedPort;
use crate::state::{Instance, Phase, Stage, Workload};
use crate::{InstanceId, Name};

/// A fact that has changed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Changed {
    /// A workload, one of its instances, or the set of its users.
    Workload(Name),
    /// A service's stage or deployment, or a job's runs. Other workloads may wait for these.
    Progress(Name),
    /// The port numbers that a service gives its users.
    UsedPorts(Name),
    /// The task of this workload's instance has ended on this agent.
    TaskEnded(Name, InstanceId, AgentId),
    /// A task with this `host:port` was launched or stopped.
    Address(String),
    /// The definition of any workload or group.
    Definitions,
    /// A restore has begun or ended.
    Restore,
    /// The tasks and volumes that the state doesn't know, or the wait for the master's report of them.
    Unknown,
    /// A master has accepted the framework.
    Subscribed,
    /// The master is lost or has begun to report the tasks, or the wall clock was set.
    Session,
    /// The process has stood still, which timeouts leave out.
    Paused,
    /// The roles or users of the groups.
    Groups,
    /// The master or an offer has told something about agents or quota, if only that they are as before.
    Agents,
    /// The master's new list of agents differs from the last. It always comes with [`Self::Agents`].
    AgentListDiffers,
    /// An agent that lacked some ability has restarted, perhaps with other flags.
    AgentRestarted,
    /// The agents on which tasks fail, which claims avoid.
    Failures,
    DrainBegan(AgentId),
    DrainEnded(AgentId),
    /// A copy has to be found in an offer, or a move needs room.
    VolumesNeedOffers,
    /// A volume of this group, or one of its consumers.
    GroupVolumes(Name),
    /// The answers of agents about their copies.
    Descriptions,
    /// The recovery's state, or the answers of agents about the launches that they remember.
    Recovery,
    /// The proxies or their lists.
    Proxies,
    /// The state of this published port at some proxy.
    Port(PublishedPort),
    /// The addresses or the fault of this group's private network.
    Network(Name),
    /// The agents of this group's private network, or the lists that they have.
    Routers(Name),
    /// An agent's ability to have private networks or tunnels.
    NetworkSupport,
}

impl Changed {
    /// Queues the workloads whose plans depend on the fact.
    pub(super) fn queue_plans(&self, queue: &mut PlanQueue, store: &Store, ports: &Ports) {
        match self {
            Self::Workload(name) => queue.add([name]),
            Self::Progress(name) => {
                queue.add_dependents_of(name);
                // A job's runs wait for the first deployment of a service that it uses.
                let users = store.users_of(name).filter_map(|it| store.workload(it));
                queue.add(users.filter_map(|it| it.spec().job().and(Some(&it.name))));
                if let Some(group) = name.group().filter(|it| store.networks.contains_key(it)) {
                    let members = store.members_of(&group);
                    queue.add(members.filter_map(|it| it.spec().job().and(Some(&it.name))));
                }
            }
            Self::UsedPorts(name) => queue.add(store.users_of(name)),
            // A former port closes with the last task that was given its number.
            Self::TaskEnded(name, ..) => {
                let used = store.used_by(name).filter_map(|it| store.workload(it));
                let with_former_ports = used.filter(|it| !it.former_ports.is_empty());
                queue.add(with_former_ports.map(|it| &it.name));
            }
            Self::Definitions => queue.add_all_dependents(),
            Self::Restore | Self::Subscribed | Self::Session | Self::Groups => {
                queue.add(store.workloads.keys())
            }
            // Planning all workloads could take long enough to count as the next pause.
            Self::Paused => {
                let all = store.workloads.values();
                let timed = all.filter(|it| store.restored.is_some() || !is_at_rest(it));
                queue.add(timed.map(|it| &it.name));
                queue.add_cluster_watchers();
            }
            Self::Agents
            | Self::Failures
            | Self::Proxies
            | Self::Unknown
            | Self::Descriptions
            | Self::Recovery
            | Self::NetworkSupport => queue.add_cluster_watchers(),
            Self::Network(group) => queue.add(store.all_in_network(group).map(|it| &it.name)),
            Self::Routers(group) => {
                queue.add_cluster_watchers_in(group);
                queue.add_cluster_watchers_among(store.guests_of(group).map(|it| &it.name));
            }
            Self::GroupVolumes(group) => queue.add_cluster_watchers_in(group),
            Self::DrainBegan(agent) | Self::DrainEnded(agent) => {
                queue.add(store.workloads_on(agent));
                queue.add_cluster_watchers();
            }
            Self::Port(number) => {
                if let Some(owner) = ports.owner(*number) {
                    queue.add(store.users_of(owner).chain([owner]));
                }
            }
            Self::Address(_)
            | Self::AgentListDiffers
            | Self::AgentRestarted
            | Self::VolumesNeedOffers => {}
        }
    }

    /// Returns whether an offer that was declined may be of use now, although no plan asks for more.
    pub(super) fn revives_offers(&self, queue: &LaunchQueue, store: &Store, ports: &Ports) -> bool {
        let has_waiting_user = |service| store.users_of(service).any(|it| queue.contains(it));
        match self {
            Self::Subscribed | Self::Groups | Self::VolumesNeedOffers => true,
            Self::AgentRestarted | Self::NetworkSupport | Self::DrainEnded(_) => true,
            Self::Descriptions | Self::Recovery => queue.iter().any(|(_, demand)| {
                let spec = &demand.revision.spec;
                spec.task.has_persistent_volumes()
                    || (*self == Self::Recovery && spec.job().is_some())
            }),
            // The workload's constraints may now allow the task's agent.
            Self::TaskEnded(name, ..) => queue.contains(name),
            // The agent for which a launch has held out may now be full or away.
            Self::AgentListDiffers => queue.iter().any(|(_, it)| it.spread_wait.has_begun()),
            // A task starts only where the proxy listens on the ports that it uses.
            Self::UsedPorts(service) => has_waiting_user(service),
            Self::Port(number) => ports.owner(*number).is_some_and(has_waiting_user),
            _ => false,
        }
    }
}

/// Returns whether no timeout can apply to a workload.
fn is_at_rest(workload: &Workload) -> bool {
    let is_well = |it: &Instance| it.phase == Phase::Running && it.is_healthy() != Some(false);
    workload.stage == Stage::Done && workload.tasks().all(is_well)
}
