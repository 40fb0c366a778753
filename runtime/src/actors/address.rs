//! Typed addresses, with which the compiler checks what an actor accepts.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::time::Duration;

use runtime_core::{Message, Pid};
use serde::{Deserialize, Serialize};

use crate::actors::actor::Actor;
use crate::actors::context::Context;
use crate::actors::node::Node;
use crate::actors::request::{AskError, Request};

/// States that the actors behind an [`Address<Self>`] [declare](Actor::declare) the messages `M`.
///
/// [`accept!`](crate::accept!) implements it together with the declaration. Implement it by hand for an empty type that
/// clients share in place of an actor of another crate.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not accept the message `{M}`",
    note = "declare it with `runtime::accept!`, or add `impl Accepts<{M}> for {Self} {{}}`"
)]
pub trait Accepts<M: Message> {}

/// Declares a message in [`Actor::declare`], and implements [`Accepts`] for it, so that the two can't differ.
///
/// ```
/// use runtime::{Actor, Address, Declaration, Node};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Deposit(u64);
/// runtime::message!(Deposit = "example.Deposit");
///
/// struct Bank(u64);
///
/// impl Actor for Bank {
///     const KIND: &'static str = "bank";
///
///     fn declare(declaration: &mut Declaration<Self>) {
///         runtime::accept!(Bank, declaration.on::<Deposit>("Adds money.", |bank, _, it, _| bank.0 += it.0));
///     }
/// }
///
/// fn deposit(node: &Node, bank: &Address<Bank>) {
///     bank.send_from(node, &node.pid("customer"), Deposit(10));
/// }
/// ```
#[macro_export]
macro_rules! accept {
    ($actor:ty, $declaration:ident.$method:ident::<$message:ty> $arguments:tt) => {{
        #[allow(non_local_definitions)]
        impl $crate::Accepts<$message> for $actor {}
        $declaration.$method::<$message> $arguments;
    }};
}

/// A [`Pid`] to which only the messages can be sent that `A` [accepts](Accepts). Its serde form is the pid's.
///
/// ```
/// use runtime::{Accepts, Address, Node, World};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Deposit(u64);
/// runtime::message!(Deposit = "example.Deposit");
///
/// enum Bank {}
/// impl Accepts<Deposit> for Bank {}
///
/// runtime::run(async {
///     let node = Node::offline(World::Real);
///     let bank = Address::<Bank>::new(node.pid("bank"));
///     bank.send_from(&node, &node.pid("customer"), Deposit(10));
/// });
/// ```
///
/// Another message is an error:
///
/// ```compile_fail,E0277
/// # use runtime::{Address, Node};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Rob;
/// # runtime::message!(Rob = "example.Rob");
/// # enum Bank {}
/// fn rob(node: &Node, bank: &Address<Bank>) {
///     bank.send_from(node, &node.pid("robber"), Rob);
/// }
/// ```
#[derive(Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub struct Address<A> {
    pid: Pid,
    #[serde(skip)]
    actor: PhantomData<fn() -> A>,
}

impl<A> Address<A> {
    /// Creates the address of the actor at `pid`, without checking that it is an `A`.
    pub fn new(pid: Pid) -> Self {
        let actor = PhantomData;
        Self { pid, actor }
    }

    /// Returns the untyped address, such as for a [link](Context::link).
    pub fn pid(&self) -> &Pid {
        &self.pid
    }

    /// Sends a message from an actor. See [`Context::send`].
    pub fn send<M: Message>(&self, context: &Context<'_, impl Actor>, message: M)
    where
        A: Accepts<M>,
    {
        context.send(&self.pid, message);
    }

    /// Sends a message from code that is no actor. See [`Node::send`].
    pub fn send_from<M: Message>(&self, node: &Node, from: &Pid, message: M)
    where
        A: Accepts<M>,
    {
        node.send(from, &self.pid, message);
    }

    /// Sends a request from an actor. See [`Context::ask`].
    pub fn ask<R: Request, B: Actor>(
        &self,
        context: &mut Context<'_, B>,
        request: R,
        timeout: Duration,
        then: impl FnOnce(&mut B, Result<R::Response, AskError>, &mut Context<'_, B>) + Send + 'static,
    ) where
        A: Accepts<R>,
    {
        context.ask(&self.pid, request, timeout, then);
    }

    /// Sends a request from async code. See [`Node::ask`].
    pub async fn ask_from<R: Request>(
        &self,
        node: &Node,
        request: R,
        timeout: Duration,
    ) -> Result<R::Response, AskError>
    where
        A: Accepts<R>,
    {
        node.ask(&self.pid, request, timeout).await
    }
}

impl<A> Clone for Address<A> {
    fn clone(&self) -> Self {
        Self::new(self.pid.clone())
    }
}

impl<A> PartialEq for Address<A> {
    fn eq(&self, other: &Self) -> bool {
        self.pid == other.pid
    }
}

impl<A> Eq for Address<A> {}

impl<A> PartialOrd for Address<A> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<A> Ord for Address<A> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.pid.cmp(&other.pid)
    }
}

impl<A> Hash for Address<A> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.pid.hash(state);
    }
}

/// Writes the pid.
impl<A> fmt::Display for Address<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.pid, f)
    }
}

impl<A> fmt::Debug for Address<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Address({})", self.pid)
    }
}
