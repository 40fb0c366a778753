//! The nodes of an ensemble.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{NodeKind, Version, ZkError};

/// Maximum size of a node's data. Servers refuse larger requests (`jute.maxbuffer`).
const MAX_DATA_BYTES: usize = 1_000_000;

/// The version that fits every node.
const ANY_VERSION: Version = Version(-1);

/// Identifies a session, which may own nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SessionId(pub(super) u64);

/// All nodes after a number of changes.
#[derive(Debug, Clone)]
pub(super) struct Tree {
    /// Number of changes so far.
    changes: u64,
    nodes: BTreeMap<String, Node>,
}

#[derive(Debug, Clone, Default)]
struct Node {
    data: Arc<[u8]>,
    version: i32,
    /// The session with which the node ends.
    owner: Option<SessionId>,
    /// Number of children that were ever created. It is the next sequence number.
    created: u32,
    /// Number of the last change that created or deleted a child.
    children_changed: u64,
}

impl Default for Tree {
    fn default() -> Self {
        Self {
            changes: 0,
            nodes: BTreeMap::from([("/".to_owned(), Node::default())]),
        }
    }
}

impl Tree {
    /// Returns the number of changes that led to this state.
    pub(super) const fn changes(&self) -> u64 {
        self.changes
    }

    pub(super) fn read(&self, path: &str) -> Result<(Vec<u8>, Version), ZkError> {
        let node = self.nodes.get(path).ok_or(ZkError::NoNode)?;
        Ok((node.data.to_vec(), Version(node.version)))
    }

    /// Returns the number of the last change that created or deleted a child of a node.
    pub(super) fn children_changed(&self, path: &str) -> Option<u64> {
        self.nodes.get(path).map(|node| node.children_changed)
    }

    /// Returns the names of a node's children.
    pub(super) fn children(&self, path: &str) -> Result<Vec<String>, ZkError> {
        if !self.nodes.contains_key(path) {
            return Err(ZkError::NoNode);
        }
        let children = self.nodes.keys().filter_map(|other| split(other));
        let children = children.filter(|(parent, _)| *parent == path);
        Ok(children.map(|(_, name)| name.to_owned()).collect())
    }

    pub(super) fn create(
        &mut self,
        path: &str,
        data: &[u8],
        kind: NodeKind,
        session: SessionId,
    ) -> Result<String, ZkError> {
        check_size(data)?;
        let (parent, _) = split(path).ok_or_else(|| ZkError::Other("not a path".to_owned()))?;
        let created = self.nodes.get(parent).ok_or(ZkError::NoNode)?.created;
        let (path, owner) = match kind {
            NodeKind::Persistent => (path.to_owned(), None),
            NodeKind::EphemeralSequential => (format!("{path}{created:010}"), Some(session)),
        };
        if self.nodes.contains_key(&path) {
            return Err(ZkError::NodeExists);
        }
        if let Some(parent) = self.nodes.get_mut(parent) {
            parent.created += 1;
        }
        self.count_change(&path);
        let node = Node {
            data: data.into(),
            owner,
            ..Node::default()
        };
        self.nodes.insert(path.clone(), node);
        Ok(path)
    }

    pub(super) fn write(
        &mut self,
        path: &str,
        data: &[u8],
        version: Version,
    ) -> Result<Version, ZkError> {
        check_size(data)?;
        let node = self.nodes.get_mut(path).ok_or(ZkError::NoNode)?;
        if version != Version(node.version) && version != ANY_VERSION {
            return Err(ZkError::WrongVersion);
        }
        self.changes += 1;
        node.version += 1;
        node.data = data.into();
        Ok(Version(node.version))
    }

    pub(super) fn delete(&mut self, path: &str) -> Result<(), ZkError> {
        if path == "/" || !self.children(path)?.is_empty() {
            return Err(ZkError::Other("the node has children".to_owned()));
        }
        self.nodes.remove(path);
        self.count_change(path);
        Ok(())
    }

    /// Deletes the nodes that end with a session.
    pub(super) fn end_session(&mut self, session: SessionId) {
        let nodes = self.nodes.iter();
        let owned = nodes.filter(|(_, node)| node.owner == Some(session));
        let owned: Vec<_> = owned.map(|(path, _)| path.clone()).collect();
        for path in owned {
            self.nodes.remove(&path);
            self.count_change(&path);
        }
    }

    /// Counts the creation or deletion of a node.
    fn count_change(&mut self, path: &str) {
        self.changes += 1;
        let parent = split(path).and_then(|(parent, _)| self.nodes.get_mut(parent));
        if let Some(parent) = parent {
            parent.children_changed = self.changes;
        }
    }
}

/// Splits a path into that of the parent and the name. Returns `None` for the root.
fn split(path: &str) -> Option<(&str, &str)> {
    let (parent, name) = path.rsplit_once('/')?;
    let parent = if parent.is_empty() { "/" } else { parent };
    (!name.is_empty()).then_some((parent, name))
}

fn check_size(data: &[u8]) -> Result<(), ZkError> {
    if data.len() > MAX_DATA_BYTES {
        return Err(ZkError::Other("the request is too large".to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: SessionId = SessionId(1);
    const OTHER: SessionId = SessionId(2);

    fn create(tree: &mut Tree, path: &str, kind: NodeKind) -> Result<String, ZkError> {
        tree.create(path, b"x", kind, ME)
    }

    #[test]
    fn a_write_needs_the_current_version() {
        let mut tree = Tree::default();
        create(&mut tree, "/a", NodeKind::Persistent).unwrap();
        assert_eq!(tree.write("/a", b"y", Version(0)), Ok(Version(1)));
        let late = tree.write("/a", b"z", Version(0));
        assert_eq!(late, Err(ZkError::WrongVersion));
        assert_eq!(tree.read("/a"), Ok((b"y".to_vec(), Version(1))));
        assert_eq!(tree.write("/a", b"z", ANY_VERSION), Ok(Version(2)));
    }

    #[test]
    fn nodes_need_a_parent_and_a_free_name() {
        let mut tree = Tree::default();
        let orphan = create(&mut tree, "/a/b", NodeKind::Persistent);
        assert_eq!(orphan, Err(ZkError::NoNode));
        create(&mut tree, "/a", NodeKind::Persistent).unwrap();
        create(&mut tree, "/a/b", NodeKind::Persistent).unwrap();
        let second = create(&mut tree, "/a", NodeKind::Persistent);
        assert_eq!(second, Err(ZkError::NodeExists));
        assert!(tree.delete("/a").is_err());
        tree.delete("/a/b").unwrap();
        tree.delete("/a").unwrap();
        assert_eq!(tree.delete("/a"), Err(ZkError::NoNode));
    }

    #[test]
    fn sequence_numbers_count_all_children_and_are_never_reused() {
        let mut tree = Tree::default();
        create(&mut tree, "/registry", NodeKind::Persistent).unwrap();
        let kind = NodeKind::EphemeralSequential;
        let first = create(&mut tree, "/n_", kind).unwrap();
        assert_eq!(first, "/n_0000000001");
        tree.delete(&first).unwrap();
        assert_eq!(create(&mut tree, "/n_", kind).unwrap(), "/n_0000000002");
    }

    #[test]
    fn ephemeral_nodes_end_with_their_session() {
        let mut tree = Tree::default();
        let kind = NodeKind::EphemeralSequential;
        create(&mut tree, "/n_", kind).unwrap();
        tree.create("/n_", b"", kind, OTHER).unwrap();
        let before = tree.children_changed("/");
        tree.end_session(ME);
        assert_eq!(tree.children("/").unwrap(), ["n_0000000001"]);
        assert!(tree.children_changed("/") > before);
    }
}
