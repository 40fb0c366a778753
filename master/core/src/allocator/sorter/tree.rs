//! The tree of a sorter's clients, with their allocations and whether they may get offers.
//!
//! Clients are leaves. A role is an inner node, and has a leaf named [`OWN`] for its own
//! frameworks, which competes with the role's children. In the sorter of a role's frameworks, the
//! only inner nodes are the members of teams.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Quantities, teams};
use slab::Slab;

use super::super::slots::Slot;
use super::Fairness;

/// Index of a node in its tree.
pub(in super::super) type NodeId = Slot;

/// Name of the leaf for a role's own frameworks.
pub(in super::super) const OWN: &str = ".";

/// Usual depth of the tree of roles, with the root and the leaf.
pub(super) const TYPICAL_DEPTH: usize = 4;

/// Weight of nodes for which none was set.
pub(super) const WEIGHT_DEFAULT: f64 = 1.0;

#[derive(Debug, Clone)]
pub(super) struct Node {
    pub(super) name: Arc<str>,
    pub(super) parent: Option<NodeId>,
    children: BTreeMap<Arc<str>, NodeId>,
    /// The client, if this is a leaf.
    pub(super) client: Option<Slot>,
    /// Number of active leaves in this subtree. Walks skip nodes without active leaves.
    pub(super) active: u32,
    pub(super) weight: f64,
    /// Number of allocations to this subtree. For a team, that of the whole tree at the team's latest one.
    pub(super) count: u64,
    pub(super) is_team: bool,
    pub(super) amounts: Quantities,
    /// The weighted dominant share when the parent's children were last sorted.
    pub(super) share: f64,
    /// The active children. Sorted by share if `sorted_at` equals the version of [`Fairness`].
    pub(super) order: Vec<NodeId>,
    pub(super) sorted_at: u64,
}

impl Node {
    fn new(name: Arc<str>, parent: Option<NodeId>, weight: f64) -> Self {
        Self {
            name,
            parent,
            children: BTreeMap::new(),
            client: None,
            active: 0,
            weight,
            count: 0,
            is_team: false,
            amounts: Quantities::default(),
            share: 0.0,
            order: Vec::new(),
            sorted_at: 0,
        }
    }
}

/// The clients of one sorter.
#[derive(Debug, Clone)]
pub(in super::super) struct Tree {
    pub(super) nodes: Slab<Node>,
    root: NodeId,
    /// Weights by path, including paths that are not in the tree.
    weights: BTreeMap<String, f64>,
    /// Incremented when a client becomes active or inactive, or a weight changes.
    version: u64,
    allocations: u64,
}

impl Default for Tree {
    fn default() -> Self {
        let mut nodes = Slab::new();
        let root = nodes.insert(Node::new("".into(), None, WEIGHT_DEFAULT));
        Self {
            nodes,
            root,
            weights: BTreeMap::new(),
            version: 1,
            allocations: 0,
        }
    }
}

impl Tree {
    pub(in super::super) fn root(&self) -> NodeId {
        self.root
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// Adds an inactive client. No other client may have the same path.
    pub(in super::super) fn add<'a>(
        &mut self,
        path: impl IntoIterator<Item = &'a str>,
        client: Slot,
    ) -> NodeId {
        let mut node = self.root;
        let mut full = String::new();
        for name in path {
            if !full.is_empty() {
                full.push('/');
            }
            full.push_str(name);
            node = self.child(node, name, &full);
        }
        if let Some(leaf) = self.nodes.get_mut(node) {
            leaf.client = Some(client);
        }
        node
    }

    fn child(&mut self, parent: NodeId, name: &str, path: &str) -> NodeId {
        if let Some(&child) = self
            .nodes
            .get(parent)
            .and_then(|node| node.children.get(name))
        {
            return child;
        }
        let weight = self.weights.get(path).copied().unwrap_or(WEIGHT_DEFAULT);
        let name: Arc<str> = name.into();
        let child = self.nodes.insert(Node {
            is_team: teams::of_role(path).is_some(),
            ..Node::new(Arc::clone(&name), Some(parent), weight)
        });
        if let Some(parent) = self.nodes.get_mut(parent) {
            parent.children.insert(name, child);
        }
        child
    }

    /// Removes a client with its allocations, and ancestors that have no other children.
    pub(in super::super) fn remove(&mut self, leaf: NodeId, fairness: &Fairness) {
        self.deactivate(leaf, fairness);
        if let Some(amounts) = self.nodes.get(leaf).map(|leaf| leaf.amounts.clone()) {
            self.charge(leaf, fairness, |node| node.amounts -= &amounts);
        }
        let mut node = leaf;
        while node != self.root {
            let Some(removed) = self.nodes.try_remove(node) else {
                return;
            };
            let Some(parent) = removed.parent else { return };
            let Some(above) = self.nodes.get_mut(parent) else {
                return;
            };
            above.children.remove(&removed.name);
            if !above.children.is_empty() {
                return;
            }
            node = parent;
        }
    }

    /// Allows offers to a client.
    pub(in super::super) fn activate(&mut self, leaf: NodeId, fairness: &Fairness) {
        if self.is_active(leaf) {
            return;
        }
        self.version += 1;
        let mut node = Some(leaf);
        while let Some(id) = node {
            let Some(current) = self.nodes.get_mut(id) else {
                return;
            };
            current.active += 1;
            node = current.parent;
            if current.active == 1
                && let Some(parent) = current.parent
            {
                self.insert_in_order(parent, id, fairness);
            }
        }
    }

    /// Stops offers to a client. Its allocations still count.
    pub(in super::super) fn deactivate(&mut self, leaf: NodeId, fairness: &Fairness) {
        if !self.is_active(leaf) {
            return;
        }
        self.version += 1;
        let mut node = Some(leaf);
        while let Some(id) = node {
            let Some(current) = self.nodes.get_mut(id) else {
                return;
            };
            current.active = current.active.saturating_sub(1);
            node = current.parent;
            if current.active == 0
                && let Some(parent) = current.parent
                && let Some(index) = self.position(parent, id, fairness)
                && let Some(parent) = self.nodes.get_mut(parent)
            {
                parent.order.remove(index);
            }
        }
    }

    fn is_active(&self, node: NodeId) -> bool {
        self.nodes.get(node).is_some_and(|node| node.active > 0)
    }

    /// Returns whether any client may get offers.
    pub(in super::super) fn has_active(&self) -> bool {
        self.is_active(self.root)
    }

    /// Returns the number of clients that may get offers.
    pub(in super::super) fn active_clients(&self) -> usize {
        let root = self.nodes.get(self.root);
        root.map_or(0, |root| root.active as usize)
    }

    /// Sets the weight of a path, which need not be in the tree yet.
    pub(in super::super) fn set_weight(&mut self, path: &str, weight: f64, fairness: &Fairness) {
        if weight == WEIGHT_DEFAULT {
            self.weights.remove(path);
        } else {
            self.weights.insert(path.to_owned(), weight);
        }
        self.version += 1;
        if let Some(node) = self.find(path.split('/')) {
            self.charge_one(node, fairness, |node| node.weight = weight);
        }
    }

    pub(in super::super) fn find<'a>(
        &self,
        path: impl IntoIterator<Item = &'a str>,
    ) -> Option<NodeId> {
        path.into_iter().try_fold(self.root, |node, name| {
            self.nodes.get(node)?.children.get(name).copied()
        })
    }

    /// Adds an allocation to a client and its ancestors.
    pub(in super::super) fn allocated(
        &mut self,
        leaf: NodeId,
        amounts: &Quantities,
        fairness: &Fairness,
    ) {
        self.allocations += 1;
        let latest = self.allocations;
        self.charge(leaf, fairness, |node| {
            node.amounts += amounts;
            node.count = if node.is_team { latest } else { node.count + 1 };
        });
    }

    /// Subtracts freed resources from a client and its ancestors.
    pub(in super::super) fn unallocated(
        &mut self,
        leaf: NodeId,
        amounts: &Quantities,
        fairness: &Fairness,
    ) {
        self.charge(leaf, fairness, |node| node.amounts -= amounts);
    }

    /// Replaces a part of a client's allocation after an operation converted it.
    pub(in super::super) fn updated(
        &mut self,
        leaf: NodeId,
        old: &Quantities,
        new: &Quantities,
        fairness: &Fairness,
    ) {
        self.charge(leaf, fairness, |node| {
            node.amounts -= old;
            node.amounts += new;
        });
    }

    /// Returns the allocations of a subtree.
    pub(in super::super) fn amounts(&self, node: NodeId) -> Option<&Quantities> {
        self.nodes.get(node).map(|node| &node.amounts)
    }

    /// Returns a node's weighted dominant share.
    pub(in super::super) fn share(&self, node: NodeId, fairness: &Fairness) -> Option<f64> {
        self.nodes.get(node).map(|node| node.fresh_share(fairness))
    }

    /// Returns the node that represents a role among its siblings: the parent of the role's own
    /// leaf, or the leaf itself if the role has children.
    pub(in super::super) fn whole_of(&self, leaf: NodeId) -> NodeId {
        let above = self.nodes.get(leaf).and_then(|leaf| leaf.parent);
        above
            .filter(|&above| {
                self.nodes
                    .get(above)
                    .is_some_and(|node| node.children.len() == 1)
            })
            .unwrap_or(leaf)
    }

    #[cfg(test)]
    pub(in super::super) fn clients(&self) -> usize {
        self.nodes
            .iter()
            .filter(|(_, node)| node.client.is_some())
            .count()
    }

    pub(in super::super) fn is_empty(&self) -> bool {
        self.nodes.len() == 1
    }

    fn charge(&mut self, leaf: NodeId, fairness: &Fairness, change: impl Fn(&mut Node)) {
        let mut node = Some(leaf);
        while let Some(id) = node {
            self.charge_one(id, fairness, &change);
            node = self.nodes.get(id).and_then(|node| node.parent);
        }
    }

    /// Changes one node, and moves it to its new position among its siblings.
    fn charge_one(&mut self, id: NodeId, fairness: &Fairness, change: impl Fn(&mut Node)) {
        let sorted_parent = self.nodes.get(id).and_then(|node| {
            let parent = node.parent?;
            let sorted = self.nodes.get(parent)?.sorted_at == fairness.version;
            (sorted && node.active > 0).then_some(parent)
        });
        let place =
            sorted_parent.and_then(|parent| Some((parent, self.position(parent, id, fairness)?)));
        let Some(node) = self.nodes.get_mut(id) else {
            return;
        };
        change(node);
        if let Some((parent, index)) = place {
            node.refresh_share(fairness);
            self.move_in_order(parent, index);
        }
    }
}
