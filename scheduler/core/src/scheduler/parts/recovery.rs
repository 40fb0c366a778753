//! A new leader finds out whether its state is the latest one, for services, jobs and batches.
//!
//! **Invariant:** each launch that an agent remembers is in the state's lineage, or else the state counts as restored. No
//! run starts before the agents that are there have had their time to answer, and none on an agent that has not answered.
//!
//! For example, leader A has made 40 launches when a backup is taken, and goes on to 50. Leader B makes those up to 55.
//! The backup, whose lineage is `A: 40`, is put back. Leader C launches 41 to 70, and stores `A: 40, C: 70`. An agent that
//! answers only then, even to a later leader, names `A: 47` or `B: 55`. Neither is in the lineage, so the state is old.
//!
//! `handle/recall.rs` draws the consequences, and `state/doubt.rs` has what must outlive this leader.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::net::SocketAddr;
use std::time::Duration;

use extensions::exchange::{Exchange, Intervals, Status};
use extensions::launches::{Launch, Recall, Recalled};
use messages::v1::TaskStatus;
use model::{AgentId, FrameworkId, TaskId};

use super::{Agents, KnownAgent, ListState, Presence, Store};
use crate::Timestamp;
use crate::scheduler::{Changed, Effect, Timer, Turn};
use crate::state::Agent;

const INTERVALS: Intervals = Intervals {
    first_retry: Duration::from_millis(500),
    max_retry: Duration::from_secs(10),
    timeout: Duration::from_secs(2),
};

/// Interval at which an agent is asked while it runs an attempt of a lost state.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Time for which a restored state waits for agents that are away or silent. They return to a new master one by one.
const RETURN_TIME: Duration = Duration::from_secs(60);

/// Maximum number of agents whose first answer is awaited at a time.
const MAX_AWAITED: usize = 512;

/// A leader's knowledge about its state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RecoveryState {
    /// The agents that are there have not all answered. No run starts.
    #[default]
    Checking,
    /// Nothing shows that the state is old. Nobody waits for an absent agent.
    Current,
    /// The state is old, and its agents get a minute to return and answer. No run and no command of a batch starts.
    Restoring,
    /// The state has taken over what the agents have told. Only the runs in doubt wait for the others.
    Restored,
}

impl RecoveryState {
    /// Returns whether answers are expected that may show a run to have started.
    pub const fn is_asking(self) -> bool {
        matches!(self, Self::Checking | Self::Restoring)
    }

    /// Returns whether the state is known to be old.
    pub const fn is_old(self) -> bool {
        matches!(self, Self::Restoring | Self::Restored)
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Recovery {
    /// The framework of the inherited state. `None` if there is nothing to ask, or no way to.
    framework: Option<FrameworkId>,
    /// The latest time in the IDs of the inherited tasks.
    launched: Timestamp,
    /// The attempts that the inherited state has not seen end, by their agents.
    attempts: BTreeMap<AgentId, BTreeSet<TaskId>>,
    /// The IDs of those agents by their addresses. An agent that gets a new ID keeps its memory.
    former_ids: BTreeMap<SocketAddr, BTreeSet<AgentId>>,
    /// The time of the first list of agents.
    first_list: Option<Duration>,
    /// The state that plans and batches were last told.
    published: Option<RecoveryState>,
    /// Whether the master doesn't list its agents, so that not all can be asked.
    is_refused: bool,
    agents: BTreeMap<SocketAddr, Asked>,
    /// The agents that wait for their first request.
    queued: VecDeque<SocketAddr>,
    /// The agents whose first request has neither an answer nor timed out.
    awaited: BTreeSet<SocketAddr>,
    /// The agents whose requests may be due again.
    due: BTreeSet<SocketAddr>,
    /// The attempts of jobs that the state has yet to take over, with the hosts of their agents.
    news: Vec<(Launch, String)>,
    /// The ends of [`Self::attempts`].
    ends: BTreeMap<TaskId, TaskStatus>,
    /// The highest number in a task's ID for each workload with volumes.
    launches: BTreeMap<String, u32>,
    changes: BTreeSet<Changed>,
}

#[derive(Debug, Clone)]
struct Asked {
    agent: AgentId,
    host: String,
    exchange: Exchange,
    /// [`Recalled::complete_since`], once it has answered.
    complete_since: Option<Timestamp>,
}

impl Recovery {
    pub(crate) fn new(state: &Store) -> Self {
        let mut attempts = BTreeMap::<_, BTreeSet<_>>::new();
        let mut former_ids = BTreeMap::<_, BTreeSet<_>>::new();
        for job in state.jobs() {
            for agent in job.tasks().map(|task| &task.agent) {
                if let Some(address) = agent.daemon() {
                    former_ids
                        .entry(address)
                        .or_default()
                        .insert(agent.id.clone());
                }
            }
            let running = job
                .tasks()
                .map(|task| (task.task_id.clone(), task.agent.id.clone()));
            let doubtful = job.runs.active.iter().filter(|run| run.doubt.is_some());
            for (task, agent) in running.chain(doubtful.filter_map(|run| run.previous.clone())) {
                attempts.entry(agent).or_default().insert(task);
            }
        }
        Self {
            framework: state.framework_id.clone(),
            launched: state.doubt().map_or(state.launched, |doubt| doubt.launched),
            attempts,
            former_ids,
            ..Self::default()
        }
    }

    pub(crate) fn wants_list(&self) -> bool {
        self.framework.is_some() && self.first_list.is_none()
    }

    pub(crate) fn state(&self, store: &Store) -> RecoveryState {
        match (store.doubt(), self.awaits_answers()) {
            (None, true) => RecoveryState::Checking,
            (None, false) => RecoveryState::Current,
            (Some(doubt), false) if doubt.has_asked => RecoveryState::Restored,
            (Some(_), _) => RecoveryState::Restoring,
        }
    }

    /// Tells the plans and the batches of a new state.
    pub(crate) fn publish(&mut self, store: &Store, turn: &mut Turn<'_, '_>) {
        let state = self.state(store);
        if self.published.replace(state) != Some(state) {
            self.changes.insert(Changed::Recovery);
            turn.effects.push(Effect::Recovery(state));
        }
    }

    /// Returns whether an agent that is there may still answer in time.
    pub(crate) fn awaits_answers(&self) -> bool {
        self.wants_list() || !self.awaited.is_empty() || !self.queued.is_empty()
    }

    /// Returns whether a restore should wait for a listed agent. A new master lists no address before the agent's return.
    pub(crate) fn expects(&self, known: &KnownAgent, now: Duration) -> bool {
        self.first_list
            .is_none_or(|first| now < first + RETURN_TIME)
            && (known.presence == Presence::Away || known.agent.daemon().is_some())
            && may_answer(&known.agent)
            && !self.has_answered(&known.agent)
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.is_refused
    }

    /// Asks at an agent's address, unless that has been done under any ID. Returns whether the answer is still expected.
    pub(crate) fn await_machine(&mut self, agent: &Agent) -> bool {
        if agent
            .daemon()
            .is_some_and(|address| !self.agents.contains_key(&address))
        {
            self.ask(agent);
        }
        self.awaits(agent)
    }

    /// Returns whether the first answer from an agent's address is still expected.
    pub(crate) fn awaits(&self, agent: &Agent) -> bool {
        let asked = agent.daemon().and_then(|address| self.agents.get(&address));
        asked.is_some_and(|asked| asked.exchange.status() == Status::Waiting)
    }

    /// Returns whether an agent has told all that it has launched for a state after the inherited one.
    pub(crate) fn has_heard(&self, agent: &Agent) -> bool {
        let complete_since = self.asked(agent).and_then(|asked| asked.complete_since);
        complete_since.is_some_and(|since| since <= self.launched)
    }

    /// Returns whether an agent is there, and is silent or remembers too little.
    pub(crate) fn has_gap(&self, agent: &Agent) -> bool {
        agent.has_extensions() == Some(false)
            || (self.asked(agent).is_some() && !self.has_heard(agent))
    }

    /// Returns whether an agent has been asked, and is able to answer, but has not.
    pub(crate) fn owes_answer(&self, agent: &Agent) -> bool {
        let is_asked = !self.is_refused && may_answer(agent) && self.asked(agent).is_some();
        is_asked && !self.has_answered(agent)
    }

    fn has_answered(&self, agent: &Agent) -> bool {
        self.asked(agent)
            .is_some_and(|asked| asked.complete_since.is_some())
    }

    fn asked(&self, agent: &Agent) -> Option<&Asked> {
        self.agents
            .get(&agent.daemon()?)
            .filter(|asked| asked.agent == agent.id)
    }

    /// Returns the terminal status of an inherited attempt, as its agent remembers it.
    pub(crate) fn end_of(&self, task: &TaskId) -> Option<&TaskStatus> {
        self.ends.get(task)
    }

    /// Returns the highest number that a lost state has given to a task of a workload with volumes.
    pub(crate) fn launches_of(&self, workload: &str) -> u32 {
        self.launches.get(workload).copied().unwrap_or(0)
    }

    /// Asks the agents of a new list that have not been asked, and stops asking those that have left.
    pub(crate) fn agents_listed(&mut self, agents: &Agents, now: Duration) {
        self.first_list.get_or_insert(now);
        self.is_refused = agents.list_state() == ListState::Refused;
        for known in agents
            .all()
            .filter(|known| known.presence != Presence::Away)
        {
            self.ask(&known.agent);
        }
        let has_left = |asked: &Asked| {
            agents
                .get(&asked.agent)
                .is_none_or(|known| known.presence == Presence::Away)
        };
        self.agents
            .retain(|_, asked| asked.exchange.status() != Status::Silent || !has_left(asked));
    }

    /// Asks an agent, unless that has been done or its release can't answer.
    pub(crate) fn ask(&mut self, agent: &Agent) {
        if let Some(address) = agent.daemon()
            && self.framework.is_some()
            && !self.is_refused
            && may_answer(agent)
            && self.asked(agent).is_none()
        {
            let asked = Asked {
                agent: agent.id.clone(),
                host: agent.host.clone(),
                exchange: Exchange::new(INTERVALS),
                complete_since: None,
            };
            self.agents.insert(address, asked);
            self.queued.push_back(address);
            self.changes.insert(Changed::Recovery);
        }
    }

    /// Records an answer. `is_known` tells the attempts whose ends will come as updates of the state's own tasks.
    pub(crate) fn record(
        &mut self,
        address: SocketAddr,
        answer: Recalled,
        is_known: impl Fn(&Launch) -> bool,
        now: Duration,
    ) {
        let Some(asked) = self.agents.get_mut(&address) else {
            return;
        };
        let must_poll = answer
            .launches
            .iter()
            .any(|launch| launch.is_running() && !is_known(launch));
        asked.exchange.record_answer();
        asked
            .exchange
            .ask_at(must_poll.then_some(now + POLL_INTERVAL));
        asked.complete_since = Some(Timestamp(answer.complete_since));
        for launch in answer.launches {
            if let Some(writer) = &launch.note.writer {
                let highest = self.launches.entry(writer.workload.clone()).or_default();
                *highest = writer.launches.max(*highest);
            }
            if launch.note.run.is_some() && !is_known(&launch) {
                self.news.push((launch, asked.host.clone()));
            } else if let Some(end) = &launch.end {
                self.ends.insert(launch.task, end.status());
            }
        }
        self.awaited.remove(&address);
        self.due.insert(address);
        self.changes.insert(Changed::Recovery);
    }

    /// Takes the attempts that agents have told, in the order of their launches.
    pub(crate) fn take_news(&mut self) -> Vec<(Launch, String)> {
        self.news.sort_by_key(|(launch, _)| launch.note.number);
        mem::take(&mut self.news)
    }

    /// Handles the timer of an agent.
    pub(crate) fn expire(&mut self, address: SocketAddr, now: Duration) {
        let asked = self.agents.get_mut(&address);
        if asked.is_some_and(|asked| asked.exchange.check_timeout(now)) {
            self.awaited.remove(&address);
            self.changes.insert(Changed::Recovery);
        }
        self.due.insert(address);
    }

    /// Returns the request for the agent at an address.
    pub(crate) fn request(&self, address: SocketAddr, store: &Store) -> Option<Recall> {
        let ids = self.former_ids.get(&address).into_iter().flatten();
        let ids = ids.chain([&self.agents.get(&address)?.agent]);
        let attempts = ids.filter_map(|id| self.attempts.get(id));
        Some(Recall {
            framework: self.framework.clone()?,
            after: store.lineage.root,
            lineage: store.lineage.clone(),
            tasks: attempts.flatten().cloned().collect(),
        })
    }

    /// Sends the requests that are due.
    pub(crate) fn send(&mut self, store: &Store, turn: &mut Turn<'_, '_>) {
        while self.awaited.len() < MAX_AWAITED
            && let Some(address) = self.queued.pop_front()
        {
            // An agent at the same address may have answered meanwhile.
            if (self.agents.get(&address))
                .is_some_and(|asked| asked.exchange.status() == Status::Waiting)
            {
                self.awaited.insert(address);
                self.due.insert(address);
            }
        }
        for address in mem::take(&mut self.due) {
            let Some(asked) = self.agents.get_mut(&address) else {
                continue;
            };
            let is_due = asked.exchange.take_due(turn.env.now);
            turn.wake_at(Timer::Recall(address), asked.exchange.next_time());
            let request = is_due.then(|| self.request(address, store)).flatten();
            turn.effects
                .extend(request.map(|request| Effect::Recall(address, request)));
        }
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}

/// Returns `false` for an agent whose release remembers no launches.
fn may_answer(agent: &Agent) -> bool {
    agent.has_extensions() != Some(false)
}
