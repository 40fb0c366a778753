//! Computes how much of an agent's free resources a framework may be offered.

use std::borrow::Cow;

use model::{Quantities, Resource, Resources, Role};
use smallvec::SmallVec;

use super::agents::Agent;
use super::config::{Config, MinAllocatable};
use super::filters::Contained;
use super::frameworks::Framework;
use super::messages::Withdrawal;
use super::quota::{self, Accounts};
use super::roles::ClientKey;

/// Resources to offer to a client, without allocation info.
pub(super) struct Grant {
    pub(super) key: ClientKey,
    pub(super) resources: Resources,
}

pub(super) type Grants = SmallVec<Grant, 1>;

/// An agent's remaining free resources during a run, and the grants made from them.
pub(super) struct Left<'a> {
    agent: &'a Agent,
    resources: Cow<'a, Resources>,
    /// Whether all of the resources are unreserved.
    plain: bool,
    grants: Grants,
}

impl<'a> Left<'a> {
    /// Starts with the agent's free resources, except shared ones that the run has offered.
    pub(super) fn new(agent: &'a Agent, offered_shared: Option<&Resources>) -> Self {
        let resources = match offered_shared {
            Some(shared) => Cow::Owned(agent.available() - shared),
            None => Cow::Borrowed(agent.available()),
        };
        let plain = resources.iter().all(Resource::is_unreserved);
        Self {
            agent,
            resources,
            plain,
            grants: Grants::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.resources.is_empty()
    }

    pub(super) fn set_aside(&mut self, earmarked: Option<Resources>) {
        if let Some(earmarked) = earmarked {
            *self.resources.to_mut() -= earmarked;
        }
    }

    /// Returns the resources that a role may use, or `None` if there are none. Only agents with the
    /// HIERARCHICAL_ROLE capability can be offered to nested roles.
    pub(super) fn offering(&self, role: &Role) -> Option<Offering<'a>> {
        if role.is_nested() && !self.agent.facts.capabilities.hierarchical_role {
            return None;
        }
        let resources = if self.plain {
            self.resources.clone()
        } else {
            Cow::Owned(self.resources.allocatable_to(role))
        };
        (!resources.is_empty()).then(|| Offering::new(resources))
    }

    pub(super) fn grant(&mut self, key: ClientKey, resources: Resources) {
        *self.resources.to_mut() -= &resources;
        self.grants.push(Grant { key, resources });
    }

    pub(super) fn into_grants(self) -> Grants {
        self.grants
    }
}

/// An agent's free resources that one role may use.
pub(super) struct Offering<'a> {
    resources: Cow<'a, Resources>,
    quantities: Quantities,
    /// Whether it has resources that require a framework capability.
    special: bool,
    contained: Contained,
}

/// The reason why a framework is not offered an agent's resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The allocator waits for agents after a failover.
    Paused,
    /// An operator has taken the agent out of service.
    Withdrawn(Withdrawal),
    /// The agent is disconnected.
    Inactive,
    /// The agent's host is not in `--whitelist`.
    NotWhitelisted,
    /// The agent is in another region than the master, and the framework lacks REGION_AWARE.
    Remote,
    /// All of the agent's resources are in use or offered.
    NothingFree,
    /// The agent's free resources are reserved for other roles.
    Reserved,
    /// Quota leaves the role none of the agent's free resources, or less than the minimum size of
    /// an offer.
    Quota,
    /// The framework lacks a capability that the agent requires, such as GPU_RESOURCES.
    Capability,
    /// The framework's offer constraints exclude the agent.
    Constraints,
    /// Less is free than the minimum size of an offer.
    TooSmall,
    /// The framework has declined these resources, and its filter has not expired.
    Declined,
}

/// The part of an offering that a framework may be offered.
pub(super) enum Portion {
    All,
    Part(Resources),
}

impl<'a> Offering<'a> {
    fn new(resources: Cow<'a, Resources>) -> Self {
        let special = resources.iter().any(|resource| {
            resource.is_revocable() || resource.is_shared() || resource.has_refined_reservations()
        });
        Self {
            quantities: resources.quantities(),
            special,
            contained: Contained::default(),
            resources,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.resources.is_empty()
    }

    /// Reduces the offering to a role's allowance. Returns the amounts that this removes.
    pub(super) fn restrict(&mut self, maximum: Quantities, rotation: usize) -> Quantities {
        let whole = quota::consumption(&self.resources);
        if maximum.contains(&whole) {
            return Quantities::new();
        }
        *self = Self::new(Cow::Owned(quota::chop(&self.resources, maximum, rotation)));
        whole - &quota::consumption(&self.resources)
    }

    /// Returns a copy that consumes only the amounts that `fit` leaves, and the amounts that this removes. Returns
    /// `None` if there are none.
    pub(super) fn restricted(
        &self,
        fit: impl FnOnce(Quantities) -> Quantities,
        rotation: usize,
    ) -> Option<(Self, Quantities)> {
        let whole = quota::consumption(&self.resources);
        let maximum = Some(fit(whole.clone())).filter(|it| *it != whole)?;
        let mut part = Self::new(self.resources.clone());
        let removed = part.restrict(maximum, rotation);
        Some((part, removed))
    }

    /// Reduces what a role would borrow of its ancestors' reservations. Returns whether that changes
    /// the offering.
    pub(super) fn limit_borrowing(&mut self, accounts: &Accounts, role: &Role) -> bool {
        let reduced = accounts.limit_borrowing(role, &self.resources);
        reduced
            .map(|it| *self = Self::new(Cow::Owned(it)))
            .is_some()
    }

    /// Returns whether an offer would add to a role's consumption of one of these resources.
    pub(super) fn consumes_any(&self, wanted: &Quantities) -> bool {
        let consumed = quota::consumption(&self.resources);
        wanted.iter().any(|(name, _)| !consumed.get(name).is_zero())
    }

    /// Returns the resources of a portion.
    pub(super) fn take(self, portion: Portion) -> Resources {
        match portion {
            Portion::All => self.resources.into_owned(),
            Portion::Part(part) => part,
        }
    }

    /// Returns the part that a framework can be offered, or the reason why there is none.
    pub(super) fn portion(
        &mut self,
        config: &Config,
        agent: &Agent,
        framework: &Framework,
        key: ClientKey,
    ) -> Result<Portion, Obstacle> {
        let client = framework.clients.get(&key.role);
        let client = client.ok_or(Obstacle::Constraints)?;
        if !framework.capabilities.region_aware && is_remote(config, agent) {
            return Err(Obstacle::Remote);
        }
        if !is_capable(config, agent, framework) {
            return Err(Obstacle::Capability);
        }
        let constraints = client.constraints.as_ref();
        if !constraints.is_none_or(|constraints| constraints.allow(agent.facts.traits())) {
            return Err(Obstacle::Constraints);
        }
        let own_minimum = client.min_allocatable.as_ref();
        let minimum = own_minimum.unwrap_or(&config.min_allocatable);
        let able = framework.capabilities;
        let has_kept = able.is_confined && self.resources.iter().any(is_kept);
        if has_kept && self.resources.iter().all(is_kept) {
            return Err(Obstacle::Reserved);
        }
        if !self.special && !has_kept {
            if !is_worth(&self.quantities, minimum) {
                return Err(Obstacle::TooSmall);
            }
            let contained = &mut self.contained;
            return match agent.filters.withhold(key, &self.resources, contained) {
                true => Err(Obstacle::Declined),
                false => Ok(Portion::All),
            };
        }
        let resources = self.resources.filter(|resource| {
            (able.shared_resources || !resource.is_shared())
                && (able.revocable_resources || !resource.is_revocable())
                && (able.reservation_refinement || !resource.has_refined_reservations())
                && !(has_kept && is_kept(resource))
        });
        if resources.is_empty() {
            return Err(Obstacle::Capability);
        }
        // Shared resources are always free. Offering them alone again and again would never end.
        let is_held = |held: &Resources| held.contains(&resources);
        if resources.iter().all(Resource::is_shared) && agent.held(key).is_some_and(is_held) {
            return Err(Obstacle::NothingFree);
        }
        if !is_worth(&resources.quantities(), minimum) {
            return Err(Obstacle::TooSmall);
        }
        let contained = &mut Contained::default();
        match agent.filters.withhold(key, &resources, contained) {
            true => Err(Obstacle::Declined),
            false => Ok(Portion::Part(resources)),
        }
    }
}

/// Returns whether a resource is kept for a particular task: as a volume, or by a reservation with labels.
fn is_kept(resource: &Resource) -> bool {
    resource.is_persistent_volume() || resource.reservations().iter().any(|it| it.labels.is_some())
}

/// Returns whether the framework has the capabilities that the agent requires.
fn is_capable(config: &Config, agent: &Agent, framework: &Framework) -> bool {
    let able = framework.capabilities;
    (able.gpu_resources || !config.filter_gpu || !agent.has_gpus())
        && (!able.multi_role || agent.facts.capabilities.multi_role)
}

fn is_remote(config: &Config, agent: &Agent) -> bool {
    let region = agent.facts.region();
    region.is_some() && region != config.region.as_deref()
}

/// Returns whether the quantities reach the minimum size of an offer.
fn is_worth(quantities: &Quantities, minimum: &MinAllocatable) -> bool {
    minimum.is_empty() || minimum.iter().any(|least| quantities.contains(least))
}
