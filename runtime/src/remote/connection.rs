//! Writing to a connection, and its end.

use std::io;
use std::mem::take;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::time::Instant;
use tracing::debug;

use super::Peers;
use super::state::{End, Mode, Peer};
use crate::actors::links::ExitReason;
use crate::machine::sync::lock;

/// Maximum capacity of a buffer that a two-way connection keeps for its next message. There may be thousands.
pub(super) const KEPT_BUFFER_BYTES: usize = 1 << 10;

impl Peers {
    /// Writes, reads and watches a connection until it ends. `batch` then has the messages that were being written.
    pub(super) async fn drive(
        self: &Arc<Self>,
        peer: &Arc<Peer>,
        read: impl Future<Output = io::Result<End>>,
        output: impl AsyncWrite + Unpin,
        batch: &mut Vec<u8>,
    ) -> io::Result<End> {
        let write = async {
            let end = self.write(peer, output, batch).await;
            if end.is_err() && peer.is_two_way() {
                // The peer's last messages may still be unread. The reader finds the end behind them.
                std::future::pending::<()>().await;
            }
            end
        };
        tokio::select! {
            biased;
            end = write => end,
            end = read => end,
            end = self.watch(peer) => end,
        }
    }

    /// Writes messages as they come, until the connection is replaced or closed.
    async fn write(
        &self,
        peer: &Peer,
        mut output: impl AsyncWrite + Unpin,
        batch: &mut Vec<u8>,
    ) -> io::Result<End> {
        let mut handshake = peer.handshake.filter(|_| peer.is_dialled);
        loop {
            if let Some(end) = take_batch(peer, batch) {
                return Ok(end);
            }
            if batch.is_empty() {
                peer.changed.notify_waiters();
                peer.wake_writer.notified().await;
                continue;
            }
            if let Some(handshake) = handshake.take() {
                handshake.add_to(batch);
            }
            let mut rest = batch.as_slice();
            while output.write_buf(&mut rest).await? > 0 && !rest.is_empty() {
                lock(&peer.state).note_partial_write();
            }
            if !rest.is_empty() {
                return Err(io::ErrorKind::WriteZero.into());
            }
            output.flush().await?;
            self.totals.writes.increment();
            let written = lock(&peer.state).queue.finish();
            self.totals.waiting.fetch_sub(written, Ordering::Relaxed);
            batch.clear();
            if peer.handshake.is_none() || batch.capacity() > KEPT_BUFFER_BYTES {
                *batch = Vec::new();
            }
        }
    }

    /// Removes a connection that has ended. Lists the messages that waited or were being written, and ends its links.
    pub(super) fn finish(self: &Arc<Self>, peer: &Arc<Peer>, batch: &[u8], end: &io::Result<End>) {
        let address = peer.address;
        // Held throughout, so that no later connection delivers a message before the exits.
        let mut table = lock(&self.table);
        let was_route = table.remove(peer);
        peer.fail_confirmation(&mut table);
        match end {
            Ok(end) => debug!(peer = %address, ?end, "a connection ended"),
            Err(error) => {
                debug!(peer = %address, %error, "a connection broke");
                if was_route || peer.is_dialled {
                    self.totals.broken.increment();
                }
            }
        }
        let mut state = lock(&peer.state);
        (self.totals.waiting).fetch_sub(state.queue.bytes(), Ordering::Relaxed);
        self.note_lost(address, batch);
        self.note_lost(address, &state.queue.clear());
        let actor_links = take(&mut state.actor_links).into_values();
        for links in std::iter::once(take(&mut state.node_links)).chain(actor_links) {
            links.tell_exited(address, &ExitReason::ConnectionLost);
        }
        state.remote_links.clear();
        (state.mode, state.place) = (Mode::Closed, None);
        drop(state);
        peer.changed.notify_waiters();
        // A connection that ends in order is no longer a route. So this one may have lost messages.
        if was_route && !table.is_closed {
            self.report_gaps(&mut table, address);
        }
    }
}

/// Moves the waiting messages into an empty batch. Returns the connection's end if there will be no more.
fn take_batch(peer: &Peer, batch: &mut Vec<u8>) -> Option<End> {
    let mut state = lock(&peer.state);
    state.queue.take(batch);
    if batch.is_empty() {
        return match state.mode {
            Mode::Closed => Some(End::Idle),
            _ => state.successor.as_ref().map(|_| End::Replaced),
        };
    }
    let now = Instant::now();
    state.written = now;
    if take(&mut state.has_fresh_messages) {
        state.used = now;
    }
    if matches!(state.mode, Mode::OneWay | Mode::Proposed) {
        state.unanswered.get_or_insert(now);
    }
    None
}
