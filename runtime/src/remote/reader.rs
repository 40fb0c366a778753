//! Reading the messages of a connection that serves both ways.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;

use bytes::BytesMut;
use runtime_core::libprocess::{self, Envelope, Incoming, MessageReader, Received};
use runtime_core::pid::Alias;
use runtime_core::{ActorId, Message as _, Pid};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Instant, timeout_at};

use super::arrival::Arrival;
use super::connection::KEPT_BUFFER_BYTES;
use super::control::{Signal, is_control_message};
use super::links::RemoteLinks;
use super::pressure::FullMailboxes;
use super::state::{End, Peer};
use super::{Origin, Peers};
use crate::actors::node::Node;
use crate::actors::records::Reason;
use crate::actors::request::GiveUp;
use crate::machine::log::warn;
use crate::machine::sync::lock;
use crate::remote::incoming::{BAD_SENDER, READ_BYTES, deliver_from, sender};

/// Decides whether a connection may bring a message. Returns the reason if not.
pub(crate) type MessageCheck<'a> = &'a (dyn Fn(&Incoming) -> Result<(), String> + Sync);

/// The reader of a two-way connection, dialled or accepted.
pub(crate) struct Reader<'a> {
    peers: &'a Arc<Peers>,
    peer: &'a Arc<Peer>,
    /// The socket's other end.
    remote: SocketAddr,
    check: MessageCheck<'a>,
    alias: Option<Arc<Alias>>,
    links: RemoteLinks,
    full: FullMailboxes,
    /// Whether the last read has brought a message of an actor.
    has_delivered: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        peers: &'a Arc<Peers>,
        peer: &'a Arc<Peer>,
        remote: SocketAddr,
        check: MessageCheck<'a>,
    ) -> Self {
        Self {
            peers,
            peer,
            remote,
            check,
            alias: None,
            links: RemoteLinks::default(),
            full: FullMailboxes::default(),
            has_delivered: false,
        }
    }

    pub(super) fn with_alias(self, alias: Option<Alias>) -> Self {
        let alias = alias.map(Arc::new);
        Self { alias, ..self }
    }

    /// Gives a sender without a port the IP address of its connection, so that its certificate is checked for that.
    pub(crate) fn locate_sender(message: &mut Incoming, ip: IpAddr) {
        if let libprocess::Peer::Resolved(from) = &mut message.from
            && from.address.port() == 0
        {
            from.address = SocketAddr::new(ip, 0);
        }
    }

    /// Delivers messages until the connection ends.
    pub(super) async fn run(
        mut self,
        mut first: Option<Incoming>,
        mut input: impl AsyncRead + Unpin,
        buffer: &mut BytesMut,
        parser: &mut MessageReader,
    ) -> io::Result<End> {
        let limits = &self.peers.limits;
        let mut held = self.peers.node().map(|node| node.bodies().hold());
        let (mut arrival, mut length) = (Arrival::default(), 0);
        loop {
            // A node that was dropped has no receivers, but may still have messages to write.
            if let Some(node) = self.peers.node() {
                while let Some(message) = match first.take() {
                    Some(first) => Some(first),
                    None => self.parse(&node, parser, buffer)?,
                } {
                    arrival = Arrival::default();
                    if self.take(&node, message, parser.take_asker()).await? {
                        return Ok(End::Idle);
                    }
                }
                if !(held.as_mut()).is_none_or(|it| it.set(buffer.len() + parser.body_bytes())) {
                    return Err(self.refuse(&node, 503, "too many large messages at once"));
                }
            } else {
                buffer.clear();
            }
            let is_between = parser.is_between_messages(buffer);
            self.note_progress(!is_between);
            length = if is_between {
                if buffer.capacity() > KEPT_BUFFER_BYTES {
                    *buffer = BytesMut::new();
                }
                receive(&mut input, buffer).await?
            } else {
                let deadline = arrival.deadline(length, parser, limits);
                timeout_at(deadline, receive(&mut input, buffer)).await??
            };
            if length == READ_BYTES && self.peers.platform.has_threads() {
                // Lets the actors of this thread respond to a burst in parts, so that both nodes work at once.
                tokio::task::yield_now().await;
            }
        }
    }

    /// Removes the next whole message from the buffer. There are no responses, so any error ends the connection.
    fn parse(
        &self,
        node: &Node,
        parser: &mut MessageReader,
        buffer: &mut BytesMut,
    ) -> io::Result<Option<Incoming>> {
        let (status, text) = match parser.read(buffer) {
            Ok(Received::Incomplete) => return Ok(None),
            Ok(Received::Message { message, .. }) => match message {
                Ok(message) => return Ok(Some(message)),
                Err(refusal) => (refusal.status(), refusal.to_string()),
            },
            Ok(Received::Http) => (400, "a request is no message".to_owned()),
            Err(error) => (error.status(), error.to_string()),
        };
        Err(self.refuse(node, status, &text))
    }

    fn refuse(&self, node: &Node, status: u16, reason: &str) -> io::Error {
        node.bodies().refused(status);
        warn!(peer = %self.remote, reason, "closing a connection that has brought a bad message");
        io::Error::new(io::ErrorKind::InvalidData, reason)
    }

    fn note_progress(&mut self, is_in_message: bool) {
        let mut state = lock(&self.peer.state);
        state.hear();
        if !std::mem::replace(&mut state.is_greeted, true) {
            self.peer.changed.notify_waiters();
        }
        if std::mem::take(&mut self.has_delivered) || is_in_message {
            state.heartbeats.is_reading = true;
            state.used = Instant::now();
        }
    }

    /// Checks a message, and handles it or puts it into its receiver's mailbox. Returns whether the connection ends.
    async fn take(
        &mut self,
        node: &Node,
        mut message: Incoming,
        asker: Option<ActorId>,
    ) -> io::Result<bool> {
        let (peers, peer, ip) = (self.peers, self.peer, self.remote.ip());
        let lacks_port = peer.address.port() == 0;
        if lacks_port {
            Self::locate_sender(&mut message, ip.to_canonical());
        }
        let denied = |reason: &str| io::Error::new(io::ErrorKind::PermissionDenied, reason);
        (self.check)(&message).map_err(|reason| denied(&reason))?;
        if message.name == Signal::NAME {
            // A later release may have further signals.
            let signal = Signal::decode(message.codec, &message.body);
            return Ok(signal.is_ok_and(|it| peers.handle_signal(peer, it)));
        }
        let from = match message.from.pid() {
            Some(from) if lacks_port && from.address.port() == 0 => {
                Some(Pid::new(from.id.clone(), peer.address))
            }
            _ => sender(node, &message.from, self.remote).await,
        };
        let Some(from) = from else {
            let (to, from) = (message.to.as_str(), Pid::new("unknown", self.remote));
            node.dropped(to, &message.name, &from, Reason::BadSender);
            return Err(denied(BAD_SENDER));
        };
        let mailbox = if is_control_message(&message.name) {
            self.links.handle(node, peer, &from, &message);
            node.mailbox_of_refusal(&message)
        } else {
            let envelope = Envelope::read(from, node.pid(message.to.clone())).asked_by(asker);
            if let Some(number) = envelope.request().filter(|_| message.name != GiveUp::NAME) {
                lock(&peers.table).add_request(number, envelope.from.address, peer);
            }
            self.has_delivered = true;
            let (peer, alias) = (Arc::downgrade(peer), self.alias.clone());
            deliver_from(node, envelope, message, Origin { ip, peer, alias }).mailbox()
        };
        if let Some(mailbox) = mailbox
            && mailbox.is_full(node.limits())
        {
            self.full.report(node, peer, &mailbox).await;
        }
        Ok(false)
    }
}

/// Appends what arrives to a buffer, and returns its length. It reads by way of the stack, so that a waiting connection
/// holds no large buffer, and a small message needs no new one.
pub(super) async fn receive(
    input: &mut (impl AsyncRead + Unpin),
    buffer: &mut BytesMut,
) -> io::Result<usize> {
    poll_fn(|cx| {
        let mut space = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut space);
        Pin::new(&mut *input)
            .poll_read(cx, &mut read)
            .map(|result| {
                result?;
                buffer.extend_from_slice(read.filled());
                match read.filled().len() {
                    0 => Err(io::ErrorKind::UnexpectedEof.into()),
                    length => Ok(length),
                }
            })
    })
    .await
}
