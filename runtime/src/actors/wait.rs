//! Waiting for the end of an actor, from code that is no actor.

use runtime_core::Pid;
use tokio::sync::oneshot;

use crate::actors::actor::{Actor, Declaration};
use crate::actors::context::Context;
use crate::actors::node::{Node, Placement};

impl Node {
    /// Waits until a [link](Context::link) to an actor would end. [`Handle::ended`](crate::Handle::ended) also
    /// tells the reason.
    pub async fn wait(&self, actor: &Pid) {
        if actor.address == self.address() {
            // Without a `Waiter`, which a shutdown could end before the actor.
            if let Some(mailbox) = self.find(actor.id.as_str()) {
                mailbox.ended().await;
            }
            return;
        }
        let (sender, ended) = oneshot::channel();
        let waiter = Waiter {
            actor: actor.clone(),
            _ended: sender,
        };
        // A new name is never in use.
        if let Ok(waiter) = self.spawn(self.next_id("__waiter__"), waiter, Placement::Here) {
            let _waiter = EndOnDrop(self.clone(), waiter.pid().clone());
            let _ = ended.await;
        }
    }
}

/// Ends an actor when it is dropped.
struct EndOnDrop(Node, Pid);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.terminate(&self.1);
    }
}

/// An actor that ends with another one.
struct Waiter {
    actor: Pid,
    /// Closes its channel when this actor is dropped.
    _ended: oneshot::Sender<()>,
}

impl Actor for Waiter {
    const KIND: &'static str = "waiter";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.link(&self.actor);
    }

    fn exited(&mut self, _: &Pid, context: &mut Context<'_, Self>) {
        context.stop();
    }
}
