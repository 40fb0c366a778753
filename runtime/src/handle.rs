//! Calling an actor from outside: from ports, streams, daemons and tests.

use std::fmt;

use runtime_actors::inspect::name_of;
use runtime_core::Pid;

use crate::actor::Actor;
use crate::context::Context;
use crate::hosted::{Hosted, lift};

/// A reference to an actor of a known type.
pub struct Handle<A: Actor>(pub(crate) runtime_actors::Handle<Hosted<A>>);

impl<A: Actor> Handle<A> {
    /// Returns the actor's pid.
    pub fn pid(&self) -> &Pid {
        self.0.pid()
    }

    /// Returns the number of events that wait for the actor.
    pub fn waiting(&self) -> usize {
        self.0.waiting()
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
        self.0.call_as(name, lift(call));
    }

    /// Like [`call_as`](Self::call_as), on behalf of a party outside of this process, such as `operators`.
    /// Introspection shows the party as the sender.
    pub fn call_from(
        &self,
        party: &'static str,
        name: &'static str,
        call: impl FnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    ) {
        self.0.call_from(party, name, lift(call));
    }

    /// Asks the actor and waits for its answer. Returns `None` if the actor has ended.
    pub async fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(&mut A, &mut Context<'_, A>) -> T + Send + 'static,
    ) -> Option<T> {
        self.0.ask_as(name_of(&question), lift(question)).await
    }
}

impl<A: Actor> Clone for Handle<A> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<A: Actor> fmt::Debug for Handle<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
