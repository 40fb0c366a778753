//! The order in which roles and their frameworks get their turn on one agent.
//!
//! Shares are updated only after the whole agent is decided, so the order is the same for all its
//! resources.

use rand::Rng;
use smallvec::SmallVec;

use super::Allocator;
use super::marks::Clients;
use super::roles::{ClientKey, Roles};
use super::slots::Slot;
use super::sorter::{NodeId, SorterKind, Walk};

/// A walk over roles, and over the frameworks of each.
pub(super) enum Turns {
    /// All active clients, as the sorters order them.
    All {
        roles: Walk,
        frameworks: Option<Walk>,
    },
    /// A few clients in reverse order, and the role whose turn it is.
    Listed {
        clients: Clients,
        current: Option<Slot>,
    },
}

impl Turns {
    pub(super) fn all(roles: &Roles) -> Self {
        Self::All {
            roles: roles.sorter.walk(),
            frameworks: None,
        }
    }

    /// Moves on to the next role, and skips the remaining frameworks of the current one.
    pub(super) fn next_role(&mut self, all: &mut Roles, rng: &mut impl Rng) -> Option<Slot> {
        match self {
            Self::All { roles, frameworks } => {
                *frameworks = None;
                all.sorter.next(roles, &all.fairness, rng)
            }
            Self::Listed { clients, current } => {
                clients.retain(|key| Some(key.role) != *current);
                *current = clients.last().map(|key| key.role);
                *current
            }
        }
    }

    /// Returns the next framework of the current role.
    pub(super) fn next_client(
        &mut self,
        role: Slot,
        all: &mut Roles,
        rng: &mut impl Rng,
    ) -> Option<ClientKey> {
        match self {
            Self::All { frameworks, .. } => {
                let sorter = &mut all.entries.get_mut(role)?.frameworks;
                let walk = frameworks.get_or_insert_with(|| sorter.walk());
                let framework = sorter.next(walk, &all.fairness, rng)?;
                Some(ClientKey { role, framework })
            }
            Self::Listed { clients, .. } => {
                clients.last().filter(|key| key.role == role)?;
                clients.pop()
            }
        }
    }
}

impl Allocator {
    /// Returns the turns of some clients. Includes all others if a sorter is random, because it
    /// can't order only a part of its clients.
    pub(super) fn turns_of(&self, clients: &Clients) -> Turns {
        let is_random = self.config.role_sorter == SorterKind::Random
            || self.config.framework_sorter == SorterKind::Random;
        if is_random && clients.len() > 1 {
            return Turns::all(&self.roles);
        }
        let leaf = |key: ClientKey| {
            let framework = self.frameworks.get(key.framework)?;
            let client = framework.clients.get(&key.role)?;
            framework
                .may_be_offered(key.role)
                .then_some((key, client.leaf))
        };
        let mut clients: SmallVec<(ClientKey, NodeId), 2> =
            clients.iter().filter_map(|&key| leaf(key)).collect();
        clients.sort_unstable_by(|&a, &b| self.roles.compare(b, a));
        Turns::Listed {
            clients: clients.into_iter().map(|(key, _)| key).collect(),
            current: None,
        }
    }
}
