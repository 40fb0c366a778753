//! One accepted connection, for as long as it brings messages of other nodes that each get a response.

use std::future::poll_fn;
use std::io;
use std::io::ErrorKind::{BrokenPipe, ConnectionReset};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use runtime_core::Pid;
use runtime_core::libprocess::{
    ACCEPTED, Envelope, Handshake, Incoming, MessageReader, Peer, Received, Refusal, write_response,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout, timeout_at};
use tracing::debug;

use crate::actors::event::{Body, Letter};
use crate::actors::hooks::{Mark, mark};
use crate::actors::mailbox::Mailbox;
use crate::actors::node::{Delivery, Node};
use crate::actors::records::Reason;
use crate::machine::platform::Transport;
use crate::remote::arrival::Arrival;
use crate::remote::control::{CONFIRM, is_control_message};
use crate::remote::identity::address_of;
use crate::remote::links::RemoteLinks;
use crate::remote::places::{Place, Use};
use crate::remote::reader::MessageCheck;
use crate::remote::{Accepted, Origin, Reader};

/// Time for which a client may go on sending after its last response. Closing earlier would reset
/// the connection, and the client might not see the response.
pub(crate) const LINGER_TIME: Duration = Duration::from_secs(2);
/// The response to a sender whose address is unknown or forged.
pub(crate) const BAD_SENDER: &str = "The sender's address is not acceptable.";
/// Number of bytes to read at once.
pub(crate) const READ_BYTES: usize = 16 << 10;
/// Minimum time between two writes of responses to libprocess, which only discards them. A write for each message
/// would double the system calls and wake-ups of a quick exchange.
const RESPONSE_INTERVAL: Duration = Duration::from_millis(2);

/// The reason why no more messages are read.
enum End {
    /// Another request follows. It is in the buffer.
    Http,
    /// The connection ends after the responses.
    Last,
    /// The connection serves both ways, beginning with this message from this address.
    TwoWay(Box<(Handshake, Incoming, SocketAddr)>),
}

/// The reader of an accepted connection.
pub(crate) struct Connection<'n, S> {
    node: &'n Node,
    socket: S,
    peer: Option<SocketAddr>,
    /// `None` if another thread keeps the place.
    place: Option<&'n mut Place>,
    /// Boxed, since most connections bring none.
    links: Option<Box<(RemoteLinks, Accepted)>>,
    check: MessageCheck<'n>,
    buffer: BytesMut,
    reader: MessageReader,
    /// Responses that have not been written yet.
    responses: Vec<u8>,
    /// Time of the last write of responses.
    responded: Option<Instant>,
}

impl<'n, S: Transport> Connection<'n, S> {
    /// Wraps an accepted socket. `peer` is `None` on a domain socket, which takes no messages.
    pub(crate) fn new(
        node: &'n Node,
        socket: S,
        peer: Option<SocketAddr>,
        place: Option<&'n mut Place>,
    ) -> Self {
        Self {
            links: None,
            node,
            socket,
            peer,
            place,
            check: &|_| Ok(()),
            buffer: BytesMut::new(),
            reader: MessageReader::new(node.limits().request()),
            responses: Vec::new(),
            responded: None,
        }
    }

    /// Ends the connection with a 403 at the first message that `check` refuses.
    #[must_use]
    pub(crate) fn checked(self, check: MessageCheck<'n>) -> Self {
        Self { check, ..self }
    }

    /// Delivers messages until the connection ends. Returns true if another kind of request comes before: then the
    /// caller [takes the socket](Self::into_parts) or [rejects](Self::reject) the request.
    pub(crate) async fn serve(&mut self) -> bool {
        match self.read_messages().await {
            Ok(End::Http) => return true,
            Ok(End::Last) => self.close().await,
            Ok(End::TwoWay(first)) => Box::pin(self.serve_two_way(*first)).await,
            // The peer has gone.
            Err(_) => {}
        }
        false
    }

    async fn serve_two_way(
        &mut self,
        (handshake, first, remote): (Handshake, Incoming, SocketAddr),
    ) {
        let peers = self.node.shared_peers();
        let alias = peers.alias(&handshake, self.socket.local_address());
        let address = match (alias, handshake.key) {
            (Some(alias), _) => alias.known_as,
            (None, Some(key)) => address_of(key),
            (None, None) => first.from.pid().map_or(remote, |it| it.address),
        };
        let accepted = peers.accept(address, Some(handshake));
        let input = (&mut self.buffer, &mut self.reader);
        (accepted.serve(first, &mut self.socket, input, (remote, alias), self.check)).await;
    }

    /// Returns the socket, and the bytes that were read from it after the last message.
    #[allow(dead_code, reason = "only attachments call it, and they are optional")]
    pub(crate) fn into_parts(self) -> (S, BytesMut) {
        (self.socket, self.buffer)
    }

    /// Responds with an error and closes the connection.
    pub(crate) async fn reject(&mut self, status: u16, text: &str) {
        self.refuse(status, text);
        self.close().await;
    }

    /// Reads messages and delivers them to actors.
    async fn read_messages(&mut self) -> io::Result<End> {
        let mut held = self.node.bodies().hold();
        let mut arrival = Arrival::default();
        let mut is_first = true;
        // Number of bytes of the last read.
        let mut last_read = 0;
        loop {
            match self.reader.read(&mut self.buffer) {
                Ok(Received::Message {
                    mut message,
                    keep_alive,
                }) => {
                    (arrival, is_first) = (Arrival::default(), false);
                    self.note(Use::Calls);
                    let handshake = message.as_mut().ok().and_then(|it| self.handshake(it));
                    if let Ok(Err(reason)) = message.as_ref().map(self.check) {
                        self.refuse(403, &reason);
                        return Ok(End::Last);
                    }
                    match (handshake, message) {
                        (Some((handshake, remote)), Ok(first)) => {
                            return Ok(End::TwoWay(Box::new((handshake, first, remote))));
                        }
                        (_, message) => self.take(message).await?,
                    }
                    if !keep_alive {
                        return Ok(End::Last);
                    }
                }
                Ok(Received::Http) => {
                    let is_call = self.buffer.starts_with(b"POST ");
                    self.note(if is_call { Use::Calls } else { Use::Reads });
                    self.respond().await?;
                    return Ok(End::Http);
                }
                Ok(Received::Incomplete) => {
                    let is_idle = self.reader.is_between_messages(&self.buffer);
                    let deadline = if is_idle {
                        // A linked peer may stay silent for long, so only the first request has a deadline.
                        self.buffer = BytesMut::new();
                        is_first.then(|| Instant::now() + self.node.limits().keep_alive)
                    } else {
                        Some(arrival.deadline(last_read, &self.reader, self.node.limits()))
                    };
                    if !held.set(self.buffer.len() + self.reader.body_bytes()) {
                        self.refuse(503, "Too many large requests at once. Try again.");
                        return Ok(End::Last);
                    }
                    if last_read >= READ_BYTES && self.node.platform().has_threads() {
                        // Lets the actors of this thread respond to a burst in parts, so that both nodes work at once.
                        tokio::task::yield_now().await;
                    }
                    let received = match self.receive_or_respond().await? {
                        Some(bytes) => Ok(bytes),
                        None => self.receive(deadline).await,
                    };
                    match received {
                        Ok(0) => return Ok(End::Last),
                        Ok(bytes) => last_read = bytes,
                        Err(error) if error.kind() == io::ErrorKind::TimedOut && !is_idle => {
                            self.refuse(408, "The request did not arrive in time.");
                            return Ok(End::Last);
                        }
                        Err(error) => return Err(error),
                    }
                }
                Err(error) => {
                    debug!(peer = self.peer.map(display), %error, "malformed request");
                    self.refuse(error.status(), &error.to_string());
                    return Ok(End::Last);
                }
            }
        }
    }

    /// Returns the handshake of a message if it is accepted, and the address that the connection comes from.
    fn handshake(&mut self, message: &mut Incoming) -> Option<(Handshake, SocketAddr)> {
        let (handshake, remote) = (self.reader.take_handshake()?, self.peer?);
        let is_elsewhere =
            |from: &Pid| from.address.port() != 0 && from.address.ip() != remote.ip();
        let is_forged = self.node.peers().admission.requires_address_match
            && message.from.pid().is_some_and(is_elsewhere);
        if is_forged || !self.node.peers().accepts(&handshake, message) {
            return None;
        }
        Reader::locate_sender(message, remote.ip().to_canonical());
        Some((handshake, remote))
    }

    fn note(&mut self, purpose: Use) {
        if let Some(place) = &mut self.place {
            place.note(purpose);
        }
    }

    /// Puts a message into its receiver's mailbox, and a response behind the others.
    async fn take(&mut self, message: Result<Incoming, Refusal>) -> io::Result<()> {
        let message = match message {
            Ok(message) => message,
            Err(refusal) => {
                write_response(
                    refusal.status(),
                    &refusal.to_string(),
                    false,
                    &mut self.responses,
                );
                return Ok(());
            }
        };
        let Some(peer) = self.peer else {
            // A domain socket takes no messages.
            write_response(404, "", false, &mut self.responses);
            return Ok(());
        };
        let Some(from) = sender(self.node, &message.from, peer).await else {
            write_response(400, BAD_SENDER, false, &mut self.responses);
            if is_control_message(&message.name) {
                // Senders don't read responses. Only the connection's end tells them that the link has failed.
                self.respond().await?;
                return Err(io::ErrorKind::PermissionDenied.into());
            }
            let (to, from) = (message.to.as_str(), Pid::new("unknown", peer));
            (self.node).dropped(to, &message.name, &from, Reason::BadSender);
            return Ok(());
        };
        let peers = self.node.shared_peers();
        if message.name == CONFIRM {
            let is_own = Box::pin(peers.confirm(&from, &message)).await;
            let status = if is_own { 200 } else { 404 };
            write_response(status, "", false, &mut self.responses);
            return Ok(());
        }
        if is_control_message(&message.name) {
            let add = || Box::new((RemoteLinks::default(), peers.accept(from.address, None)));
            let (links, accepted) = &mut **self.links.get_or_insert_with(add);
            links.handle(self.node, &accepted.peer, &from, &message);
            self.responses.extend_from_slice(ACCEPTED);
            if let Some(mailbox) = self.node.mailbox_of_refusal(&message) {
                self.hold_back(&mailbox).await?;
            }
            return Ok(());
        }
        let envelope = Envelope::read(from, self.node.pid(message.to.clone()));
        let envelope = envelope.asked_by(self.reader.take_asker());
        match deliver_from(self.node, envelope, message, Origin::one_way(peer.ip())) {
            Delivery::Queued(mailbox) => {
                self.responses.extend_from_slice(ACCEPTED);
                self.hold_back(&mailbox).await?;
            }
            Delivery::Answered => self.responses.extend_from_slice(ACCEPTED),
            Delivery::Dropped => write_response(404, "", false, &mut self.responses),
        }
        Ok(())
    }

    /// Waits while a mailbox is full. TCP then holds the sender back.
    async fn hold_back(&mut self, mailbox: &Mailbox) -> io::Result<()> {
        if mailbox.is_full(self.node.limits()) {
            self.respond().await?;
            wait_for_room(self.node, mailbox).await;
        }
        Ok(())
    }

    fn refuse(&mut self, status: u16, text: &str) {
        self.node.bodies().refused(status);
        write_response(status, text, true, &mut self.responses);
    }

    /// Reads what arrives. Returns the number of bytes, or 0 at the end of the connection.
    async fn receive(&mut self, deadline: Option<Instant>) -> io::Result<usize> {
        let Self { socket, buffer, .. } = self;
        let receive = async {
            // Idle connections hold no buffer: there are thousands.
            poll_fn(|cx| socket.poll_readable(cx)).await?;
            buffer.reserve(READ_BYTES);
            socket.read_buf(buffer).await
        };
        match deadline {
            Some(deadline) => timeout_at(deadline, receive).await?,
            None => receive.await,
        }
    }

    /// Reads what arrives before the responses are due. If nothing does, writes them and returns `None`.
    async fn receive_or_respond(&mut self) -> io::Result<Option<usize>> {
        if let Some(due) = self.responded.map(|at| at + RESPONSE_INTERVAL)
            && self.reader.is_from_libprocess()
            && !self.responses.is_empty()
            && Instant::now() < due
            && let Ok(received) = timeout_at(due, self.receive(None)).await
        {
            return received.map(Some);
        }
        self.respond().await.map(|()| None)
    }

    /// Writes the responses. It is no error if the peer has gone: its last messages may still be unread.
    async fn respond(&mut self) -> io::Result<()> {
        if !self.responses.is_empty() {
            let Self {
                socket, responses, ..
            } = self;
            let write = async {
                socket.write_all(responses).await?;
                socket.flush().await
            };
            if let Err(error) = timeout(self.node.limits().write_time, write).await?
                && !matches!(error.kind(), BrokenPipe | ConnectionReset)
            {
                return Err(error);
            }
            self.responses.clear();
            self.responded = Some(Instant::now());
        }
        Ok(())
    }

    /// Writes the last responses and closes the connection.
    async fn close(&mut self) {
        if self.respond().await.is_ok() {
            let discard = async {
                if self.socket.shutdown().await.is_err() {
                    return;
                }
                while let Ok(1..) = self.socket.read_buf(&mut self.buffer).await {
                    self.buffer.clear();
                }
            };
            // The socket is closed when it is dropped, also after a timeout.
            let _ = timeout(LINGER_TIME, discard).await;
        }
    }
}

/// Looks up a sender's address. Returns `None` if that fails, or if the address must match the
/// connection's and does not.
pub(crate) async fn sender(node: &Node, sender: &Peer, peer: SocketAddr) -> Option<Pid> {
    let pid = node.resolve_peer(sender).await.ok()?;
    (!node.peers().admission.requires_address_match || peer.ip() == pid.address.ip()).then_some(pid)
}

/// Delivers a message from another node.
pub(crate) fn deliver_from(
    node: &Node,
    envelope: Envelope,
    message: Incoming,
    origin: Origin,
) -> Delivery {
    let cause = message.traceparent.as_deref().and_then(Mark::parse);
    let letter = Letter {
        envelope,
        body: Body::Encoded {
            codec: message.codec,
            bytes: message.body,
        },
        origin: Some(origin),
    };
    mark::within(cause, || node.deliver(message.name.into(), letter))
}

/// Waits while a mailbox is full.
pub(crate) async fn wait_for_room(node: &Node, mailbox: &Mailbox) {
    if mailbox.is_full(node.limits()) {
        node.peers().totals.held_back.increment();
        node.room(&mailbox.pid).await;
    }
}
