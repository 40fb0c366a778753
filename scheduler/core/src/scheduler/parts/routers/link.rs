//! The exchange of lists with one agent.
//!
//! At most one update is on its way. The first one only reads, so that a new leader overwrites nothing that it doesn't
//! know. So does the next one after any doubt about the agent's version.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use extensions::exchange::{Exchange, Intervals};
use extensions::networks::{
    GroupName, GroupReport, List, Obstacle, PublicKey, Report, Subnet, Update,
};
use model::FrameworkId;

use crate::Timestamp;
use crate::state::{Agent, NetworkSupport};

type Changes = BTreeMap<GroupName, Option<Arc<List>>>;

/// The intervals of an update.
const INTERVALS: Intervals = Intervals::constant(Duration::from_secs(5), Duration::from_secs(5));

/// Interval at which an agent with lists is asked for its report while they stay the same.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Debug, Clone)]
pub(super) struct Link {
    pub(super) agent: Arc<Agent>,
    /// The agent's registration at the latest question about its abilities, and the time of that question.
    pub(super) asked: Option<(Option<i64>, Timestamp)>,
    /// The lists that the agent should have. `None` for one that it should drop.
    wanted: Changes,
    /// The lists that it has confirmed. `None` until it has told them.
    held: Option<BTreeMap<GroupName, Arc<List>>>,
    /// The version of `held`. `None` if the agent may have others by now.
    version: Option<u64>,
    pending: Option<Pending>,
    /// When it is due, an update is sent even if it has no changes.
    exchange: Exchange,
    facts: Option<Facts>,
}

/// An update that has no answer yet.
#[derive(Debug, Clone)]
struct Pending {
    id: u64,
    /// `None` if it only reads.
    changes: Option<Changes>,
}

/// The parts of a report that describe the machine.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Facts {
    pub(super) obstacle: Option<Obstacle>,
    pub(super) key: Result<PublicKey, Obstacle>,
    /// Without their lists.
    pub(super) groups: BTreeMap<GroupName, GroupReport>,
}

impl Link {
    pub(super) fn new(agent: &Arc<Agent>) -> Self {
        let mut exchange = Exchange::new(INTERVALS);
        exchange.ask_at(None);
        Self {
            agent: Arc::clone(agent),
            asked: None,
            wanted: Changes::new(),
            held: None,
            version: None,
            pending: None,
            exchange,
            facts: None,
        }
    }

    pub(super) fn facts(&self) -> Option<&Facts> {
        self.facts.as_ref()
    }

    pub(super) fn held(&self) -> Option<&BTreeMap<GroupName, Arc<List>>> {
        self.held.as_ref()
    }

    pub(super) fn is_silent(&self) -> bool {
        self.exchange.has_failed()
    }

    /// Returns the time of the next poll, repetition or timeout.
    pub(super) fn next_time(&self) -> Option<Duration> {
        self.exchange.next_time()
    }

    pub(super) fn support(&self) -> NetworkSupport {
        match self.facts.as_ref().map(|it| &it.obstacle) {
            Some(Some(obstacle)) => NetworkSupport::Missing(obstacle.clone()),
            _ if self.is_silent() => NetworkSupport::Silent,
            Some(None) => NetworkSupport::Present,
            None => NetworkSupport::Unknown,
        }
    }

    /// Returns whether the agent answers, and lacks nothing.
    pub(super) fn is_sound(&self) -> bool {
        let is_complete = |it: &Facts| it.obstacle.is_none() && it.key.is_ok();
        !self.is_silent() && self.facts.as_ref().is_some_and(is_complete)
    }

    /// Iterates over the groups whose lists the agent should have.
    pub(super) fn groups(&self) -> impl Iterator<Item = &GroupName> {
        let wanted = self.wanted.iter();
        wanted.filter_map(|(group, list)| list.as_ref().and(Some(group)))
    }

    pub(super) fn want(&mut self, group: &GroupName, list: Option<&Arc<List>>) {
        // An unanswered read is not repeated while the agent needs no list.
        if self.is_silent() && self.wanted.is_empty() {
            self.poll();
        }
        self.wanted.insert(group.clone(), list.cloned());
    }

    pub(super) fn poll(&mut self) {
        self.exchange.ask_now();
    }

    /// Reads the agent's lists again before the next change.
    pub(super) fn doubt(&mut self) {
        (self.version, self.pending) = (None, None);
        self.exchange.cancel();
    }

    /// Handles the link's timer: the time for the next poll, or for the answer, has passed.
    pub(super) fn expire(&mut self, now: Duration) {
        self.exchange.check_timeout(now);
        if self.pending.is_some() && self.is_silent() {
            self.version = None;
            // A late answer to a read is as good as the answer to its repetition, so that keeps its ID.
            self.pending.take_if(|it| it.changes.is_some());
        }
        // Nobody waits for a silent agent to drop a list. It does so by itself after a while.
        if self.is_silent() {
            self.wanted.retain(|_, list| list.is_some());
        }
        if self.wanted.is_empty() {
            self.exchange.ask_at(None);
        }
    }

    /// Returns the next update, if one is due. It gets the number `id`, unless it repeats a read.
    pub(super) fn next_update(
        &mut self,
        id: u64,
        framework: &FrameworkId,
        subnet: Subnet,
        now: Duration,
    ) -> Option<Update> {
        let is_due = self.exchange.is_due(now);
        let changes = self.version.map(|_| self.changes());
        let has_work = changes.as_ref().unwrap_or(&self.wanted);
        let id = match &self.pending {
            Some(pending) if is_due && pending.changes.is_none() => pending.id,
            None if is_due || !has_work.is_empty() => id,
            // The answer to the pending update will serve as the poll.
            Some(_) if is_due => {
                self.exchange.ask_at(Some(now + INTERVALS.timeout));
                return None;
            }
            _ => return None,
        };
        let owned = |(group, list): (&GroupName, &Option<Arc<List>>)| {
            (group.clone(), list.as_deref().cloned())
        };
        let update = Update {
            id,
            framework: framework.clone(),
            subnet,
            based_on: self.version.unwrap_or_default(),
            changes: changes.iter().flatten().map(owned).collect(),
            wants_lists: changes.is_none(),
        };
        self.pending = Some(Pending { id, changes });
        self.exchange.record_request(now);
        Some(update)
    }

    fn changes(&self) -> Changes {
        let held = |group: &GroupName| self.held.as_ref()?.get(group);
        let differs =
            |(group, list): &(&GroupName, &Option<Arc<List>>)| held(group) != list.as_ref();
        let changes = self.wanted.iter().filter(differs);
        changes
            .map(|(group, list)| (group.clone(), list.clone()))
            .collect()
    }

    /// Records the answer to the pending update. Returns the groups about which it says something new, or `None` if it
    /// answers another update.
    pub(super) fn record(
        &mut self,
        mut report: Report,
        now: Duration,
    ) -> Option<BTreeSet<GroupName>> {
        let pending = self.pending.take_if(|it| it.id == report.id)?;
        let mut news = BTreeSet::new();
        self.version = Some(report.version);
        match pending.changes {
            None => {
                // A removal that was decided before the first read may hit members that a lost state has launched.
                // The agent drops an unused list by itself.
                if self.held.is_none() {
                    self.wanted.retain(|_, list| list.is_some());
                }
                let lists = report.groups.iter_mut();
                let lists = lists.filter_map(|(group, it)| Some((group.clone(), it.list.take()?)));
                self.held = Some(lists.map(|(group, list)| (group, list.into())).collect());
                news.extend(self.groups().cloned());
            }
            Some(changes) if report.is_accepted => {
                let held = self.held.get_or_insert_default();
                // A list that the agent has refused is sent again, so that its reason stays known.
                if changes.is_empty() {
                    held.retain(|group, _| report.groups.contains_key(group));
                }
                for (group, list) in changes {
                    news.insert(group.clone());
                    match list {
                        Some(list) => held.insert(group, list),
                        None => held.remove(&group),
                    };
                }
            }
            Some(_) => self.version = None,
        }
        if let Some(held) = self.held.as_ref().filter(|_| self.version.is_some()) {
            (self.wanted).retain(|group, list| list.is_some() || held.contains_key(group));
        }
        let facts = Some(Facts {
            obstacle: report.obstacle,
            key: report.key,
            groups: report.groups,
        });
        if self.is_silent() || self.facts != facts {
            news.extend(self.groups().cloned());
        }
        self.facts = facts;
        self.exchange.record_answer();
        let next_poll = self.groups().next().map(|_| now + POLL_INTERVAL);
        self.exchange.ask_at(next_poll);
        Some(news)
    }

    /// Records that the agent has no actor for networks. It is asked again later.
    pub(super) fn record_old_release(&mut self, now: Duration) {
        self.exchange.record_unsupported(now);
        self.facts = Some(Facts {
            obstacle: Some(Obstacle::OldRelease),
            key: Err(Obstacle::OldRelease),
            groups: BTreeMap::new(),
        });
    }
}
