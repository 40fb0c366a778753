//! Messages between the master and its allocator, with one struct for each event.
//!
//! Resources that frameworks hold carry the role they are allocated to. Totals of agents carry no
//! role.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1;
use model::{AgentId, FrameworkId, Quantities, Resources, Role};

use super::facts::{AgentFacts, FrameworkFacts};
use super::quota::Quota;

/// An agent that registered or reregistered.
#[derive(Debug, Clone, PartialEq)]
pub struct AddAgent {
    /// The agent. Must not be known to the allocator.
    pub agent_id: AgentId,
    /// The agent's description.
    pub facts: AgentFacts,
    /// The agent's total resources.
    pub total: Arc<Resources>,
    /// Resources that frameworks already hold. The frameworks may be added later. Until then, their
    /// resources count towards the roles' shares.
    pub used: BTreeMap<FrameworkId, Resources>,
}

/// A removed agent. All its offered or allocated resources disappear.
#[derive(Debug, Clone, PartialEq)]
pub struct RemoveAgent {
    /// The agent.
    pub agent_id: AgentId,
}

/// Changes of an agent, for example after it reregistered or an operator reserved its resources.
/// `None` means no change. A change of attributes drops the filters on the agent, because frameworks
/// that refused it may want it now.
///
/// Offers that are on their way to the master may contain resources that the new total lacks. The
/// master must return these offers with [`RecoverResources`].
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateAgent {
    /// The agent.
    pub agent_id: AgentId,
    /// The agent's new description.
    pub facts: Option<AgentFacts>,
    /// The agent's new total resources.
    pub total: Option<Arc<Resources>>,
}

/// An agent that may be offered.
#[derive(Debug, Clone, PartialEq)]
pub struct ActivateAgent {
    /// The agent.
    pub agent_id: AgentId,
}

/// An agent that may not be offered, because it is disconnected or deactivated.
#[derive(Debug, Clone, PartialEq)]
pub struct DeactivateAgent {
    /// The agent.
    pub agent_id: AgentId,
}

/// An operator's plans for an agent. Replaces the previous ones. A new agent has none.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateMaintenance {
    /// The agent.
    pub agent_id: AgentId,
    /// The scheduled maintenance of its machine. A change drops the filters on the agent, so that
    /// frameworks see it in their next offers.
    pub unavailability: Option<v1::Unavailability>,
    /// While this is set, the agent is not offered, even if it is active.
    pub withdrawal: Option<Withdrawal>,
}

/// The way in which an agent is out of service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Withdrawal {
    /// The agent keeps its tasks, but gets no new ones.
    Deactivated,
    /// The agent is stopping its tasks.
    Draining,
    /// The agent has stopped all its tasks.
    Drained,
    /// The agent's machine shuts down.
    ShuttingDown,
}

/// A framework that subscribed or was recovered. The allocator knows its resources from the agents.
#[derive(Debug, Clone, PartialEq)]
pub struct AddFramework {
    /// The framework. Must not have been added before.
    pub framework_id: FrameworkId,
    /// The framework's description.
    pub facts: FrameworkFacts,
    /// Whether the framework may get offers now.
    pub active: bool,
}

/// A removed framework. Its resources become free.
#[derive(Debug, Clone, PartialEq)]
pub struct RemoveFramework {
    /// The framework.
    pub framework_id: FrameworkId,
}

/// The new description of a framework that resubscribed or called UPDATE_FRAMEWORK.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateFramework {
    /// The framework.
    pub framework_id: FrameworkId,
    /// The framework's new description.
    pub facts: FrameworkFacts,
}

/// A framework that may get offers.
#[derive(Debug, Clone, PartialEq)]
pub struct ActivateFramework {
    /// The framework.
    pub framework_id: FrameworkId,
}

/// A framework that may not get offers. It keeps its resources, and its filters are dropped.
#[derive(Debug, Clone, PartialEq)]
pub struct DeactivateFramework {
    /// The framework.
    pub framework_id: FrameworkId,
}

/// Resources that are free because they were declined, unused or rescinded, or because their task
/// ended.
#[derive(Debug, Clone, PartialEq)]
pub struct RecoverResources {
    /// The framework that held them.
    pub framework_id: FrameworkId,
    /// The agent that they belong to.
    pub agent_id: AgentId,
    /// The resources, each with the role it was allocated to.
    pub resources: Resources,
    /// Duration for which the framework refuses the resources. Extended to at least one allocation
    /// interval, unless it is zero or absent: then there is no filter.
    pub refuse: Option<Duration>,
}

/// Conversions of resources by operations of an accepted offer.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateAllocation {
    /// The framework that holds the resources.
    pub framework_id: FrameworkId,
    /// The agent that they belong to.
    pub agent_id: AgentId,
    /// The offered resources, each with the role it was allocated to.
    pub offered: Resources,
    /// The changes, in order.
    pub conversions: Vec<Conversion>,
}

/// A conversion of resources, which carry their roles.
#[derive(Debug, Clone, PartialEq)]
pub struct Conversion {
    /// The resources before the conversion. Empty if it adds another copy of a shared resource,
    /// which the agent's total contains only once.
    pub consumed: Resources,
    /// The resources after the conversion.
    pub converted: Resources,
}

/// Roles for which a framework wants no offers.
#[derive(Debug, Clone, PartialEq)]
pub struct SuppressOffers {
    /// The framework.
    pub framework_id: FrameworkId,
    /// The roles. Empty for all roles of the framework.
    pub roles: BTreeSet<Role>,
}

/// Roles for which a framework wants offers again. Its filters for them are dropped.
#[derive(Debug, Clone, PartialEq)]
pub struct ReviveOffers {
    /// The framework.
    pub framework_id: FrameworkId,
    /// The roles. Empty for all roles of the framework.
    pub roles: BTreeSet<Role>,
}

/// New weights of some roles. Other weights stay.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateWeights {
    /// Positive weights by role. The default is 1.
    pub weights: BTreeMap<Role, f64>,
}

/// New quotas of some roles. Other quotas stay. They affect future allocations only.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateQuota {
    /// Quotas by role. The default value removes a role's quota.
    pub quotas: BTreeMap<Role, Quota>,
}

/// Pauses allocation after a failover. Quota can't be enforced until the agents have reported what
/// each role holds.
#[derive(Debug, Clone, PartialEq)]
pub struct AwaitAgents {
    /// Number of agents at which allocation resumes.
    pub count: usize,
    /// Duration after which allocation resumes with fewer agents.
    pub timeout: Duration,
}

/// The new content of `--whitelist`. Offers that were made already stay valid.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateWhitelist {
    /// Host names of the only agents that may be offered.
    pub hosts: BTreeSet<String>,
}

/// The room that claims hold on an agent. Replaces the previous list. The agent may be added later.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateEarmarks {
    /// The agent.
    pub agent_id: AgentId,
    /// The earmarks, in the order in which they get what is free.
    pub earmarks: Vec<Earmark>,
}

/// Amounts of an agent that are offered only to one framework. They need not be free yet. They also keep their
/// part of the role's quota.
#[derive(Debug, Clone, PartialEq)]
pub struct Earmark {
    /// The framework.
    pub framework_id: FrameworkId,
    /// The role that must be able to use the resources.
    pub role: Role,
    /// The amounts.
    pub amounts: Quantities,
    /// Whether it is a kept place or an urgent claim. These get quota before the claims of fair shares.
    pub is_urgent: bool,
    /// Whether it keeps only the quota, and leaves the agent to others.
    pub is_quota_only: bool,
}

impl Earmark {
    pub(crate) const fn owner(&self) -> (&FrameworkId, &Role) {
        (&self.framework_id, &self.role)
    }

    /// Returns whether a framework must leave the amounts on the agent.
    pub(crate) fn binds(&self, framework: &FrameworkId) -> bool {
        self.framework_id != *framework && !self.is_quota_only
    }
}

/// The urgent claims of a framework, which give it the first turn on all agents. Replaces the previous ones.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateUrgentNeeds {
    /// The framework.
    pub framework_id: FrameworkId,
    /// The least that an agent must have free to be of use, by role.
    pub needs: BTreeMap<Role, Quantities>,
}

/// Resources of one agent, offered to one framework for one role.
#[derive(Debug, Clone, PartialEq)]
pub struct Offered {
    /// The framework that gets the offer.
    pub framework_id: FrameworkId,
    /// The framework's role.
    pub role: Role,
    /// The agent that the resources belong to.
    pub agent_id: AgentId,
    /// The resources, allocated to the role.
    pub resources: Resources,
}

/// The result of an allocation run, sent to the master.
#[derive(Debug, Clone, PartialEq)]
pub struct Offers {
    /// The offers. Those of one framework are in the order of allocation.
    pub offers: Vec<Offered>,
}

impl Offers {
    /// Puts the offers of each framework next to each other.
    pub fn by_framework(mut offers: Vec<Offered>) -> Self {
        offers.sort_by(|a, b| a.framework_id.cmp(&b.framework_id));
        Self { offers }
    }
}

runtime_core::local_message!(Offers = "mesos.allocator.Offers");

/// An event for the allocator. Between actors, it travels as the message in its variant.
#[derive(Debug, Clone, PartialEq)]
#[expect(missing_docs, reason = "each variant has the type of its name")]
pub enum Input {
    AddAgent(AddAgent),
    RemoveAgent(RemoveAgent),
    UpdateAgent(UpdateAgent),
    ActivateAgent(ActivateAgent),
    DeactivateAgent(DeactivateAgent),
    AddFramework(AddFramework),
    RemoveFramework(RemoveFramework),
    UpdateFramework(UpdateFramework),
    ActivateFramework(ActivateFramework),
    DeactivateFramework(DeactivateFramework),
    RecoverResources(RecoverResources),
    UpdateAllocation(UpdateAllocation),
    SuppressOffers(SuppressOffers),
    ReviveOffers(ReviveOffers),
    UpdateWeights(UpdateWeights),
    UpdateWhitelist(UpdateWhitelist),
    UpdateQuota(UpdateQuota),
    UpdateMaintenance(UpdateMaintenance),
    AwaitAgents(AwaitAgents),
    UpdateEarmarks(UpdateEarmarks),
    UpdateUrgentNeeds(UpdateUrgentNeeds),
}

macro_rules! inputs {
    ($($name:ident),+ $(,)?) => {$(
        impl runtime_core::LocalMessage for $name {
            const NAME: &'static str = concat!("mesos.allocator.", stringify!($name));
        }

        impl From<$name> for Input {
            fn from(message: $name) -> Self {
                Self::$name(message)
            }
        }
    )+};
}

inputs!(
    AddAgent,
    RemoveAgent,
    UpdateAgent,
    ActivateAgent,
    DeactivateAgent,
    AddFramework,
    RemoveFramework,
    UpdateFramework,
    ActivateFramework,
    DeactivateFramework,
    RecoverResources,
    UpdateAllocation,
    SuppressOffers,
    ReviveOffers,
    UpdateWeights,
    UpdateWhitelist,
    UpdateQuota,
    UpdateMaintenance,
    AwaitAgents,
    UpdateEarmarks,
    UpdateUrgentNeeds,
);
