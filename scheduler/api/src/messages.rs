//! The messages that the routes send to the leading scheduler's actor.

use std::sync::Arc;

use runtime::http::Responder;
use runtime::{LocalMessage, Node, Pid, local_message};
use scheduler_core::request::{Answer, Request};
use scheduler_core::state::State;
use tokio::sync::oneshot;

/// A user's request for a change.
#[derive(Debug)]
pub struct Submit {
    /// The request.
    pub request: Request,
    /// Receives the answer once the change is stored. Dropped if the scheduler fails before.
    pub reply: oneshot::Sender<Stored>,
}

/// The reply to a [`Submit`].
#[derive(Debug)]
pub struct Stored {
    /// The core's answer.
    pub answer: Answer,
    /// The snapshot that includes the change.
    pub state: Arc<State>,
}

/// A client's request for a stream of Marathon's events. See [`EventStreams`](crate::EventStreams).
#[derive(Debug)]
pub struct Follow {
    /// The types of events that the client wants. Empty means all.
    pub(crate) kinds: Vec<String>,
    pub(crate) responder: Responder,
}

/// A user's request to give up the leadership. The process exits, and its supervisor starts it again.
#[derive(Debug)]
pub struct Abdicate;

local_message!(
    Submit = "scheduler.Submit",
    Follow = "scheduler.Follow",
    Abdicate = "scheduler.Abdicate",
);

/// The means by which the threads that serve HTTP reach the leader's actor.
#[derive(Debug, Clone)]
pub struct LeaderMailbox {
    /// The node of both actors.
    pub node: Node,
    /// The actor that publishes the routes.
    pub from: Pid,
    /// The actor that handles these messages.
    pub leader: Pid,
}

impl LeaderMailbox {
    pub(crate) fn send(&self, message: impl LocalMessage) {
        self.node.send_local(&self.from, &self.leader, message);
    }
}
