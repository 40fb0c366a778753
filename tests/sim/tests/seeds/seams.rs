//! Intercepts communication between the participants of a simulation, to observe messages and to
//! plant bugs.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use agent_core::checkpoint::Changes;
use messages::v1::{Offer, TaskInfo, TaskStatus};
use runtime::{Mail, MessageFilter};
use scheduler_core::records::Write;
use serde_json::Value;
use zookeeper::Version;

use crate::observer::Observer;
use crate::scheduler::Request;

/// A message or action that a bug can change.
pub enum Seam<'a> {
    /// A message from the master's or an agent's node, to itself or to another node.
    Message(&'a Mail<'a>, &'a mut dyn Any),
    /// Offers from the master to a framework.
    Offers(&'a mut Vec<Offer>),
    /// A rescinded offer.
    Rescind,
    /// Status updates from the master to a framework. A bug can add others.
    Updates(&'a mut Vec<TaskStatus>),
    /// Acknowledgement of a status update by a framework.
    Acknowledgement,
    /// Tasks that an agent sends to an executor. A bug can add others.
    Launch(&'a mut Vec<TaskInfo>),
    /// A kill that an agent sends to an executor.
    Kill(&'a str),
    /// Confirmation of a status update that an agent sends to an executor.
    Taken(&'a TaskStatus),
    /// Records that an agent writes.
    Checkpoint(&'a mut Changes),
    /// A folder that an agent deletes because its volume was destroyed.
    Erase(&'a mut PathBuf),
    /// An agent's sync of the disk with the results of batches.
    Sync,
    /// Notice from the containerizer to its agent that a container has ended.
    Exit,
    /// The version of a node in ZooKeeper that a write expects.
    Version(&'a mut Version),
    /// Notice of a change in ZooKeeper.
    Watch,
    /// Notice that the connection to ZooKeeper was lost during a write.
    LostResponse,
    /// A request of the operator to a scheduler.
    Request(&'a mut Request),
    /// The status of a service or job that a scheduler tells the operator.
    Status(&'a mut Value),
    /// Records that a scheduler stores.
    Records(&'a mut Vec<Write>),
}

/// Whether a message is delivered or dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Passes,
    Vanishes,
}

/// A planted bug: changes or drops what passes.
pub type Bug = fn(Seam<'_>, &mut Memory) -> Fate;

/// State of a bug.
pub struct Memory {
    seed: u64,
    count: u64,
    /// Stored values by key.
    pub kept: BTreeMap<String, Box<dyn Any + Send>>,
    /// Keys that the bug has seen.
    pub noted: BTreeSet<String>,
}

impl Memory {
    /// Returns `true` for one in `many` keys, and always the same result for the same key.
    pub fn picks(&self, key: impl Hash, many: u64) -> bool {
        let mut hasher = DefaultHasher::new();
        self.seed.hash(&mut hasher);
        key.hash(&mut hasher);
        hasher.finish().is_multiple_of(many)
    }

    /// Returns `true` for one in `many` calls.
    pub fn strikes(&mut self, many: u64) -> bool {
        self.count += 1;
        self.picks(self.count, many)
    }
}

/// The planted bug of a simulation, if there is one. All participants share it.
#[derive(Clone, Default)]
pub struct Seams(Option<Arc<Mutex<(Bug, Memory)>>>);

impl std::fmt::Debug for Seams {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Seams")
    }
}

impl Seams {
    /// Plants a bug.
    pub fn with(bug: Bug, seed: u64) -> Self {
        let memory = Memory {
            seed,
            count: 0,
            kept: BTreeMap::new(),
            noted: BTreeSet::new(),
        };
        Self(Some(Arc::new(Mutex::new((bug, memory)))))
    }

    /// Applies the bug. Returns whether the message or action passes.
    pub fn pass(&self, seam: Seam<'_>) -> bool {
        let Some(planted) = &self.0 else {
            return true;
        };
        let mut planted = planted.lock().unwrap_or_else(PoisonError::into_inner);
        let (bug, memory) = &mut *planted;
        bug(seam, memory) == Fate::Passes
    }
}

/// Intercepts the messages of a host during one of its lives.
pub struct Tap {
    /// The kind of daemon.
    pub role: &'static str,
    pub host: String,
    /// Number of the life. Later lives have greater numbers.
    pub life: u64,
    pub observer: Observer,
    pub seams: Seams,
}

impl std::fmt::Debug for Tap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Tap({} {})", self.host, self.life)
    }
}

impl MessageFilter for Tap {
    fn passes(&self, mail: &Mail<'_>, message: &mut dyn Any) -> bool {
        let passes = self.seams.pass(Seam::Message(mail, message));
        if passes {
            self.observer.mail(self, mail, message);
        }
        passes
    }
}
