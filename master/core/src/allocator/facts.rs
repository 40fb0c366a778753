//! The parts of agent and framework descriptions that the allocator uses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use messages::v1;
use model::offer_constraints::{AgentTraits, RoleConstraints};
use model::role::RoleError;
use model::{Quantities, ResourceError, Role, Scalar};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::description::Description;

/// Capabilities of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AgentCapabilities {
    /// MULTI_ROLE: resources carry the role they are allocated to.
    pub multi_role: bool,
    /// HIERARCHICAL_ROLE: roles may have parents.
    pub hierarchical_role: bool,
}

impl AgentCapabilities {
    /// The capabilities of every current agent.
    pub const ALL: Self = Self {
        multi_role: true,
        hierarchical_role: true,
    };

    /// Extracts the capabilities that the allocator uses.
    pub fn new(capabilities: &[v1::agent_info::Capability]) -> Self {
        use v1::agent_info::capability::Type;
        let has = |wanted| {
            capabilities
                .iter()
                .any(|capability| capability.r#type() == wanted)
        };
        Self {
            multi_role: has(Type::MultiRole),
            hierarchical_role: has(Type::HierarchicalRole),
        }
    }
}

/// The allocator's view of an agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AgentFacts {
    /// The agent's description, shared with the master.
    pub info: Arc<Description>,
    /// The agent's capabilities.
    pub capabilities: AgentCapabilities,
}

impl AgentFacts {
    /// Returns the host name.
    pub(super) fn hostname(&self) -> &str {
        self.info.hostname()
    }

    /// Returns the attributes. A change of them drops the filters on the agent, because frameworks
    /// choose agents by attributes.
    pub(super) fn attributes(&self) -> &[v1::Attribute] {
        self.info.attributes()
    }

    /// Returns the region of the agent's domain.
    pub(super) fn region(&self) -> Option<&str> {
        self.fault_domain().map(|it| it.region.name.as_str())
    }

    /// Returns the properties that offer constraints are matched against.
    pub(super) fn traits(&self) -> AgentTraits<'_> {
        AgentTraits {
            hostname: self.hostname(),
            region: self.region(),
            zone: self.fault_domain().map(|it| it.zone.name.as_str()),
            attributes: self.attributes(),
        }
    }

    fn fault_domain(&self) -> Option<&v1::domain_info::FaultDomain> {
        self.info.domain()?.fault_domain.as_ref()
    }
}

/// Capabilities of a framework.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FrameworkCapabilities {
    /// MULTI_ROLE: it may have several roles, and gets offers only of agents with MULTI_ROLE.
    pub multi_role: bool,
    /// GPU_RESOURCES: it may be offered agents with GPUs.
    pub gpu_resources: bool,
    /// REVOCABLE_RESOURCES: it may be offered revocable resources.
    pub revocable_resources: bool,
    /// SHARED_RESOURCES: it may be offered shared resources.
    pub shared_resources: bool,
    /// RESERVATION_REFINEMENT: it may be offered refined reservations.
    pub reservation_refinement: bool,
    /// REGION_AWARE: it may be offered agents of other regions.
    pub region_aware: bool,
    /// Set by the master: the framework shares its role with services, and is not offered their volumes and places.
    pub is_confined: bool,
}

impl FrameworkCapabilities {
    /// Extracts the capabilities that the allocator uses.
    pub fn new(capabilities: &[v1::framework_info::Capability]) -> Self {
        use v1::framework_info::capability::Type;
        let has = |wanted| {
            capabilities
                .iter()
                .any(|capability| capability.r#type() == wanted)
        };
        Self {
            multi_role: has(Type::MultiRole),
            gpu_resources: has(Type::GpuResources),
            revocable_resources: has(Type::RevocableResources),
            shared_resources: has(Type::SharedResources),
            reservation_refinement: has(Type::ReservationRefinement),
            region_aware: has(Type::RegionAware),
            is_confined: false,
        }
    }
}

/// The allocator's view of a framework.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct FrameworkFacts {
    /// The roles it is subscribed to.
    pub roles: BTreeSet<Role>,
    /// The roles whose offers it suppressed.
    pub suppressed: BTreeSet<Role>,
    /// The framework's capabilities.
    pub capabilities: FrameworkCapabilities,
    /// Its own minimum offer sizes, by role.
    pub min_allocatable: BTreeMap<Role, Vec<Quantities>>,
    /// Its offer constraints, by role.
    pub constraints: BTreeMap<Role, RoleConstraints>,
}

impl FrameworkFacts {
    /// Extracts what the allocator uses. Without the MULTI_ROLE capability, a framework has exactly
    /// one role, by default `*`.
    pub fn new(info: &v1::FrameworkInfo, suppressed: BTreeSet<Role>) -> Result<Self, FactsError> {
        let capabilities = FrameworkCapabilities::new(&info.capabilities);
        let roles = if capabilities.multi_role {
            info.roles
                .iter()
                .map(|role| Role::parse(role))
                .collect::<Result<_, _>>()?
        } else {
            BTreeSet::from([Role::parse(info.role())?])
        };
        let mut min_allocatable = BTreeMap::new();
        for (role, filters) in &info.offer_filters {
            if let Some(minimum) = &filters.min_allocatable_resources {
                let alternatives = minimum.quantities.iter().map(quantities);
                min_allocatable.insert(Role::parse(role)?, alternatives.collect::<Result<_, _>>()?);
            }
        }
        Ok(Self {
            roles,
            suppressed,
            capabilities,
            min_allocatable,
            constraints: BTreeMap::new(),
        })
    }
}

fn quantities(
    amounts: &v1::offer_filters::ResourceQuantities,
) -> Result<Quantities, ResourceError> {
    let mut quantities = Quantities::new();
    for (name, amount) in &amounts.quantities {
        quantities.add_amount(name, Scalar::from_f64(amount.value)?);
    }
    Ok(quantities)
}

/// Error for a framework description that the allocator can't read.
#[derive(Debug, Error, PartialEq)]
pub enum FactsError {
    /// An invalid role.
    #[error(transparent)]
    Role(#[from] RoleError),
    /// An invalid amount in `offer_filters`.
    #[error(transparent)]
    Amount(#[from] ResourceError),
}
