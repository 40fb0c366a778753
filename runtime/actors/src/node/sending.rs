//! Sending messages from a node's actors, and delivering messages to them.

use std::borrow::Cow;
use std::time::Duration;

use runtime_wire::{Codec, LocalMessage, Message, Pid};
use tracing::warn;

use super::Node;
use crate::drops::Reason;
use crate::mailbox::{Body, Event};

impl Node {
    /// Sends a message in the name of an actor.
    pub fn send<M: Message>(&self, from: &Pid, to: &Pid, message: M) {
        if to.address == self.address() {
            self.deliver(from, to, M::NAME, Body::Local(Box::new(message)));
            return;
        }
        let mut body = Vec::new();
        match message.encode(M::CODEC, &mut body) {
            Ok(()) => self.send_encoded(from, to, M::NAME, M::CODEC, &body),
            Err(error) => warn!(%from, %to, name = M::NAME, %error, "can't encode a message"),
        }
    }

    /// Sends a message between two actors of this node.
    pub fn send_local<M: LocalMessage>(&self, from: &Pid, to: &Pid, message: M) {
        self.deliver(from, to, M::NAME, Body::Local(Box::new(message)));
    }

    /// Sends an encoded message.
    pub fn send_encoded(&self, from: &Pid, to: &Pid, name: &str, codec: Codec, body: &[u8]) {
        if to.address == self.address() {
            let bytes = bytes::Bytes::copy_from_slice(body);
            self.deliver(from, to, name.to_owned(), Body::Encoded { codec, bytes });
        } else {
            let cause = self.inner.marker.mark(true, name, Some(from), to);
            let traced = cause.zip(self.inner.recorder.as_ref());
            let mark = traced.map(|(cause, recorder)| recorder.sent(self, cause, from, to, name));
            self.inner.peers.send(mark, from, to, name, codec, body);
        }
    }

    /// Puts a message into the mailbox of an actor of this node. Returns false if there is no such
    /// actor.
    fn deliver(
        &self,
        from: &Pid,
        to: &Pid,
        name: impl Into<Cow<'static, str>>,
        body: Body,
    ) -> bool {
        let name = name.into();
        let Some(mailbox) = self.find(to.id.as_str()) else {
            self.dropped(to.id.as_str(), &name, from, Reason::NoSuchActor);
            return false;
        };
        let from = from.clone();
        let peer = None;
        mailbox.push(name, Event::Message { from, body, peer })
    }

    /// Records a dropped message.
    pub(crate) fn dropped(&self, to: &str, name: &str, from: &Pid, reason: Reason) {
        let now = self.platform().wall_time();
        self.inner.drops.note(now, to, name, from, reason);
    }

    /// Waits until all messages sent so far have left for their peers, for `limit` at most. For
    /// processes that end after sending a last message.
    pub async fn flush(&self, limit: Duration) {
        // Whatever has not left by then is lost.
        let _ = tokio::time::timeout(limit, self.inner.peers.flush()).await;
    }
}
