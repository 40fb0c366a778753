//! A model of a ZooKeeper ensemble, for tests and simulations.
//!
//! It promises no more than ZooKeeper does: reads may be old, though never older than what the
//! session has seen, and after a lost connection nobody knows whether a request was carried out.
//! The same seed and calls always lead to the same events.
//!
//! ```
//! use zookeeper::model::{Ensemble, Loss};
//! use zookeeper::{NodeKind, ZkError, ZooKeeper};
//!
//! runtime::run(async {
//!     let ensemble = Ensemble::new(1);
//!     let session = ensemble.client("master").connect().await.unwrap();
//!     ensemble.lose_next("master", Loss::Response);
//!     let created = session.create("/registry", b"", NodeKind::Persistent).await;
//!     assert_eq!(created, Err(ZkError::Disconnected));
//! });
//! ```

mod client;
mod exchange;
mod servers;
mod sessions;
mod tree;

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

pub use client::Client;
use servers::Servers;

/// Properties of an ensemble.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Time after which the servers end a session that they don't hear from.
    pub session_timeout: Duration,
    /// Maximum time of a request or response on its way.
    pub latency: Duration,
    /// Maximum time by which a server is behind the others.
    pub lag: Duration,
    /// Probability that a request is lost in one way or another.
    pub loss: f64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            session_timeout: Duration::from_secs(10),
            latency: Duration::from_millis(5),
            lag: Duration::from_secs(1),
            loss: 0.0,
        }
    }
}

/// The way in which a connection is lost during a request. The client always sees
/// [`ZkError::Disconnected`](super::ZkError::Disconnected).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// The request is lost.
    Request,
    /// The request is carried out, and its response is lost.
    Response,
    /// The request is carried out later, unless the client has reconnected by then.
    Delay,
}

/// A simulated ensemble. Clones refer to the same one.
#[derive(Clone)]
pub struct Ensemble {
    servers: Arc<Mutex<Servers>>,
    clock: Arc<dyn Fn() -> Duration + Send + Sync>,
}

impl fmt::Debug for Ensemble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ensemble")
    }
}

impl Ensemble {
    /// Creates an ensemble that uses tokio's clock.
    pub fn new(seed: u64) -> Self {
        let started = Instant::now();
        Self::with_clock(Settings::default(), seed, move || started.elapsed())
    }

    /// Creates an ensemble with a clock that all clients share.
    pub fn with_clock(
        settings: Settings,
        seed: u64,
        clock: impl Fn() -> Duration + Send + Sync + 'static,
    ) -> Self {
        Self {
            servers: Arc::new(Mutex::new(Servers::new(settings, seed))),
            clock: Arc::new(clock),
        }
    }

    /// Returns a client with this name. Faults refer to it by the name.
    pub fn client(&self, name: &str) -> Client {
        Client::new(self.clone(), name)
    }

    /// Returns the data of a node, as a majority of the servers knows it.
    pub fn data(&self, path: &str) -> Option<Vec<u8>> {
        self.with(|servers| servers.tree.read(path).ok().map(|(data, _)| data))
    }

    /// Loses the next request of a client.
    pub fn lose_next(&self, client: &str, loss: Loss) {
        self.with(|servers| servers.losses.insert(client.to_owned(), loss));
    }

    /// Ends the random losses of [`Settings::loss`].
    pub fn stop_losing(&self) {
        self.with(|servers| servers.settings.loss = 0.0);
    }

    /// Ends one of the sessions of a client.
    pub fn expire(&self, client: &str) {
        self.with(|servers| servers.expire(client));
    }

    /// Separates a client and its server from the other servers, or connects them again. Its reads
    /// succeed until it notices.
    pub fn set_reachable(&self, client: &str, is_reachable: bool) {
        self.with(|servers| servers.set_reachable(client, is_reachable));
    }

    /// Stops or continues a client's process. Somebody else must keep its futures from being polled.
    pub fn set_paused(&self, client: &str, is_paused: bool) {
        self.with(|servers| servers.set_paused(client, is_paused));
    }

    /// Takes the majority from the servers, or gives it back.
    pub fn set_quorum(&self, has_quorum: bool) {
        self.with(|servers| servers.set_quorum(has_quorum));
    }

    /// Brings the servers up to the present, and calls `work`.
    fn with<T>(&self, work: impl FnOnce(&mut Servers) -> T) -> T {
        let now = (self.clock)();
        let mut servers = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        servers.advance(now);
        work(&mut servers)
    }
}

#[cfg(test)]
mod tests;
