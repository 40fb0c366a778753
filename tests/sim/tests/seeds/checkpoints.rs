//! The simulated disk with an agent's checkpoints. Writes take a while, and an agent can die before or after
//! they have an effect.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use agent::{CheckpointError, Checkpoints, MemoryCheckpoints, ResultFiles, Writing};
use agent_core::checkpoint::{Changes, Key, Record, Records};
use model::Resources;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use crate::seams::{Seam, Seams};

/// Maximum time before a write has an effect, and then until its response, in milliseconds.
const MAX_LATENCY: u64 = 30;

/// The checkpoints of an agent. Clones share them.
#[derive(Debug, Clone)]
pub struct Disk {
    records: MemoryCheckpoints,
    rng: Arc<Mutex<StdRng>>,
    seams: Seams,
}

impl Disk {
    pub fn new(seed: u64, seams: Seams) -> Self {
        Self {
            records: MemoryCheckpoints::default(),
            rng: Arc::new(Mutex::new(StdRng::seed_from_u64(seed))),
            seams,
        }
    }

    /// Returns the reservations and volumes that the agent has written down.
    pub fn resources(&self) -> Resources {
        match self
            .read()
            .expect("memory can be read")
            .get(&Key::Resources)
        {
            Some(Record::Resources(record)) => {
                Resources::from_proto(&record.resources).expect("these are resources")
            }
            _ => Resources::new(),
        }
    }

    fn latency(&self) -> Duration {
        let mut rng = self.rng.lock().unwrap_or_else(PoisonError::into_inner);
        Duration::from_millis(rng.random_range(0..=MAX_LATENCY))
    }
}

impl Checkpoints for Disk {
    fn read(&self) -> Result<Records, CheckpointError> {
        self.records.read()
    }

    fn results(&self) -> Arc<dyn ResultFiles> {
        self.records.results()
    }

    fn write(&self, mut changes: Changes) -> Writing {
        self.seams.pass(Seam::Checkpoint(&mut changes));
        let (disk, before, after) = (self.clone(), self.latency(), self.latency());
        Box::pin(async move {
            sleep(before).await;
            disk.records.write(changes).await?;
            sleep(after).await;
            Ok(())
        })
    }
}
