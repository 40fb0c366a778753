//! The nodes that masters register.

use messages::v1::MasterInfo;
use messages::{binary, json};
use thiserror::Error;

use crate::{Change, Session, ZkError, ZooKeeper};

/// Beginning of the names of our nodes. Their data is a `MasterInfo` in JSON.
const JSON_LABEL: &str = "json.info";
/// Beginning of the names of the nodes of Apache Mesos before 0.24. Their data is a `MasterInfo` in
/// protobuf.
const PROTOBUF_LABEL: &str = "info";

/// The masters that are registered in ZooKeeper.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Masters {
    /// The leading master.
    pub leader: Option<MasterInfo>,
    /// Number of masters, including the leader.
    pub count: usize,
}

/// The reason why the masters can't be read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum NodeError {
    /// A request to ZooKeeper failed.
    #[error(transparent)]
    ZooKeeper(#[from] ZkError),
    /// The oldest node is not that of a master.
    #[error(
        "the oldest node that counts as a master, '{name}', can't be read: {reason}. If it is not the \
         node of a master, delete it"
    )]
    Damaged {
        /// The node's name.
        name: String,
        /// The error.
        reason: String,
    },
}

/// A node that counts as a master.
pub(super) struct Node {
    pub(super) name: String,
    sequence: i32,
}

impl Node {
    /// Returns the node if its name ends in a sequence number, as Apache Mesos counts them.
    fn parse(name: String) -> Option<Self> {
        let (_, number) = name.rsplit_once('_').unwrap_or(("", &name));
        let sequence = number.parse().ok()?;
        Some(Self { name, sequence })
    }

    /// Decodes the node's data.
    pub(super) fn decode(&self, data: &[u8]) -> Result<MasterInfo, NodeError> {
        let label = self.name.rsplit_once('_').map_or("", |(label, _)| label);
        let decoded = match label {
            JSON_LABEL => json::from_json(data).map_err(|error| error.to_string()),
            PROTOBUF_LABEL | "" => binary::decode(data).map_err(|error| error.to_string()),
            _ => Err("its name is unknown".to_owned()),
        };
        decoded.map_err(|reason| NodeError::Damaged {
            name: self.name.clone(),
            reason,
        })
    }
}

/// Returns the prefix and data of the node for a master.
pub(super) fn encode(info: &MasterInfo) -> Result<(String, Vec<u8>), serde_json::Error> {
    Ok((format!("/{JSON_LABEL}_"), json::to_json(info)?))
}

/// Returns the nodes of all masters, the oldest first, and a future for their next change.
pub(super) async fn list(session: &dyn Session) -> Result<(Vec<Node>, Change), ZkError> {
    let (names, change) = session.children("/").await?;
    let mut nodes: Vec<_> = names.into_iter().filter_map(Node::parse).collect();
    nodes.sort_by_key(|node| node.sequence);
    Ok((nodes, change))
}

/// Reads the registered masters. Returns them with a future for their next change.
pub(super) async fn masters(session: &dyn Session) -> Result<(Masters, Change), NodeError> {
    loop {
        let (nodes, change) = list(session).await?;
        let Some(oldest) = nodes.first() else {
            return Ok((Masters::default(), change));
        };
        match session.read(&format!("/{}", oldest.name)).await {
            Ok((data, _)) => {
                let masters = Masters {
                    leader: Some(oldest.decode(&data)?),
                    count: nodes.len(),
                };
                return Ok((masters, change));
            }
            // The master left in between.
            Err(ZkError::NoNode) => change.await,
            Err(error @ ZkError::NotAllowed) => {
                return Err(NodeError::Damaged {
                    name: oldest.name.clone(),
                    reason: error.to_string(),
                });
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// Returns the registered masters, the leading one first.
///
/// # Errors
///
/// If ZooKeeper doesn't respond, or a node is not that of a master.
pub async fn registered(zookeeper: &dyn ZooKeeper) -> Result<Vec<MasterInfo>, NodeError> {
    read_all(&*zookeeper.connect().await?).await
}

/// Reads the node of each master, the oldest first.
pub(super) async fn read_all(session: &dyn Session) -> Result<Vec<MasterInfo>, NodeError> {
    let mut masters = Vec::new();
    for node in list(session).await?.0 {
        match session.read(&format!("/{}", node.name)).await {
            Ok((data, _)) => masters.push(node.decode(&data)?),
            // The master left in between.
            Err(ZkError::NoNode) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(masters)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn label_and_sequence(name: &str) -> Option<i32> {
        Node::parse(name.to_owned()).map(|node| node.sequence)
    }

    #[test]
    fn only_names_that_end_in_a_number_count() {
        assert_eq!(label_and_sequence("json.info_0000000012"), Some(12));
        assert_eq!(label_and_sequence("info_0000000003"), Some(3));
        assert_eq!(label_and_sequence("0000000004"), Some(4));
        for name in ["log_replicas", "registry", "json.info_", "x-12"] {
            assert_eq!(label_and_sequence(name), None, "{name}");
        }
    }

    #[test]
    fn nodes_of_old_and_new_masters_are_read() {
        let info = MasterInfo {
            id: "a".to_owned(),
            ip: 1,
            port: 5050,
            pid: Some("master@10.0.0.1:5050".to_owned()),
            ..MasterInfo::default()
        };
        let decode = |name: &str, data: &[u8]| Node::parse(name.to_owned()).unwrap().decode(data);
        let (prefix, data) = encode(&info).unwrap();
        assert_eq!(prefix, "/json.info_");
        assert_eq!(decode("json.info_0000000001", &data), Ok(info.clone()));
        let data = binary::encode(&info);
        assert_eq!(decode("info_0000000001", &data), Ok(info.clone()));
        assert_eq!(decode("0000000001", &data), Ok(info));
        for (name, data) in [
            ("json.info_0000000001", "{"),
            ("info_0000000001", "{"),
            ("other_0000000001", "{}"),
        ] {
            let error = decode(name, data.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(name) && error.contains("delete"), "{error}");
        }
    }
}
