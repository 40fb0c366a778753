//! Noticing that a connection is dead or idle.
//!
//! TCP notices a dead machine only after many minutes, and never while nothing is written. So a node pings a two-way
//! connection on which it hears nothing. On a one-way connection, each message has a response, and a repeated link is
//! the ping.

use std::io;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use runtime_core::Pid;
use tokio::time::{Instant, sleep_until};

use super::Peers;
use super::control::Signal;
use super::dial::Opening;
use super::links::LINKS;
use super::state::{End, Mode, Peer, State};
use crate::machine::sync::lock;

/// Number of heartbeats in [`Limits::peer_silence`](crate::Limits::peer_silence).
const BEATS_PER_SILENCE: u32 = 12;
/// Number of heartbeats for which a ping may stay unanswered. The ping leaves at most two heartbeats after the last sign
/// of life. So a dead machine is noticed within six, which is half of the silence.
///
/// TCP doubles its delay with each repetition, so a ping can arrive twice as late as a loss of packets ends. Only a loss
/// of well below two heartbeats is sure to be survived.
const UNANSWERED_BEATS: u32 = 4;
/// Interval between two checks of a connection of Mesos' protocols, in heartbeats. Longer, since a master has one such
/// connection for each agent.
const UNWATCHED_BEATS: u32 = 3;
/// Minimum time between two heartbeats.
const MIN_BEAT: Duration = Duration::from_millis(1);

impl Peer {
    /// Waits until the connection is aborted.
    pub(super) async fn aborted(&self) -> End {
        loop {
            if let Some(end) = lock(&self.state).aborted {
                return end;
            }
            self.interrupt.notified().await;
        }
    }

    /// Waits for `wait` instead of reading. Meanwhile the peer is told that this node is alive.
    pub(super) async fn hold_back(&self, wait: impl Future<Output = ()>) {
        lock(&self.state).heartbeats.is_held_back = true;
        wait.await;
        let mut state = lock(&self.state);
        state.heartbeats.is_held_back = false;
        state.hear();
    }
}

impl Peers {
    /// Sends heartbeats until the connection is aborted, dead or idle.
    pub(super) async fn watch(self: &Arc<Self>, peer: &Arc<Peer>) -> io::Result<End> {
        let beat = (self.limits.peer_silence / BEATS_PER_SILENCE).max(MIN_BEAT);
        let mut last_beat = Instant::now();
        loop {
            let (now, limits) = (Instant::now(), &self.limits);
            let is_over = |time: Option<Instant>| time.is_some_and(|it| it <= now);
            let (next, is_idle) = {
                let mut state = lock(&peer.state);
                if let Some(end) = state.aborted {
                    return Ok(end);
                }
                if state.heartbeats.is_held_back {
                    (state.unanswered, state.used) = (None, now);
                }
                // The protocols of Mesos judge a silent peer themselves.
                let is_mesos = state.had_node_links && peer.handshake.is_none();
                // Another one is given up early even without links, or it would fail the next request that uses it.
                let (interval, silence) = if is_mesos {
                    (beat * UNWATCHED_BEATS, limits.peer_silence)
                } else {
                    (beat, beat * UNANSWERED_BEATS)
                };
                if last_beat + interval <= now {
                    self.beat(peer, &mut state);
                    last_beat = now;
                }
                let silent = state.unanswered.map(|since| since + silence);
                // Responses beyond this peer's limit use room that all peers share, so the peer must keep reading.
                let has_excess = state.queue.bytes() > state.queue.limited_bytes();
                let stalled = has_excess.then(|| state.written + limits.write_time);
                if is_over(silent) || is_over(stalled) {
                    let text = "the peer does not respond, or does not read";
                    return Err(io::Error::new(io::ErrorKind::TimedOut, text));
                }
                let replaced = (state.successor.as_ref()).map(|it| it.1 + limits.connect_time);
                if is_over(replaced) {
                    return Ok(End::Replaced);
                }
                let idle = peer.is_dialled.then(|| state.used + limits.peer_idle);
                // A connection that stays open while idle is checked again later.
                let next_idle = idle.map(|it| if it > now { it } else { now + limits.peer_idle });
                let times = [silent, stalled, replaced, next_idle].into_iter().flatten();
                (
                    times.fold(last_beat + interval, Instant::min),
                    is_over(idle),
                )
            };
            if is_idle && self.retire(peer) {
                return Ok(End::Idle);
            }
            tokio::select! {
                biased;
                () = sleep_until(next.max(now + MIN_BEAT)) => {}
                () = peer.interrupt.notified() => {}
            }
        }
    }

    /// Pings a quiet peer. A peer whose ping may wait behind unread messages gets a pong in advance.
    fn beat(&self, peer: &Peer, state: &mut State) {
        let heartbeats = &mut state.heartbeats;
        let is_quiet = !take(&mut heartbeats.has_heard) && !heartbeats.is_held_back;
        let is_busy = take(&mut heartbeats.is_reading) || heartbeats.is_held_back;
        let needs_ping = is_quiet && state.unanswered.is_none();
        match state.mode {
            Mode::TwoWay if needs_ping => _ = self.ping(peer, state),
            Mode::TwoWay if is_busy => self.pong(peer, state),
            Mode::OneWay if needs_ping => {
                if let Some(id) = state.linked_actors().first() {
                    self.ask_for_exit(peer, state, id);
                }
            }
            _ => {}
        }
    }

    /// Queues a ping, and returns its number.
    fn ping(&self, peer: &Peer, state: &mut State) -> u64 {
        state.heartbeats.pinged += 1;
        state.unanswered.get_or_insert_with(Instant::now);
        let number = state.heartbeats.pinged;
        self.signal(peer, state, &Signal::Ping(number));
        number
    }

    fn pong(&self, peer: &Peer, state: &mut State) {
        self.signal(peer, state, &Signal::Pong(state.heartbeats.received));
    }

    pub(super) fn signal(&self, peer: &Peer, state: &mut State, signal: &Signal) {
        self.push_own(peer, state, &self.me, &self.me.id, signal);
    }

    /// Waits until all that both nodes have sent on a two-way connection is delivered, or the connection has ended. On
    /// another one, it waits until nothing waits to be written.
    pub(super) async fn round_trip(&self, peer: &Peer) {
        peer.wait(|it| it.mode != Mode::Paused).await;
        let ping = {
            let mut state = lock(&peer.state);
            let is_two_way = matches!(state.mode, Mode::TwoWay | Mode::Paused);
            is_two_way.then(|| self.ping(peer, &mut state))
        };
        match ping {
            Some(number) => peer.wait(|it| it.heartbeats.answered >= number).await,
            None => peer.wait(|it| it.queue.bytes() == 0).await,
        }
    }

    /// Begins to close a dialled connection that is idle, unless it is needed. Returns true if it ends at once.
    fn retire(&self, peer: &Arc<Peer>) -> bool {
        let has_node = self.node().is_some();
        let mut table = lock(&self.table);
        let mut state = lock(&peer.state);
        if !state.is_unused() {
            return false;
        }
        match state.mode {
            // Others reach a node without a port only by its connections.
            Mode::TwoWay if has_node && !self.has_port() => return false,
            Mode::TwoWay if has_node => {
                let (to, mut idle) = (Pid::new(LINKS, peer.address), Vec::new());
                self.encode(&self.me, &to, &Signal::Idle, &mut idle);
                state.queue.pause(idle);
                state.mode = Mode::Paused;
                state.unanswered.get_or_insert_with(Instant::now);
                peer.wake_writer.notify_one();
                return false;
            }
            // A later connection would supersede this one, with the messages that are still on their way.
            Mode::Proposed if state.unanswered.is_some() => return false,
            Mode::Paused => return false,
            _ => {}
        }
        table.remove(peer);
        true
    }

    /// Handles a signal of the peer. Returns whether the connection ends.
    pub(super) fn handle_signal(self: &Arc<Self>, peer: &Arc<Peer>, signal: Signal) -> bool {
        let mut table = lock(&self.table);
        let mut state = lock(&peer.state);
        match (signal, state.mode) {
            (Signal::Ping(number), mode) => {
                state.heartbeats.received = number;
                // A paused connection sends its pong when it resumes.
                if mode == Mode::TwoWay {
                    self.pong(peer, &mut state);
                }
            }
            (Signal::Pong(number), _) => state.heartbeats.answered = number,
            (Signal::Idle, Mode::TwoWay) if !peer.is_dialled => {
                if state.is_unused() {
                    self.signal(peer, &mut state, &Signal::Close);
                    table.remove(peer);
                    state.mode = Mode::Closed;
                } else {
                    self.signal(peer, &mut state, &Signal::Busy);
                }
            }
            (Signal::Busy, Mode::Paused) => {
                (state.mode, state.used) = (Mode::TwoWay, Instant::now());
                state.queue.resume();
                self.pong(peer, &mut state);
            }
            (Signal::Close, Mode::Paused) => {
                let is_needed = !state.is_unused();
                drop(state);
                if table.remove(peer) && is_needed {
                    self.redial(&mut table, peer, Opening::Any);
                }
                return true;
            }
            (Signal::Full(id), _) => state.full_actors.add(&id),
            (Signal::Room(id), _) => state.full_actors.remove(&id),
            // Only a dialled connection is known to lead to the address.
            (Signal::Token(digest), _) if peer.is_dialled => {
                state.token_digest = Some(u128::from_le_bytes(digest));
            }
            (Signal::Idle | Signal::Busy | Signal::Close | Signal::Token(_), _) => {}
        }
        peer.changed.notify_waiters();
        false
    }
}
