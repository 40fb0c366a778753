//! The registry's state, indexed by agent and framework.

use super::settings;
use crate::agents::Deactivation;
use crate::maintenance::Maintenance;
use messages::v1::quota::QuotaConfig;
use std::collections::BTreeMap;

use messages::registry as proto;
use messages::{binary, v1};
use model::ids::{AgentId, FrameworkId};
use runtime_core::Time;

/// State that a new leading master needs from its predecessors: the agents, decisions of the
/// operator, and which frameworks were removed or are disconnected. It does not describe frameworks
/// and tasks, which schedulers and agents report when they return.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Registry {
    pub(super) master: Option<v1::MasterInfo>,
    pub(super) admitted: BTreeMap<AgentId, Admitted>,
    pub(super) unreachable: BTreeMap<AgentId, Unreachable>,
    pub(super) gone: BTreeMap<AgentId, Time>,
    pub(super) removed_frameworks: BTreeMap<FrameworkId, Time>,
    pub(super) disconnected_frameworks: BTreeMap<FrameworkId, Time>,
    /// Admitted and unreachable agents that are not offered.
    pub(super) deactivated: BTreeMap<AgentId, Deactivation>,
    pub(super) quotas: BTreeMap<String, QuotaConfig>,
    pub(super) maintenance: Maintenance,
    /// The weights, and fields that this implementation only preserves for other masters.
    pub(super) rest: proto::Registry,
}

/// An agent that is allowed to register.
#[derive(Debug, Clone, PartialEq)]
pub struct Admitted {
    /// The agent's description. Kept encoded to save memory, because there are many agents and it
    /// is rarely read.
    pub(super) info: Box<[u8]>,
}

/// An agent that was marked unreachable.
#[derive(Debug, Clone, PartialEq)]
pub struct Unreachable {
    /// Time at which it was marked unreachable.
    pub since: Time,
}

impl Admitted {
    pub(super) fn new(info: &v1::AgentInfo) -> Self {
        Self { info: encode(info) }
    }

    /// Returns the agent's description.
    pub fn info(&self) -> v1::AgentInfo {
        binary::decode_trusted(&self.info).unwrap_or_default()
    }
}

/// Encodes an agent's description for [`Admitted`].
pub(super) fn encode(info: &v1::AgentInfo) -> Box<[u8]> {
    binary::to_vec(info).into()
}

impl Registry {
    /// Returns the master that wrote the registry last.
    pub const fn master(&self) -> Option<&v1::MasterInfo> {
        self.master.as_ref()
    }

    /// Returns the admitted agents.
    pub const fn admitted(&self) -> &BTreeMap<AgentId, Admitted> {
        &self.admitted
    }

    /// Returns the unreachable agents.
    pub const fn unreachable(&self) -> &BTreeMap<AgentId, Unreachable> {
        &self.unreachable
    }

    /// Returns the agents that an operator marked as gone, with the time.
    pub const fn gone(&self) -> &BTreeMap<AgentId, Time> {
        &self.gone
    }

    /// Returns the removed frameworks, with the time.
    pub const fn removed_frameworks(&self) -> &BTreeMap<FrameworkId, Time> {
        &self.removed_frameworks
    }

    /// Returns the frameworks that may still resubscribe, with the time since which they are
    /// disconnected.
    pub const fn disconnected_frameworks(&self) -> &BTreeMap<FrameworkId, Time> {
        &self.disconnected_frameworks
    }

    /// Returns the agents that an operator has deactivated or drains.
    pub const fn deactivated(&self) -> &BTreeMap<AgentId, Deactivation> {
        &self.deactivated
    }

    /// Returns the quotas by role.
    pub const fn quotas(&self) -> &BTreeMap<String, QuotaConfig> {
        &self.quotas
    }

    /// Returns the maintenance schedule.
    pub const fn maintenance(&self) -> &Maintenance {
        &self.maintenance
    }

    /// Returns the configured weights of roles.
    pub fn weights(&self) -> &[proto::Weight] {
        &self.rest.weights
    }

    /// Returns the capabilities that a master must have to use this registry, except those for
    /// quotas and draining, which [`Self::to_proto`] adds when they are needed.
    pub fn minimum_capabilities(&self) -> impl Iterator<Item = &str> {
        self.rest
            .minimum_capabilities
            .iter()
            .map(|it| it.capability.as_str())
    }

    /// Reads the stored form.
    pub fn from_proto(mut proto: proto::Registry) -> Self {
        let master = proto.master.take().map(|it| it.info);
        let admitted = proto.slaves.take().unwrap_or_default().slaves.into_iter();
        let unreachable = proto
            .unreachable
            .take()
            .unwrap_or_default()
            .slaves
            .into_iter();
        let gone = proto.gone.take().unwrap_or_default().slaves.into_iter();
        let frameworks = proto.frameworks.take().unwrap_or_default();
        let mut deactivated = BTreeMap::new();
        let mut note = |id: &AgentId, drain, is_set| {
            deactivated.extend(settings::deactivation(drain, is_set).map(|it| (id.clone(), it)));
        };
        settings::forget_capabilities(&mut proto);
        Self {
            master,
            admitted: admitted
                .filter_map(|agent| {
                    let id = AgentId::from(agent.info.id.as_ref()?);
                    note(&id, agent.drain_info, agent.deactivated());
                    Some((id, Admitted::new(&agent.info)))
                })
                .collect(),
            unreachable: unreachable
                .map(|agent| {
                    let id = AgentId::from(&agent.id);
                    note(&id, agent.drain_info, agent.deactivated());
                    let since = time(&agent.timestamp);
                    (id, Unreachable { since })
                })
                .collect(),
            deactivated,
            quotas: settings::take_quotas(&mut proto),
            maintenance: Maintenance::take_from(&mut proto),
            gone: gone
                .map(|slave| (AgentId::from(slave.id), time(&slave.timestamp)))
                .collect(),
            removed_frameworks: read_frameworks(frameworks.removed),
            disconnected_frameworks: read_frameworks(frameworks.disconnected),
            rest: proto,
        }
    }

    /// Returns the stored form. Sorts unreachable and gone agents, and frameworks, by time.
    pub fn to_proto(&self) -> proto::Registry {
        let mut unreachable: Vec<_> = self.unreachable.iter().collect();
        unreachable.sort_by_key(|(_, state)| state.since);
        let mut gone: Vec<_> = self.gone.iter().collect();
        gone.sort_by_key(|(_, since)| **since);
        let frameworks = proto::Frameworks {
            removed: write_frameworks(&self.removed_frameworks),
            disconnected: write_frameworks(&self.disconnected_frameworks),
        };
        let deactivation = |id: &AgentId| match self.deactivated.get(id) {
            Some(deactivation) => (deactivation.drain, Some(true)),
            None => (None, None),
        };
        let mut registry = proto::Registry {
            master: self.master.clone().map(|info| proto::Master { info }),
            slaves: Some(proto::Slaves {
                slaves: self
                    .admitted
                    .iter()
                    .map(|(id, it)| {
                        let (drain_info, deactivated) = deactivation(id);
                        proto::Slave {
                            info: it.info(),
                            drain_info,
                            deactivated,
                        }
                    })
                    .collect(),
            }),
            unreachable: (!unreachable.is_empty()).then(|| proto::UnreachableSlaves {
                slaves: unreachable
                    .into_iter()
                    .map(|(id, state)| {
                        let (drain_info, deactivated) = deactivation(id);
                        proto::UnreachableSlave {
                            id: id.to_proto(),
                            timestamp: time_info(state.since),
                            drain_info,
                            deactivated,
                        }
                    })
                    .collect(),
            }),
            gone: (!gone.is_empty()).then(|| proto::GoneSlaves {
                slaves: gone
                    .into_iter()
                    .map(|(id, since)| proto::GoneSlave {
                        id: id.to_proto(),
                        timestamp: time_info(*since),
                    })
                    .collect(),
            }),
            frameworks: (frameworks != proto::Frameworks::default()).then_some(frameworks),
            quota_configs: self.quotas.values().cloned().collect(),
            ..self.rest.clone()
        };
        self.maintenance.write_to(&mut registry);
        settings::demand_capabilities(&mut registry, !self.deactivated.is_empty());
        registry
    }
}

fn read_frameworks(frameworks: Vec<proto::Framework>) -> BTreeMap<FrameworkId, Time> {
    frameworks
        .into_iter()
        .map(|framework| (FrameworkId::from(framework.id), time(&framework.timestamp)))
        .collect()
}

fn write_frameworks(frameworks: &BTreeMap<FrameworkId, Time>) -> Vec<proto::Framework> {
    let mut frameworks: Vec<_> = frameworks.iter().collect();
    frameworks.sort_by_key(|(_, since)| **since);
    frameworks
        .into_iter()
        .map(|(id, since)| proto::Framework {
            id: id.to_proto(),
            timestamp: time_info(*since),
        })
        .collect()
}

fn time(info: &v1::TimeInfo) -> Time {
    Time::from_nanoseconds(u64::try_from(info.nanoseconds).unwrap_or_default())
}

/// Converts a time for messages.
pub(crate) fn time_info(time: Time) -> v1::TimeInfo {
    v1::TimeInfo {
        nanoseconds: i64::try_from(time.nanoseconds()).unwrap_or(i64::MAX),
    }
}
