//! The actor that asks agents what their tasks and machines use.
//!
//! It asks only while somebody watches, at a limited rate, over the connections that the master has
//! anyway. It reads snapshots, so the master's own actor has no part in it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use model::ids::{AgentId, FrameworkId, TaskId};
use model::usage::{
    History, HistoryReport, HistoryRequest, SAMPLER, Sample, TaskReport, UsageReport, UsageRequest,
};
use rand::Rng as _;
use runtime::metrics::{Counter, Description};
use runtime::{Actor, Context, Declaration, Handle, Node, Pid, Placement, World};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout};

use crate::actor::SharedSnapshot;

/// Time for which the agents are asked after a client's request.
const WATCH_DURATION: Duration = Duration::from_secs(30);
/// Number of agents that are asked at once.
const BATCH_AGENTS: usize = 200;
/// Time between batches.
const BATCH_INTERVAL: Duration = Duration::from_millis(50);
/// Time for the last agents of a round to respond.
const RESPONSE_GRACE: Duration = Duration::from_secs(1);
/// Minimum pause between rounds.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// Pause between rounds for each agent, so that the cost does not grow with the cluster.
const PAUSE_PER_AGENT: Duration = Duration::from_millis(2);
/// Maximum number of requests for a history that wait for agents.
const MAX_WAITING_HISTORIES: usize = 1000;

const METRICS: &[Description] = &[Description::counter(
    "master/usage_{message:requests|reports}",
    "master_usage_messages_total",
    "Requests to agents for their usage, and their reports.",
)];

/// The ID of a task with that of its framework.
pub(crate) type TaskKey = (FrameworkId, TaskId);

/// The latest reports of the agents.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    agents: HashMap<AgentId, Arc<UsageReport>>,
    /// Whether all agents were asked, and had time to respond.
    is_complete: bool,
}

impl Reports {
    /// Returns the sample of an agent's machine.
    pub(crate) fn machine(&self, agent: &AgentId) -> Option<Sample> {
        self.agents.get(agent).map(|report| report.machine)
    }

    /// Returns the sample of a task. Only the task's own agent can report it.
    pub(crate) fn task(&self, task: &master_core::Task) -> Option<&TaskReport> {
        let tasks = &self.agents.get(task.agent())?.tasks;
        let wanted = (task.id(), task.framework());
        let index = tasks.binary_search_by(|it| (&it.task_id, &it.framework_id).cmp(&wanted));
        tasks.get(index.ok()?)
    }

    /// Returns whether an agent was asked and has not responded.
    pub(crate) fn lacks(&self, agent: &AgentId) -> bool {
        self.is_complete && !self.agents.contains_key(agent)
    }
}

/// The access of endpoints to the collector.
#[derive(Clone)]
pub(crate) struct Usage {
    collector: Option<Handle<Collector>>,
    reports: watch::Receiver<Arc<Reports>>,
}

impl Usage {
    /// Starts the collector, unless the node is simulated: such agents have no machine to measure.
    pub(crate) fn start(published: &SharedSnapshot, node: &Node) -> Self {
        let (latest, reports) = watch::channel(Arc::default());
        node.metrics().describe(METRICS);
        let collector = Collector {
            requests: node.metrics().counter("master/usage_requests"),
            reports: node.metrics().counter("master/usage_reports"),
            published: Arc::clone(published),
            latest,
            watched_until: None,
            agents: HashMap::new(),
            unasked: Vec::new(),
            awaited: HashMap::new(),
            histories: BTreeMap::new(),
        };
        let spawn = || node.spawn(Collector::KIND, collector, Placement::OwnThread);
        let collector = matches!(node.world(), World::Real).then(spawn);
        Self {
            collector: collector.and_then(Result::ok),
            reports,
        }
    }

    /// Returns the latest reports. If nobody has watched lately, waits at most `limit` for them, and then
    /// returns those that have come.
    pub(crate) async fn reports(&self, limit: Duration) -> Arc<Reports> {
        let Some(collector) = &self.collector else {
            return Arc::default();
        };
        collector.call_as("watch", Collector::watch);
        let mut reports = self.reports.clone();
        if let Ok(Ok(complete)) = timeout(limit, reports.wait_for(|it| it.is_complete)).await {
            return Arc::clone(&complete);
        }
        let partial = collector.ask(|it, _| it.copy_reports(false)).await;
        partial.unwrap_or_default()
    }

    /// Asks an agent for the last minutes of a task, or of its machine. Returns `None` if it doesn't
    /// respond within `limit`.
    pub(crate) async fn history(
        &self,
        agent: &Pid,
        task: Option<TaskKey>,
        limit: Duration,
    ) -> Option<History> {
        let (sampler, (sender, history)) = (Pid::new(SAMPLER, agent.address), oneshot::channel());
        self.collector
            .as_ref()?
            .call_as("history", move |collector, context| {
                collector.histories.retain(|_, it| !it.is_closed());
                if collector.histories.len() < MAX_WAITING_HISTORIES {
                    let token = context.rng().next_u64();
                    collector.histories.insert(token, sender);
                    context.send(&sampler, HistoryRequest { token, task });
                }
            });
        timeout(limit, history).await.ok()?.ok()
    }
}

/// The actor `usage-collector`.
struct Collector {
    published: SharedSnapshot,
    latest: watch::Sender<Arc<Reports>>,
    /// Time after which no further round begins. `None` while there are no rounds.
    watched_until: Option<Instant>,
    agents: HashMap<AgentId, Arc<UsageReport>>,
    /// The agents that this round has yet to ask, with their samplers.
    unasked: Vec<(AgentId, Pid)>,
    /// The agents that have not responded in this round, by the token of the request.
    awaited: HashMap<u64, AgentId>,
    histories: BTreeMap<u64, oneshot::Sender<History>>,
    requests: Counter,
    reports: Counter,
}

impl Collector {
    fn watch(&mut self, context: &mut Context<'_, Self>) {
        let until = context.now() + WATCH_DURATION;
        if self.watched_until.replace(until).is_none() {
            self.begin_round(context);
        }
    }

    fn begin_round(&mut self, context: &mut Context<'_, Self>) {
        for (_, silent) in self.awaited.drain() {
            self.agents.remove(&silent);
        }
        if self.watched_until.is_none_or(|it| it < context.now()) {
            (self.watched_until, self.agents) = (None, HashMap::new());
            return self.publish(false);
        }
        let snapshot = self.published.load();
        let is_connected =
            |id: &AgentId| snapshot.agents.get(id).is_some_and(|it| it.is_connected());
        self.agents.retain(|id, _| is_connected(id));
        let agents = snapshot.agents.registered().values();
        self.unasked = agents
            .filter(|agent| agent.is_connected())
            .map(|agent| (agent.id().clone(), Pid::new(SAMPLER, agent.pid().address)))
            .collect();
        let count = u32::try_from(self.unasked.len()).unwrap_or(u32::MAX);
        self.ask_batch((PAUSE_PER_AGENT * count).max(MIN_PAUSE), context);
    }

    /// Asks the next agents. After the last ones, `pause` passes until the next round.
    fn ask_batch(&mut self, pause: Duration, context: &mut Context<'_, Self>) {
        let rest = self.unasked.len().saturating_sub(BATCH_AGENTS);
        for (agent, sampler) in self.unasked.drain(rest..) {
            let token = context.rng().next_u64();
            self.awaited.insert(token, agent);
            self.requests.increment();
            context.send(&sampler, UsageRequest { token });
        }
        if rest > 0 {
            context.after(BATCH_INTERVAL, move |it, context| {
                it.ask_batch(pause, context)
            });
            return;
        }
        self.publish_if_all_responded();
        context.after(RESPONSE_GRACE, move |collector, context| {
            collector.publish(true);
            context.after(pause, Self::begin_round);
        });
    }

    fn receive_usage(&mut self, from: &Pid, mut report: UsageReport, _: &mut Context<'_, Self>) {
        let agent = self.awaited.get(&report.token);
        let owner = agent.and_then(|it| model::agent_name::address_in_id(it.as_str()));
        if owner.is_some_and(|it| it != from.address.ip()) {
            return;
        }
        if let Some(agent) = self.awaited.remove(&report.token) {
            let key = |it: &TaskReport| (it.task_id.clone(), it.framework_id.clone());
            report.tasks.sort_by_cached_key(key);
            self.reports.increment();
            self.agents.insert(agent, Arc::new(report));
            self.publish_if_all_responded();
        }
    }

    fn receive_history(&mut self, _: &Pid, report: HistoryReport, _: &mut Context<'_, Self>) {
        if let Some(sender) = self.histories.remove(&report.token) {
            // The client may have left.
            let _ = sender.send(report.history);
        }
    }

    fn publish_if_all_responded(&self) {
        if self.unasked.is_empty() && self.awaited.is_empty() {
            self.publish(true);
        }
    }

    fn publish(&self, is_complete: bool) {
        self.latest.send_replace(self.copy_reports(is_complete));
    }

    fn copy_reports(&self, is_complete: bool) -> Arc<Reports> {
        Arc::new(Reports {
            agents: self.agents.clone(),
            is_complete,
        })
    }
}

impl Actor for Collector {
    const KIND: &'static str = "usage-collector";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on("An agent's latest samples.", Self::receive_usage)
            .on("An agent's last minutes.", Self::receive_history);
    }
}
