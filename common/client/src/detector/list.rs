//! Detection of the leader by asking a list of masters.
//!
//! Only a master's own word makes it the leader: a standby may still name one that has failed. All masters are asked
//! at the same time, so one that is dead or frozen delays nothing. Afterwards only the leader is asked, until it gives
//! another answer or none.

use std::fmt;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use runtime::Node;
use runtime_core::libprocess::Peer;
use tokio::time::{Instant, sleep};
use tracing::warn;
use zookeeper::detector::{Detection, Detector};

use super::standing::{Asker, Standing};
use crate::http_client::Authorization;

/// Interval at which the leader is asked whether it still leads.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// Interval at which each master is asked while no leader is known.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);

/// Time without a leader after which the masters' answers are logged. It exceeds an ordinary election.
const WARNING_INTERVAL: Duration = Duration::from_secs(15);

/// Maximum number of masters beyond the list that one search asks, because a listed one refers to them.
const MAX_REFERRALS: usize = 4;

/// Finds the leader among several masters, without ZooKeeper.
///
/// A leader that doesn't respond counts as the leader until another master leads.
#[derive(Debug, Clone)]
pub struct ListDetector {
    masters: Vec<Peer>,
    login: Option<Authorization>,
}

/// The latest answer of each master. `None` until its first one.
#[derive(Debug, Clone, Default)]
pub struct Standings(pub Vec<(Peer, Option<Standing>)>);

/// Questions to all masters, each repeated at its own pace.
struct Search<'a> {
    detector: &'a ListDetector,
    node: &'a Node,
    questions: FuturesUnordered<LocalBoxFuture<'static, (Asker, Standing)>>,
    standings: Standings,
    next_warning: Instant,
}

// === impl ListDetector ===

impl ListDetector {
    /// Creates a detector. It presents `login`, and the certificate of the asking node if that has one.
    pub const fn new(masters: Vec<Peer>, login: Option<Authorization>) -> Self {
        Self { masters, login }
    }

    /// Asks each master once. If none of them leads, also asks the master to which they refer.
    pub async fn ask_all(&self, node: &Node) -> Standings {
        let ask = async |master: &Peer| {
            let standing = self.asker(master, node).ask().await;
            (master.clone(), Some(standing))
        };
        let mut all = Standings(join_all(self.masters.iter().map(&ask)).await);
        if all.leader().is_none()
            && let Some(other) = all.referral()
        {
            all.0.push(ask(&other).await);
        }
        all
    }

    /// Waits until a master leads.
    ///
    /// # Errors
    ///
    /// Returns the masters' answers when `gives_up` is true for them. It is called after each answer.
    pub async fn find(
        &self,
        node: &Node,
        gives_up: impl Fn(&Standings) -> bool,
    ) -> Result<Peer, Standings> {
        let mut search = Search::new(self, node);
        loop {
            if let (leader, Standing::Leads { .. }) = search.next().await {
                return Ok(leader);
            }
            if gives_up(&search.standings) {
                return Err(search.standings);
            }
        }
    }

    /// Waits until `leader` has lost the leadership or was restarted. Returns its successor, if that is known.
    async fn watch(&self, leader: Peer, node: &Node) -> Option<Peer> {
        let (mut asker, mut first_id) = (self.asker(&leader, node), None);
        loop {
            let mut standing = asker.ask().await;
            if matches!(standing, Standing::Unknown(_) | Standing::Refuses) {
                let mut search = Search::new(self, node);
                search.add(&leader, Duration::ZERO);
                standing = loop {
                    match search.next().await {
                        (_, Standing::Unknown(_) | Standing::Refuses) => {}
                        (master, standing) if master == leader => break standing,
                        (master, Standing::Leads { .. }) => return Some(master),
                        (_, Standing::Waits { .. }) => {}
                    }
                };
            }
            match standing {
                Standing::Leads { id } if *first_id.get_or_insert_with(|| id.clone()) == id => {}
                _ => return None,
            }
            sleep(WATCH_INTERVAL).await;
        }
    }

    fn asker(&self, master: &Peer, node: &Node) -> Asker {
        Asker::new(master.clone(), node, self.login.as_ref())
    }
}

impl Detector for ListDetector {
    fn detect(&self, node: &Node, previous: Option<&Peer>) -> Detection {
        let (detector, node, previous) = (self.clone(), node.clone(), previous.cloned());
        Box::pin(async move {
            if let Some(leader) = previous {
                return detector.watch(leader, &node).await;
            }
            // A client with a wrong login must not wait for ever. The master that refuses it will tell it why.
            let found = detector.find(&node, |it| it.refuser().is_some()).await;
            found.map_or_else(|standings| standings.refuser().cloned(), Some)
        })
    }
}

// === impl Standings ===

impl Standings {
    /// Returns the master that says that it leads.
    pub fn leader(&self) -> Option<&Peer> {
        self.first_with(|it| matches!(it, Standing::Leads { .. }))
    }

    /// Returns a master that refuses the client, once all have answered, and unless an election is under way.
    pub fn refuser(&self) -> Option<&Peer> {
        let is_open =
            |it: &Option<Standing>| matches!(it, None | Some(Standing::Waits { leader: None, .. }));
        self.first_with(|it| *it == Standing::Refuses)
            .filter(|_| !self.0.iter().any(|(_, it)| is_open(it)))
    }

    /// Returns whether no master gives a usable response.
    pub fn are_all_down(&self) -> bool {
        let mut all = self.0.iter();
        all.all(|(_, it)| matches!(it, Some(Standing::Unknown(_))))
    }

    fn first_with(&self, is_wanted: impl Fn(&Standing) -> bool) -> Option<&Peer> {
        let mut all = self.0.iter();
        let (master, _) = all.find(|(_, it)| it.as_ref().is_some_and(&is_wanted))?;
        Some(master)
    }

    /// Returns a master that was not asked yet, and that another one takes for the leader.
    fn referral(&self) -> Option<Peer> {
        self.0.iter().find_map(|(_, standing)| match standing {
            Some(Standing::Waits { leader, .. }) => leader.clone().filter(|it| !self.contains(it)),
            _ => None,
        })
    }

    fn contains(&self, master: &Peer) -> bool {
        self.0.iter().any(|(it, _)| it == master)
    }
}

impl fmt::Display for Standings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.0.iter().map(|(master, standing)| match standing {
            Some(standing) => format!("{}: {standing}", master.authority()),
            None => format!("{}: has not answered yet", master.authority()),
        });
        f.write_str(&Vec::from_iter(lines).join("; "))
    }
}

// === impl Search ===

impl<'a> Search<'a> {
    fn new(detector: &'a ListDetector, node: &'a Node) -> Self {
        let mut search = Self {
            detector,
            node,
            questions: FuturesUnordered::new(),
            standings: Standings::default(),
            next_warning: Instant::now() + WARNING_INTERVAL,
        };
        for master in &detector.masters {
            search.add(master, Duration::ZERO);
        }
        search
    }

    fn add(&mut self, master: &Peer, delay: Duration) {
        if !self.standings.contains(master) {
            self.standings.0.push((master.clone(), None));
            self.ask(self.detector.asker(master, self.node), delay);
        }
    }

    fn ask(&self, mut asker: Asker, delay: Duration) {
        self.questions.push(Box::pin(async move {
            if !delay.is_zero() {
                sleep(delay).await;
            }
            let standing = asker.ask().await;
            (asker, standing)
        }));
    }

    /// Returns the next answer of any master. Never returns if the list is empty.
    async fn next(&mut self) -> (Peer, Standing) {
        let Some((asker, standing)) = self.questions.next().await else {
            return std::future::pending().await;
        };
        let master = asker.master.clone();
        self.ask(asker, SEARCH_INTERVAL);
        if let Some((_, known)) = self.standings.0.iter_mut().find(|(it, _)| *it == master) {
            *known = Some(standing.clone());
        }
        // It may be a listed master under another name. The delay lets that one answer first.
        if self.standings.0.len() < self.detector.masters.len() + MAX_REFERRALS
            && let Some(other) = self.standings.referral()
        {
            self.add(&other, SEARCH_INTERVAL);
        }
        if Instant::now() >= self.next_warning && self.standings.leader().is_none() {
            warn!("found no leading master: {}", self.standings);
            self.next_warning = Instant::now() + WARNING_INTERVAL;
        }
        (master, standing)
    }
}
