//! Requests: messages with a typed response and a timeout.
//!
//! A request is a message with a random number. Its response has the same number, and goes straight into the asker's
//! mailbox. So it keeps its place among the responder's other messages.

use std::sync::Arc;
use std::time::Duration;

use runtime_core::libprocess::{CALLER, Correlation, Envelope, RequestNumber};
use runtime_core::units::DurationText;
use runtime_core::{Message, Pid};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::debug;

use crate::actors::actor::Actor;
use crate::actors::context::Context;
use crate::actors::event::{Answer, Event};
use crate::actors::links::{ExitReason, LinkScope, Linker};
use crate::actors::node::Node;
use crate::actors::open_requests::{RequestGuard, Tell};
use crate::actors::records::{Pending, Reason, clip};
use crate::actors::refusal::Refusal;
use crate::machine::limits::MAX_DELAY;

/// A message that has a response. Send it with [`Context::ask`] or [`Node::ask`].
///
/// The receiver declares it by [`on_request`](crate::Declaration::on_request) or [`on_request_later`](crate::Declaration::on_request_later).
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
    /// This node has no port, and the receiver's node can only respond to a port, as those of Apache Mesos.
    /// The request may have been handled.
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

/// Tells an asker that no response will come: its reply was dropped, or a supervised actor has ended for this reason.
#[derive(Serialize, Deserialize)]
pub(crate) struct NoResponse(pub(crate) Option<ExitReason>);

/// Tells a node that the asker no longer waits for the request with the same envelope.
#[derive(Serialize, Deserialize)]
pub(crate) struct GiveUp;

runtime_core::message!(NoResponse = "runtime.NoResponse", GiveUp = "runtime.GiveUp");

/// Gives a request up when the future that awaits it is dropped.
struct Awaiting<'a>(&'a Node, RequestGuard);

impl Drop for Awaiting<'_> {
    fn drop(&mut self) {
        self.0.give_up(&self.1);
    }
}

impl<A: Actor> Context<'_, A> {
    /// Sends a request at most once, and calls `then` with its response or an error, within `timeout`. The
    /// actor handles other events meanwhile. The response keeps its place among the receiver's other messages to this actor.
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
        let key = self.core.next_key();
        let mailbox = Arc::clone(&self.core.mailbox);
        let tell = move |answer: Answer| {
            let name = if answer.is_ok() {
                R::Response::NAME
            } else {
                R::NAME
            };
            mailbox.push(name, Event::Answer(key, answer));
        };
        let number = RequestNumber(self.uuid());
        let guard = self
            .node()
            .send_request(number, self.me(), to, request, Box::new(tell));
        let deadline = Instant::now() + timeout.min(MAX_DELAY);
        let node = self.node().clone();
        let timer = async move {
            sleep_until(deadline).await;
            node.give_up(&guard);
            drop(guard);
            Event::Answer(key, Err(AskError::TimedOut(timeout)))
        };
        let pending = Pending {
            name: R::NAME,
            since: std::time::Instant::now(),
            delay: None,
            is_work: true,
        };
        let then = |actor: &mut A, answer, context: &mut Context<'_, A>| {
            let outcome = context.node().read_answer(answer);
            if let Err(error) = &outcome {
                debug!(asker = %context.me(), "the request {} has failed: {error}", R::NAME);
            }
            then(actor, outcome, context);
        };
        self.core.start_request(pending, to, Box::new(then), timer);
    }
}

impl Node {
    /// Sends a request at most once, and waits for its response. If the receiver is on another node, it first waits for
    /// [room](Self::room). The [crate's example](crate) uses it.
    ///
    /// # Errors
    ///
    /// If no response comes within `timeout`, or none can come. After the timeout, or if the future is dropped, the
    /// receiver skips the request unless it has begun.
    pub async fn ask<R: Request>(
        &self,
        to: &Pid,
        request: R,
        timeout: Duration,
    ) -> Result<R::Response, AskError> {
        let deadline = Instant::now() + timeout.min(MAX_DELAY);
        let timed_out = |_| AskError::TimedOut(timeout);
        if to.address != self.address() {
            timeout_at(deadline, self.room(to))
                .await
                .map_err(timed_out)?;
        }
        let (sender, answer) = oneshot::channel();
        // The caller may have stopped waiting.
        let tell = Box::new(|answer| _ = sender.send(answer));
        let number = RequestNumber(self.uuid());
        let _open = Awaiting(
            self,
            self.send_request(number, &self.pid(CALLER), to, request, tell),
        );
        let answer = timeout_at(deadline, answer).await.map_err(timed_out)?;
        self.read_answer(answer.unwrap_or(Err(AskError::TimedOut(timeout))))
    }

    /// Sends a request. Its end is told once, while the guard lives.
    fn send_request(
        &self,
        number: RequestNumber,
        asker: &Pid,
        to: &Pid,
        request: impl Request,
        tell: Tell,
    ) -> RequestGuard {
        let guard = self.inner.requests.open(number, asker, to, tell);
        // The link comes first, so that it learns of a panic that the request causes.
        self.link(Linker::Request(&guard.request), to, LinkScope::Actor);
        if self.peers().cannot_answer(to.address) {
            guard.request.fail(AskError::NoPort);
        } else {
            let envelope = Envelope {
                from: asker.clone(),
                to: to.clone(),
                correlation: Correlation::Request(number),
            };
            self.post(envelope, request);
        }
        if self.is_shutting_down() {
            guard.request.fail_by_exit(ExitReason::ConnectionLost);
        }
        guard
    }

    /// Ends a request that is still open, and tells its receiver not to begin it.
    fn give_up(&self, guard: &RequestGuard) {
        let to = &guard.request.receiver;
        if guard.request.end().is_none() {
            return;
        }
        if to.address != self.address() {
            let envelope = Envelope {
                from: self.pid(guard.request.asker.clone()),
                to: to.clone(),
                correlation: Correlation::Request(guard.number),
            };
            self.peers().send_notice(&envelope, &GiveUp);
        } else if let Some(mailbox) = self.find(to.id.as_str()) {
            mailbox.give_up(guard.number);
        }
    }

    /// Decodes a response. The responder is told if it can't be read.
    fn read_answer<M: Message>(&self, answer: Answer) -> Result<M, AskError> {
        let (name, letter) = answer?;
        let origin = letter.origin.as_ref();
        let responder = letter.envelope.from.clone();
        let reason = match &*name {
            NoResponse::NAME => match letter.body.open(origin) {
                Ok(NoResponse(Some(reason))) => return Err(AskError::Exited(responder, reason)),
                Ok(NoResponse(None)) => return Err(AskError::NoResponse(responder)),
                Err(reason) => reason,
            },
            name if name == M::NAME => match letter.body.open(origin) {
                Ok(response) => return Ok(response),
                Err(reason) => reason,
            },
            _ => Reason::NobodyTakesIt,
        };
        let why = match &reason {
            Reason::Undecodable(why) => clip(why).to_owned(),
            _ => format!("it is an unexpected {}", clip(&name)),
        };
        self.refuse(origin, &letter.envelope, &name, &reason);
        self.dropped(letter.envelope.to.id.as_str(), &name, &responder, reason);
        Err(AskError::UnreadableResponse(responder, why))
    }
}
