//! A model of a master with its agents. A task's command tells what it does: `crash` fails, `work`
//! finishes, and any other runs until it is killed. `sick` fails its probes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use messages::v1::master::response::get_agents;
use messages::v1::offer::Operation;
use messages::v1::{
    AgentId, AgentInfo, ExecutorInfo, Offer, OfferId, TaskId, TaskInfo, TaskState, TaskStatus,
};
use model::{Resources, Role};
use runtime_core::{Env, Time};
use scheduler_core::records::{self, Records};
use scheduler_core::request::{Answer, Change, Expect, Request};
use scheduler_core::spec::{Command, Count, Job, Kind, Service, Spec, Task};
use scheduler_core::state::{DeploymentId, Outcome, Workload};
use scheduler_core::{Config, Effect, Input, Name, Scheduler, Timestamp};

/// 2026-01-01T00:00:00Z.
pub(crate) const START: Timestamp = Timestamp(1_767_225_600_000);

const STEP: Duration = Duration::from_millis(250);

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
    /// The executor of each task of a group.
    pub(crate) executors: BTreeMap<String, ExecutorInfo>,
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

fn scheduler(records: &Records, now: Timestamp) -> Scheduler {
    let config = Config {
        role: Role::parse("apps").unwrap(),
        principal: None,
        launch_timeout: Duration::from_secs(300),
        refuse_secrets: None,
    };
    Scheduler::new(config, records::load(records).unwrap(), now)
}

fn resources(protos: &[messages::v1::Resource]) -> Resources {
    Resources::from_proto(protos).unwrap()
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
            executors: BTreeMap::new(),
            inputs: VecDeque::from([Input::Subscribed("F".to_owned())]),
            used_ids: BTreeSet::new(),
            answer: None,
            random: 1,
        };
        (0..agents).for_each(|_| cluster.add_agent());
        cluster.step();
        cluster
    }

    pub(crate) fn add_agent(&mut self) {
        self.free.insert(format!("a{}", self.free.len()), total());
    }

    pub(crate) fn request(&mut self, request: Request) -> Answer {
        self.inputs.push_back(Input::Request(0, request));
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

    pub(crate) fn pass(&mut self, seconds: u64) {
        let until = self.now + Duration::from_secs(seconds);
        while self.now < until {
            self.step();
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
        let task_id = TaskId {
            value: id.to_owned(),
        };
        let status = TaskStatus {
            task_id,
            state: state.into(),
            healthy,
            ..TaskStatus::default()
        };
        self.inputs.push_back(Input::Update(Box::new(status)));
    }

    pub(crate) fn end(&mut self, id: &str, state: TaskState) {
        if let Some(task) = self.running.remove(id) {
            *self.free.get_mut(&task.agent_id.value).unwrap() += resources(&task.resources);
            if let Some(executor) = self.executors.remove(id)
                && !self.executors.values().any(|it| *it == executor)
            {
                *self.free.get_mut(&task.agent_id.value).unwrap() += resources(&executor.resources);
            }
            self.report(id, state);
        }
    }

    /// Lets the scheduler handle one batch, and carries out its effects.
    pub(crate) fn step(&mut self) {
        self.now = self.now + STEP;
        let offer = |(id, free): (&String, &Resources)| Offer {
            id: OfferId { value: id.clone() },
            agent_id: AgentId { value: id.clone() },
            hostname: id.clone(),
            resources: free.to_proto(),
            ..Offer::default()
        };
        let offers = self
            .wants_offers
            .then(|| Input::Offers(self.free.iter().map(offer).collect()));
        let mut random = || {
            self.random = self
                .random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            self.random
        };
        let mut env = Env::new(
            Duration::ZERO,
            Time::from(self.now.since(Timestamp(0))),
            &mut random,
        );
        let mut effects = Vec::new();
        for input in self.inputs.drain(..).chain(offers).chain([Input::Tick]) {
            self.scheduler.handle(input, &mut env, &mut effects);
        }
        let writes = self.scheduler.take_writes();
        if writes.is_empty() {
            return effects.into_iter().for_each(|it| self.carry_out(it));
        }
        writes
            .into_iter()
            .for_each(|it| it.apply_to(&mut self.records));
        if self.fails_over {
            self.scheduler = scheduler(&self.records, self.now);
            self.inputs.push_back(Input::Subscribed("F".to_owned()));
        }
        effects.into_iter().for_each(|it| self.carry_out(it));
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Answer(_, answer) => self.answer = Some(answer),
            Effect::Accept(..) if self.loses_calls => {}
            Effect::Accept(offer, operations) => operations
                .into_iter()
                .for_each(|it| self.operate(&offer.value, it)),
            Effect::Revive => self.wants_offers = true,
            Effect::Suppress => self.wants_offers = false,
            Effect::Kill(task) => self.end(&task.task_id, TaskState::TaskKilled),
            Effect::ListAgents => {
                let agent = |id: &String| get_agents::Agent {
                    agent_info: AgentInfo {
                        hostname: id.clone(),
                        id: Some(AgentId { value: id.clone() }),
                        ..AgentInfo::default()
                    },
                    active: true,
                    total_resources: self.total_of(id).to_proto(),
                    ..get_agents::Agent::default()
                };
                self.inputs
                    .push_back(Input::Agents(Some(self.free.keys().map(agent).collect())));
            }
            Effect::Probe(check, _) => {
                let is_well = self
                    .running
                    .get(&check.task_id)
                    .is_some_and(|it| command(it) != "sick");
                self.inputs.push_back(Input::Probed(
                    check,
                    Ok(Some(if is_well { 200 } else { 500 })),
                ));
            }
            _ => {}
        }
    }

    /// Returns an agent's resources, with its reservations and volumes.
    fn total_of(&self, agent: &str) -> Resources {
        let tasks = self
            .running
            .iter()
            .filter(|it| it.1.agent_id.value == agent);
        let (mut total, mut executors) = (self.free[agent].clone(), BTreeMap::new());
        for (id, task) in tasks {
            total += resources(&task.resources);
            executors.extend(self.executors.get(id).map(|it| (&it.executor_id.value, it)));
        }
        executors
            .values()
            .for_each(|it| total += resources(&it.resources));
        total
    }

    fn operate(&mut self, agent: &str, operation: Operation) {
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
            exchange(volumes.clone(), plain(&volumes));
        }
        let mut tasks = operation.launch.map(|it| it.task_infos).unwrap_or_default();
        if let Some(group) = operation.launch_group {
            exchange(resources(&group.executor.resources), Resources::new());
            tasks = group.task_group.tasks;
            let ids = tasks.iter().map(|it| it.task_id.value.clone());
            self.executors
                .extend(ids.map(|id| (id, group.executor.clone())));
        }
        tasks
            .iter()
            .for_each(|task| exchange(resources(&task.resources), Resources::new()));
        for task in tasks {
            let id = task.task_id.value.clone();
            assert!(self.used_ids.insert(id.clone()), "{id} is used twice");
            self.launched.push(task.clone());
            self.running.insert(id.clone(), task.clone());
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
