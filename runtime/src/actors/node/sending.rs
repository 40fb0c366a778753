//! Sending messages from a node's actors, and waiting for room.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use runtime_core::{Codec, LocalMessage, Message, Pid};
use tracing::warn;

use super::Node;
use crate::actors::filter::Mail;
use crate::actors::mailbox::{Body, Event, MAILBOX_POLL_INTERVAL, Mailbox};
use crate::actors::records::{Kind, Reason, Waiting};
use crate::actors::request::is_request;
use crate::remote::Origin;

/// Size of the buffer in which a message is encoded at first. Most need no larger one.
const USUAL_BODY_BYTES: usize = 256;

impl Node {
    /// Sends a message in the name of an actor. A response to a request waits for room, where another message would be
    /// dropped.
    pub fn send<M: Message>(&self, from: &Pid, to: &Pid, message: M) {
        self.filter(from, to, M::NAME, message, Self::send_unfiltered);
    }

    /// Returns whether the receiver can take another message: its mailbox is within its [limits](crate::Limits), as far
    /// as this node knows, and the queue for its node is at most half full.
    ///
    /// A full mailbox still takes messages. A full queue drops them.
    pub fn has_room(&self, to: &Pid) -> bool {
        match to.address == self.address() {
            true => (self.find(to.id.as_str())).is_none_or(|it| !it.is_full(self.limits())),
            false => self.inner.peers.has_room(to),
        }
    }

    /// Waits until the receiver [has room](Self::has_room).
    pub async fn room(&self, to: &Pid) {
        while !self.has_room(to) {
            match to.address == self.address() {
                true => tokio::time::sleep(MAILBOX_POLL_INTERVAL).await,
                false => self.inner.peers.wait_for_relief(to).await,
            }
        }
    }

    /// Waits until all messages sent so far have left for their peers, for `limit` at most. For
    /// processes that end after sending a last message.
    pub async fn flush(&self, limit: Duration) {
        // Whatever has not left by then is lost.
        let _ = tokio::time::timeout(limit, self.inner.peers.flush()).await;
    }
}

/// # Plumbing: other ways to send
impl Node {
    /// Sends a message in the name of an actor, past the [`MessageFilter`](crate::MessageFilter).
    pub fn send_unfiltered<M: Message>(&self, from: &Pid, to: &Pid, message: M) {
        if self.is_here(to) {
            return self.send_here(from, to, M::NAME.into(), Body::Local(Box::new(message)));
        }
        let mut body = Vec::with_capacity(USUAL_BODY_BYTES);
        match message.encode(M::CODEC, &mut body) {
            Ok(()) => self.send_encoded(from, to, M::NAME, M::CODEC, &body),
            Err(error) => {
                warn!(%from, %to, name = M::NAME, %error, "can't encode a message");
                let reason = Reason::Unencodable(error.to_string());
                self.inner.peers.drop_message(from, to, M::NAME, reason);
            }
        }
    }

    /// Sends a message between two actors of this node.
    pub fn send_local<M: LocalMessage>(&self, from: &Pid, to: &Pid, message: M) {
        self.filter(from, to, M::NAME, message, Self::send_local_unfiltered);
    }

    /// Sends a message between two actors of this node, past the filter.
    pub fn send_local_unfiltered<M: LocalMessage>(&self, from: &Pid, to: &Pid, message: M) {
        self.send_here(from, to, M::NAME.into(), Body::Local(Box::new(message)));
    }

    /// Sends an encoded message.
    pub fn send_encoded(&self, from: &Pid, to: &Pid, name: &str, codec: Codec, body: &[u8]) {
        if self.is_here(to) {
            let bytes = bytes::Bytes::copy_from_slice(body);
            self.send_here(
                from,
                to,
                name.to_owned().into(),
                Body::Encoded { codec, bytes },
            );
        } else {
            let cause = self.inner.marker.mark(true, name, Some(from), to);
            let traced = cause.zip(self.inner.recorder.as_ref());
            let mark = traced.map(|(cause, recorder)| recorder.sent(self, cause, from, to, name));
            self.inner.peers.send(mark, from, to, name, codec, body);
        }
    }

    /// Returns whether a receiver is on this node. An asker on another node may have the same address, as two containers
    /// behind forwarded ports can.
    fn is_here(&self, to: &Pid) -> bool {
        to.address == self.address()
            && !(is_request(to.id.as_str()) && self.inner.peers.has_request(to))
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
        self.inner.threads.spawn_at_home(async move {
            tokio::time::sleep(delay).await;
            send(&node, &from, &to, message);
        });
    }

    fn send_here(&self, from: &Pid, to: &Pid, name: Cow<'static, str>, body: Body) {
        self.deliver(from.clone(), to.id.as_str(), name, body, None);
    }

    /// Puts a message into the mailbox of an actor of this node. Returns that, or `None` if there is no such actor.
    pub(crate) fn deliver(
        &self,
        from: Pid,
        to: &str,
        name: Cow<'static, str>,
        body: Body,
        peer: Option<Origin>,
    ) -> Option<Arc<Mailbox>> {
        let Some(mailbox) = self.find(to) else {
            let reason = Reason::NoSuchActor;
            self.refuse(peer.as_ref(), &from, &self.pid(to), &name, &reason);
            self.dropped(to, &name, &from, reason);
            return None;
        };
        match mailbox.push(name, Event::Message { from, body, peer }) {
            None => Some(mailbox),
            Some(refused) => {
                self.dropped_at_end(to, &refused);
                None
            }
        }
    }

    /// Records a dropped message.
    pub(crate) fn dropped(&self, to: &str, name: &str, from: &Pid, reason: Reason) {
        let now = self.platform().wall_time();
        self.inner.drops.note(now, to, name, from, reason);
    }

    /// Records an event that an ended actor has not handled, if it is a message.
    pub(crate) fn dropped_at_end(&self, to: &str, event: &Waiting) {
        if let (Kind::Message, Some(from)) = (event.kind, &event.from) {
            self.dropped(to, &event.name, from, Reason::Ended);
        }
    }
}
