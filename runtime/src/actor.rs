//! Actors, and the declaration of what they receive.

use runtime_core::{LocalMessage, Message, MessageSet, MessageVisitor, Pid};

use crate::context::Context;
use crate::hosted::{Hosted, Routed};
use crate::http::{Endpoints, Help, Request, Responder};

/// A deterministic state machine that handles one event at a time. It meets the world only
/// through its [`Context`]: no clock, socket, thread, file, environment variable or random number
/// of its own.
pub trait Actor: Send + Sized + 'static {
    /// The kind of actor, shown by introspection.
    const KIND: &'static str;

    /// Declares the messages and HTTP endpoints that the actor handles. The declaration also
    /// feeds `/help` and `/__processes__`.
    fn declare(declaration: &mut Declaration<Self>);

    /// Runs before the first event.
    fn initialize(&mut self, _context: &mut Context<'_, Self>) {}

    /// Runs when no more events wait, or after many events: the place for work that is worth
    /// doing once for several events, such as publishing a snapshot.
    fn flush(&mut self, _context: &mut Context<'_, Self>) {}

    /// Runs when a linked actor has ended, or the connection to its node has broken.
    fn exited(&mut self, _peer: &Pid, _context: &mut Context<'_, Self>) {}

    /// Runs after the last event.
    fn finalize(&mut self, _context: &mut Context<'_, Self>) {}
}

/// The messages and endpoints of one type of actor, filled by [`Actor::declare`].
pub struct Declaration<A: Actor> {
    pub(crate) messages: runtime_actors::Declaration<Hosted<A>>,
    pub(crate) endpoints: Endpoints,
}

impl<A: Actor> Declaration<A> {
    /// Handles messages of type `M`. `help` is a sentence for `/help`.
    pub fn on<M: Message>(
        &mut self,
        help: &'static str,
        handler: fn(&mut A, &Pid, M, &mut Context<'_, A>),
    ) -> &mut Self {
        self.add_message(help, handler)
    }

    /// Handles [requests](crate::Request) of type `R`. The handler returns the response.
    pub fn on_request<R: crate::Request>(
        &mut self,
        help: &'static str,
        handler: fn(&mut A, &Pid, R, &mut Context<'_, A>) -> R::Response,
    ) -> &mut Self {
        self.add_message::<R>(help, move |actor, from, request, context| {
            let response = handler(actor, from, request, context);
            context.send(from, response);
        })
    }

    /// Handles all messages of a set.
    pub fn on_any<S: MessageSet>(
        &mut self,
        handler: fn(&mut A, &Pid, S, &mut Context<'_, A>),
    ) -> &mut Self {
        S::visit(&mut AddMessages {
            declaration: self,
            handler,
        });
        self
    }

    fn add_message<M: Message>(
        &mut self,
        help: &'static str,
        handler: impl Fn(&mut A, &Pid, M, &mut Context<'_, A>) + Send + Sync + 'static,
    ) -> &mut Self {
        self.messages
            .on(help, move |hosted, from, message, context| {
                let (actor, mut context) = hosted.enter(context);
                handler(actor, from, message, &mut context);
            });
        self
    }

    /// Handles messages of type `M` from actors of the same node.
    pub fn on_local<M: LocalMessage>(
        &mut self,
        help: &'static str,
        handler: fn(&mut A, &Pid, M, &mut Context<'_, A>),
    ) -> &mut Self {
        self.messages
            .on_local(help, move |hosted, from, message, context| {
                let (actor, mut context) = hosted.enter(context);
                handler(actor, from, message, &mut context);
            });
        self
    }

    /// Responds to HTTP requests below `/<actor id>/<path>`. The longest declared path wins. The
    /// handler responds now, or keeps the responder.
    pub fn endpoint(
        &mut self,
        path: &'static str,
        help: Help,
        handler: fn(&mut A, Request, Responder, &mut Context<'_, A>),
    ) -> &mut Self {
        self.endpoints
            .declare(path, help, move |request, responder| {
                Box::new(Routed {
                    handler,
                    request,
                    responder,
                })
            });
        self
    }
}

/// Adds the messages of a set to a declaration.
struct AddMessages<'a, A: Actor, S> {
    declaration: &'a mut Declaration<A>,
    handler: fn(&mut A, &Pid, S, &mut Context<'_, A>),
}

impl<A: Actor, S: MessageSet> MessageVisitor<S> for AddMessages<'_, A, S> {
    fn visit<M: Message>(&mut self, help: &'static str, variant: fn(M) -> S) {
        let handler = self.handler;
        self.declaration
            .add_message(help, move |actor, from, message, context| {
                handler(actor, from, variant(message), context);
            });
    }
}
