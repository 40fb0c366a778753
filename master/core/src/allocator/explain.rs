//! Explains why a framework gets no offers.

use std::time::Duration;

use model::{FrameworkId, Quantities};
use serde::{Deserialize, Serialize};

use super::Allocator;
use super::agents::Agent;
use super::frameworks::Framework;
use super::offering::{Left, Obstacle};
use super::roles::ClientKey;
use super::slots::Slot;

/// Maximum number of agents in an explanation, over all roles.
const MAX_EXPLAINED_AGENTS: usize = 200;

/// Maximum number of roles in an explanation.
const MAX_EXPLAINED_ROLES: usize = 20;

/// Maximum number of characters of listed resources.
const MAX_TEXT: usize = 500;

/// Maximum number of frameworks listed as holders of an agent's resources.
const MAX_HOLDERS: usize = 5;

/// The allocator's view of a framework: what it is offered of each agent, or why not.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Explanation {
    /// Whether the framework is connected and may get offers.
    pub active: bool,
    /// The framework's first roles.
    pub roles: Vec<RoleExplanation>,
    /// Number of agents that are not listed, because there are too many.
    pub omitted_agents: usize,
}

/// The part of an explanation for one role.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RoleExplanation {
    /// The role.
    pub role: String,
    /// Whether the framework has suppressed offers for the role.
    pub suppressed: bool,
    /// The framework's own minimum size of an offer, with its alternatives.
    pub minimum: Vec<String>,
    /// The agents.
    pub agents: Vec<AgentExplanation>,
}

/// The part of an explanation for one agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AgentExplanation {
    /// The agent's ID.
    pub agent_id: String,
    /// The agent's host.
    pub hostname: String,
    /// The amounts of all its resources.
    pub total: String,
    /// The resources that nobody uses or is offered.
    pub free: String,
    /// Whether the free resources will be offered to the framework, and if not, why, in words.
    pub offered: String,
    /// Frameworks that use the agent's resources or are offered them.
    pub held_by: Vec<Holder>,
}

/// A framework that uses an agent's resources, or is offered them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Holder {
    /// The framework's ID.
    pub framework_id: String,
    /// The resources.
    pub resources: String,
}

impl Allocator {
    /// Explains what a framework is offered. Returns `None` if there is no such framework.
    pub fn explain(&self, framework: &FrameworkId, now: Duration) -> Option<Explanation> {
        let slot = self.frameworks.slot(framework)?;
        let framework = self.frameworks.get(slot)?;
        let max_agents =
            MAX_EXPLAINED_AGENTS / framework.clients.len().clamp(1, MAX_EXPLAINED_ROLES);
        let roles = framework.clients.iter().filter_map(|(&role, client)| {
            let key = ClientKey {
                role,
                framework: slot,
            };
            if !framework.is_subscribed(role) {
                return None;
            }
            let agents = self.agents.iter().take(max_agents);
            let minimum = client.min_allocatable.iter().flatten();
            Some(RoleExplanation {
                role: self.roles.entries.get(role)?.role.to_string(),
                suppressed: client.suppressed,
                minimum: minimum.map(Quantities::to_string).collect(),
                agents: agents
                    .map(|(_, agent)| self.explain_agent(agent, framework, key, now))
                    .collect(),
            })
        });
        Some(Explanation {
            active: framework.is_active(),
            roles: roles.take(MAX_EXPLAINED_ROLES).collect(),
            omitted_agents: self.agents.len().saturating_sub(max_agents),
        })
    }

    fn explain_agent(
        &self,
        agent: &Agent,
        framework: &Framework,
        key: ClientKey,
        now: Duration,
    ) -> AgentExplanation {
        let offered = match self.obstacle(agent, framework, key) {
            None => "yes, when its turn comes",
            Some(Obstacle::Inactive) => "no: it takes no tasks now",
            Some(Obstacle::NotWhitelisted) => "no: its host is not in the master's --whitelist",
            Some(Obstacle::Remote) => "no: in another region, and the framework lacks REGION_AWARE",
            Some(Obstacle::NothingFree) => "no: nothing is free",
            Some(Obstacle::Reserved) => "no: reserved for other roles",
            Some(Obstacle::Capability) => "no: the framework lacks a capability",
            Some(Obstacle::Constraints) => "no: excluded by the framework",
            Some(Obstacle::TooSmall) => "no: too little is free",
            Some(Obstacle::Declined) => "no: declined",
        };
        let expiry = agent
            .filters
            .expiry(key)
            .filter(|_| offered == "no: declined");
        let offered = match expiry {
            Some(expiry) => {
                let seconds = expiry.saturating_sub(now).as_secs_f64().ceil();
                format!("{offered}, again in {seconds} s")
            }
            None => offered.to_owned(),
        };
        AgentExplanation {
            agent_id: agent.id.to_string(),
            hostname: agent.facts.hostname().to_owned(),
            total: shorten(agent.total().quantities().to_string()),
            free: shorten(agent.available().to_string()),
            offered,
            held_by: self.holders(agent),
        }
    }

    /// Applies the rules of an allocation run to one agent and one framework.
    fn obstacle(&self, agent: &Agent, framework: &Framework, key: ClientKey) -> Option<Obstacle> {
        if !agent.active {
            return Some(Obstacle::Inactive);
        }
        if !self.config.allows_host(agent.facts.hostname()) {
            return Some(Obstacle::NotWhitelisted);
        }
        let left = Left::new(agent);
        if left.is_empty() {
            return Some(Obstacle::NothingFree);
        }
        let role = &self.roles.entries.get(key.role)?.role;
        let Some(mut offering) = left.offering(role) else {
            return Some(Obstacle::Reserved);
        };
        offering.portion(&self.config, agent, framework, key).err()
    }

    fn holders(&self, agent: &Agent) -> Vec<Holder> {
        let name = |framework: Slot| self.frameworks.get(framework).map(|it| it.id.to_string());
        agent
            .holders()
            .take(MAX_HOLDERS)
            .filter_map(|key| {
                Some(Holder {
                    framework_id: name(key.framework)?,
                    resources: shorten(agent.held(key)?.to_string()),
                })
            })
            .collect()
    }
}

fn shorten(text: String) -> String {
    match text.char_indices().nth(MAX_TEXT) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
