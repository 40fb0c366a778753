//! A model of a master with its agents. A task's command tells what it does: `crash` fails, `work`
//! finishes, and any other runs until it is killed. `sick` fails its probes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use extensions::descriptions::{Describe, Described, Description};
use extensions::images::{Release, Released};
use extensions::launches::{Memory, Recall};
use messages::v1::master::response::get_agents;
use messages::v1::offer::Operation;
use messages::v1::{
    Address, AgentId, AgentInfo, Attribute, ExecutorInfo, Offer, OfferId, TaskId, TaskInfo,
    TaskState, TaskStatus, Url, task_status::Reason, value,
};
use model::claims::Claims;
use model::{Resources, Role, own_exit};
use runtime_core::{Env, Time};
use scheduler_core::event::Event;
use scheduler_core::plan::StopReason;
use scheduler_core::proxy::{ProxyConfig, Routing};
use scheduler_core::records::{self, Records};
use scheduler_core::request::{Answer, Change, Expect, Request};
use scheduler_core::spec::{Command, Count, Job, Kind, Service, Spec, Task};
use scheduler_core::state::{DeploymentId, Outcome, Workload};
use scheduler_core::{Config, Effect, Input, MissingAgents, Name, Scheduler, Timestamp};

use crate::registry::Registry;
use crate::routers::{self, Router};

/// 2026-01-01T00:00:00Z.
pub(crate) const START: Timestamp = Timestamp(1_767_225_600_000);

const STEP: Duration = Duration::from_millis(250);

/// Maximum time between two steps while nothing happens.
const MAX_IDLE_STEP: Duration = Duration::from_secs(5);

pub(crate) struct Cluster {
    pub(crate) scheduler: Scheduler,
    pub(crate) now: Timestamp,
    pub(crate) records: Records,
    /// The unused resources of each agent. Its ID is also its host name.
    pub(crate) free: BTreeMap<String, Resources>,
    pub(crate) running: BTreeMap<String, TaskInfo>,
    pub(crate) launched: Vec<TaskInfo>,
    pub(crate) wants_offers: bool,
    /// Whether another scheduler takes over after each batch that has written something.
    pub(crate) fails_over: bool,
    /// Whether the updates of launched tasks are lost.
    pub(crate) is_silent: bool,
    /// Whether the operations on offers are lost.
    pub(crate) loses_calls: bool,
    pub(crate) loses_kills: bool,
    /// Whether requests for the status of tasks are lost.
    pub(crate) loses_questions: bool,
    /// Whether requests for the list of agents are lost.
    pub(crate) loses_lists: bool,
    /// The executor of each task of a group.
    pub(crate) executors: BTreeMap<String, ExecutorInfo>,
    /// The attribute `zone` of each agent that has one.
    pub(crate) zones: BTreeMap<String, String>,
    /// The agents that make no offers, and that the master says nothing about but their names.
    pub(crate) away: BTreeSet<String>,
    /// The agents that the master has marked as unreachable.
    pub(crate) unreachable: BTreeSet<String>,
    /// The agents whose offers another framework holds.
    pub(crate) withheld: BTreeSet<String>,
    /// The agents on which no container can be created.
    pub(crate) broken: BTreeSet<String>,
    /// The tasks that fail their probes, whatever their command is.
    pub(crate) sick: BTreeSet<String>,
    /// Whether probes reach neither tasks nor agents.
    pub(crate) is_cut_from_agents: bool,
    /// Whether each step offers only one agent, as under quota.
    pub(crate) offers_one_agent: bool,
    /// The latest lists for the proxies.
    pub(crate) routing: Routing,
    pub(crate) claims: Claims,
    /// The reason of each stop so far.
    pub(crate) stops: Vec<StopReason>,
    /// The agents' side of private networks. Without any, agents have no addresses.
    pub(crate) routers: BTreeMap<SocketAddr, Router>,
    /// The descriptions of the copies. Without them, agents have no addresses, and the master lists no tasks.
    pub(crate) descriptions: Option<BTreeMap<String, Description>>,
    /// Whether agents have no actor for descriptions, like those of release 1.13.
    pub(crate) refuses_descriptions: bool,
    /// An agent of this release whose descriptions don't arrive.
    pub(crate) slow_describer: Option<String>,
    /// The copies whose folders are gone.
    pub(crate) lost_folders: BTreeSet<String>,
    /// The agents that an operator has declared gone, each with the time of that.
    pub(crate) gone: BTreeMap<model::AgentId, Timestamp>,
    /// The launches that each agent remembers. Only an agent with an address can be asked.
    pub(crate) memories: BTreeMap<String, Memory>,
    /// Whether the scheduler also reaches the agents that the master doesn't.
    pub(crate) reaches_all_agents: bool,
    pub(crate) loses_recalls: bool,
    /// Without one, agents announce no release.
    pub(crate) registry: Option<Registry>,
    /// The agents whose offers were declined since the latest revive.
    filtered: BTreeSet<String>,
    /// The monotonic clock.
    uptime: Duration,
    /// Whether the latest step has handled no input or timer, and has only declined offers.
    is_idle: bool,
    used_ids: BTreeSet<String>,
    inputs: VecDeque<Input>,
    answer: Option<Answer>,
    random: u64,
}

pub(crate) fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn spec(command: &str, kind: Kind) -> Spec {
    let task = Task {
        command: Command::Shell(command.to_owned()),
        ..Task::default()
    };
    Spec {
        task,
        kind,
        notes: BTreeMap::new(),
        concealed: [].into(),
    }
}

pub(crate) fn service(command: &str, count: u32, change: impl FnOnce(&mut Service)) -> Spec {
    let mut service = Service {
        count: Count::Fixed(count),
        ..Service::default()
    };
    change(&mut service);
    spec(command, Kind::Service(service))
}

pub(crate) fn job(command: &str, job: Job) -> Spec {
    spec(command, Kind::Job(job))
}

pub(crate) fn put(text: &str, spec: Spec) -> Change {
    Change::Put {
        name: name(text),
        spec: Box::new(spec),
        expect: Expect::Anything,
    }
}

pub(crate) fn command(task: &TaskInfo) -> &str {
    task.command.as_ref().unwrap().value()
}

/// Returns the host of an agent. `a0-again` is a new ID of `a0`.
fn host(agent: &str) -> &str {
    agent.trim_end_matches("-again")
}

pub(crate) fn config() -> Config {
    Config {
        name: "test".to_owned(),
        role: Role::parse("apps").unwrap(),
        principal: None,
        proxy: ProxyConfig::default(),
        network_subnet: extensions::networks::Subnet::DEFAULT,
        launch_timeout: Duration::from_secs(300),
        refuse_secrets: None,
        groups: Default::default(),
    }
}

fn scheduler(records: &Records, now: Timestamp) -> Scheduler {
    Scheduler::new(config(), records::load(records).unwrap(), now)
}

fn resources(protos: &[messages::v1::Resource]) -> Resources {
    Resources::from_proto(protos).unwrap()
}

/// Returns the resources that a task takes from others. A shared volume stays free.
fn taken_by(task: &TaskInfo) -> Resources {
    resources(&task.resources).non_shared()
}

fn total() -> Resources {
    Resources::parse("cpus:2;mem:1024;disk:100;ports:[31000-31009]", &Role::any()).unwrap()
}

impl Cluster {
    pub(crate) fn new(agents: usize) -> Self {
        let mut cluster = Self {
            scheduler: scheduler(&Records::new(), START),
            now: START,
            records: Records::new(),
            free: BTreeMap::new(),
            running: BTreeMap::new(),
            launched: Vec::new(),
            wants_offers: false,
            fails_over: false,
            is_silent: false,
            loses_calls: false,
            loses_kills: false,
            loses_questions: false,
            loses_lists: false,
            executors: BTreeMap::new(),
            inputs: VecDeque::from([Input::Subscribed("F".into())]),
            zones: BTreeMap::new(),
            away: BTreeSet::new(),
            unreachable: BTreeSet::new(),
            withheld: BTreeSet::new(),
            broken: BTreeSet::new(),
            sick: BTreeSet::new(),
            is_cut_from_agents: false,
            offers_one_agent: false,
            routing: Routing::default(),
            stops: Vec::new(),
            claims: Claims::default(),
            routers: BTreeMap::new(),
            descriptions: None,
            refuses_descriptions: false,
            slow_describer: None,
            lost_folders: BTreeSet::new(),
            gone: BTreeMap::new(),
            memories: BTreeMap::new(),
            reaches_all_agents: false,
            loses_recalls: false,
            registry: None,
            filtered: BTreeSet::new(),
            uptime: Duration::ZERO,
            is_idle: false,
            used_ids: BTreeSet::new(),
            answer: None,
            random: 1,
        };
        (0..agents).for_each(|_| cluster.add_agent());
        cluster.step();
        // The first list of agents must not arrive after a test has given them zones or addresses.
        cluster.step();
        cluster
    }

    /// Returns a cluster whose agents describe their copies and tell their launches.
    pub(crate) fn with_addresses(agents: usize) -> Self {
        let mut cluster = Self::new(0);
        cluster.descriptions = Some(BTreeMap::new());
        (0..agents).for_each(|_| cluster.add_agent());
        cluster
    }

    pub(crate) fn add_agent(&mut self) {
        self.free.insert(format!("a{}", self.free.len()), total());
    }

    pub(crate) fn request(&mut self, request: Request) -> Answer {
        self.ask(Input::Request(0, request))
    }

    /// Returns the answer to an input with a request.
    pub(crate) fn ask(&mut self, input: Input) -> Answer {
        self.inputs.push_back(input);
        self.step();
        self.answer.take().unwrap()
    }

    pub(crate) fn change(&mut self, changes: Vec<Change>) -> Answer {
        self.request(Request::Deploy {
            changes,
            force: false,
            dry_run: false,
        })
    }

    /// Starts a deployment.
    pub(crate) fn start(&mut self, change: Change) -> DeploymentId {
        self.change(vec![change])
            .unwrap()
            .deployment
            .unwrap()
            .id
            .clone()
    }

    /// Steps until a deployment has ended, and checks an invariant after each step.
    pub(crate) fn finish(&mut self, id: &DeploymentId, mut check: impl FnMut(&Self)) -> Outcome {
        for _ in 0..4000 {
            if let Some((_, outcome)) = &self.scheduler.state().deployment(id).unwrap().end {
                return outcome.clone();
            }
            self.step();
            check(self);
        }
        panic!("the deployment does not end: {:#?}", self.scheduler.state());
    }

    pub(crate) fn deploy(&mut self, change: Change) {
        let id = self.start(change);
        assert_eq!(self.finish(&id, |_| {}), Outcome::Succeeded);
    }

    /// Lets time pass. While nothing happens, the steps are longer: up to a twentieth of that time.
    pub(crate) fn pass(&mut self, seconds: u64) {
        let duration = Duration::from_secs(seconds);
        let until = self.now + duration;
        while self.now < until {
            self.step();
            let limit = until.min(self.now + MAX_IDLE_STEP.min(duration / 20));
            let limit = self
                .scheduler
                .next_tick()
                .map_or(limit, |due| due.min(limit));
            // The last step before a timer stays, since its audit finds a plan that needed an earlier one.
            while self.is_idle && self.now + 2 * STEP < limit {
                self.now = self.now + STEP;
                self.uptime += STEP;
            }
        }
    }

    pub(crate) fn workload(&self, text: &str) -> &Workload {
        self.scheduler.state().workload(&name(text)).unwrap()
    }

    /// Returns the number of running tasks with this command.
    pub(crate) fn count(&self, wanted: &str) -> usize {
        self.running
            .values()
            .filter(|task| command(task) == wanted)
            .count()
    }

    /// Returns the agents of the running tasks, sorted.
    pub(crate) fn agents(&self) -> Vec<&str> {
        let mut agents: Vec<_> = self
            .running
            .values()
            .map(|it| it.agent_id.value.as_str())
            .collect();
        agents.sort_unstable();
        agents
    }

    /// Sends a status update.
    pub(crate) fn report(&mut self, id: &str, state: TaskState) {
        self.report_health(id, state, None);
    }

    pub(crate) fn report_health(&mut self, id: &str, state: TaskState, healthy: Option<bool>) {
        self.send(id, state, |it| it.healthy = healthy);
    }

    pub(crate) fn send(
        &mut self,
        id: &str,
        state: TaskState,
        change: impl FnOnce(&mut TaskStatus),
    ) {
        let task_id = TaskId {
            value: id.to_owned(),
        };
        let mut status = TaskStatus {
            task_id,
            state: state.into(),
            ..TaskStatus::default()
        };
        change(&mut status);
        self.inputs.push_back(Input::Update(Box::new(status)));
    }

    pub(crate) fn end(&mut self, id: &str, state: TaskState) {
        if let Some(task) = self.running.remove(id) {
            *self.free.get_mut(&task.agent_id.value).unwrap() += taken_by(&task);
            if let Some(executor) = self.executors.remove(id)
                && !self.executors.values().any(|it| *it == executor)
            {
                *self.free.get_mut(&task.agent_id.value).unwrap() += resources(&executor.resources);
            }
            // Only these two end by themselves. Any other task that does so has got a signal.
            let is_own = own_exit::is_marked(task.labels.as_ref())
                && matches!(
                    (command(&task), state),
                    ("work", TaskState::TaskFinished) | ("crash", TaskState::TaskFailed)
                );
            self.send(id, state, |it| {
                if is_own {
                    own_exit::mark(&mut it.labels);
                }
            });
            if let Some(Input::Update(status)) = self.inputs.back()
                && let Some(memory) = self.memories.get_mut(&task.agent_id.value)
            {
                memory.record_end(&"F".into(), status);
            }
        }
    }

    /// Lets the scheduler handle one batch, and carries out its effects.
    pub(crate) fn step(&mut self) {
        self.now = self.now + STEP;
        self.uptime += STEP;
        let is_due = self
            .scheduler
            .next_tick()
            .is_some_and(|due| due <= self.now);
        let has_work = is_due || !self.inputs.is_empty() || self.offers_one_agent;
        let offer = |(id, free): (&String, &Resources)| Offer {
            id: OfferId { value: id.clone() },
            agent_id: AgentId { value: id.clone() },
            hostname: host(id).to_owned(),
            attributes: self.attributes(id),
            resources: free.to_proto(),
            url: self.address(id).map(|it| Url {
                address: Address {
                    ip: Some(it.ip().to_string()),
                    port: it.port().into(),
                    hostname: None,
                },
                ..Url::default()
            }),
            ..Offer::default()
        };
        let present = self
            .free
            .iter()
            .filter(|(id, _)| self.is_present(id) && !self.withheld.contains(*id));
        let offers: Vec<_> = match self.offers_one_agent {
            true => Vec::from_iter(
                (present.map(offer)).find(|it| !self.filtered.contains(&it.id.value)),
            ),
            false => present.map(offer).collect(),
        };
        let offers = self.wants_offers.then_some(Input::Offers(offers));
        let mut random = || {
            self.random = self
                .random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            self.random
        };
        let mut env = Env::new(
            self.uptime,
            Time::from(self.now.since(Timestamp(0))),
            &mut random,
        );
        let mut effects = Vec::new();
        for input in self.inputs.drain(..).chain(offers).chain([Input::Tick]) {
            self.scheduler.handle(input, &mut env, &mut effects);
        }
        // With thousands of workloads, the audits of a test would take a minute.
        if self.scheduler.state().workloads.len() <= 100 {
            self.scheduler.audit_plans(self.now).unwrap();
        }
        let writes = self.scheduler.take_writes();
        let only_declines = effects
            .iter()
            .all(|effect| matches!(effect, Effect::Decline(_)));
        self.is_idle = !has_work && only_declines && writes.is_empty();
        if writes.is_empty() {
            return effects.into_iter().for_each(|it| self.carry_out(it));
        }
        writes
            .into_iter()
            .for_each(|it| it.apply_to(&mut self.records));
        if self.fails_over {
            self.scheduler = scheduler(&self.records, self.now);
            self.inputs.push_back(Input::Subscribed("F".into()));
        }
        effects.into_iter().for_each(|it| self.carry_out(it));
        if self.fails_over {
            self.answer_for_all();
        }
    }

    /// Lets a new scheduler continue from the records after an outage.
    pub(crate) fn restart_after(&mut self, outage: Duration) {
        self.now = self.now + outage;
        self.scheduler = scheduler(&self.records, self.now);
        self.inputs = VecDeque::from([Input::Subscribed("F".into())]);
        self.answer_for_all();
    }

    pub(crate) fn feed(&mut self, input: Input) {
        self.inputs.push_back(input);
    }

    /// Answers the reconciliation that follows a subscription.
    pub(crate) fn answer_for_all(&mut self) {
        let is_answer = |it: &TaskStatus| it.reason() == Reason::Reconciliation;
        (self.inputs).retain(|it| !matches!(it, Input::Update(it) if is_answer(it)));
        for task in self.scheduler.tasks() {
            self.answer_for(task.task_id.as_str(), task.agent_id.unwrap().as_str());
        }
    }

    fn answer_for(&mut self, task: &str, agent: &str) {
        let is_reported = |it: &Input| matches!(it, Input::Update(it) if it.task_id.value == task);
        if self.is_silent || self.away.contains(agent) || self.inputs.iter().any(is_reported) {
            return;
        }
        let (state, message) = match self.running.contains_key(task) {
            _ if self.unreachable.contains(agent) => (TaskState::TaskUnreachable, ""),
            _ if !self.free.contains_key(agent) => (TaskState::TaskGoneByOperator, ""),
            true => (TaskState::TaskRunning, ""),
            false => (TaskState::TaskGone, "Task is unknown to the agent"),
        };
        self.send(task, state, |it| {
            it.agent_id = Some(AgentId {
                value: agent.to_owned(),
            });
            it.message = Some(message.to_owned());
            it.set_reason(Reason::Reconciliation);
        });
    }

    fn is_present(&self, agent: &str) -> bool {
        !self.away.contains(agent) && !self.unreachable.contains(agent)
    }

    fn address(&self, agent: &str) -> Option<SocketAddr> {
        (!self.routers.is_empty() || self.descriptions.is_some())
            .then(|| routers::address(host(agent)))
    }

    fn attributes(&self, agent: &str) -> Vec<Attribute> {
        let zone = |zone: &String| Attribute {
            name: "zone".to_owned(),
            r#type: value::Type::Text.into(),
            text: Some(value::Text {
                value: zone.clone(),
            }),
            ..Attribute::default()
        };
        self.zones.get(agent).map(zone).into_iter().collect()
    }

    /// Returns the IDs of the tasks that run on an agent.
    pub(crate) fn tasks_on(&self, agent: &str) -> Vec<String> {
        let all = self.running.iter();
        let own = all.filter(|(_, task)| task.agent_id.value == agent);
        own.map(|(id, _)| id.clone()).collect()
    }

    /// Marks an agent as unreachable. Its tasks go on.
    pub(crate) fn cut_off(&mut self, agent: &str) {
        self.unreachable.insert(agent.to_owned());
        self.answer_for_all();
    }

    pub(crate) fn heal(&mut self) {
        self.away.clear();
        self.unreachable.clear();
        self.answer_for_all();
    }

    /// Ends an agent's tasks unheard, and returns its resources.
    pub(crate) fn take_out(&mut self, agent: &str) -> Resources {
        let total = self.total_of(agent);
        self.running.retain(|_, task| task.agent_id.value != agent);
        self.free.remove(agent);
        total
    }

    /// Returns the IDs of all volumes that exist.
    pub(crate) fn volumes(&self) -> Vec<String> {
        let all = self.free.keys().flat_map(|it| self.total_of(it).to_proto());
        let ids = all.filter_map(|it| Some(it.disk?.persistence?.id));
        ids.collect()
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Answer(_, answer) => self.answer = Some(answer),
            Effect::Claim(claims) => self.claims = claims,
            Effect::Publish(Event::Stopped(.., reason)) => self.stops.push(reason),
            Effect::Route(routing) => self.routing = routing,
            Effect::UpdateNetworks(agent, update) => {
                let router = self.routers.get_mut(&agent).unwrap();
                self.inputs.extend(router.answer(agent, update));
            }
            Effect::Describe(agent, request) => self.describe(agent, request),
            Effect::Recall(..) if self.loses_recalls => {}
            Effect::Recall(agent, request) => self.recall(agent, &request),
            Effect::ResolveImage(agent, request) => {
                let answer = self.registry.as_mut().unwrap().answer(agent, request);
                self.inputs
                    .extend(answer.map(|it| Input::ImageResolved(agent, it)));
            }
            Effect::ReleaseFiles(agent, Release(ids)) => {
                self.registry.as_mut().unwrap().released.extend(ids.clone());
                self.feed(Input::FilesReleased(agent, Released(ids)));
            }
            Effect::ListTasks if self.descriptions.is_some() => {
                let task = |it: &TaskInfo| messages::v1::Task {
                    task_id: it.task_id.clone(),
                    framework_id: messages::v1::FrameworkId {
                        value: "F".to_owned(),
                    },
                    state: TaskState::TaskRunning.into(),
                    discovery: it.discovery.clone(),
                    resources: it.resources.clone(),
                    ..Default::default()
                };
                self.feed(Input::Tasks(self.running.values().map(task).collect()));
            }
            Effect::Kill(_) if self.loses_kills => {}
            Effect::Accept(..) if self.loses_calls => {}
            Effect::Accept(offer, operations) => operations
                .into_iter()
                .for_each(|it| self.operate(&offer.value, it)),
            Effect::Decline(offers) => self.filtered.extend(offers.into_iter().map(|it| it.value)),
            Effect::Revive => {
                self.wants_offers = true;
                self.filtered.clear();
            }
            Effect::Reconcile(_) if self.loses_questions => {}
            Effect::Reconcile(tasks) if tasks.is_empty() => {
                for (id, task) in self.running.clone() {
                    if self.is_present(&task.agent_id.value) {
                        self.answer_for(&id, &task.agent_id.value);
                    }
                }
            }
            Effect::Reconcile(tasks) => {
                for task in tasks {
                    match (task.task_id.as_str(), task.agent_id) {
                        (_, None) if !self.away.is_empty() => {}
                        (id, Some(agent)) if id != agent.as_str() => {
                            self.answer_for(id, agent.as_str())
                        }
                        (id, _) => self.report(id, TaskState::TaskUnknown),
                    }
                }
            }
            Effect::Kill(task)
                if !task
                    .agent_id
                    .as_ref()
                    .is_none_or(|it| self.is_present(it.as_str())) => {}
            Effect::Suppress => self.wants_offers = false,
            Effect::Kill(task) => self.end(task.task_id.as_str(), TaskState::TaskKilled),
            Effect::ListMissingAgents => {
                let hosts = self
                    .unreachable
                    .iter()
                    .map(|id| (id.as_str().into(), id.clone()));
                self.feed(Input::MissingAgents(MissingAgents {
                    unreachable: hosts.collect(),
                    gone: self.gone.clone(),
                }));
            }
            Effect::ListAgents if self.loses_lists => {}
            Effect::ListAgents => {
                let agent = |id: &String| get_agents::Agent {
                    agent_info: AgentInfo {
                        hostname: host(id).to_owned(),
                        id: Some(AgentId { value: id.clone() }),
                        attributes: self.attributes(id),
                        port: self.address(id).map(|it| it.port().into()),
                        ..AgentInfo::default()
                    },
                    pid: self.address(id).map(|it| format!("slave(1)@{it}")),
                    version: match &self.registry {
                        Some(registry) if registry.old.contains(id) => "1.13.0".to_owned(),
                        Some(_) => model::release::RELEASE.to_owned(),
                        None if self.slow_describer.as_ref() == Some(id) => {
                            model::release::RELEASE.to_owned()
                        }
                        None => String::new(),
                    },
                    active: !self.away.contains(id),
                    total_resources: match self.away.contains(id) {
                        true => Vec::new(),
                        false => self.total_of(id).to_proto(),
                    },
                    allocated_resources: (self.total_of(id) - &self.free[id] + &self.shared_on(id))
                        .to_proto(),
                    ..get_agents::Agent::default()
                };
                let listed = self
                    .free
                    .keys()
                    .filter(|it| !self.unreachable.contains(*it));
                let listed = listed.map(agent).collect();
                self.inputs.push_back(Input::Agents(Some(listed)));
            }
            Effect::Probe(check, _) if self.is_cut_from_agents => {
                self.feed(Input::NotReached(check, "no route".to_owned()));
            }
            Effect::Probe(check, _) => {
                let is_well = self
                    .running
                    .get(check.task_id.as_str())
                    .is_some_and(|it| command(it) != "sick")
                    && !self.sick.contains(check.task_id.as_str());
                self.inputs.push_back(Input::Probed(
                    check,
                    Ok(Some(if is_well { 200 } else { 500 })),
                ));
            }
            _ => {}
        }
    }

    /// Returns the agent that answers at an address.
    fn agent_at(&self, address: SocketAddr) -> Option<&String> {
        let is_reached = |agent: &&String| self.is_present(agent) || self.reaches_all_agents;
        let mut agents = self.free.keys().filter(is_reached);
        agents.find(|agent| routers::address(host(agent)) == address)
    }

    fn recall(&mut self, address: SocketAddr, request: &Recall) {
        if let Some(agent) = self.agent_at(address).cloned() {
            let memory = self.memories.entry(agent).or_default();
            let answer = memory.recall(request, |task| self.running.contains_key(task.as_str()));
            self.feed(Input::Recalled(address, answer));
        }
    }

    fn describe(&mut self, address: SocketAddr, mut request: Describe) {
        let is_quick = |agent: &&String| self.slow_describer.as_ref() != Some(agent);
        let Some(agent) = self.agent_at(address).filter(is_quick) else {
            return;
        };
        let total = self.total_of(agent);
        let stored = self.descriptions.as_mut();
        let described = stored.filter(|_| !self.refuses_descriptions).map(|stored| {
            let ids = total.iter().filter_map(|it| it.persistence_id());
            let copies = ids.map(|id| {
                let new = request.copies.remove_entry(id);
                stored
                    .extend(new.filter(|(_, new)| stored.get(id).is_none_or(|it| new.adds_to(it))));
                (id.to_owned(), stored.get(id).cloned())
            });
            Described {
                copies: copies.collect(),
                lost: &request.suspects & &self.lost_folders,
            }
        });
        self.feed(Input::Described(address, described));
    }

    /// Returns an agent's resources, with its reservations and volumes.
    fn total_of(&self, agent: &str) -> Resources {
        let tasks = self
            .running
            .iter()
            .filter(|it| it.1.agent_id.value == agent);
        let (mut total, mut executors) = (self.free[agent].clone(), BTreeMap::new());
        for (id, task) in tasks {
            total += taken_by(task);
            executors.extend(self.executors.get(id).map(|it| (&it.executor_id.value, it)));
        }
        executors
            .values()
            .for_each(|it| total += resources(&it.resources));
        total
    }

    /// Returns the shared volumes that tasks use on an agent.
    fn shared_on(&self, agent: &str) -> Resources {
        let tasks = self
            .running
            .values()
            .filter(|it| it.agent_id.value == agent);
        tasks.fold(Resources::new(), |sum, it| {
            sum + &resources(&it.resources).shared()
        })
    }

    fn operate(&mut self, agent: &str, operation: Operation) {
        let in_use = self.shared_on(agent);
        let free = self.free.get_mut(agent).unwrap();
        let mut exchange = |from: Resources, to: Resources| {
            assert!(free.contains(&from), "{free} lacks {from}");
            *free -= from;
            *free += to;
        };
        let unreserved = |all: &Resources| all.map(|it| it.set_reservations(Vec::new()));
        let plain = |all: &Resources| all.map(|it| *it = it.without_volume());
        if let Some(reserved) = operation.reserve.map(|it| resources(&it.resources)) {
            exchange(unreserved(&reserved), reserved);
        } else if let Some(reserved) = operation.unreserve.map(|it| resources(&it.resources)) {
            exchange(reserved.clone(), unreserved(&reserved));
        } else if let Some(volumes) = operation.create.map(|it| resources(&it.volumes)) {
            exchange(plain(&volumes), volumes);
        } else if let Some(volumes) = operation.destroy.map(|it| resources(&it.volumes)) {
            assert!(!in_use.contains(&volumes), "{volumes} is in use");
            exchange(volumes.clone(), plain(&volumes));
        } else if let Some(grow) = operation.grow_volume {
            let parts = resources(&[grow.volume.clone(), grow.addition]);
            let grown = resources(&[grow.volume]).map(|it| *it = it.with_amount(parts.disk()));
            exchange(parts, grown);
        }
        let mut tasks = operation.launch.map(|it| it.task_infos).unwrap_or_default();
        if let Some(group) = operation.launch_group {
            exchange(resources(&group.executor.resources), Resources::new());
            tasks = group.task_group.tasks;
            let ids = tasks.iter().map(|it| it.task_id.value.clone());
            self.executors
                .extend(ids.map(|id| (id, group.executor.clone())));
        }
        for task in &tasks {
            let all = resources(&task.resources);
            exchange(all.clone(), all.shared());
        }
        for task in tasks {
            let id = task.task_id.value.clone();
            assert!(self.used_ids.insert(id.clone()), "{id} is used twice");
            self.launched.push(task.clone());
            let has_lost_folder = (resources(&task.resources).iter())
                .filter_map(|resource| resource.persistence_id())
                .any(|id| self.lost_folders.contains(id));
            if self.broken.contains(agent) || has_lost_folder {
                *self.free.get_mut(agent).unwrap() += taken_by(&task);
                let reason = Reason::ContainerLaunchFailed;
                self.send(&id, TaskState::TaskFailed, |it| it.set_reason(reason));
                continue;
            }
            self.running.insert(id.clone(), task.clone());
            let memory = self.memories.entry(agent.to_owned()).or_default();
            memory.record_start(&"F".into(), &task, self.now.0);
            if !self.is_silent {
                self.report(&id, TaskState::TaskRunning);
            }
            match command(&task) {
                "crash" => self.end(&id, TaskState::TaskFailed),
                "work" => self.end(&id, TaskState::TaskFinished),
                _ => {}
            }
        }
    }

    /// Returns whether all resources are unused and unreserved.
    pub(crate) fn is_pristine(&self) -> bool {
        self.free.values().all(|free| *free == total())
    }
}
