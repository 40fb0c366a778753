//! Roles that have frameworks, with the sorters that determine the order of offers. `quota` has
//! the state of roles that lasts without frameworks.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use extensions::hosted::seal_in;
use model::{Quantities, Role};

use super::config::Config;
use super::slots::{HasId, Named, Slot};
use super::sorter::{Fairness, NodeId, OWN, Sorter, SorterKind};

/// Identifies a framework in one of its roles. Shares, filters and offers belong to such a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ClientKey {
    pub(super) role: Slot,
    pub(super) framework: Slot,
}

/// A role that a framework is subscribed to or holds resources for.
#[derive(Debug, Clone)]
pub(super) struct RoleEntry {
    pub(super) role: Role,
    /// The role's leaf in the sorter of roles.
    leaf: NodeId,
    /// The sorter of the role's frameworks.
    pub(super) frameworks: Sorter,
    /// Number of filters of the role's frameworks.
    pub(super) filters: usize,
}

impl RoleEntry {
    /// Returns whether one of the role's frameworks takes offers.
    pub(super) fn is_active(&self) -> bool {
        self.frameworks.tree().has_active()
    }
}

impl HasId for RoleEntry {
    type Id = Role;

    fn id(&self) -> &Role {
        &self.role
    }
}

/// All roles that have frameworks, and their shares.
#[derive(Debug, Clone)]
pub(super) struct Roles {
    pub(super) entries: Named<RoleEntry>,
    pub(super) sorter: Sorter,
    pub(super) fairness: Fairness,
    framework_sorter: SorterKind,
}

impl Roles {
    pub(super) fn new(config: &Config) -> Self {
        let excluded: BTreeSet<String> = config.fairness_excluded.clone();
        Self {
            entries: Named::default(),
            sorter: Sorter::new(config.role_sorter),
            fairness: Fairness::new(excluded),
            framework_sorter: config.framework_sorter,
        }
    }

    /// Returns the slot of a role, and creates it if it is unknown.
    pub(super) fn ensure(&mut self, role: &Role) -> Slot {
        if let Some(slot) = self.entries.slot(role) {
            return slot;
        }
        let slot = self.entries.insert(RoleEntry {
            role: role.clone(),
            leaf: NodeId::MAX,
            frameworks: Sorter::new(self.framework_sorter),
            filters: 0,
        });
        let path = role.as_str().split('/').chain([OWN]);
        let leaf = self.sorter.tree_mut().add(path, slot);
        if let Some(entry) = self.entries.get_mut(slot) {
            entry.leaf = leaf;
        }
        slot
    }

    /// Adds an inactive framework to a role. The confined frameworks of one person are below one node.
    pub(super) fn add_framework(&mut self, key: ClientKey, id: &str) -> Option<NodeId> {
        let entry = self.entries.get_mut(key.role)?;
        let path = seal_in(id).into_iter().chain([id]);
        Some(entry.frameworks.tree_mut().add(path, key.framework))
    }

    /// Removes a framework from a role. Removes the role too if it has no other framework.
    pub(super) fn remove_framework(&mut self, role: Slot, leaf: NodeId) {
        self.set_active(role, leaf, false);
        let Some(entry) = self.entries.get_mut(role) else {
            return;
        };
        entry.frameworks.tree_mut().remove(leaf, &self.fairness);
        if entry.frameworks.tree().is_empty() {
            self.sorter.tree_mut().remove(entry.leaf, &self.fairness);
            let name = entry.role.clone();
            self.entries.remove(&name);
        }
    }

    /// Sets whether a framework may be offered resources for a role. A role is active while one of
    /// its frameworks is.
    pub(super) fn set_active(&mut self, role: Slot, leaf: NodeId, active: bool) {
        let Some(entry) = self.entries.get_mut(role) else {
            return;
        };
        let frameworks = entry.frameworks.tree_mut();
        if active {
            frameworks.activate(leaf, &self.fairness);
        } else {
            frameworks.deactivate(leaf, &self.fairness);
        }
        if frameworks.has_active() {
            self.sorter.tree_mut().activate(entry.leaf, &self.fairness);
        } else {
            self.sorter
                .tree_mut()
                .deactivate(entry.leaf, &self.fairness);
        }
    }

    /// Adds an allocation to the shares of a framework, its role and the role's ancestors.
    pub(super) fn allocated(&mut self, role: Slot, leaf: NodeId, amounts: &Quantities) {
        let Some(entry) = self.entries.get_mut(role) else {
            return;
        };
        entry
            .frameworks
            .tree_mut()
            .allocated(leaf, amounts, &self.fairness);
        self.sorter
            .tree_mut()
            .allocated(entry.leaf, amounts, &self.fairness);
    }

    /// Subtracts freed resources from these shares.
    pub(super) fn unallocated(&mut self, role: Slot, leaf: NodeId, amounts: &Quantities) {
        let Some(entry) = self.entries.get_mut(role) else {
            return;
        };
        entry
            .frameworks
            .tree_mut()
            .unallocated(leaf, amounts, &self.fairness);
        self.sorter
            .tree_mut()
            .unallocated(entry.leaf, amounts, &self.fairness);
    }

    /// Replaces a part of an allocation in these shares.
    pub(super) fn updated(&mut self, role: Slot, leaf: NodeId, old: &Quantities, new: &Quantities) {
        let Some(entry) = self.entries.get_mut(role) else {
            return;
        };
        entry
            .frameworks
            .tree_mut()
            .updated(leaf, old, new, &self.fairness);
        self.sorter
            .tree_mut()
            .updated(entry.leaf, old, new, &self.fairness);
    }

    /// Compares the order in which two clients get offers. Only valid if no sorter is random.
    pub(super) fn compare(&self, a: (ClientKey, NodeId), b: (ClientKey, NodeId)) -> Ordering {
        if a.0.role == b.0.role {
            let role = self.entries.get(a.0.role);
            return role.map_or(Ordering::Equal, |role| {
                role.frameworks.tree().compare(a.1, b.1, &self.fairness)
            });
        }
        match (self.entries.get(a.0.role), self.entries.get(b.0.role)) {
            (Some(a), Some(b)) => self.sorter.tree().compare(a.leaf, b.leaf, &self.fairness),
            (a, b) => b.is_some().cmp(&a.is_some()),
        }
    }

    /// Sets the weight of a role, which need not have frameworks. It applies to the role's
    /// descendants too.
    pub(super) fn set_weight(&mut self, role: &Role, weight: f64) {
        self.sorter
            .tree_mut()
            .set_weight(role.as_str(), weight, &self.fairness);
    }

    /// Returns the number of clients that take offers.
    pub(super) fn active_clients(&self) -> usize {
        let sorters = self.entries.iter().map(|(_, entry)| &entry.frameworks);
        sorters.map(|it| it.tree().active_clients()).sum()
    }

    /// Returns the resources that are offered or allocated to a role and its descendants.
    pub(super) fn held_within(&self, role: &str) -> Option<&Quantities> {
        let tree = self.sorter.tree();
        tree.amounts(tree.find(role.split('/'))?)
    }

    /// Returns the number of roles in the sorter.
    #[cfg(test)]
    pub(super) fn sorted(&self) -> usize {
        self.sorter.tree().clients()
    }

    /// Returns the resources that are allocated to all roles.
    #[cfg(test)]
    pub(super) fn held(&self) -> Option<&Quantities> {
        let tree = self.sorter.tree();
        tree.amounts(tree.root())
    }

    /// Returns the weighted dominant share of a role's own frameworks.
    pub(super) fn dominant_share(&self, entry: &RoleEntry) -> f64 {
        let tree = self.sorter.tree();
        tree.share(tree.whole_of(entry.leaf), &self.fairness)
            .unwrap_or_default()
    }
}
