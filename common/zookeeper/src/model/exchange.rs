//! The exchanges of a client with the servers: connecting, requests and responses.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use super::Loss;
use super::servers::{Request, Servers};
use super::sessions::{Answer, Connection, Sent, SessionState};
use super::tree::SessionId;
use crate::ZkError;

/// Minimum time of a response on its way.
const MIN_LATENCY: Duration = Duration::from_millis(1);

impl Servers {
    /// Opens a session. Returns `None` if no server responds.
    pub(super) fn connect(&mut self, client: &str) -> Option<SessionId> {
        if !self.is_reachable(client) {
            return None;
        }
        let id = SessionId(self.sessions.len() as u64);
        let lag = self.up_to(self.settings.lag);
        let session = SessionState {
            client: client.to_owned(),
            heard: self.now,
            is_over: false,
            has_ended: false,
            // The server responds after it has applied the session's creation.
            connection: Connection::new(lag, Arc::clone(&self.tree)),
            earlier: Vec::new(),
            seen: Arc::default(),
        };
        self.sessions.insert(id, session);
        Some(id)
    }

    /// Tells the servers that a client is alive, or reconnects it. Returns the time until the next
    /// call, or `None` once the client knows that the session has ended.
    pub(super) fn keep_alive(&mut self, id: SessionId) -> Option<Duration> {
        let (now, timeout) = (self.now, self.settings.session_timeout);
        let pause = self.up_to(timeout / 10);
        let lag = self.up_to(self.settings.lag);
        let client = self.sessions.get(&id)?.client.clone();
        let is_reachable = self.is_reachable(&client);
        let session = self.sessions.get_mut(&id)?;
        let lost = session.connection.lost;
        if self.paused.contains(&client) {
            return Some(pause);
        }
        if now < lost {
            if now < session.connection.severed {
                session.heard = now;
            }
        } else if is_reachable && !session.is_over {
            session.heard = now;
            session.earlier.push(lost);
            session.connection = Connection::new(lag, Arc::clone(&session.seen));
        } else if is_reachable || now >= lost + timeout * 7 / 5 {
            // A client that finds no server gives up after a while.
            session.has_ended = true;
        }
        (!session.has_ended).then_some(pause)
    }

    /// Closes a session. The servers only hear of it if the client is connected.
    pub(super) fn close(&mut self, id: SessionId) {
        let now = self.now;
        if let Some(session) = self.sessions.get_mut(&id) {
            session.has_ended = true;
            if now < session.connection.severed.min(session.connection.lost) {
                self.end_session(id, now);
            }
        }
    }

    /// Returns whether the client knows that its session has ended.
    pub(super) fn has_ended(&self, id: SessionId) -> bool {
        self.sessions
            .get(&id)
            .is_none_or(|session| session.has_ended)
    }

    /// Returns whether the client has lost its connection, and is looking for another one.
    pub(super) fn is_disconnected(&self, id: SessionId) -> bool {
        let session = self.sessions.get(&id);
        session.is_some_and(|it| !it.has_ended && it.connection.lost <= self.now)
    }

    /// Sends a request.
    pub(super) fn send(&mut self, id: SessionId, request: Request) -> Result<Sent, ZkError> {
        let now = self.now;
        let (latency, timeout) = (self.settings.latency, self.settings.session_timeout);
        let (there, back) = (self.up_to(latency), self.up_to(latency));
        let (delay, unnoticed) = (self.up_to(timeout / 2), self.up_to(timeout * 2 / 3));
        let client = self.sessions.get(&id).map(|session| session.client.clone());
        let loss = self.next_loss(&client.unwrap_or_default());
        let number = self.next_number();

        let session = self.sessions.get_mut(&id).filter(|it| !it.has_ended);
        let session = session.ok_or(ZkError::Expired)?;
        let connection = &mut session.connection;
        if connection.lost <= now {
            return Err(ZkError::Disconnected);
        }
        let mut arrival = connection.last_arrival.max(now + there);
        match loss {
            None => {}
            Some(Loss::Request) => connection.fail(now, now + unnoticed),
            Some(Loss::Response) => connection.fail(Duration::MAX, arrival),
            Some(Loss::Delay) => {
                connection.fail(Duration::MAX, now);
                arrival += delay;
            }
        }
        connection.last_arrival = arrival;
        let sent = Sent {
            session: id,
            connection: session.earlier.len(),
            answered: arrival + back + MIN_LATENCY,
            view: Arc::default(),
        };
        self.in_transit
            .insert((arrival, number), (sent.clone(), request));
        Ok(sent)
    }

    /// Returns the response to a request, or an error if its connection was lost before. Returns
    /// `None` while the client waits.
    pub(super) fn response<T>(
        &mut self,
        sent: &Sent,
        answer: &Answer<T>,
    ) -> Option<Result<T, ZkError>> {
        let session = self.sessions.get_mut(&sent.session)?;
        let lost = session.lost(sent.connection);
        if sent.answered <= lost.min(self.now)
            && let Some(view) = sent.view.get()
        {
            if view.changes() > session.seen.changes() {
                session.seen = Arc::clone(view);
            }
            return answer.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
        (lost <= self.now).then_some(Err(ZkError::Disconnected))
    }

    /// Returns whether a watch fires: the children have changed since the response to `sent`, or its
    /// connection was lost.
    pub(super) fn has_changed(&mut self, sent: &Sent, path: &str, changed: Option<u64>) -> bool {
        let session = self.sessions.get(&sent.session);
        let is_connected = |session: &SessionState| self.now < session.lost(sent.connection);
        if self.has_ended(sent.session) || !session.is_some_and(is_connected) {
            return true;
        }
        let tree = self.view(sent.session, self.now);
        tree.children_changed(path) != changed
    }
}
