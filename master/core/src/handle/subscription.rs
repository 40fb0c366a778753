//! Validation of a framework's subscription.

use std::collections::{BTreeMap, BTreeSet};

use messages::binary::size_in_memory;
use messages::v1;
use messages::v1::scheduler::OfferConstraints;
use model::Role;
use model::ids::FrameworkId;
use model::offer_constraints::{self, OfferConstraintsError};
use model::validation::framework::{self, Admission};

use super::room::NoRoom;
use crate::allocator::{FactsError, FrameworkFacts};
use crate::frameworks::description_bytes;
use crate::limits::MAX_CONSTRAINT_BYTES;
use crate::master::Master;

/// A valid subscription.
#[derive(Debug)]
pub(crate) struct Subscription {
    pub(crate) info: v1::FrameworkInfo,
    pub(crate) suppressed: BTreeSet<Role>,
    pub(crate) offer_constraints: Option<OfferConstraints>,
    pub(crate) facts: FrameworkFacts,
    /// The part of its ID that makes the framework confined, if it is.
    pub(crate) seal: Option<String>,
}

impl Subscription {
    /// Sets the framework's ID.
    pub(crate) fn of(mut self, id: &FrameworkId) -> Self {
        self.info.id = Some(id.to_proto());
        self
    }
}

/// The reason for rejecting a subscription. Where Apache Mesos has the same, so is the message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SubscriptionError {
    #[error(transparent)]
    Info(#[from] framework::FrameworkError),
    #[error(transparent)]
    OfferConstraints(#[from] OfferConstraintsError),
    #[error(transparent)]
    Facts(#[from] FactsError),
    #[error("{0}")]
    Unauthorized(String),
    #[error(
        "Offer constraints may take {MAX_CONSTRAINT_BYTES} bytes. Use fewer or shorter constraints"
    )]
    TooLarge,
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
}

impl Master {
    /// Validates a framework's description, suppressed roles and offer constraints.
    pub(crate) fn check_subscription(
        &self,
        info: v1::FrameworkInfo,
        suppressed: &[String],
        offer_constraints: Option<OfferConstraints>,
    ) -> Result<Subscription, SubscriptionError> {
        let id = info.id.as_ref().map(FrameworkId::from);
        let admission = Admission {
            allowed_roles: self.allowed_roles.as_deref(),
            root_submissions: self.config.root_submissions,
            is_completed: id.as_ref().is_some_and(|id| self.frameworks.is_removed(id)),
        };
        framework::validate_subscription(&info, admission)?;
        if offer_constraints.as_ref().map_or(0, size_in_memory) > MAX_CONSTRAINT_BYTES {
            return Err(SubscriptionError::TooLarge);
        }
        if let Some(known) = id.as_ref().and_then(|id| self.frameworks.get(id))
            && !known.is_recovered()
            && description_bytes(&info, offer_constraints.as_ref()) > known.description_bytes()
        {
            self.check_memory(known.client())?;
        }
        let mut facts = FrameworkFacts::new(&info, BTreeSet::new())?;
        let roles: BTreeSet<&str> = facts.roles.iter().map(Role::as_str).collect();
        let seal = self
            .admit_framework(&info, &roles)
            .map_err(SubscriptionError::Unauthorized)?;
        facts.capabilities.is_confined = seal.is_some();
        framework::validate_suppressed_roles(&roles, suppressed.iter().map(String::as_str))?;
        let constraints = match &offer_constraints {
            Some(constraints) => offer_constraints::parse(constraints)?,
            None => BTreeMap::new(),
        };
        let suppressed: BTreeSet<Role> = suppressed
            .iter()
            .filter_map(|role| Role::parse(role).ok())
            .collect();
        let facts = FrameworkFacts {
            suppressed: suppressed.clone(),
            constraints,
            ..facts
        };
        Ok(Subscription {
            info,
            suppressed,
            offer_constraints,
            facts,
            seal,
        })
    }
}
