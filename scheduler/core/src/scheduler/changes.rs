//! The consequences of a change of the state: which workloads are planned again, and whether offers are revived.
//!
//! Each part records a [`Changed`] in the method that makes the change, so no handler has to think of it. If a plan
//! begins to read a new fact, add the fact here. The tests find a missing one with `Scheduler::audit_plans`.

use model::AgentId;

use super::parts::{LaunchQueue, PlanQueue, Ports, Store};
use crate::Name;

/// A fact that has changed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Changed {
    /// A workload, one of its instances, or the set of its users.
    Workload(Name),
    /// What others may wait for: a service's stage or deployment, or a job's runs.
    Progress(Name),
    /// The port numbers that a service gives its users.
    UsedPorts(Name),
    /// A task of this workload has ended.
    TaskEnded(Name),
    /// A task with this `host:port` was launched or stopped.
    Address(String),
    /// The definition of any workload or group.
    Definitions,
    /// The tasks and volumes that a restored state doesn't know.
    Restore,
    /// A master has accepted the framework.
    Subscribed,
    /// The times of the session with the master, from which timeouts count.
    Session,
    /// The roles or users of the groups.
    Groups,
    /// Any knowledge of agents or quota, if only its age.
    Agents,
    /// The agents in the master's list, or their resources.
    AgentList,
    /// An agent that lacked some ability has restarted, perhaps with other flags.
    AgentRestarted,
    DrainBegan(AgentId),
    DrainEnded(AgentId),
    /// A discarded volume has to be found in an offer.
    VolumeSought,
    /// The proxies or their lists.
    Proxies,
    /// The state of this published port at some proxy.
    Port(u16),
}

impl Changed {
    /// Queues the workloads whose plans depend on the fact.
    pub(super) fn queue_plans(&self, queue: &mut PlanQueue, store: &Store, ports: &Ports) {
        match self {
            Self::Workload(name) => queue.add([name]),
            Self::Progress(name) | Self::UsedPorts(name) => {
                queue.add_dependents_of(name);
                queue.add(store.users_of(name));
            }
            // A former port closes with the last task that was given its number.
            Self::TaskEnded(name) => {
                let used = store.used_by(name).filter_map(|it| store.workload(it));
                let with_former_ports = used.filter(|it| !it.former_ports.is_empty());
                queue.add(with_former_ports.map(|it| &it.name));
            }
            Self::Definitions => queue.add_all_dependents(),
            Self::Restore | Self::Subscribed | Self::Session | Self::Groups => {
                queue.add(store.workloads.keys())
            }
            Self::Agents | Self::Proxies => queue.add_cluster_watchers(),
            Self::DrainBegan(agent) | Self::DrainEnded(agent) => {
                queue.add(store.workloads_on(agent));
                queue.add_cluster_watchers();
            }
            Self::Port(number) => {
                if let Some(owner) = ports.owner(*number) {
                    queue.add(store.users_of(owner).chain([owner]));
                }
            }
            Self::Address(_) | Self::AgentList | Self::AgentRestarted | Self::VolumeSought => {}
        }
    }

    /// Returns whether an offer that was declined may be of use now, although no plan asks for more.
    pub(super) fn revives_offers(&self, queue: &LaunchQueue, store: &Store, ports: &Ports) -> bool {
        let has_waiting_user = |service| store.users_of(service).any(|it| queue.contains(it));
        match self {
            Self::Subscribed | Self::Groups | Self::VolumeSought => true,
            Self::AgentRestarted | Self::DrainEnded(_) => true,
            // The workload's constraints may now allow the task's agent.
            Self::TaskEnded(name) => queue.contains(name),
            // The agent for which a launch has held out may now be full or away.
            Self::AgentList => queue.iter().any(|(_, it)| it.spread_wait.has_begun()),
            // A task starts only where the proxy listens on the ports that it uses.
            Self::UsedPorts(service) => has_waiting_user(service),
            Self::Port(number) => ports.owner(*number).is_some_and(has_waiting_user),
            _ => false,
        }
    }
}
