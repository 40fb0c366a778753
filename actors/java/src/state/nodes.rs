//! The variables of a `ZooKeeperState`, in the format of Apache Mesos.
//!
//! A variable is a child of the state's path. Its data is an [`Entry`] in protobuf, whose UUID is
//! replaced by each write.

use std::sync::Arc;

use daemon::flags::ZkUrl;
use messages::binary;
use messages::internal::state::Entry;
use zookeeper::{NodeKind, Session, Version, ZkError};

use super::storage::{Attempt, Storage, StorageError, empty_variable};
use super::{Operation, Outcome};
use crate::ensemble::Ensemble;

/// Maximum size of a node's data and name. ZooKeeper closes the connection when a request exceeds a
/// megabyte, so the write would be repeated for ever.
pub(super) const MAX_NODE_BYTES: usize = 1023 << 10;

/// The variables below a path.
#[derive(Debug)]
pub(super) struct NodeStorage {
    ensemble: Ensemble,
    session: Option<Arc<dyn Session>>,
}

impl Storage for NodeStorage {
    async fn run(
        &mut self,
        operation: &Operation,
        attempt: &mut Attempt,
    ) -> Result<Outcome, StorageError> {
        let result = self.run_in_session(operation, attempt).await;
        match result {
            // The state's path was deleted. A new session creates it again.
            Err(StorageError::ZooKeeper(ZkError::NoNode | ZkError::Expired)) => {
                self.session = None;
                self.run_in_session(operation, attempt).await
            }
            result => result,
        }
    }

    fn url(&self) -> &ZkUrl {
        &self.ensemble.url
    }
}

impl NodeStorage {
    pub(super) const fn new(ensemble: Ensemble) -> Self {
        Self {
            ensemble,
            session: None,
        }
    }

    async fn run_in_session(
        &mut self,
        operation: &Operation,
        attempt: &mut Attempt,
    ) -> Result<Outcome, StorageError> {
        let session = match &self.session {
            Some(session) => &**session,
            None => &**self
                .session
                .insert(self.ensemble.zookeeper.connect().await?),
        };
        match operation {
            Operation::Fetch(name) => fetch(session, name).await,
            Operation::Store(variable) => store(session, variable, attempt).await,
            Operation::Expunge(variable) => expunge(session, variable, attempt).await,
            Operation::Names => {
                let (mut names, _) = session.children("").await?;
                names.sort();
                Ok(Outcome::Names(names))
            }
        }
    }
}

async fn read(session: &dyn Session, name: &str) -> Result<Option<(Entry, Version)>, StorageError> {
    match session.read(name).await {
        Ok((data, version)) => Ok(Some((binary::decode_bytes(data.into())?, version))),
        Err(ZkError::NoNode) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns a variable, or an empty one if there is none with this name.
async fn fetch(session: &dyn Session, name: &str) -> Result<Outcome, StorageError> {
    if name.is_empty() || name.starts_with('/') {
        return Err(StorageError::Name);
    }
    let Some((Entry { uuid, value, .. }, _)) = read(session, name).await? else {
        return empty_variable(name);
    };
    let name = name.to_owned();
    Ok(Outcome::Variable(Arc::new(Entry { name, uuid, value })))
}

/// Writes a variable, unless its node has another UUID.
async fn store(
    session: &dyn Session,
    variable: &Entry,
    attempt: &mut Attempt,
) -> Result<Outcome, StorageError> {
    let name = &variable.name;
    let new = attempt.next_version(variable)?;
    let data = binary::encode(&new);
    let size = data.len() + name.len();
    if size > MAX_NODE_BYTES {
        return Err(StorageError::TooLarge(size));
    }
    loop {
        let written = match read(session, name).await? {
            None => session
                .create(name, &data, NodeKind::Persistent)
                .await
                .map(drop),
            Some((found, _)) if found.uuid == new.uuid => Ok(()),
            Some((found, _)) if found.uuid != variable.uuid => return Ok(Outcome::Outdated),
            Some((_, version)) => session.write(name, &data, version).await.map(drop),
        };
        match written {
            Ok(()) => return Ok(Outcome::Variable(Arc::new(new))),
            // The other writer may have been an earlier attempt.
            Err(ZkError::NodeExists | ZkError::WrongVersion) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// Deletes a variable, unless its node has another UUID.
async fn expunge(
    session: &dyn Session,
    variable: &Entry,
    attempt: &mut Attempt,
) -> Result<Outcome, StorageError> {
    let version = match read(session, &variable.name).await? {
        None => return Ok(Outcome::Expunged(attempt.may_have_deleted)),
        Some((found, _)) if found.uuid != variable.uuid => return Ok(Outcome::Expunged(false)),
        Some((_, version)) => version,
    };
    let was_sent = std::mem::replace(&mut attempt.may_have_deleted, true);
    match session.delete_version(&variable.name, version).await {
        Ok(()) => Ok(Outcome::Expunged(true)),
        Err(ZkError::NoNode) => Ok(Outcome::Expunged(was_sent)),
        Err(ZkError::WrongVersion) => Ok(Outcome::Expunged(false)),
        Err(error) => Err(error.into()),
    }
}
