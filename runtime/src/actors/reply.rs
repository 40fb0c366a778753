//! Responding to [requests](Request), at once or later.

use std::fmt;
use std::sync::Arc;

use runtime_core::Pid;
use runtime_core::libprocess::{Correlation, Envelope};
use tokio::sync::watch;

use crate::actors::actor::{Actor, Declaration};
use crate::actors::context::Context;
use crate::actors::hooks::mark;
use crate::actors::request::{NoResponse, Request};

/// Sends a response to its asker: an actor, or an HTTP client.
pub(crate) type Respond<T> = Box<dyn FnOnce(T) + Send>;

/// The means to respond to one request later, from any thread. See [`Declaration::on_request_later`].
///
/// If it is dropped, the asker gets [`AskError::NoResponse`](crate::AskError::NoResponse), and an HTTP client a 503.
#[must_use = "dropping a reply fails its request"]
pub struct Reply<T> {
    respond: Respond<T>,
    /// Changes when the response is sent, and closes unchanged when the reply is dropped.
    sent: watch::Sender<()>,
}

impl<T> Reply<T> {
    fn new(respond: Respond<T>) -> Self {
        let sent = watch::Sender::new(());
        Self { respond, sent }
    }

    /// Sends the response. The asker may have stopped waiting.
    pub fn send(self, response: T) {
        (self.respond)(response);
        self.sent.send_replace(());
    }

    /// Returns a reply whose response is converted before it is sent.
    #[doc(hidden)]
    pub fn map<U: 'static>(self, convert: fn(U) -> T) -> Reply<U>
    where
        T: 'static,
    {
        let Self { respond, sent } = self;
        let respond = Box::new(move |response| respond(convert(response)));
        Reply { respond, sent }
    }

    /// Waits until the reply is sent or dropped. Returns whether it was sent.
    fn settled(&self) -> impl Future<Output = bool> + use<T> {
        let mut sent = self.sent.subscribe();
        async move { sent.changed().await.is_ok() }
    }
}

impl<T> fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply").finish_non_exhaustive()
    }
}

impl<A: Actor> Declaration<A> {
    /// Handles [requests](Request) of type `R`. The handler gets the asker's pid, and returns the response.
    ///
    /// With the feature `http`, clients such as curl can post the request's JSON to `/<actor>/<name>`, and get the
    /// response's JSON.
    pub fn on_request<R: Request>(
        &mut self,
        help: &'static str,
        handler: impl Fn(&mut A, &Pid, R, &mut Context<'_, A>) -> R::Response + Send + Sync + 'static,
    ) -> &mut Self {
        let handler = Arc::new(handler);
        let shared = Arc::clone(&handler);
        self.serve_request::<R>(help, move |actor, from, request, respond, context| {
            respond(shared(actor, from, request, context));
        });
        self.on_asked(help, move |actor, from, request: R, context| {
            let response = handler(actor, from, request, context);
            context.post(context.reply_envelope(from), response);
        })
    }

    /// Like [`on_request`](Self::on_request), for an `async` method.
    #[doc(hidden)]
    pub fn on_request_async<R: Request>(
        &mut self,
        help: &'static str,
        handler: impl AsyncFn(&mut A, &Pid, R, &mut Context<'_, A>) -> R::Response
        + Copy
        + Send
        + Sync
        + 'static,
    ) -> &mut Self {
        self.serve_request::<R>(help, move |_, from, request, respond, context| {
            let from = from.clone();
            context.then_await(
                R::NAME,
                async move |actor: &mut A, context: &mut Context<'_, A>| {
                    respond(handler(actor, &from, request, context).await);
                },
            );
        });
        self.on_asked(help, move |_, from, request: R, context| {
            let envelope = context.reply_envelope(from);
            context.then_await(
                R::NAME,
                async move |actor: &mut A, context: &mut Context<'_, A>| {
                    let response = handler(actor, &envelope.to, request, context).await;
                    context.post(envelope, response);
                },
            );
        })
    }

    /// Like [`on_request`](Self::on_request), but the handler gets a [`Reply`], with which it responds at any time.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use runtime::{Actor, Declaration, Node, Placement, World};
    ///
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Ping;
    /// runtime::message!(Ping = "example.Ping");
    ///
    /// impl runtime::Request for Ping {
    ///     type Response = Ping;
    /// }
    ///
    /// struct Echo;
    ///
    /// impl Actor for Echo {
    ///     const KIND: &'static str = "echo";
    ///
    ///     fn declare(declaration: &mut Declaration<Self>) {
    ///         declaration.on_request_later("Responds soon.", |_, _, Ping, reply, context| {
    ///             context.after(Duration::from_millis(1), |_, _| reply.send(Ping));
    ///         });
    ///     }
    /// }
    ///
    /// runtime::run(async {
    ///     let node = Node::offline(World::Real);
    ///     let echo = node.spawn("echo", Echo, Placement::Here).unwrap();
    ///     assert!(node.ask(echo.pid(), Ping, Duration::from_secs(60)).await.is_ok());
    /// });
    /// ```
    pub fn on_request_later<R: Request>(
        &mut self,
        help: &'static str,
        handler: impl Fn(&mut A, &Pid, R, Reply<R::Response>, &mut Context<'_, A>)
        + Send
        + Sync
        + 'static,
    ) -> &mut Self {
        let handler = Arc::new(handler);
        let shared = Arc::clone(&handler);
        self.serve_request::<R>(help, move |actor, from, request, respond, context| {
            shared(actor, from, request, Reply::new(respond), context);
        });
        self.on_asked(help, move |actor, from, request: R, context| {
            let reply = context.reply_to::<R>(from);
            handler(actor, from, request, reply, context);
        })
    }
}

impl<A: Actor> Context<'_, A> {
    /// Lets messages, HTTP requests, ends of links, calls through handles and the timers of earlier events wait until `reply`
    /// is sent or dropped. The actor still handles the results of [`run`](Self::run) and [`ask`](Self::ask).
    ///
    /// An `async` method lets those wait, too.
    pub fn hold_mailbox<T: 'static>(&mut self, reply: &Reply<T>) {
        if self.core.holds == 0 {
            self.core.hold_key = self.core.event_key;
        }
        self.core.holds += 1;
        self.run(reply.settled(), |_, _, context| context.core.holds -= 1);
    }

    /// Returns the envelope of the response to the present message.
    pub(super) fn reply_envelope(&self, asker: &Pid) -> Envelope {
        Envelope {
            from: self.me().clone(),
            to: asker.clone(),
            correlation: (self.core.request).map_or(Correlation::None, Correlation::Response),
        }
    }

    /// Creates the reply to an actor's request.
    fn reply_to<R: Request>(&mut self, asker: &Pid) -> Reply<R::Response> {
        let envelope = self.reply_envelope(asker);
        let respond = {
            let node = self.node().clone();
            let envelope = envelope.clone();
            move |response: R::Response| node.post(envelope, response)
        };
        let reply = Reply::new(Box::new(respond));
        // The notice of a dropped reply is an event, so that a panic which drops it reports its own reason instead.
        // It belongs to no trace, whose critical path it would otherwise take.
        mark::within(None, || {
            self.start_call(R::NAME, true, reply.settled(), |_, is_sent, context| {
                context.core.note_answer(&envelope);
                if !is_sent && envelope.response().is_some() {
                    context.post(envelope, NoResponse(None));
                }
            });
        });
        reply
    }
}
