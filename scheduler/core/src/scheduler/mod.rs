//! The scheduler's decision core: [`Input`]s in, [`Effect`]s out.
//!
//! Inputs only record facts and mark the workloads that they concern. [`Input::Tick`] ends a batch:
//! it plans each marked workload once (`reconcile.rs`). The caller then stores
//! [`Scheduler::take_writes`], and only afterwards carries out the batch's effects.

mod adoption;
mod agents;
mod apply;
mod clock;
mod dependencies;
mod deploy;
mod deployments;
mod drains;
mod ends;
mod external;
mod failures;
mod fit;
mod gates;
mod launch;
mod offers;
mod older_state;
mod outcomes;
mod parents;
mod pods;
mod probes;
mod publishing;
mod reconcile;
mod requests;
mod restored;
mod roles;
mod service_ports;
mod steps;
mod updates;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::master::response::get_agents;
use messages::v1::offer::Operation;
use messages::v1::quota::QuotaConfig;
use messages::v1::{InverseOffer, Offer, OfferId, TaskStatus};
use model::{AgentId, FrameworkId, Role, TaskId};
use runtime_core::Env;

pub use apply::MAX_REVISIONS;
pub use deployments::MAX_PAST_DEPLOYMENTS;
pub use probes::{CheckId, CheckRef, ProbeRequest, ProbeResult};
pub use roles::Groups;

use crate::access::Client;
use crate::event::Event;
use crate::plan::Launch;
use crate::proxy::{ProxyConfig, Report, Routing};
use crate::records::{self, Write};
use crate::request::{Answer, Request};
use crate::state::{Instance, Revision, State, Workload};
use crate::{InstanceId, Name, Timestamp};

/// The settings of the decision core.
#[derive(Debug, Clone)]
pub struct Config {
    /// The role whose resources are used, and for which volumes are reserved.
    pub role: Role,
    /// The roles and users of top-level groups.
    pub groups: Groups,
    /// The framework's principal.
    pub principal: Option<String>,
    /// The settings of the proxy.
    pub proxy: ProxyConfig,
    /// Time after which a task that does not run yet has failed.
    pub launch_timeout: Duration,
    /// The reason why no secrets can be stored, if there is one.
    pub refuse_secrets: Option<String>,
}

/// Something that the scheduler learns.
#[derive(Debug)]
pub enum Input {
    /// A user's request, with a number for its answer.
    Request(u64, Request),
    /// The same from a client, which needs the rights for it and becomes the author of its versions.
    ClientRequest(u64, Request, Box<Client>),
    /// A master has accepted the framework under this ID.
    Subscribed(FrameworkId),
    /// The connection to the master is lost.
    Disconnected,
    /// The master has removed the framework, and ended all its tasks.
    FrameworkRemoved,
    /// Resource offers. Each is accepted or declined at once.
    Offers(Vec<Offer>),
    /// Requests to leave agents before their maintenance.
    InverseOffers(Vec<InverseOffer>),
    /// The status of a task.
    Update(Box<TaskStatus>),
    /// The result of [`Effect::ListAgents`]. `None` if the master did not tell. Agents that have not
    /// returned to a new master yet are listed as inactive.
    Agents(Option<Vec<get_agents::Agent>>),
    /// The quotas that the master had at that time. They come before the agents.
    Quotas(Vec<QuotaConfig>),
    /// The result of [`Effect::Probe`].
    Probed(CheckId, ProbeResult),
    /// The result of [`Effect::Probe`] if neither the task nor its agent could be reached, with the
    /// reason. That proves nothing about the task.
    NotReached(CheckId, String),
    /// The answer of the proxy with this task to [`Effect::Route`]. `None` if it has stopped answering.
    ProxyReported(TaskId, Option<Report>),
    /// Changed settings of the groups. The framework must then have the new [`Scheduler::roles`].
    Groups(Groups),
    /// The end of a batch, or the time of [`Scheduler::next_tick`].
    Tick,
}

/// Something to do once the writes of its batch are stored.
#[derive(Debug)]
pub enum Effect {
    /// Answers the request with this number.
    Answer(u64, Answer),
    /// Tells listeners of an event.
    Publish(Event),
    /// Uses an offer. If the call can't be sent, its tasks must be reported as dropped.
    Accept(OfferId, Vec<Operation>),
    /// Returns offers.
    Decline(Vec<OfferId>),
    /// Answers an inverse offer: whether the scheduler will leave the agent.
    AnswerInverse(OfferId, bool),
    /// Asks for offers, also for those that were declined. [`Scheduler::idle_roles`] need none.
    Revive,
    /// Asks for no more offers.
    Suppress,
    /// Kills a task.
    Kill(TaskRef),
    /// Asks for the status of tasks, or of all if the list is empty.
    Reconcile(Vec<TaskRef>),
    /// Acknowledges a status update.
    Acknowledge(Box<TaskStatus>),
    /// Asks the master for its agents.
    ListAgents,
    /// Runs a health or readiness check.
    Probe(CheckId, ProbeRequest),
    /// Sends the address lists to the proxies, now and whenever one connects anew.
    Route(Routing),
}

/// A task on its agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskRef {
    /// The task's ID.
    pub task_id: TaskId,
    /// The agent's ID, if it is known.
    pub agent_id: Option<AgentId>,
}

/// The decision core. All fields but `state` are rebuilt after a failover.
#[derive(Debug, Clone)]
pub struct Scheduler {
    config: Config,
    roles: BTreeSet<Role>,
    state: State,
    /// The state as of the latest [`Self::take_writes`].
    written: State,
    /// The workloads that have changed since then.
    unwritten: BTreeSet<Name>,
    /// The workloads to plan again.
    unplanned: BTreeSet<Name>,
    /// The workloads whose plans wait for news of agents, quota, proxies or unknown tasks.
    awaiting_news: BTreeSet<Name>,
    /// Whether there is such news since they were planned.
    has_news: bool,
    waits: dependencies::Waits,
    /// The launches that wait only for offers.
    demands: BTreeMap<Name, Demand>,
    /// The tasks that have not ended, by their IDs.
    tasks: BTreeMap<TaskId, TaskEntry>,
    /// The IDs of those that the master has not reported since the latest outage.
    unconfirmed: BTreeSet<TaskId>,
    /// The jobs that have, or once had, a job as their parent.
    children: BTreeMap<Name, BTreeSet<Name>>,
    /// The service that has each service port.
    service_ports: BTreeMap<u16, Name>,
    /// The time at which each workload is planned again, at most one for each.
    wakes: BTreeMap<Name, Timestamp>,
    timers: BTreeSet<(Timestamp, Timer)>,
    clock: clock::Clock,
    gap: older_state::Gap,
    agents: agents::Agents,
    drains: drains::Drains,
    failures: failures::Failures,
    volumes: volumes::Volumes,
    offers: offers::OfferFlow,
    publishing: publishing::Publishing,
    is_subscribed: bool,
    has_written: bool,
}

/// The launches of a workload that wait for offers.
#[derive(Debug, Clone)]
struct Demand {
    revision: Arc<Revision>,
    launches: Vec<Launch>,
    /// Time since when they wait for a better agent than the offered ones.
    deferred_since: Option<Timestamp>,
    /// Whether an agent with room was offered without it, as under quota.
    is_rationed: bool,
}

#[derive(Debug, Clone)]
struct TaskEntry {
    workload: Name,
    instance: InstanceId,
    /// Time of the latest launch, kill or question about it. Any of these may be lost.
    last_call: Timestamp,
    /// The UUID of its latest update with the result of a health check. Updates are repeated.
    last_result: Option<Vec<u8>>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Plan(Name),
    Probe(CheckId),
    /// Ends the drain of the agent with this ID.
    Drain(AgentId, drains::DrainCause),
    /// Revives offers.
    Revive,
    /// Asks for the status of all tasks, in case an update was lost.
    ReconcileAll,
    /// Causes a tick, which looks at the need for offers and for the list of agents.
    Review,
}

/// The time, randomness and output of one input.
struct Turn<'a, 'e> {
    now: Timestamp,
    env: &'a mut Env<'e>,
    effects: &'a mut Vec<Effect>,
    /// The user whose request is handled, if that is known.
    author: Option<String>,
}

impl Turn<'_, '_> {
    fn publish(&mut self, event: Event) {
        self.effects.push(Effect::Publish(event));
    }
}

impl Scheduler {
    /// Continues with a stored state.
    pub fn new(config: Config, state: State, now: Timestamp) -> Self {
        let mut scheduler = Self {
            roles: config.roles(&state),
            config,
            written: state.clone(),
            state: state.clone(),
            unwritten: BTreeSet::new(),
            unplanned: state.workloads.keys().cloned().collect(),
            awaiting_news: BTreeSet::new(),
            has_news: false,
            waits: dependencies::Waits::default(),
            demands: BTreeMap::new(),
            tasks: BTreeMap::new(),
            unconfirmed: BTreeSet::new(),
            children: BTreeMap::new(),
            service_ports: BTreeMap::new(),
            wakes: BTreeMap::new(),
            timers: BTreeSet::from([(now + updates::RECONCILE_INTERVAL, Timer::ReconcileAll)]),
            clock: clock::Clock::new(now),
            gap: older_state::Gap::new(state.launched, now),
            agents: agents::Agents::default(),
            drains: drains::Drains::default(),
            failures: failures::Failures::default(),
            volumes: volumes::Volumes::default(),
            offers: offers::OfferFlow::default(),
            publishing: publishing::Publishing::new(),
            is_subscribed: false,
            has_written: false,
        };
        for workload in state.workloads.values() {
            scheduler.index_definition(&workload.name, None, workload.spec());
            scheduler.index_uses(workload);
            for instance in workload.tasks() {
                scheduler.index_task(&workload.name, instance, Timestamp(0));
                scheduler.agents.lacks_ports |= instance.agent.port.is_none();
                if instance.started.is_some() {
                    scheduler.start_probes(instance, now);
                }
            }
        }
        scheduler.migrate_outcomes();
        scheduler.doubt_tasks();
        scheduler.list_proxies(now);
        scheduler
    }

    /// Handles an input.
    pub fn handle(&mut self, input: Input, env: &mut Env<'_>, effects: &mut Vec<Effect>) {
        let turn = &mut Turn {
            now: env.time.into(),
            env,
            effects,
            author: None,
        };
        self.read_clocks(turn);
        match input {
            Input::Request(number, request) => {
                let answer = self.request(request, turn);
                turn.effects.push(Effect::Answer(number, answer));
            }
            Input::ClientRequest(number, request, client) => {
                let allowed = self.authorize(&request, &client.rights);
                turn.author = Some(client.author);
                let answer = allowed.and_then(|()| self.request(request, turn));
                turn.effects.push(Effect::Answer(number, answer));
            }
            Input::Subscribed(id) => {
                self.subscribed(id, turn.now);
                self.look_for_unknown(turn);
            }
            Input::Disconnected => self.disconnected(),
            Input::FrameworkRemoved => self.framework_removed(turn),
            Input::Offers(offers) => self.offered(&offers, turn),
            Input::InverseOffers(offers) => self.inverse_offered(offers, turn),
            Input::Update(status) => self.update(status, turn),
            Input::Agents(agents) => self.agents_listed(agents, turn),
            Input::Quotas(quotas) => self.quotas_listed(quotas),
            Input::Probed(check, result) => self.probed(check, result, turn),
            Input::NotReached(check, reason) => self.not_reached(check, reason, turn.now),
            Input::ProxyReported(task, report) => self.proxy_reported(&task, report, turn.now),
            Input::Groups(groups) => self.set_groups(groups, turn.now),
            Input::Tick => self.tick(turn),
        }
    }

    /// Returns the state, including changes that are not stored yet.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the time at which the core needs a tick even without another input.
    pub fn next_tick(&self) -> Option<Timestamp> {
        self.timers.first().map(|(time, _)| *time)
    }

    /// Returns the records that have changed since the previous call.
    pub fn take_writes(&mut self) -> Vec<Write> {
        let is_first = !self.has_written;
        let writes = records::changes(&self.written, &self.state, &self.unwritten, is_first);
        self.has_written |= !writes.is_empty();
        self.unwritten.clear();
        self.written = self.state.clone();
        writes
    }

    /// Returns the tasks that have not ended.
    pub fn tasks(&self) -> Vec<TaskRef> {
        self.state
            .workloads
            .values()
            .flat_map(|it| it.tasks())
            .flat_map(TaskRef::of)
            .collect()
    }

    fn tick(&mut self, turn: &mut Turn<'_, '_>) {
        while self.next_tick().is_some_and(|time| time <= turn.now) {
            match self.timers.pop_first() {
                Some((_, Timer::Plan(name))) => drop(self.unplanned.insert(name)),
                Some((_, Timer::Probe(check))) => self.probe(check, turn),
                Some((_, Timer::Drain(agent, cause))) => self.review_drain(agent, cause, turn.now),
                Some((_, Timer::Revive)) => self.offers.revive(),
                Some((_, Timer::ReconcileAll)) => self.reconcile_all(turn),
                Some((_, Timer::Review)) | None => {}
            }
        }
        self.plan_all(turn);
        self.keep_proxies(turn);
        if self.is_subscribed {
            self.list_agents_if_needed(turn);
            self.ask_for_offers(turn);
        }
    }

    fn subscribed(&mut self, id: FrameworkId, now: Timestamp) {
        self.state.framework_id = Some(id);
        self.is_subscribed = true;
        self.offers.revive();
        self.doubt_tasks();
        self.resume(now);
        self.timers
            .insert((now + restored::REPORT_TIME, Timer::Review));
    }

    fn disconnected(&mut self) {
        self.is_subscribed = false;
        self.clock.resumed = None;
        self.doubt_tasks();
    }

    /// Has no task stopped for the sake of others until the master has reported them again.
    fn doubt_tasks(&mut self) {
        self.unconfirmed = self.tasks().into_iter().map(|it| it.task_id).collect();
        self.unplanned.extend(self.state.workloads.keys().cloned());
    }

    /// Returns a workload to change, and has it planned and stored.
    fn edit(&mut self, name: &Name) -> Option<&mut Workload> {
        self.unplanned.insert(name.clone());
        self.edit_quietly(name)
    }

    /// Returns a workload for a change that can't affect its plan, and has it stored.
    fn edit_quietly(&mut self, name: &Name) -> Option<&mut Workload> {
        self.unwritten.insert(name.clone());
        self.state.workloads.get_mut(name).map(Arc::make_mut)
    }

    /// Returns the workload and instance of a task that has not ended.
    fn find_task(&self, task_id: &TaskId) -> Option<(Arc<Workload>, Arc<Instance>)> {
        let entry = self.tasks.get(task_id)?;
        let workload = self.state.workloads.get(&entry.workload)?;
        let instance = workload.instances.get(&entry.instance)?;
        Some((Arc::clone(workload), Arc::clone(instance)))
    }

    /// Adds or replaces an instance.
    fn put_instance(&mut self, name: &Name, instance: Instance) -> Arc<Instance> {
        let instance = Arc::new(instance);
        if let Some(workload) = self.edit(name) {
            workload
                .instances
                .insert(instance.id.clone(), Arc::clone(&instance));
        }
        instance
    }

    fn index_task(&mut self, name: &Name, instance: &Instance, last_call: Timestamp) {
        let entry = TaskEntry {
            workload: name.clone(),
            instance: instance.id.clone(),
            last_call,
            last_result: None,
        };
        let ids = instance.task_ids();
        self.tasks.extend(ids.map(|id| (id.clone(), entry.clone())));
    }
}

/// Adds a name to a set, or removes it.
fn set_member(set: &mut BTreeSet<Name>, name: &Name, is_member: bool) {
    match is_member {
        true => set.insert(name.clone()),
        false => set.remove(name),
    };
}

impl TaskRef {
    /// Iterates over the tasks of an instance that have not ended.
    fn of(instance: &Instance) -> impl Iterator<Item = Self> {
        let has_ended = |index| {
            let container = instance.containers.get::<usize>(index);
            container.is_some_and(|it| it.end.is_some())
        };
        let ids = instance.task_ids().enumerate();
        ids.filter(move |(index, _)| !has_ended(*index))
            .map(|(_, id)| Self {
                task_id: id.clone(),
                agent_id: Some(instance.agent.id.clone()),
            })
    }
}
