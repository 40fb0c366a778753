//! The hierarchical allocator, which decides which framework is offered which resources.
//!
//! [`Allocator::handle`] processes events and marks the agents and frameworks for which they may
//! make a difference (`marks`). [`Allocator::run`] considers only these. Every event that can make
//! free resources acceptable to a framework must set a mark. Otherwise the framework gets no offer
//! before the next [`Allocator::run_batch`].
//!
//! Fair sharing (`sorter`) decides whose turn it is, and `quota` how much a role may have. Claims come
//! before fair shares (`earmarks`, `kept_quota`).
//!
//! Agents, frameworks and roles are identified by small numbers internally (`slots`). `holdings` is
//! the only module that allocates and frees resources, which keeps agents, shares and totals
//! consistent. Time and randomness are passed as arguments.

mod agents;
mod branch;
mod config;
mod earmarks;
mod explain;
pub mod facts;
mod figures;
mod filters;
mod frameworks;
mod held_back;
mod holdings;
mod kept_quota;
mod marks;
pub mod messages;
mod offering;
mod quota;
mod roles;
mod run;
mod slots;
mod sorter;
mod turns;

#[cfg(test)]
mod tests;

use std::time::Duration;

use model::{AgentId, FrameworkId, Quantities, Resources, Role};
use thiserror::Error;

pub(crate) use branch::Branch;
pub use config::{Config, MinAllocatable, parse_min_allocatable};
pub use explain::{AgentExplanation, Explanation, Holder, RoleExplanation};
pub use facts::{AgentCapabilities, AgentFacts, FactsError, FrameworkCapabilities, FrameworkFacts};
pub use figures::{Amounts, Figures, QuotaFigures};
pub use holdings::NotHeld;
pub use messages::*;
pub(crate) use quota::{Accounts, consumption, smaller};
pub use quota::{Limits, Quota};
pub use sorter::SorterKind;

use agents::Agent;
use earmarks::Earmarks;
use filters::Expiry;
use frameworks::Framework;
use held_back::HeldBack;
use marks::Marks;
use roles::Roles;
use slots::Named;

/// Error for an event that does not match the allocator's state. Such an event changes nothing.
///
/// Some of these errors are harmless: for example, the master may still return resources of an
/// agent that it has just removed.
#[derive(Debug, Clone, PartialEq, Error)]
pub enum AllocatorError {
    /// The agent was already added.
    #[error("agent {0} was added before: remove or update it")]
    AgentExists(AgentId),
    /// The agent was never added, or has been removed.
    #[error("agent {0} is not known to the allocator")]
    UnknownAgent(AgentId),
    /// The framework was already added.
    #[error("framework {0} was added before: remove or update it")]
    FrameworkExists(FrameworkId),
    /// The framework was never added, or has been removed.
    #[error("framework {0} is not known to the allocator")]
    UnknownFramework(FrameworkId),
    /// No framework is subscribed to the role or holds resources for it.
    #[error("role '{0}' is not known to the allocator")]
    UnknownRole(Role),
    /// The framework does not hold the resources to free.
    #[error(
        "framework {} does not hold {} of agent {} for role '{}'",
        .0.framework_id, .0.resources, .0.agent_id, .0.role
    )]
    NotHeld(Box<NotHeld>),
    /// The resources to convert do not exist.
    #[error("there is no {0} to convert")]
    NotThere(Box<Resources>),
    /// The weight is not a positive number.
    #[error("the weight of role '{role}' is {weight}: it must be positive")]
    BadWeight {
        /// The role.
        role: Role,
        /// Its weight.
        weight: f64,
    },
}

/// The end of the pause after a failover, whichever comes first.
#[derive(Debug, Clone)]
struct AwaitedAgents {
    count: usize,
    until: Duration,
}

/// The hierarchical allocator.
#[derive(Debug, Clone)]
pub struct Allocator {
    config: Config,
    /// Boxed because agents are large, and the table is copied when it grows.
    agents: Named<Box<Agent>>,
    frameworks: Named<Framework>,
    roles: Roles,
    accounts: Accounts,
    expiry: Expiry,
    marks: Marks,
    held_back: HeldBack,
    earmarks: Earmarks,
    /// Set while allocation is paused.
    awaited: Option<AwaitedAgents>,
    /// Sum of the free resources that are subject to quota, on agents that may be offered.
    free: Quantities,
    /// Sum of all offered or allocated resources.
    held: Quantities,
    runs: u64,
}

impl Allocator {
    /// Creates an allocator without agents and frameworks.
    pub fn new(config: Config) -> Self {
        let roles = Roles::new(&config);
        Self {
            config,
            agents: Named::default(),
            frameworks: Named::default(),
            roles,
            expiry: Expiry::default(),
            marks: Marks::default(),
            accounts: Accounts::default(),
            held_back: HeldBack::default(),
            earmarks: Earmarks::default(),
            awaited: None,
            free: Quantities::default(),
            held: Quantities::default(),
            runs: 0,
        }
    }

    /// Processes an event. `now` is the time since an arbitrary fixed moment, and must not
    /// decrease.
    pub fn handle(&mut self, input: Input, now: Duration) -> Result<(), AllocatorError> {
        match input {
            Input::AddAgent(message) => self.add_agent(message),
            Input::RemoveAgent(message) => self.remove_agent(message),
            Input::UpdateAgent(message) => self.update_agent(message),
            Input::ActivateAgent(message) => self.activate_agent(message),
            Input::DeactivateAgent(message) => self.deactivate_agent(message),
            Input::AddFramework(message) => self.add_framework(message),
            Input::RemoveFramework(message) => self.remove_framework(message),
            Input::UpdateFramework(message) => self.update_framework(message),
            Input::ActivateFramework(message) => self.activate_framework(message),
            Input::DeactivateFramework(message) => self.deactivate_framework(message),
            Input::RecoverResources(message) => self.recover_resources(message, now),
            Input::UpdateAllocation(message) => self.update_allocation(message),
            Input::SuppressOffers(message) => self.suppress_offers(message),
            Input::ReviveOffers(message) => self.revive_offers(message),
            Input::UpdateWeights(message) => self.update_weights(message),
            Input::UpdateWhitelist(message) => {
                self.update_whitelist(message.hosts);
                Ok(())
            }
            Input::UpdateQuota(message) => {
                for (role, quota) in &message.quotas {
                    self.accounts.set_quota(role, quota);
                }
                Ok(())
            }
            Input::UpdateMaintenance(message) => self.update_maintenance(message),
            Input::UpdateEarmarks(message) => {
                self.update_earmarks(message);
                Ok(())
            }
            Input::UpdateUrgentNeeds(message) => {
                self.earmarks.set_urgent(message);
                Ok(())
            }
            Input::AwaitAgents(AwaitAgents { count, timeout }) => {
                let until = now.saturating_add(timeout);
                self.awaited =
                    (self.agents.len() < count).then_some(AwaitedAgents { count, until });
                Ok(())
            }
        }
    }

    /// Sets weights, which affect future allocations only.
    fn update_weights(&mut self, message: UpdateWeights) -> Result<(), AllocatorError> {
        let bad = message
            .weights
            .iter()
            .find(|(_, weight)| !(weight.is_finite() && **weight > 0.0));
        if let Some((role, &weight)) = bad {
            return Err(AllocatorError::BadWeight {
                role: role.clone(),
                weight,
            });
        }
        for (role, weight) in &message.weights {
            self.roles.set_weight(role, *weight);
        }
        Ok(())
    }

    /// Returns whether a run before the [`deadline`](Self::deadline) would consider any agent.
    pub fn has_candidates(&self) -> bool {
        self.awaited.is_none() && (!self.marks.is_empty() || self.relieved_roles().next().is_some())
    }

    /// Returns the time at which the next filter expires. A run may then find new offers.
    pub fn deadline(&self) -> Option<Duration> {
        self.expiry.next()
    }
}
