//! Sessions with the servers, from their clients' point of view.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use super::tree::{SessionId, Tree};
use crate::ZkError;

/// A session, as the servers and its client know it.
pub(super) struct SessionState {
    pub(super) client: String,
    /// Time when the servers last heard from the client.
    pub(super) heard: Duration,
    /// Whether the servers have ended the session.
    pub(super) is_over: bool,
    /// Whether the client knows that the session has ended.
    pub(super) has_ended: bool,
    pub(super) connection: Connection,
    /// Times when the client lost its earlier connections.
    pub(super) earlier: Vec<Duration>,
    /// The newest state that the client has seen. Servers that are older don't accept it.
    pub(super) seen: Arc<Tree>,
}

/// A connection to one of the servers.
pub(super) struct Connection {
    /// Time by which the server is behind the majority.
    pub(super) lag: Duration,
    /// The state that the server knows.
    pub(super) view: Arc<Tree>,
    /// Time when the server and its client are cut off from the majority. From then on the server
    /// answers reads, but can't write.
    pub(super) severed: Duration,
    /// Time when the client notices that the connection is lost.
    pub(super) lost: Duration,
    /// Time when the last request arrives. Requests don't overtake each other.
    pub(super) last_arrival: Duration,
}

/// A request on its way.
#[derive(Debug, Clone)]
pub(super) struct Sent {
    pub(super) session: SessionId,
    /// Number of the connection.
    pub(super) connection: usize,
    /// Time when the response reaches the client.
    pub(super) answered: Duration,
    /// The state that the server knew when it responded.
    pub(super) view: Arc<OnceLock<Arc<Tree>>>,
}

/// The place of a response.
pub(super) type Answer<T> = Arc<Mutex<Option<Result<T, ZkError>>>>;

impl Connection {
    pub(super) const fn new(lag: Duration, view: Arc<Tree>) -> Self {
        Self {
            lag,
            view,
            severed: Duration::MAX,
            lost: Duration::MAX,
            last_arrival: Duration::ZERO,
        }
    }

    /// Ends the connection. The client notices it when it is `lost`.
    pub(super) fn fail(&mut self, severed: Duration, lost: Duration) {
        self.severed = self.severed.min(severed);
        self.lost = self.lost.min(lost);
    }
}

impl SessionState {
    /// Returns the time when the client loses a connection.
    pub(super) fn lost(&self, connection: usize) -> Duration {
        let earlier = self.earlier.get(connection);
        earlier.copied().unwrap_or(self.connection.lost)
    }
}
