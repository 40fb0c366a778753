//! Dominant resource fairness: visits active clients in the order of their shares, lowest first.
//! The order is updated incrementally.

use std::cmp::Ordering;

use smallvec::SmallVec;

use super::super::slots::Slot;
use super::Fairness;
use super::tree::{Node, NodeId, TYPICAL_DEPTH, Tree};

impl Node {
    /// Compares by share, then by number of allocations, then by name, as Apache Mesos does.
    fn cmp(&self, other: &Self) -> Ordering {
        self.share
            .total_cmp(&other.share)
            .then_with(|| self.cmp_turns(other))
    }

    /// Among teams with equal shares, the heavier one is further below its part of the next task. Equal teams alternate,
    /// so that none always lacks the odd task.
    fn cmp_turns(&self, other: &Self) -> Ordering {
        let weight = |node: &Self| if node.is_team { node.weight } else { 0.0 };
        (weight(other).total_cmp(&weight(self)))
            .then(self.count.cmp(&other.count))
            .then_with(|| self.name.cmp(&other.name))
    }

    pub(super) fn fresh_share(&self, fairness: &Fairness) -> f64 {
        fairness.dominant_share(&self.amounts) / self.weight
    }

    pub(super) fn refresh_share(&mut self, fairness: &Fairness) {
        self.share = self.fresh_share(fairness);
    }
}

impl Tree {
    /// Compares the order in which a walk visits two leaves.
    pub(in super::super) fn compare(&self, a: NodeId, b: NodeId, fairness: &Fairness) -> Ordering {
        let (from_a, from_b) = (self.path(a), self.path(b));
        let parted = from_a
            .iter()
            .rev()
            .zip(from_b.iter().rev())
            .find(|(a, b)| a != b);
        let Some((&a, &b)) = parted else {
            return Ordering::Equal;
        };
        match (self.nodes.get(a), self.nodes.get(b)) {
            (Some(a), Some(b)) => a
                .fresh_share(fairness)
                .total_cmp(&b.fresh_share(fairness))
                .then_with(|| a.cmp_turns(b)),
            (a, b) => b.is_some().cmp(&a.is_some()),
        }
    }

    /// Returns a node and its ancestors, up to the root.
    fn path(&self, node: NodeId) -> SmallVec<NodeId, TYPICAL_DEPTH> {
        std::iter::successors(Some(node), |&node| self.nodes.get(node)?.parent).collect()
    }

    /// Returns the index of `child` among its parent's active children.
    pub(super) fn position(
        &self,
        parent: NodeId,
        child: NodeId,
        fairness: &Fairness,
    ) -> Option<usize> {
        let parent = self.nodes.get(parent)?;
        if parent.sorted_at == fairness.version {
            let node = self.nodes.get(child)?;
            let index = parent
                .order
                .partition_point(|&other| self.is_before(other, node));
            if parent.order.get(index) == Some(&child) {
                return Some(index);
            }
        }
        parent.order.iter().position(|&other| other == child)
    }

    fn is_before(&self, id: NodeId, other: &Node) -> bool {
        self.nodes
            .get(id)
            .is_some_and(|node| node.cmp(other) == Ordering::Less)
    }

    pub(super) fn insert_in_order(&mut self, parent: NodeId, child: NodeId, fairness: &Fairness) {
        if let Some(node) = self.nodes.get_mut(child) {
            node.refresh_share(fairness);
        }
        let Some(index) = self.nodes.get(parent).and_then(|parent| {
            let node = self.nodes.get(child)?;
            Some(if parent.sorted_at == fairness.version {
                parent
                    .order
                    .partition_point(|&other| self.is_before(other, node))
            } else {
                parent.order.len()
            })
        }) else {
            return;
        };
        if let Some(parent) = self.nodes.get_mut(parent) {
            parent.order.insert(index, child);
        }
    }

    /// Moves the child at `index` to its sorted position. All other children must be sorted.
    pub(super) fn move_in_order(&mut self, parent: NodeId, index: usize) {
        let Some((before, after)) = self.nodes.get(parent).and_then(|parent| {
            let node = self.nodes.get(*parent.order.get(index)?)?;
            let (head, tail) = parent.order.split_at_checked(index)?;
            let before = head.partition_point(|&other| self.is_before(other, node));
            let after = tail
                .get(1..)?
                .partition_point(|&other| self.is_before(other, node));
            Some((before, index + after))
        }) else {
            return;
        };
        let Some(parent) = self.nodes.get_mut(parent) else {
            return;
        };
        if after > index
            && let Some(passed) = parent.order.get_mut(index..=after)
        {
            passed.rotate_left(1);
        } else if let Some(passed) = parent.order.get_mut(before..=index) {
            passed.rotate_right(1);
        }
    }

    /// Returns the active child at `index`. Sorts the children first if their shares are outdated.
    pub(super) fn child_in_order(
        &mut self,
        node: NodeId,
        index: usize,
        fairness: &Fairness,
    ) -> Option<NodeId> {
        if self.nodes.get(node)?.sorted_at != fairness.version {
            self.sort_children(node, fairness);
        }
        self.nodes.get(node)?.order.get(index).copied()
    }

    fn sort_children(&mut self, node: NodeId, fairness: &Fairness) {
        let Some(parent) = self.nodes.get_mut(node) else {
            return;
        };
        parent.sorted_at = fairness.version;
        let mut order = std::mem::take(&mut parent.order);
        for &child in &order {
            if let Some(child) = self.nodes.get_mut(child) {
                child.refresh_share(fairness);
            }
        }
        order.sort_unstable_by(|&a, &b| match (self.nodes.get(a), self.nodes.get(b)) {
            (Some(a), Some(b)) => a.cmp(b),
            (a, b) => a.is_some().cmp(&b.is_some()),
        });
        if let Some(parent) = self.nodes.get_mut(node) {
            parent.order = order;
        }
    }
}

/// A walk over the active leaves. It visits the children of each node in the order of their shares.
#[derive(Debug)]
pub(in super::super) struct Cursor {
    /// The current path from the root, with the number of visited children for each node.
    path: SmallVec<(NodeId, usize), TYPICAL_DEPTH>,
}

impl Cursor {
    pub(super) fn new(tree: &Tree) -> Self {
        Self {
            path: smallvec::smallvec![(tree.root(), 0)],
        }
    }

    pub(super) fn next(&mut self, tree: &mut Tree, fairness: &Fairness) -> Option<Slot> {
        loop {
            let (node, visited) = self.path.last_mut()?;
            let Some(child) = tree.child_in_order(*node, *visited, fairness) else {
                self.path.pop();
                continue;
            };
            *visited += 1;
            match tree.nodes.get(child)?.client {
                Some(client) => return Some(client),
                None => self.path.push((child, 0)),
            }
        }
    }
}
