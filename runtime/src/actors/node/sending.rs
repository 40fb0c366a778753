//! Sending messages from a node's actors, and waiting for room.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use runtime_core::libprocess::Envelope;
use runtime_core::{Codec, LocalMessage, Message, Pid};

use super::Node;
use crate::actors::event::{Body, Event, Letter};
use crate::actors::filter::Mail;
use crate::actors::mailbox::{MAILBOX_POLL_INTERVAL, Mailbox};
use crate::actors::records::{Kind, Reason, Waiting};
use crate::actors::request::GiveUp;
use crate::machine::log::warn;

/// Size of the buffer in which a message is encoded at first. Most need no larger one.
const USUAL_BODY_BYTES: usize = 256;

/// The fate of a message that has reached its receiver's node.
pub(crate) enum Delivery {
    /// It waits in this mailbox, whose limits hold its sender back.
    Queued(Arc<Mailbox>),
    /// It has ended a request, or taken one back.
    Answered,
    Dropped,
}

impl Delivery {
    pub(crate) fn mailbox(self) -> Option<Arc<Mailbox>> {
        match self {
            Self::Queued(mailbox) => Some(mailbox),
            Self::Answered | Self::Dropped => None,
        }
    }
}

impl Node {
    /// Sends a message in the name of an actor. A response to a request waits for room, where another message would be
    /// dropped.
    pub fn send<M: Message>(&self, from: &Pid, to: &Pid, message: M) {
        self.post(Envelope::read(from.clone(), to.clone()), message);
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
        self.post_unfiltered(Envelope::read(from.clone(), to.clone()), message);
    }

    /// Sends a message between two actors of this node.
    pub fn send_local<M: LocalMessage>(&self, from: &Pid, to: &Pid, message: M) {
        let envelope = Envelope::read(from.clone(), to.clone());
        self.filter(envelope, M::NAME, message, |node, envelope, message| {
            node.post_here(envelope, M::NAME.into(), Body::Local(Box::new(message)));
        });
    }

    /// Sends a message between two actors of this node, past the filter.
    pub fn send_local_unfiltered<M: LocalMessage>(&self, from: &Pid, to: &Pid, message: M) {
        let envelope = Envelope::read(from.clone(), to.clone());
        self.post_here(envelope, M::NAME.into(), Body::Local(Box::new(message)));
    }

    /// Sends an encoded message.
    pub fn send_encoded(&self, from: &Pid, to: &Pid, name: &str, codec: Codec, body: &[u8]) {
        let envelope = Envelope::read(from.clone(), to.clone());
        if self.is_here(&envelope) {
            let bytes = bytes::Bytes::copy_from_slice(body);
            self.post_here(
                envelope,
                name.to_owned().into(),
                Body::Encoded { codec, bytes },
            );
        } else {
            self.post_to_peer(&envelope, name, codec, body);
        }
    }

    /// Sends a plain message, a request or a response.
    pub(crate) fn post<M: Message>(&self, envelope: Envelope, message: M) {
        self.filter(envelope, M::NAME, message, Self::post_unfiltered);
    }

    fn post_unfiltered<M: Message>(&self, envelope: Envelope, message: M) {
        if self.is_here(&envelope) {
            return self.post_here(envelope, M::NAME.into(), Body::Local(Box::new(message)));
        }
        let mut body = Vec::with_capacity(USUAL_BODY_BYTES);
        match message.encode(M::CODEC, &mut body) {
            Ok(()) => self.post_to_peer(&envelope, M::NAME, M::CODEC, &body),
            Err(error) => {
                let Envelope { from, to, .. } = &envelope;
                warn!(%from, %to, name = M::NAME, %error, "can't encode a message");
                let reason = Reason::Unencodable(error.to_string());
                self.inner.peers.drop_message(&envelope, M::NAME, reason);
            }
        }
    }

    fn post_to_peer(&self, envelope: &Envelope, name: &str, codec: Codec, body: &[u8]) {
        let Envelope { from, to, .. } = envelope;
        let cause = self.inner.marker.mark(true, name, Some(from), to);
        let traced = cause.zip(self.inner.recorder.as_ref());
        let mark = traced.map(|(cause, recorder)| recorder.sent(self, cause, from, to, name));
        self.inner.peers.send(mark, envelope, name, codec, body);
    }

    fn post_here(&self, envelope: Envelope, name: Cow<'static, str>, body: Body) {
        let letter = Letter {
            envelope,
            body,
            origin: None,
        };
        self.deliver(name, letter);
    }

    /// Returns whether a receiver is on this node. An asker on another node may have the same address, as two containers
    /// behind forwarded ports can.
    fn is_here(&self, envelope: &Envelope) -> bool {
        envelope.to.address == self.address() && !self.inner.peers.has_request(envelope)
    }

    /// Calls `send`, unless the filter drops the message.
    fn filter<M: Send + 'static>(
        &self,
        envelope: Envelope,
        name: &'static str,
        mut message: M,
        send: fn(&Self, Envelope, M),
    ) {
        let Some(filter) = &self.inner.filter else {
            return send(self, envelope, message);
        };
        // With reply addresses, a filter can send a request or response of its own.
        let mail = Mail {
            node: self,
            from: &envelope.written_sender(),
            to: &envelope.written_receiver(),
            name,
        };
        if !filter.passes(&mail, &mut message) {
            return;
        }
        let delay = filter.delay(&mail);
        if delay.is_zero() {
            return send(self, envelope, message);
        }
        let node = self.clone();
        self.inner.threads.spawn_at_home(async move {
            tokio::time::sleep(delay).await;
            send(&node, envelope, message);
        });
    }

    /// Puts a message into the mailbox of an actor of this node, or ends the request that it responds to.
    pub(crate) fn deliver(&self, name: Cow<'static, str>, letter: Letter) -> Delivery {
        let envelope = &letter.envelope;
        if let Some(tell) = (envelope.response()).and_then(|number| self.inner.requests.end(number))
        {
            tell(Ok((name, letter)));
            return Delivery::Answered;
        }
        if let Some(number) = envelope.request().filter(|_| name == GiveUp::NAME) {
            if let Some(mailbox) = self.find(envelope.to.id.as_str()) {
                mailbox.give_up(number);
            }
            return Delivery::Answered;
        }
        // An actor may have a name that looks like a reply address.
        let Some(mailbox) = self.find(envelope.written_receiver().id.as_str()) else {
            self.refuse(
                letter.origin.as_ref(),
                envelope,
                &name,
                &Reason::NoSuchActor,
            );
            let now = self.platform().wall_time();
            self.inner.drops.note_missing_receiver(now, envelope, &name);
            return Delivery::Dropped;
        };
        match mailbox.push(name, Event::Message(letter)) {
            None => Delivery::Queued(mailbox),
            Some(refused) => {
                self.dropped_at_end(mailbox.pid.id.as_str(), &refused);
                Delivery::Dropped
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
