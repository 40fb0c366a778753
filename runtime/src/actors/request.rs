//! Requests: messages with a typed response and a timeout.
//!
//! As in libprocess, each request is sent in the name of a short-lived actor, which receives the response. So
//! the wire needs no request IDs, and a late response can't be taken for that of another request.

use std::time::Duration;

use runtime_core::units::DurationText;
use runtime_core::{ActorId, Message, Pid};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::sync::oneshot;
use tokio::time::Instant;
use uuid::Uuid;

use crate::actors::actor::{Actor, Declaration};
use crate::actors::context::Context;
use crate::actors::links::{ExitReason, LinkScope};
use crate::actors::node::{Node, Placement};
use crate::actors::refusal::{Refusal, Refused};

/// A message that has a response. Send it with [`Context::ask`] or [`Node::ask`].
///
/// The receiver handles it with [`Declaration::on_request`] or [`Declaration::on_request_later`].
pub trait Request: Message {
    /// The message that the receiver sends back. [Plain values](crate::Serde) are messages, too.
    type Response: Message;
}

/// The reason why a request has no response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AskError {
    /// No response came within this time. The request may have been handled.
    #[error("no response within {}", DurationText(*.0))]
    TimedOut(Duration),
    /// The receiver has ended or can't be reached. The request may have been handled.
    #[error("{0} {1}")]
    Exited(Pid, ExitReason),
    /// This node has no port, and the receiver's node can only respond to a port, as those of Apache Mesos and of
    /// releases up to 1.12. The request may have been handled.
    #[error(
        "the other node can only respond to a node with a port: start this one with Node::start"
    )]
    NoPort,
    /// The receiver has dropped the request's [`Reply`](crate::Reply).
    #[error("{0} has dropped the request without a response")]
    NoResponse(Pid),
    /// The receiver has not taken the request.
    #[error("{0} {1}")]
    Refused(Pid, Refusal),
    /// The receiver has responded, but the response can't be decoded, as the text explains.
    #[error("the response of {0} can't be read: {1}")]
    UnreadableResponse(Pid, String),
}

/// Returns whether a name is that of the actor that awaits the response to one request.
pub(crate) fn is_request(name: &str) -> bool {
    let uuid = name.strip_prefix("request-");
    uuid.is_some_and(|it| Uuid::try_parse(it).is_ok())
}

/// Tells the actor of a request that no response will come.
pub(crate) struct Failed(pub(crate) AskError);

runtime_core::local_message!(Failed = "runtime.Failed");

/// Ends an actor with [`AskError::NoPort`] if it is that of a request.
pub(crate) fn fail_without_port(node: &Node, id: &ActorId) {
    if is_request(id.as_str()) && node.find(id.as_str()).is_some() {
        let pid = node.pid(id.clone());
        node.send_local_unfiltered(&pid, &pid, Failed(AskError::NoPort));
    }
}

/// Tells an asker that no response will come: its reply was dropped, or a supervised actor has ended for this reason.
#[derive(Serialize, Deserialize)]
pub(crate) struct NoResponse(pub(crate) Option<ExitReason>);

runtime_core::message!(NoResponse = "runtime.NoResponse");

impl<A: Actor> Context<'_, A> {
    /// Sends a request at most once, and calls `then` with its response or an error, within `timeout`. The
    /// actor handles other events meanwhile.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use runtime::{Actor, Context, Declaration, ExitReason, Node, Pid, Placement, World};
    /// # struct Idle;
    /// # impl Actor for Idle {
    /// #     const KIND: &'static str = "idle";
    /// #     fn declare(_: &mut Declaration<Self>) {}
    /// # }
    /// # use runtime::AskError;
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Ping;
    /// # runtime::message!(Ping = "example.Ping");
    /// # impl runtime::Request for Ping { type Response = Ping; }
    /// # runtime::run(async {
    /// # let actor = Node::offline(World::Real).spawn("idle", Idle, Placement::Here).unwrap();
    /// # actor.call(|_, context| {
    /// let nobody = context.node().pid("nobody");
    /// context.ask(&nobody, Ping, Duration::from_secs(5), |_, response, context| {
    ///     assert!(matches!(response, Err(AskError::Exited(_, ExitReason::Unknown))));
    ///     context.stop();
    /// });
    /// # });
    /// # assert_eq!(actor.ended().await, ExitReason::Stopped);
    /// # });
    /// ```
    pub fn ask<R: Request>(
        &mut self,
        to: &Pid,
        request: R,
        timeout: Duration,
        then: impl FnOnce(&mut A, Result<R::Response, AskError>, &mut Context<'_, A>) + Send + 'static,
    ) {
        let uuid = self.uuid();
        let response = ask(self.node(), uuid, to, request, timeout);
        self.run_as(R::NAME, response, then);
    }
}

impl Node {
    /// Sends a request at most once, and waits for its response. If the receiver is on another node, it first waits for
    /// [room](Self::room). The [crate's example](crate) uses it.
    ///
    /// # Errors
    ///
    /// If no response comes within `timeout`, or none can come.
    pub async fn ask<R: Request>(
        &self,
        to: &Pid,
        request: R,
        timeout: Duration,
    ) -> Result<R::Response, AskError> {
        let (began, timed_out) = (Instant::now(), AskError::TimedOut(timeout));
        let needs_room = to.address != self.address() && !self.has_room(to);
        if needs_room && tokio::time::timeout(timeout, self.room(to)).await.is_err() {
            return Err(timed_out);
        }
        let left = timeout.saturating_sub(began.elapsed());
        match ask(self, self.uuid(), to, request, left).await {
            Err(AskError::TimedOut(_)) => Err(timed_out),
            outcome => outcome,
        }
    }
}

/// The response to a request, or the reason why there is none.
type Outcome<R> = Result<<R as Request>::Response, AskError>;

/// Sends a request now, in the name of a new actor. The future waits for the outcome.
fn ask<R: Request>(
    node: &Node,
    uuid: Uuid,
    to: &Pid,
    request: R,
    timeout: Duration,
) -> impl Future<Output = Outcome<R>> + use<R> {
    let (sender, outcome) = oneshot::channel();
    let from = node.pid(format!("request-{uuid}").as_str());
    // A random name is never in use.
    if let Ok(it) = node.spawn(
        from.id.clone(),
        Requester::<R>(Some(sender)),
        Placement::Here,
    ) {
        // The link comes first, so that it learns of a panic that the request causes.
        node.link(&it.mailbox, to, LinkScope::Actor);
        if node.peers().cannot_answer(to.address) {
            fail_without_port(node, &from.id);
        } else {
            node.send(&from, to, request);
        }
    }
    let (requester, to) = (EndOnDrop(node.clone(), from), to.clone());
    async move {
        let _requester = requester;
        match tokio::time::timeout(timeout, outcome).await {
            Ok(Ok(result)) => result,
            // This node has shut down.
            Ok(Err(_)) => Err(AskError::Exited(to, ExitReason::ConnectionLost)),
            Err(_) => Err(AskError::TimedOut(timeout)),
        }
    }
}

/// Ends an actor when it is dropped.
pub(crate) struct EndOnDrop(pub(crate) Node, pub(crate) Pid);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.terminate(&self.1);
    }
}

/// The actor that waits for the response to one request.
struct Requester<R: Request>(Option<oneshot::Sender<Outcome<R>>>);

impl<R: Request> Requester<R> {
    fn finish(&mut self, outcome: Outcome<R>, context: &mut Context<'_, Self>) {
        if let Some(sender) = self.0.take() {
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
        declaration.on(
            "Its absence.",
            |requester, from, NoResponse(end), context| {
                let error = match end {
                    Some(reason) => AskError::Exited(from.clone(), reason),
                    None => AskError::NoResponse(from.clone()),
                };
                requester.finish(Err(error), context);
            },
        );
        declaration.on("A refusal.", |requester, from, it: Refused, context| {
            requester.finish(Err(AskError::Refused(from.clone(), it.reason)), context);
        });
        declaration.on_local("A failure.", |requester, _, Failed(error), context| {
            requester.finish(Err(error), context);
        });
    }

    fn exited_with(&mut self, peer: &Pid, reason: ExitReason, context: &mut Context<'_, Self>) {
        self.finish(Err(AskError::Exited(peer.clone(), reason)), context);
    }
}
