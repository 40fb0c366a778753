//! Calling an actor from outside: from ports, streams, daemons and tests.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use runtime_core::{LocalMessage, Pid};

use crate::actors::actor::Actor;
use crate::actors::address::Address;
use crate::actors::context::{Call, Context};
use crate::actors::event::Event;
use crate::actors::links::ExitReason;
use crate::actors::mailbox::Mailbox;
use crate::actors::records::name_of;

/// A reference to an actor of this process, by which async code and other threads reach it.
///
/// ```
/// # use std::time::Duration;
/// # use runtime::{Actor, Context, Declaration, ExitReason, Node, Pid, Placement, World};
/// # struct Idle;
/// # impl Actor for Idle {
/// #     const KIND: &'static str = "idle";
/// #     fn declare(_: &mut Declaration<Self>) {}
/// # }
/// # runtime::run(async {
/// # let node = Node::offline(World::Real);
/// let actor = node.spawn("idle", Idle, Placement::Here).unwrap();
/// assert_eq!(actor.ask(|_, context| context.me().id.to_string()).await.unwrap(), "idle");
/// actor.call(|_, _| panic!("out of luck"));
/// assert_eq!(actor.ended().await, ExitReason::Panicked("out of luck".into()));
/// # });
/// ```
pub struct Handle<A: Actor> {
    pub(crate) mailbox: Arc<Mailbox>,
    actor: PhantomData<fn(A)>,
}

impl<A: Actor> Handle<A> {
    pub(crate) fn new(mailbox: Arc<Mailbox>) -> Self {
        let actor = PhantomData;
        Self { mailbox, actor }
    }

    /// Returns the actor's pid.
    pub fn pid(&self) -> &Pid {
        &self.mailbox.pid
    }

    /// Returns the actor's typed address, which can be sent to other nodes.
    pub fn address(&self) -> Address<A> {
        Address::new(self.pid().clone())
    }

    /// Waits until the actor has ended and is dropped, and returns the reason, however long ago that was. The handle of a
    /// supervised actor ends with its next panic.
    pub async fn ended(&self) -> ExitReason {
        self.mailbox.ended().await
    }

    /// Returns the number of events that wait for the actor.
    pub fn waiting(&self) -> usize {
        self.mailbox.depth()
    }

    /// Sends a [declared](crate::Declaration::on_local) message on behalf of a party outside of this process, such as
    /// `operators`. Introspection shows the party as the sender, and `label` in place of the message's name.
    pub fn send_from<M: LocalMessage>(&self, party: &'static str, label: &'static str, message: M) {
        let (name, message) = (M::NAME, Box::new(message));
        self.mailbox.push(
            label,
            Event::FromParty {
                name,
                message,
                party,
            },
        );
    }

    /// Has the actor run `call` as an event. It is dropped if the actor has ended. Introspection names the
    /// event after the function in which `call` is written.
    pub fn call<F>(&self, call: F)
    where
        F: FnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    {
        self.call_as(name_of(&call), call);
    }

    /// Like [`call`](Self::call), with a name for introspection and logs.
    pub fn call_as(
        &self,
        name: &'static str,
        call: impl FnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    ) {
        self.push(None, name, Box::new(call));
    }

    /// Like [`call_as`](Self::call_as), on behalf of a party outside of this process, such as `operators`.
    /// Introspection shows the party as the sender.
    pub fn call_from(
        &self,
        party: &'static str,
        name: &'static str,
        call: impl FnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    ) {
        self.push(Some(party), name, Box::new(call));
    }

    fn push(&self, party: Option<&'static str>, name: &'static str, call: Call<A>) {
        let call = Box::new(call);
        self.mailbox.push(name, Event::Call { call, party });
    }

    /// Asks the actor and waits for its answer. Returns `None` if the actor has ended.
    pub async fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(&mut A, &mut Context<'_, A>) -> T + Send + 'static,
    ) -> Option<T> {
        self.ask_as(name_of(&question), question).await
    }

    /// Like [`ask`](Self::ask), with a name for introspection and logs.
    pub async fn ask_as<T: Send + 'static>(
        &self,
        name: &'static str,
        question: impl FnOnce(&mut A, &mut Context<'_, A>) -> T + Send + 'static,
    ) -> Option<T> {
        let (answer, answered) = tokio::sync::oneshot::channel();
        self.call_as(name, move |actor, context| {
            // Whoever asked may have stopped waiting.
            let _ = answer.send(question(actor, context));
        });
        answered.await.ok()
    }
}

impl<A: Actor> Clone for Handle<A> {
    fn clone(&self) -> Self {
        Self::new(Arc::clone(&self.mailbox))
    }
}

impl<A: Actor> fmt::Debug for Handle<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Handle({})", self.mailbox.pid)
    }
}
