//! Explains why a framework gets no offers.

use std::time::Duration;

use model::{FrameworkId, Quantities, Resource, Resources, Role};
use serde::{Deserialize, Serialize};

use super::Allocator;
use super::agents::Agent;
use super::frameworks::Framework;
use super::messages::Withdrawal;
use super::offering::{Left, Obstacle};
use super::quota;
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
        let obstacle = self.obstacle(agent, framework, key);
        let mut offered = obstacle
            .map_or("yes, when its turn comes", words)
            .to_owned();
        if obstacle == Some(Obstacle::Declined)
            && let Some(expiry) = agent.filters.expiry(key)
        {
            let seconds = expiry.saturating_sub(now).as_secs_f64().ceil();
            offered = format!("{offered}, again in {seconds} s");
        }
        if agent.is_offered(&self.config)
            && let Some(entry) = self.roles.entries.get(key.role)
        {
            for cause in self.restrictions(agent, &entry.role, obstacle) {
                offered = format!("{offered}; {cause}");
            }
        }
        let earmarked = self.withheld_from(Some(&framework.id), agent, &Quantities::new());
        let earmarked = earmarked.unwrap_or_default().quantities();
        if !earmarked.is_empty() {
            offered = format!(
                "{offered}; another framework has claimed {}",
                earmarked.to_string().replace(';', ",")
            );
        }
        if let Some(entry) = self.roles.entries.get(key.role)
            && let Some(mut offering) = Left::new(agent, None).offering(&entry.role)
        {
            offering.restrict(self.accounts.allowance(&entry.role, &self.free).maximum, 0);
            if self.leave_claimed(&offering, key, 0).is_some() {
                offered += "; another framework has claimed a part of the quota";
            }
        }
        let offered = shorten(offered);
        AgentExplanation {
            agent_id: agent.id.to_string(),
            hostname: agent.facts.hostname().to_owned(),
            total: shorten(agent.total().quantities().to_string()),
            free: plain(agent.available()),
            offered,
            held_by: self.holders(agent),
        }
    }

    /// Applies the rules of an allocation run to one agent and one framework.
    fn obstacle(&self, agent: &Agent, framework: &Framework, key: ClientKey) -> Option<Obstacle> {
        if let Some(withdrawal) = agent.withdrawal {
            return Some(Obstacle::Withdrawn(withdrawal));
        }
        if !agent.active {
            return Some(Obstacle::Inactive);
        }
        if !self.config.allows_host(agent.facts.hostname()) {
            return Some(Obstacle::NotWhitelisted);
        }
        if self.awaited.is_some() {
            return Some(Obstacle::Paused);
        }
        let left = Left::new(agent, None);
        if left.is_empty() {
            return Some(Obstacle::NothingFree);
        }
        let role = &self.roles.entries.get(key.role)?.role;
        let Some(mut offering) = left.offering(role) else {
            return Some(Obstacle::Reserved);
        };
        if let Err(obstacle) = offering.portion(&self.config, agent, framework, key) {
            return Some(obstacle);
        }
        offering.restrict(self.accounts.allowance(role, &self.free).maximum, 0);
        offering.limit_borrowing(&self.accounts, role);
        if offering.is_empty() {
            return Some(Obstacle::Quota);
        }
        match offering
            .portion(&self.config, agent, framework, key)
            .err()?
        {
            Obstacle::Declined => Some(Obstacle::Declined),
            _ => Some(Obstacle::Quota),
        }
    }

    /// Describes what makes an agent's offers to a role smaller or less useful. A framework that
    /// declines such offers seems to wait of its own accord, although these are the causes.
    fn restrictions(&self, agent: &Agent, role: &Role, obstacle: Option<Obstacle>) -> Vec<String> {
        let mut causes = Vec::new();
        let wanted = quota::consumption(agent.available());
        let maximum = self.accounts.allowance(role, &self.free).maximum;
        for (name, _) in wanted.iter().filter(|(name, it)| maximum.get(name) < *it) {
            let left = maximum.get(name);
            causes.push(match self.accounts.binding_limit(role, name, left) {
                Some((owner, limit)) => {
                    format!("the quota of role '{owner}' limits {name} to {limit} ({left} left)")
                }
                None => format!("quota guarantees of other roles keep {name} free ({left} left)"),
            });
        }
        let usable = agent.available().allocatable_to(role);
        if self.accounts.limit_borrowing(role, &usable).is_some() {
            causes.push("quota limits its use of an ancestor's reservation".to_owned());
        }
        let is_foreign = |resource: &Resource| !resource.is_allocatable_to(role);
        if obstacle != Some(Obstacle::Reserved) && agent.available().iter().any(is_foreign) {
            causes.push("a part is reserved for other roles".to_owned());
        }
        if agent.unavailability.is_some() {
            causes.push("maintenance is scheduled".to_owned());
        }
        causes
    }

    fn holders(&self, agent: &Agent) -> Vec<Holder> {
        let name = |framework: Slot| self.frameworks.get(framework).map(|it| it.id.to_string());
        agent
            .holders()
            .take(MAX_HOLDERS)
            .filter_map(|key| {
                Some(Holder {
                    framework_id: name(key.framework)?,
                    resources: plain(agent.held(key)?),
                })
            })
            .collect()
    }
}

fn words(obstacle: Obstacle) -> &'static str {
    match obstacle {
        Obstacle::Paused => "no: to enforce quota, the new master waits for more agents to return",
        Obstacle::Withdrawn(Withdrawal::Deactivated) => "no: deactivated for maintenance",
        Obstacle::Withdrawn(Withdrawal::Draining) => "no: being drained for maintenance",
        Obstacle::Withdrawn(Withdrawal::Drained) => "no: drained for maintenance",
        Obstacle::Withdrawn(Withdrawal::ShuttingDown) => "no: its machine shuts down",
        Obstacle::Inactive => "no: it takes no tasks now",
        Obstacle::NotWhitelisted => "no: its host is not in the master's --whitelist",
        Obstacle::Remote => "no: in another region, and the framework lacks REGION_AWARE",
        Obstacle::NothingFree => "no: nothing is free",
        Obstacle::Reserved => "no: reserved for other roles",
        Obstacle::Quota => "no: quota leaves too little",
        Obstacle::Capability => "no: the framework lacks a capability",
        Obstacle::Constraints => "no: excluded by the framework",
        Obstacle::TooSmall => "no: too little is free",
        Obstacle::Declined => "no: declined",
    }
}

/// Formats resources for people, without their allocations, reservations and volumes.
fn plain(resources: &Resources) -> String {
    let mut plain = Resources::new();
    for resource in resources {
        let mut resource = resource.without_volume();
        resource.set_allocation(None);
        resource.set_reservations(Vec::new());
        plain.add_one(resource);
    }
    shorten(plain.to_string())
}

fn shorten(text: String) -> String {
    match text.char_indices().nth(MAX_TEXT) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
