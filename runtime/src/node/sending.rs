//! Sending messages from a node's actors, through its filter.

use std::time::Duration;

use runtime_core::{Codec, LocalMessage, Message, Pid};

use super::Node;
use crate::filter::Mail;

impl Node {
    /// Sends a message in the name of an actor.
    pub fn send<M: Message>(&self, from: &Pid, to: &Pid, message: M) {
        self.filter(from, to, M::NAME, message, Self::send_unfiltered);
    }

    /// Sends a message in the name of an actor, past the [`MessageFilter`](crate::MessageFilter).
    pub fn send_unfiltered<M: Message>(&self, from: &Pid, to: &Pid, message: M) {
        self.actors().send(from, to, message);
    }

    /// Sends a message between two actors of this node.
    pub fn send_local<M: LocalMessage>(&self, from: &Pid, to: &Pid, message: M) {
        self.filter(from, to, M::NAME, message, Self::send_local_unfiltered);
    }

    /// Sends a message between two actors of this node, past the filter.
    pub fn send_local_unfiltered<M: LocalMessage>(&self, from: &Pid, to: &Pid, message: M) {
        self.actors().send_local(from, to, message);
    }

    /// Sends an encoded message.
    pub fn send_encoded(&self, from: &Pid, to: &Pid, name: &str, codec: Codec, body: &[u8]) {
        self.actors().send_encoded(from, to, name, codec, body);
    }

    /// Calls `send`, unless the filter drops the message.
    fn filter<M: Send + 'static>(
        &self,
        from: &Pid,
        to: &Pid,
        name: &'static str,
        mut message: M,
        send: fn(&Self, &Pid, &Pid, M),
    ) {
        let Some(filter) = &self.inner.filter else {
            return send(self, from, to, message);
        };
        let node = self;
        let mail = Mail {
            node,
            from,
            to,
            name,
        };
        if !filter.passes(&mail, &mut message) {
            return;
        }
        let delay = filter.delay(&mail);
        if delay.is_zero() {
            return send(self, from, to, message);
        }
        let (node, from, to) = (self.clone(), from.clone(), to.clone());
        tokio::task::spawn_local(async move {
            tokio::time::sleep(delay).await;
            send(&node, &from, &to, message);
        });
    }

    /// Waits until all messages sent so far have left for their peers, for `limit` at most. For
    /// processes that end after sending a last message.
    pub async fn flush(&self, limit: Duration) {
        self.actors().flush(limit).await;
    }
}
