//! The interface between the HTTP API and the scheduler's actor.

use std::sync::Arc;

use crate::event::Event;
use crate::request::{Answer, Request};
use crate::state::State;

/// The leading scheduler, as the HTTP API sees it. No method blocks.
pub trait Backend: Send + Sync + 'static {
    /// Returns the latest stored state.
    fn snapshot(&self) -> Arc<State>;

    /// Returns the scheduler's settings and connections.
    fn info(&self) -> Info;

    /// Hands a request to the scheduler. `reply` is called once the change is stored and in the
    /// snapshot.
    fn submit(&self, request: Request, reply: Reply);

    /// Adds a listener for all events from now on.
    fn listen(&self, listener: Listener);

    /// Gives up the leadership. The process exits, and its supervisor starts it again.
    fn abdicate(&self);
}

/// Receives an answer, and the snapshot that includes the change. Runs on the actor's thread.
pub type Reply = Box<dyn FnOnce(Answer, &Arc<State>) + Send>;

/// Receives events, and the snapshot that includes them. Runs on the actor's thread, and is removed
/// when it returns `false`.
pub type Listener = Box<dyn FnMut(&[Event], &Arc<State>) -> bool + Send>;

/// The settings and connections of a scheduler.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Info {
    /// The framework's name.
    pub name: String,
    /// The framework's role.
    pub role: String,
    /// The default user of tasks.
    pub user: String,
    /// This scheduler's `host:port`.
    pub leader: String,
    /// The value of `--master`, without credentials.
    pub master: String,
    /// The URL of the master that it is subscribed to, while it is.
    pub master_url: Option<String>,
    /// The value of `--zk`, without credentials.
    pub zk: Option<String>,
    /// The failover timeout in seconds.
    pub failover_seconds: u64,
    /// The network of tasks that ask for one without naming it. Empty if there is none.
    pub default_network: String,
}
