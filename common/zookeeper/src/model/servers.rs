//! The servers of the model. Callers advance their clock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::sessions::{Sent, SessionState};
use super::tree::{SessionId, Tree};
use super::{Loss, Settings};

/// A request. It stores its own response.
pub(super) enum Request {
    /// Answered by the client's server from its copy of the tree.
    Read(Box<dyn FnOnce(&Tree) + Send>),
    /// Carried out by a majority of the servers.
    Write(Box<dyn FnOnce(&mut Tree) + Send>),
}

pub(super) struct Servers {
    pub(super) settings: Settings,
    rng: StdRng,
    pub(super) now: Duration,
    /// The current state.
    pub(super) tree: Arc<Tree>,
    /// Recent states with the times when they began.
    history: VecDeque<(Duration, Arc<Tree>)>,
    pub(super) sessions: BTreeMap<SessionId, SessionState>,
    /// Requests by time of arrival and number.
    pub(super) in_transit: BTreeMap<(Duration, u64), (Sent, Request)>,
    /// Number of requests so far.
    requests: u64,
    has_quorum: bool,
    /// Clients that can't reach the servers.
    cut_off: BTreeSet<String>,
    /// Clients whose processes stand still.
    pub(super) paused: BTreeSet<String>,
    /// The next loss of each client.
    pub(super) losses: BTreeMap<String, Loss>,
}

impl Servers {
    pub(super) fn new(settings: Settings, seed: u64) -> Self {
        Self {
            settings,
            rng: StdRng::seed_from_u64(seed),
            now: Duration::ZERO,
            tree: Arc::default(),
            history: VecDeque::from([(Duration::ZERO, Arc::default())]),
            sessions: BTreeMap::new(),
            in_transit: BTreeMap::new(),
            requests: 0,
            has_quorum: true,
            cut_off: BTreeSet::new(),
            paused: BTreeSet::new(),
            losses: BTreeMap::new(),
        }
    }

    /// Returns a random time.
    pub(super) fn up_to(&mut self, most: Duration) -> Duration {
        most.mul_f64(self.rng.random())
    }

    /// Returns a new number for a request.
    pub(super) const fn next_number(&mut self) -> u64 {
        self.requests += 1;
        self.requests
    }

    /// Returns whether and how the next request of a client is lost.
    pub(super) fn next_loss(&mut self, client: &str) -> Option<Loss> {
        let random = match self.rng.random_range(0..3) {
            0 => Loss::Request,
            1 => Loss::Response,
            _ => Loss::Delay,
        };
        let is_lost = self.rng.random_bool(self.settings.loss);
        self.losses.remove(client).or(is_lost.then_some(random))
    }

    /// Carries out what happens until `now`.
    pub(super) fn advance(&mut self, now: Duration) {
        let now = now.max(self.now);
        while let Some(next) = self.in_transit.first_entry()
            && next.key().0 <= now
        {
            let ((at, _), (sent, request)) = next.remove_entry();
            self.end_silent_sessions(at);
            self.receive(at, sent, request);
        }
        self.end_silent_sessions(now);
        self.now = now;
    }

    fn end_silent_sessions(&mut self, now: Duration) {
        // Servers without a majority can't end sessions.
        if !self.has_quorum {
            return;
        }
        let timeout = self.settings.session_timeout;
        let sessions = self.sessions.iter();
        let silent = sessions.filter(|(_, it)| !it.is_over && it.heard + timeout <= now);
        let silent: Vec<_> = silent.map(|(id, _)| *id).collect();
        for id in silent {
            self.end_session(id, now);
        }
    }

    pub(super) fn end_session(&mut self, id: SessionId, at: Duration) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.is_over = true;
            session.connection.fail(at, at);
            self.commit(at, |tree| tree.end_session(id));
        }
    }

    fn receive(&mut self, at: Duration, sent: Sent, request: Request) {
        let Some(session) = self.sessions.get_mut(&sent.session) else {
            return;
        };
        // After a client has reconnected, the servers refuse what it sent before.
        if sent.connection != session.earlier.len() {
            return;
        }
        match request {
            Request::Read(read) => read(&self.view(sent.session, at)),
            Request::Write(write) if at < session.connection.severed => {
                session.heard = at;
                self.commit(at, write);
                // The client's server responds after it has applied the write itself.
                if let Some(session) = self.sessions.get_mut(&sent.session) {
                    session.connection.view = Arc::clone(&self.tree);
                }
            }
            Request::Write(_) => return,
        }
        let _ = sent.view.set(self.view(sent.session, at));
    }

    fn commit(&mut self, at: Duration, change: impl FnOnce(&mut Tree)) {
        let mut tree = Tree::clone(&self.tree);
        change(&mut tree);
        if tree.changes() == self.tree.changes() {
            return;
        }
        self.tree = Arc::new(tree);
        self.history.push_back((at, Arc::clone(&self.tree)));
        let needed = at.saturating_sub(self.settings.session_timeout + self.settings.lag);
        while self.history.get(1).is_some_and(|(time, _)| *time <= needed) {
            self.history.pop_front();
        }
    }

    /// Returns the state that a client's server knows. It never goes back to an older one.
    pub(super) fn view(&mut self, id: SessionId, at: Duration) -> Arc<Tree> {
        let Some(session) = self.sessions.get_mut(&id) else {
            return Arc::default();
        };
        let connection = &mut session.connection;
        let until = at.min(connection.severed);
        let is_known = |time: Duration| time + connection.lag <= until;
        let known = self.history.iter().rfind(|(time, _)| is_known(*time));
        if let Some((_, tree)) = known
            && tree.changes() > connection.view.changes()
        {
            connection.view = Arc::clone(tree);
        }
        Arc::clone(&connection.view)
    }
}

/// Faults.
impl Servers {
    pub(super) fn is_reachable(&self, client: &str) -> bool {
        self.has_quorum && !self.cut_off.contains(client)
    }

    pub(super) fn set_quorum(&mut self, has_quorum: bool) {
        self.has_quorum = has_quorum;
        for session in self.sessions.values_mut() {
            // A new majority gives all clients time to return.
            session.heard = self.now;
        }
        if !has_quorum {
            self.sever(|_| true);
        }
    }

    pub(super) fn set_reachable(&mut self, client: &str, is_reachable: bool) {
        if is_reachable {
            self.cut_off.remove(client);
        } else {
            self.cut_off.insert(client.to_owned());
            self.sever(|session| session.client == client);
        }
    }

    pub(super) fn set_paused(&mut self, client: &str, is_paused: bool) {
        if is_paused {
            self.paused.insert(client.to_owned());
        } else {
            self.paused.remove(client);
        }
    }

    /// Cuts sessions off. Their clients notice it later.
    fn sever(&mut self, is_meant: impl Fn(&SessionState) -> bool) {
        let unnoticed = self.settings.session_timeout * 2 / 3;
        for session in self.sessions.values_mut().filter(|it| is_meant(it)) {
            let lost = self.now + unnoticed.mul_f64(self.rng.random());
            session.connection.fail(self.now, lost);
        }
    }

    pub(super) fn expire(&mut self, client: &str) {
        if !self.has_quorum {
            return;
        }
        let sessions = self.sessions.iter();
        let open = sessions.filter(|(_, it)| it.client == client && !it.is_over);
        let open: Vec<_> = open.map(|(id, _)| *id).collect();
        if let Some(id) = open.choose(&mut self.rng) {
            self.end_session(*id, self.now);
        }
    }
}
