//! A log in memory, for `--registry=in_memory` and for tests.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use messages::v1::MasterInfo;

use super::log::{Log, Pending, Position};

/// A log that is lost when the process ends. Clones share it, so that a simulated daemon finds its
/// entries after a restart.
#[derive(Debug, Clone, Default)]
pub struct MemoryLog {
    entries: Arc<Mutex<Entries>>,
}

#[derive(Debug, Default)]
struct Entries {
    kept: BTreeMap<Position, Vec<u8>>,
    next: u64,
}

impl MemoryLog {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log for MemoryLog {
    fn take_over(&self, _: &MasterInfo) -> Pending<Vec<Vec<u8>>> {
        let all = self.entries().kept.values().cloned().collect();
        Box::pin(ready(Ok(all)))
    }

    fn append(&self, entry: Vec<u8>) -> Pending<Position> {
        let mut entries = self.entries();
        let position = Position(entries.next);
        entries.next += 1;
        entries.kept.insert(position, entry);
        Box::pin(ready(Ok(position)))
    }

    fn compact(&self, snapshot: Vec<u8>, up_to: Position) -> Pending<()> {
        let mut entries = self.entries();
        entries.kept = entries.kept.split_off(&up_to);
        entries.kept.insert(up_to, snapshot);
        Box::pin(ready(Ok(())))
    }
}
