//! Lets the actors of services and of batches commit to one store, in turns.

use std::sync::Arc;
use std::time::Duration;

use journal::LogError;
use messages::v1::MasterInfo;
use scheduler_core::records::{Records, Write};
use tokio::sync::Mutex;

use super::{Pending, Store};

pub(in crate::server) struct SharedStore {
    store: Arc<dyn Store>,
    /// Whether the latest commit has succeeded. The lock is fair, so each actor waits for one commit at most.
    turn: Arc<Mutex<bool>>,
}

impl SharedStore {
    pub(in crate::server) fn new(store: Arc<dyn Store>) -> Self {
        let turn = Arc::new(Mutex::new(true));
        Self { store, turn }
    }
}

impl Store for SharedStore {
    fn take_over(&self, leader: &MasterInfo) -> Pending<Records> {
        self.store.take_over(leader)
    }

    fn commit(&self, writes: Vec<Write>) -> Pending<()> {
        let (store, turn) = (Arc::clone(&self.store), Arc::clone(&self.turn));
        Box::pin(async move {
            let mut is_sound = turn.lock().await;
            // A commit that is given up halfway has failed, too.
            if !std::mem::take(&mut *is_sound) {
                return Err(LogError::Storage("an earlier write has failed".to_owned()).into());
            }
            store.commit(writes).await?;
            *is_sound = true;
            Ok(())
        })
    }

    fn lease(&self) -> Option<Duration> {
        self.store.lease()
    }

    fn size(&self) -> u64 {
        self.store.size()
    }
}
