//! The variables of a `LogState`. Each is one entry of a [`Log`], which a write replaces.
//!
//! As in Apache Mesos, the first operation takes the log over. A write fails if another state has done
//! so since, and the next operation takes the log back.

use std::collections::BTreeMap;
use std::sync::Arc;

use daemon::flags::ZkUrl;
use messages::binary;
use messages::internal::state::Entry;

use super::storage::{Attempt, Storage, StorageError, empty_variable};
use super::{Operation, Outcome};
use crate::log::{Log, Write, WriteError, Writer};

/// The variables in a log.
pub(super) struct LogStorage {
    log: Log,
    /// `None` until the log is taken over, and after a write has failed.
    held: Option<Held>,
}

/// The log while this state is its writer.
struct Held {
    writer: Writer,
    /// The variables with their positions, by name.
    variables: BTreeMap<String, (u64, Arc<Entry>)>,
}

impl LogStorage {
    pub(super) const fn new(log: Log) -> Self {
        Self { log, held: None }
    }
}

impl Storage for LogStorage {
    async fn run(
        &mut self,
        operation: &Operation,
        attempt: &mut Attempt,
    ) -> Result<Outcome, StorageError> {
        let mut held = match self.held.take() {
            Some(held) => held,
            None => Held::read(self.log.take_over().await?)?,
        };
        let result = match operation {
            Operation::Fetch(name) => match held.variables.get(name) {
                Some((_, variable)) => Ok(Outcome::Variable(Arc::clone(variable))),
                None => empty_variable(name),
            },
            Operation::Store(variable) => held.store(variable, attempt).await,
            Operation::Expunge(variable) => held.expunge(variable, attempt).await,
            Operation::Names => Ok(Outcome::Names(held.variables.keys().cloned().collect())),
        };
        match result {
            Err(StorageError::Log(WriteError::Deposed(_))) => Ok(match operation {
                Operation::Expunge(_) => Outcome::Expunged(false),
                _ => Outcome::Outdated,
            }),
            Err(StorageError::Log(WriteError::Expired | WriteError::Failed(_))) => result,
            _ => {
                self.held = Some(held);
                result
            }
        }
    }

    fn url(&self) -> &ZkUrl {
        self.log.url()
    }
}

impl Held {
    fn read(writer: Writer) -> Result<Self, StorageError> {
        let mut variables = BTreeMap::new();
        for (position, data) in writer.entries().iter() {
            let variable: Entry = binary::decode_bytes(data.clone())?;
            variables.insert(variable.name.clone(), (position, Arc::new(variable)));
        }
        Ok(Self { writer, variables })
    }

    /// Writes a variable, unless the log has another version of it.
    async fn store(
        &mut self,
        variable: &Entry,
        attempt: &mut Attempt,
    ) -> Result<Outcome, StorageError> {
        let new = Arc::new(attempt.next_version(variable)?);
        let replaces = match self.variables.get(&new.name) {
            None => None,
            Some((_, found)) if found.uuid == new.uuid => return Ok(Outcome::Variable(new)),
            Some((_, found)) if found.uuid != variable.uuid => return Ok(Outcome::Outdated),
            Some((position, _)) => Some(*position),
        };
        let data = binary::encode(&*new);
        let change = self.writer.write(Write::Append { data, replaces }).await?;
        let stored = (change.ending, Arc::clone(&new));
        self.variables.insert(new.name.clone(), stored);
        Ok(Outcome::Variable(new))
    }

    /// Removes a variable, unless the log has another version of it.
    async fn expunge(
        &mut self,
        variable: &Entry,
        attempt: &mut Attempt,
    ) -> Result<Outcome, StorageError> {
        let position = match self.variables.get(&variable.name) {
            None => return Ok(Outcome::Expunged(attempt.may_have_deleted)),
            Some((_, found)) if found.uuid != variable.uuid => return Ok(Outcome::Expunged(false)),
            Some((position, _)) => *position,
        };
        attempt.may_have_deleted = true;
        self.writer.write(Write::Remove(position)).await?;
        self.variables.remove(&variable.name);
        Ok(Outcome::Expunged(true))
    }
}
