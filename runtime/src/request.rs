//! Requests: messages with a typed response and a timeout.
//!
//! As in libprocess, each request is sent in the name of a short-lived actor, which receives the response. So
//! the wire needs no request IDs, and a late response can't be taken for that of another request.

use std::time::Duration;

use runtime_core::units::DurationText;
use runtime_core::{Message, Pid};
use thiserror::Error;
use tokio::sync::oneshot;

use crate::Placement;
use crate::actor::{Actor, Declaration};
use crate::context::Context;
use crate::node::Node;

/// A message that has a response. Send it with [`Context::request`].
///
/// The receiver handles it with [`Declaration::on_request`]. To respond later, it handles it like any message,
/// and sends the response to the sender's pid.
pub trait Request: Message {
    /// The message that the receiver sends back.
    type Response: Message;
}

/// The reason why a request has no response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RequestError {
    /// No response came within this time. The request may have been handled.
    #[error("no response within {}", DurationText(*.0))]
    TimedOut(Duration),
    /// The receiver has ended, or the connection to its node has failed. The request may have been handled.
    #[error("{0} has ended or can't be reached")]
    Exited(Pid),
    /// The request was not sent, because no other node can respond to a node without a port.
    #[error("a request to another node needs a node with a port: start it with Node::start")]
    NoPort,
}

impl<A: Actor> Context<'_, A> {
    /// Sends a request at most once, and calls `then` with its response or an error, within `timeout`. The
    /// actor handles other events meanwhile.
    pub fn request<R: Request>(
        &mut self,
        to: &Pid,
        request: R,
        timeout: Duration,
        then: impl FnOnce(&mut A, Result<R::Response, RequestError>, &mut Context<'_, A>)
        + Send
        + 'static,
    ) {
        let id = format!("request-{}", self.uuid());
        let sent = send(self.node(), &id, to, request);
        let response = async move {
            let (_requester, outcome) = sent?;
            match tokio::time::timeout(timeout, outcome).await {
                Ok(Ok(result)) => result,
                Ok(Err(_)) | Err(_) => Err(RequestError::TimedOut(timeout)),
            }
        };
        self.run_as(R::NAME, response, then);
    }
}

/// The response to a request, or the reason why there is none.
type Outcome<R> = Result<<R as Request>::Response, RequestError>;

/// Spawns the actor `id`, and sends a request in its name.
fn send<R: Request>(
    node: &Node,
    id: &str,
    to: &Pid,
    request: R,
) -> Result<(EndOnDrop, oneshot::Receiver<Outcome<R>>), RequestError> {
    if node.address().port() == 0 && to.address != node.address() {
        return Err(RequestError::NoPort);
    }
    let (sender, outcome) = oneshot::channel();
    let requester = Requester::<R> {
        receiver: to.clone(),
        outcome: Some(sender),
    };
    // A random name is never in use.
    let _ = node.spawn(id, requester, Placement::Here);
    let from = node.pid(id);
    node.send(&from, to, request);
    Ok((EndOnDrop(node.clone(), from), outcome))
}

/// Ends an actor when it is dropped.
pub(crate) struct EndOnDrop(pub(crate) Node, pub(crate) Pid);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.terminate(&self.1);
    }
}

/// The actor that waits for the response to one request.
struct Requester<R: Request> {
    receiver: Pid,
    outcome: Option<oneshot::Sender<Outcome<R>>>,
}

impl<R: Request> Requester<R> {
    fn finish(&mut self, outcome: Outcome<R>, context: &mut Context<'_, Self>) {
        if let Some(sender) = self.outcome.take() {
            // The timeout may have passed.
            let _ = sender.send(outcome);
        }
        context.stop();
    }
}

impl<R: Request> Actor for Requester<R> {
    const KIND: &'static str = "request";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on::<R::Response>("The response.", |requester, _, response, context| {
            requester.finish(Ok(response), context);
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.link(&self.receiver);
    }

    fn exited(&mut self, peer: &Pid, context: &mut Context<'_, Self>) {
        self.finish(Err(RequestError::Exited(peer.clone())), context);
    }
}
