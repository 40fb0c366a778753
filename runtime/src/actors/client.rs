//! The clients that [`actor`](crate::actor) makes of actors' public methods.

use std::time::Duration;

use runtime_core::Pid;

use crate::actors::node::Node;
use crate::actors::request::{AskError, Request};

/// Time for which a client awaits a response, unless it was given another.
const TIMEOUT: Duration = Duration::from_secs(60);

/// An actor with public methods. [`actor`](crate::actor) implements this.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no client",
    note = "write `#[actor]` on its `impl` block, and give it a `pub fn` that takes `&self` or `&mut self`"
)]
pub trait HasClient {
    /// The client, which is called `BankClient` for the actor `Bank`.
    type Client;

    #[doc(hidden)]
    fn client(caller: Caller) -> Self::Client;
}

/// The content of each client.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct Caller {
    node: Node,
    receiver: Pid,
    timeout: Duration,
}

impl Caller {
    pub async fn ask<R: Request>(&self, request: R) -> Result<R::Response, AskError> {
        self.node.ask(&self.receiver, request, self.timeout).await
    }
}

impl Node {
    /// Returns the client of the actor `A` at `pid`, on this node or another. Each of its calls waits for at most a minute.
    pub fn client<A: HasClient>(&self, pid: &Pid) -> A::Client {
        self.client_with_timeout::<A>(pid, TIMEOUT)
    }

    /// Like [`client`](Self::client), with another time for each call.
    pub fn client_with_timeout<A: HasClient>(&self, pid: &Pid, timeout: Duration) -> A::Client {
        A::client(Caller {
            node: self.clone(),
            receiver: pid.clone(),
            timeout,
        })
    }
}
