//! Finding the route to an address, and dialling it.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::BytesMut;
use runtime_core::Pid;
use runtime_core::libprocess::{FirstResponse, Incoming, MessageReader};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::Peers;
use super::control::{Confirm, SIGNAL, Signal};
use super::identity::digest;
use super::links::LINKS;
use super::reader::{Reader, receive};
use super::state::{End, Mode, Peer};
use super::table::Table;
use crate::actors::links::{ExitReason, LinkScope};
use crate::actors::request::AskError;
use crate::machine::log::warn;
use crate::machine::platform::Transport;
use crate::machine::sync::lock;

/// The kind of connection that a new route may have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Opening {
    /// A dialled one without a handshake, as in libprocess. A node without a port makes one all the same.
    OneWay,
    /// A dialled one with a handshake.
    Dialled,
    /// One that the other node has dialled and confirms, or else a dialled one with a handshake.
    Any,
}

impl Peers {
    /// Returns the route to an address, which is made if there is none.
    pub(super) fn route(
        self: &Arc<Self>,
        table: &mut Table,
        address: SocketAddr,
        opening: Opening,
    ) -> Arc<Peer> {
        if let Some(route) = table.routes.get(&address) {
            return Arc::clone(route);
        }
        // The key in its handshake has proved an address without a port.
        let proved = table.claims(address).find(|it| it.is_two_way());
        let route = match proved.filter(|_| address.port() == 0).cloned() {
            Some(proved) => proved,
            None => self.dial(table, address, opening),
        };
        table.routes.insert(address, Arc::clone(&route));
        route
    }

    /// Replaces the route to a node with a new connection, which takes its links and waiting messages. The end of the
    /// old one is not reported.
    ///
    /// A message that has moved once is dropped the next time. Otherwise the messages of an actor that keeps relinking
    /// would pile up for a dead node.
    pub(crate) fn reconnect(self: &Arc<Self>, address: SocketAddr, scope: LinkScope) {
        let mut table = lock(&self.table);
        let Some(old) = table.routes.get(&address).cloned() else {
            return;
        };
        if address.port() == 0 {
            return;
        }
        let stale = lock(&old.state).queue.remove_moved();
        (self.totals.waiting).fetch_sub(stale.len(), Ordering::Relaxed);
        let receivers = self.note_lost(address, &stale);
        let opening = match scope {
            LinkScope::Node => Opening::OneWay,
            LinkScope::Actor => Opening::Dialled,
        };
        let may_lose = !receivers.is_empty() || old.handshake.is_some();
        let new = self.redial(&mut table, &old, opening);
        let mut state = lock(&new.state);
        for receiver in receivers {
            state.end_links(&receiver, &ExitReason::ConnectionLost);
        }
        for id in state.linked_actors() {
            self.ask_for_exit(&new, &mut state, &id);
        }
        state.queue.mark_moved();
        drop(state);
        if may_lose {
            self.report_gaps(&mut table, address);
        }
    }

    /// Lets the next [`reconnect`](Self::reconnect) drop the messages that wait for a node now.
    pub(crate) fn mark_stale(&self, address: SocketAddr) {
        if let Some(route) = self.existing_route(address) {
            lock(&route.state).queue.mark_moved();
        }
    }

    /// Gives the messages and links of a route to a new connection. Returns that.
    pub(super) fn redial(
        self: &Arc<Self>,
        table: &mut Table,
        old: &Arc<Peer>,
        opening: Opening,
    ) -> Arc<Peer> {
        table.remove(old);
        old.fail_confirmation(table);
        let new = self.dial(table, old.address, opening);
        old.hand_over(&new);
        table.routes.insert(old.address, Arc::clone(&new));
        new
    }

    /// Starts a connection. Its task begins when the caller has unlocked the table.
    fn dial(self: &Arc<Self>, table: &mut Table, to: SocketAddr, opening: Opening) -> Arc<Peer> {
        let number = table.next_number();
        let is_two_way = !self.is_one_way.load(Ordering::Relaxed)
            && (opening != Opening::OneWay || !self.has_port());
        let handshake = is_two_way.then(|| self.identity.handshake(to, number, self.has_port()));
        let peer = Peer::new(to, number, true, handshake);
        let (place, evicted) = self.dialled_places.take_anyway(None);
        let claim = table.claims(to).rfind(|claim| claim.is_two_way());
        let claim = claim.filter(|_| opening == Opening::Any).cloned();
        let confirming = (claim.clone()).filter(|claim| !lock(&claim.state).is_unconfirmed);
        peer.change(|state| {
            state.place = Some(place);
            state.confirming = confirming;
        });
        let (peers, dialled) = (Arc::clone(self), Arc::clone(&peer));
        let task = async move {
            let mut batch = Vec::new();
            let end = tokio::select! {
                biased;
                _ = evicted => Ok(End::Evicted),
                end = peers.run_dialled(&dialled, claim, &mut batch) => end,
            };
            if let Ok(End::Evicted) = end {
                warn!(
                    peer = %to,
                    "closing one of too many outgoing connections. If they are all needed, raise \
                     --max_connections and the limit on open files"
                );
            }
            peers.finish(&dialled, &batch, &end);
        };
        // A local task wakes the actors of its thread, and is woken by them, without a system call.
        let start = move || drop(tokio::task::spawn_local(task));
        if self.platform.has_threads() {
            self.threads.run_at_home(start);
        } else {
            start();
        }
        peer
    }

    /// Makes a connection, and serves it until it ends. If `claim` is confirmed, that serves instead.
    async fn run_dialled(
        self: &Arc<Self>,
        peer: &Arc<Peer>,
        claim: Option<Arc<Peer>>,
        batch: &mut Vec<u8>,
    ) -> io::Result<End> {
        if lock(&self.table).is_closed {
            return Ok(End::NodeClosed);
        }
        let connect = async {
            if let Some(claim) = claim
                && Box::pin(self.ask_to_confirm(peer, &claim)).await?
                && self.adopt(peer, &claim)
            {
                return io::Result::Ok(None);
            }
            self.prepare_second_connection(peer);
            self.connect(peer.address).await.map(Some)
        };
        let socket = tokio::select! {
            biased;
            end = peer.aborted() => return Ok(end),
            socket = connect => socket?,
        };
        let Some(socket) = socket else {
            return Ok(End::Replaced);
        };
        lock(&peer.state).is_connected = true;
        let verifies = self.admission.senders.verifies_servers();
        let certificate = verifies.then(|| socket.peer_certificate()).flatten();
        let (mut input, output) = tokio::io::split(socket);
        let read = async {
            let mut buffer = BytesMut::new();
            if peer.handshake.is_none() || !self.is_accepted(peer, &mut input, &mut buffer).await? {
                drop(buffer);
                return discard_responses(peer, input).await;
            }
            let check = |message: &Incoming| match &certificate {
                // A server that is not verified may send no messages, but this node's own need its signals.
                None if message.name == SIGNAL => Ok(()),
                certificate => self
                    .admission
                    .senders
                    .check_message(certificate.as_ref(), message),
            };
            let parser = &mut MessageReader::new(self.limits.request());
            let reader = Reader::new(self, peer, peer.address, &check);
            Box::pin(reader.run(None, input, &mut buffer, parser)).await
        };
        self.drive(peer, read, output, batch).await
    }

    /// Gives up on using an accepted connection as the route, and tells such connections whose the route is.
    fn prepare_second_connection(&self, route: &Peer) {
        let mut table = lock(&self.table);
        route.fail_confirmation(&mut table);
        if let Some(token) = route.handshake.map(Signal::token_of) {
            for claim in table
                .claims(route.address)
                .filter(|claim| claim.is_two_way())
            {
                self.signal(claim, &mut lock(&claim.state), &token);
            }
        }
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<Box<dyn Transport>> {
        if address.port() == 0 {
            let text = "the node has no port, and no connection to this one";
            return Err(io::Error::new(io::ErrorKind::NotConnected, text));
        }
        timeout(self.limits.connect_time, self.platform.connect(address)).await?
    }

    /// Asks the node at an address whether an accepted connection that claims this address is its own.
    async fn ask_to_confirm(&self, dialled: &Peer, claim: &Peer) -> io::Result<bool> {
        let (Some(own), Some(claimed)) = (dialled.handshake, claim.handshake) else {
            return Ok(false);
        };
        let confirm = Confirm {
            digest: digest(claimed.token).to_le_bytes(),
            serial: claimed.serial,
            instead_of: (own.token.to_le_bytes(), own.serial),
        };
        let (to, mut request) = (Pid::new(LINKS, dialled.address), Vec::new());
        self.encode(&self.me, &to, &confirm, &mut request);
        let mut socket = self.connect(dialled.address).await?;
        let ask = async {
            socket.write_all(&request).await?;
            socket.flush().await?;
            first_response(&mut socket, &mut BytesMut::new()).await
        };
        let response = timeout(self.limits.connect_time, ask).await;
        Ok(matches!(response, Ok(Ok(FirstResponse::Other(Some(200))))))
    }

    /// Makes a confirmed connection the route in place of one that has not been dialled yet. Returns false if either
    /// has ended.
    fn adopt(&self, dialled: &Arc<Peer>, confirmed: &Arc<Peer>) -> bool {
        let mut table = lock(&self.table);
        let is_possible = table.is_route(dialled) && confirmed.is_two_way();
        if is_possible {
            lock(&dialled.state).confirming = None;
            dialled.hand_over(confirmed);
            table.routes.insert(dialled.address, Arc::clone(confirmed));
        }
        is_possible
    }

    /// Waits for the response to a handshake. Returns whether the connection serves both ways.
    async fn is_accepted(
        &self,
        peer: &Peer,
        input: &mut (impl AsyncRead + Unpin),
        buffer: &mut BytesMut,
    ) -> io::Result<bool> {
        let response = first_response(input, buffer).await?;
        let is_accepted = response == FirstResponse::Switched;
        let mut state = lock(&peer.state);
        state.hear();
        if state.mode == Mode::Proposed {
            state.mode = if is_accepted {
                Mode::TwoWay
            } else {
                Mode::OneWay
            };
        }
        peer.changed.notify_waiters();
        match response {
            FirstResponse::Switched => {}
            FirstResponse::Other(Some(202 | 404)) if self.has_port() => {}
            FirstResponse::Other(Some(202 | 404)) => {
                for links in state.actor_links.values() {
                    links.fail_requests(&AskError::NoPort);
                }
            }
            FirstResponse::Other(status) => {
                let text = String::from_utf8_lossy(buffer);
                let text = text.split("\r\n\r\n").nth(1).unwrap_or_default();
                warn!(peer = %peer.address, status, text, "a peer has refused the first message");
            }
        }
        Ok(is_accepted)
    }
}

async fn first_response(
    input: &mut (impl AsyncRead + Unpin),
    buffer: &mut BytesMut,
) -> io::Result<FirstResponse> {
    loop {
        match FirstResponse::take(buffer) {
            Some(response) => return Ok(response),
            None => receive(input, buffer).await?,
        };
    }
}

/// Reads the responses on a one-way connection until it ends. Their content does not matter: they show that the peer
/// is alive.
async fn discard_responses(peer: &Peer, mut input: impl AsyncRead + Unpin) -> io::Result<End> {
    let mut buffer = [0; 512];
    while input.read(&mut buffer).await? > 0 {
        lock(&peer.state).hear();
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}
