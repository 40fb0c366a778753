//! An actor of this crate as an actor of the small runtime.

use std::any::Any;

use runtime_core::Pid;

use crate::actor::{Actor, Declaration};
use crate::context::Context;
use crate::http::{Endpoints, Request, Responder};
use crate::node::Node;

/// The small runtime's context for actor `A`.
pub(crate) type InnerContext<'a, A> = runtime_actors::Context<'a, Hosted<A>>;

/// An actor, and the node that its [`Context`] adds.
pub(crate) struct Hosted<A> {
    pub(crate) actor: A,
    pub(crate) node: Node,
}

/// An HTTP request in a mailbox, with the handler of its endpoint.
pub(crate) struct Routed<A: Actor> {
    pub(crate) handler: fn(&mut A, Request, Responder, &mut Context<'_, A>),
    pub(crate) request: Request,
    pub(crate) responder: Responder,
}

impl<A: Actor> Hosted<A> {
    /// Returns the arguments for a handler.
    pub(crate) fn enter<'a>(
        &'a mut self,
        context: &'a mut InnerContext<'_, A>,
    ) -> (&'a mut A, Context<'a, A>) {
        (
            &mut self.actor,
            Context::new(context.reborrow(), &self.node),
        )
    }
}

impl<A: Actor> runtime_actors::Actor for Hosted<A> {
    const KIND: &'static str = A::KIND;

    fn declare(inner: &mut runtime_actors::Declaration<Self>) {
        let mut declaration = Declaration {
            messages: std::mem::take(inner),
            endpoints: Endpoints::default(),
        };
        A::declare(&mut declaration);
        *inner = declaration.messages;
        inner.attach(declaration.endpoints);
    }

    fn initialize(&mut self, context: &mut InnerContext<'_, A>) {
        let (actor, mut context) = self.enter(context);
        actor.initialize(&mut context);
    }

    fn flush(&mut self, context: &mut InnerContext<'_, A>) {
        let (actor, mut context) = self.enter(context);
        actor.flush(&mut context);
    }

    fn exited(&mut self, peer: &Pid, context: &mut InnerContext<'_, A>) {
        let (actor, mut context) = self.enter(context);
        actor.exited(peer, &mut context);
    }

    fn request(&mut self, request: Box<dyn Any + Send>, context: &mut InnerContext<'_, A>) {
        if let Ok(routed) = request.downcast::<Routed<A>>() {
            let (actor, mut context) = self.enter(context);
            (routed.handler)(actor, routed.request, routed.responder, &mut context);
        }
    }

    fn finalize(&mut self, context: &mut InnerContext<'_, A>) {
        let (actor, mut context) = self.enter(context);
        actor.finalize(&mut context);
    }
}

/// Converts a closure over an actor to one that the small runtime can call.
pub(crate) fn lift<A: Actor, T: 'static>(
    call: impl FnOnce(&mut A, &mut Context<'_, A>) -> T + Send + 'static,
) -> impl FnOnce(&mut Hosted<A>, &mut InnerContext<'_, A>) -> T + Send + 'static {
    move |hosted, context| {
        let (actor, mut context) = hosted.enter(context);
        call(actor, &mut context)
    }
}
