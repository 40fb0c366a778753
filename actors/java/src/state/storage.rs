//! The interface of the places in which states keep their variables.

use std::sync::Arc;

use bytes::Bytes;
use daemon::flags::ZkUrl;
use messages::binary::DecodeError;
use messages::internal::state::Entry;
use rustix::rand::{GetRandomFlags, getrandom};
use thiserror::Error;
use zookeeper::ZkError;

use super::nodes::MAX_NODE_BYTES;
use super::{Operation, Outcome};
use crate::log::WriteError;

/// The variables of a state.
pub(super) trait Storage: Send + 'static {
    /// Tries an operation. To repeat it, pass the same `attempt`.
    async fn run(
        &mut self,
        operation: &Operation,
        attempt: &mut Attempt,
    ) -> Result<Outcome, StorageError>;

    /// Returns the place of the variables, for messages.
    fn url(&self) -> &ZkUrl;

    /// Returns the message of a failed operation.
    fn describe(&self, operation: &Operation, error: &StorageError) -> String {
        let action = match operation {
            Operation::Fetch(name) => format!("fetch '{name}'"),
            Operation::Store(variable) => format!("store '{}'", variable.name),
            Operation::Expunge(variable) => format!("expunge '{}'", variable.name),
            Operation::Names => "list the variables".to_owned(),
        };
        format!("Failed to {action} at {}: {error}", self.url())
    }
}

/// The reason why an operation failed.
#[derive(Debug, Error)]
pub(super) enum StorageError {
    #[error("not allowed: check the credentials of the ZooKeeperState, and the ACL of the node")]
    NotAllowed,
    #[error(transparent)]
    ZooKeeper(ZkError),
    #[error(transparent)]
    Log(#[from] WriteError),
    #[error("the node is not a variable: {0}")]
    Foreign(#[from] DecodeError),
    #[error("its {0} bytes exceed the limit of {MAX_NODE_BYTES}")]
    TooLarge(usize),
    #[error("a name must not be empty or begin with '/'")]
    Name,
    #[error("the system has no random numbers: {0}")]
    Random(#[from] rustix::io::Errno),
}

impl From<ZkError> for StorageError {
    fn from(error: ZkError) -> Self {
        match error {
            ZkError::NotAllowed => Self::NotAllowed,
            error => Self::ZooKeeper(error),
        }
    }
}

impl StorageError {
    /// Returns whether the operation should be repeated.
    pub(super) const fn is_temporary(&self) -> bool {
        use ZkError::{Disconnected, Expired, Unreachable};
        matches!(
            self,
            Self::ZooKeeper(Disconnected | Expired | Unreachable(_))
                | Self::Log(WriteError::Expired)
        )
    }
}

/// The writes that earlier attempts of an operation have sent. They may have taken effect, although the
/// response was lost.
#[derive(Debug, Default)]
pub(super) struct Attempt {
    /// The UUID that a write gives the variable.
    uuid: Option<Bytes>,
    pub(super) may_have_deleted: bool,
}

impl Attempt {
    /// Returns a variable with the UUID that this operation gives it.
    pub(super) fn next_version(&mut self, variable: &Entry) -> Result<Entry, StorageError> {
        let uuid = match &self.uuid {
            Some(uuid) => uuid.clone(),
            None => self.uuid.insert(random_uuid()?).clone(),
        };
        Ok(Entry {
            uuid,
            ..variable.clone()
        })
    }
}

/// Returns the result of fetching a variable that doesn't exist.
pub(super) fn empty_variable(name: &str) -> Result<Outcome, StorageError> {
    Ok(Outcome::Variable(Arc::new(Entry {
        name: name.to_owned(),
        uuid: random_uuid()?,
        value: Bytes::new(),
    })))
}

/// Returns a random UUID. The library of Apache Mesos aborts when it reads one without a valid version.
fn random_uuid() -> rustix::io::Result<Bytes> {
    let mut uuid = [0_u8; 16];
    getrandom(&mut uuid, GetRandomFlags::empty())?;
    uuid[6] = (uuid[6] & 0x0f) | 0x40;
    uuid[8] = (uuid[8] & 0x3f) | 0x80;
    Ok(Bytes::copy_from_slice(&uuid))
}
