//! One agent, as the master's list or an offer describes it.

use std::collections::BTreeSet;
use std::sync::Arc;

use messages::v1::master::response::get_agents;
use model::resources::Resource;
use model::{Resources, Role, abilities};
use runtime_core::Pid;

use crate::VolumeId;
use crate::placement::{shortage, volume_of};
use crate::spec::Task;
use crate::state::{Agent, NetworkSupport};

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct KnownAgent {
    pub(crate) agent: Arc<Agent>,
    pub(crate) presence: Presence,
    /// Its resources, if the master has told them.
    pub(crate) resources: Option<Arc<AgentResources>>,
    /// Time of its latest registration in nanoseconds, if the master has told it.
    pub(super) registered: Option<i64>,
}

/// The relation of an agent to the master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    /// Its resources are offered.
    Active,
    /// It is disconnected, or has not returned to a new master yet. Its tasks may well be running.
    Away,
    /// An operator has deactivated or drained it.
    Deactivated,
}

/// The resources of an agent that the scheduler's roles may use.
#[derive(Debug, PartialEq)]
pub(crate) struct AgentResources {
    pub(crate) total: Resources,
    /// Those that no task uses, and that are not reserved with a volume.
    pub(crate) free: Resources,
    /// The IDs of the volumes that tasks use.
    pub(crate) used_volumes: BTreeSet<VolumeId>,
}

impl KnownAgent {
    /// Describes an agent of which only an offer is known.
    pub(super) fn offering(agent: &Arc<Agent>) -> Self {
        Self {
            agent: Arc::clone(agent),
            presence: Presence::Active,
            resources: None,
            registered: None,
        }
    }

    pub(super) fn listed(listed: &get_agents::Agent, roles: &BTreeSet<Role>) -> Option<Self> {
        let info = &listed.agent_info;
        let (id, domain) = (info.id.as_ref()?.into(), info.domain.as_ref());
        let presence = match (listed.deactivated(), listed.active) {
            (true, _) => Presence::Deactivated,
            (false, true) => Presence::Active,
            (false, false) => Presence::Away,
        };
        let resources = (!listed.total_resources.is_empty()).then(|| {
            let total = Resources::from_proto_lossy(&listed.total_resources)
                .filter(|it| roles.iter().any(|role| it.is_allocatable_to(role)));
            let mut used = Resources::from_proto_lossy(&listed.allocated_resources);
            used.unallocate();
            let free = (total.clone() - &used).filter(|resource| {
                volume_of(resource).is_none() && !resource.has_reservation_labels()
            });
            let used_volumes = used
                .iter()
                .filter_map(Resource::persistence_id)
                .map(VolumeId::from)
                .collect();
            Arc::new(AgentResources {
                total,
                free,
                used_volumes,
            })
        });
        Some(Self {
            agent: Arc::new(Agent {
                port: info.port.and_then(|port| u16::try_from(port).ok()),
                ip: (listed.pid().parse::<Pid>().ok()).map(|it| it.address.ip().to_string()),
                release: Some(listed.version.clone()).filter(|it| !it.is_empty()),
                ..Agent::new(id, &info.hostname, &info.attributes, domain)
            }),
            presence,
            resources,
            registered: (listed.reregistered_time.or(listed.registered_time))
                .map(|it| it.nanoseconds),
        })
    }

    /// Returns the abilities that the agent lacks. Only its offers tell them.
    pub(super) fn missing_abilities(&self) -> Option<&String> {
        self.agent.attributes.get(abilities::ATTRIBUTE)
    }

    pub(super) fn set_missing_abilities(&mut self, missing: Option<&String>) {
        let attributes = &mut Arc::make_mut(&mut self.agent).attributes;
        match missing {
            Some(missing) => attributes.insert(abilities::ATTRIBUTE.to_owned(), missing.clone()),
            None => attributes.remove(abilities::ATTRIBUTE),
        };
    }

    /// Records its answer about private networks. Returns whether that is news.
    pub(super) fn set_network_support(&mut self, support: NetworkSupport) -> bool {
        let is_news = self.agent.network_support != support;
        if is_news {
            Arc::make_mut(&mut self.agent).network_support = support;
        }
        is_news
    }

    /// Returns whether its resources are offered.
    pub(crate) fn takes_tasks(&self) -> bool {
        self.presence == Presence::Active
    }

    /// Returns whether it had room for a task when it was listed. An agent with unknown resources may have room.
    pub(crate) fn has_room(&self, task: &Task) -> bool {
        let resources = self.resources.as_ref();
        resources.is_none_or(|it| shortage(task, &it.free).is_none())
    }

    /// Returns its persistent volume with this ID.
    pub(crate) fn volume(&self, id: &VolumeId) -> Option<&Resource> {
        self.total()
            .find(|it| it.persistence_id() == Some(id.as_str()))
    }

    /// Iterates over all its resources that the scheduler's roles may use.
    pub(crate) fn total(&self) -> impl Iterator<Item = &Resource> {
        self.resources.iter().flat_map(|it| &it.total)
    }
}
