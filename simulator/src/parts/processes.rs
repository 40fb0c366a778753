//! Agents whose process is killed while their machine goes on, with all executors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;

/// The processes of all agents, by host. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Processes(Arc<Mutex<BTreeMap<String, watch::Sender<bool>>>>);

impl Processes {
    /// Kills or starts the process of an agent. Returns `false` if this host has none.
    pub fn set_running(&self, host: &str, is_running: bool) -> bool {
        let processes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let process = processes.get(host);
        process.map(|it| it.send_replace(is_running)).is_some()
    }

    /// Returns a receiver that tells whether the agent's process runs. The process runs at first.
    pub fn watch(&self, host: &str) -> watch::Receiver<bool> {
        let (sender, receiver) = watch::channel(true);
        let mut processes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        processes.insert(host.to_owned(), sender);
        receiver
    }
}
