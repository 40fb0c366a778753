//! The scheduler's core inside a [`Plan`](crate::Plan). `mesos-services` and `mesos-jobs` give it
//! their definitions and tell it of the framework's tasks, and it makes their decisions.

mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::{Offer, TaskId, TaskState, TaskStatus};
use model::Role;
use runtime::{Env, Time};
use scheduler_core::request::{Change, Expect, Refusal, Request};
use scheduler_core::spec::{self, Command, Kind, Spec};
use scheduler_core::state::{Agent, Goal, Instance, Revision, State, Workload};
use scheduler_core::{Config, Effect, Input, Name, Scheduler, Timestamp, Version};
use serde::{Deserialize, Serialize};

use crate::Ended;
use crate::{Needs, Run};
use crate::{Task, Tasks};

use stored::{Stored, StoredTask};

/// The label of a definition that has its resources. They can be any that Mesos knows, so the
/// framework matches them with offers.
const NEEDS_LABEL: &str = "resources";

/// The versions of the tasks in a state file from before the core: for each service, the number
/// of the last task of each earlier version, in ascending order.
pub(crate) type Inherited = BTreeMap<String, Vec<(u64, Version)>>;

/// The core, and its knowledge of the framework's tasks.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Stored", into = "Stored")]
pub(crate) struct Workloads {
    pub(crate) scheduler: Scheduler,
    /// The latest time that the framework has told, since 1970.
    pub(crate) now: Duration,
    /// The number of the last task that the core was told of.
    adopted: u64,
    /// The earlier tasks of a state file, by their IDs, until the core has adopted them again.
    restored: BTreeMap<String, StoredTask>,
    inherited: Inherited,
    /// The core's source of IDs for deployments. They only have to differ.
    serial: u64,
    /// The tasks whose state the core wants to know.
    questions: BTreeSet<String>,
}

/// Returns the core's form of a command with its resources.
pub(crate) fn task(command: &str, needs: &Needs) -> spec::Task {
    // The core refuses an empty command, and `:` does the same.
    let command = Some(command).filter(|it| !it.trim().is_empty());
    spec::Task {
        command: Command::Shell(command.unwrap_or(":").to_owned()),
        labels: BTreeMap::from([(NEEDS_LABEL.to_owned(), needs.text().to_owned())]),
        ..spec::Task::default()
    }
}

/// Returns the resources of a [`task`].
pub(crate) fn needs(task: &spec::Task) -> Option<Needs> {
    task.labels.get(NEEDS_LABEL)?.clone().try_into().ok()
}

pub(crate) fn definition(task: spec::Task, kind: Kind) -> Spec {
    let notes = BTreeMap::new();
    Spec {
        task,
        kind,
        notes,
        concealed: [].into(),
    }
}

pub(crate) fn put(name: Name, spec: Spec) -> Change {
    let (spec, expect) = (Box::new(spec), Expect::Anything);
    Change::Put { name, spec, expect }
}

/// Returns a revision with a configuration of its own.
pub(crate) fn revision(version: Version, spec: Spec) -> Arc<Revision> {
    let config = version;
    Arc::new(Revision {
        number: None,
        unresolved: None,
        version,
        config,
        spec,
        author: None,
        has_bounded_limits: false,
    })
}

pub(crate) fn task_id(task: &Task) -> String {
    format!("{}.{}", task.name, task.number)
}

fn run(name: &Name, revision: &Revision) -> Option<Run> {
    let task = &revision.spec.task;
    let Command::Shell(command) = &task.command else {
        return None;
    };
    Some(Run {
        name: name.to_string(),
        command: command.clone(),
        needs: needs(task)?,
    })
}

// === impl Workloads ===

impl Workloads {
    pub(crate) fn new(state: State, inherited: Inherited) -> Self {
        let config = Config {
            name: String::new(),
            role: Role::any(),
            principal: None,
            proxy: scheduler_core::proxy::ProxyConfig::default(),
            launch_timeout: Duration::MAX,
            refuse_secrets: None,
            groups: Default::default(),
            network_subnet: extensions::networks::Subnet::DEFAULT,
        };
        let mut workloads = Self {
            scheduler: Scheduler::new(config, state, Timestamp(0)),
            now: Duration::ZERO,
            adopted: 0,
            restored: BTreeMap::new(),
            inherited,
            serial: 0,
            questions: BTreeSet::new(),
        };
        // Otherwise, rollouts would wait for the list of agents.
        workloads.feed(Input::AgentsRefused);
        workloads
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Workload> {
        self.scheduler.state().workload(&name.parse().ok()?)
    }

    /// Applies changes of definitions. They take the place of deployments in progress.
    pub(crate) fn deploy(&mut self, changes: Vec<Change>) -> Result<(), Refusal> {
        let request = Request::Deploy {
            changes,
            force: true,
            dry_run: false,
        };
        let effects = self.feed(Input::Request(0, request));
        effects.into_iter().try_for_each(|effect| match effect {
            Effect::Answer(_, answer) => answer.map(drop),
            _ => Ok(()),
        })
    }

    /// Tells the core of new tasks. This must precede a change of the definitions that they run.
    pub(crate) fn adopt_all(&mut self, tasks: &Tasks, now: Duration) {
        self.now = now;
        for (id, task) in tasks.iter() {
            let started = task.started.or(task.is_running().then_some(task.launched));
            self.adopt(id, task, started);
        }
    }

    /// Tells the core of all changes of the tasks, and lets it decide.
    pub(crate) fn advance(&mut self, tasks: &Tasks, now: Duration) {
        self.adopt_all(tasks, now);
        self.adopted = tasks.launched();
        self.restored.clear();
        self.inherited.clear();
        for (id, task) in tasks.iter() {
            let state = task.state.as_deref().and_then(TaskState::from_str_name);
            let Some((state, instance)) = state.zip(self.instance(&task.name, id)) else {
                continue;
            };
            // The framework gives up a job's task after `--unreachable_timeout`, not the core.
            let is_hidden = state == TaskState::TaskUnreachable && instance.run.is_some();
            if state != instance.phase.task_state() && !is_hidden {
                self.update(id, state, None);
            }
        }
        for known in self.scheduler.tasks() {
            if tasks.get(known.task_id.as_str()).is_none() {
                self.scheduler.forget(&known.task_id);
            }
        }
        for effect in self.feed(Input::Tick) {
            if let Effect::Reconcile(asked) = effect {
                let ids = asked.into_iter().map(|it| it.task_id.to_string());
                self.questions.extend(ids);
            }
        }
        // Each answer rewrites the state file, so running tasks are only reconciled on subscription.
        let is_doubtful = |id: &String| tasks.get(id).is_some_and(|it| !it.is_running());
        self.questions.retain(is_doubtful);
    }

    pub(crate) fn ended(&mut self, task: &Task, end: &Ended, now: Duration) {
        self.now = now;
        let id = task_id(task);
        self.adopt(&id, task, task.started.or(Some(task.launched)));
        match end {
            Ended::Finished => self.update(&id, TaskState::TaskFinished, Some("finished")),
            Ended::Failed { state, message } => self.update(&id, *state, Some(message)),
            Ended::Lost { .. } => self.scheduler.forget(&id.as_str().into()),
        }
    }

    pub(crate) fn wanted(&self) -> Vec<Run> {
        let runs = |(name, revision, count)| Some(vec![run(name, revision)?; count]);
        self.scheduler
            .launches()
            .filter_map(runs)
            .flatten()
            .collect()
    }

    /// Implements [`Plan::place`](crate::Plan::place).
    pub(crate) fn place(
        &self,
        offers: &[Offer],
        mut take: impl FnMut(&Run, usize) -> bool,
    ) -> Vec<Run> {
        let launches = self.scheduler.launches();
        let mut runs: BTreeMap<_, _> = launches
            .filter_map(|(name, revision, _)| Some((name.clone(), run(name, revision)?)))
            .collect();
        let take = |name: &Name, index| runs.get(name).is_some_and(|run| take(run, index));
        let left = self.scheduler.assign(offers, take);
        left.iter().filter_map(|name| runs.remove(name)).collect()
    }

    /// Returns the tasks that the core stops or has no use for.
    pub(crate) fn unwanted(&self, tasks: &Tasks) -> Vec<String> {
        let is_unwanted = |(id, task): &(&String, &Task)| {
            let instance = self.instance(&task.name, id);
            instance.is_none_or(|it| it.goal != Goal::Run)
        };
        let unwanted = tasks.iter().filter(is_unwanted);
        unwanted.map(|(id, _)| id.clone()).collect()
    }

    pub(crate) fn take_questions(&mut self) -> Vec<String> {
        std::mem::take(&mut self.questions).into_iter().collect()
    }

    pub(crate) fn next(&self) -> Option<Duration> {
        Some(self.scheduler.next_tick()?.since(Timestamp(0)))
    }

    pub(crate) fn instance(&self, name: &str, id: &str) -> Option<&Instance> {
        let workload = self
            .scheduler
            .state()
            .workloads
            .get(&name.parse::<Name>().ok()?);
        workload?.instances.get(id).map(Arc::as_ref)
    }

    fn adopt(&mut self, id: &str, task: &Task, started: Option<Duration>) {
        let restored = self.restored.remove(id);
        let is_new = task.number > self.adopted && self.instance(&task.name, id).is_none();
        if !is_new && restored.is_none() {
            return;
        }
        let Ok(name) = task.name.parse() else {
            return;
        };
        let mut versions = self.inherited.get(&task.name).into_iter().flatten();
        let inherited = versions.find(|(last, _)| task.number <= *last);
        let version = restored.map(|it| it.version).or(inherited.map(|it| it.1));
        let instance = Instance {
            id: id.into(),
            task_id: id.into(),
            agent: Arc::new(Agent {
                id: task.agent.as_str().into(),
                host: task.host.clone(),
                ..Agent::default()
            }),
            // Only the order matters, and tasks of one offer have the same time.
            staged: Timestamp(task.number),
            started: started.map(Timestamp::from),
            goal: match restored.is_some_and(|it| it.is_stopping) {
                true => Goal::Stop,
                false => Goal::Run,
            },
            ..Instance::default()
        };
        let now = self.now.into();
        self.scheduler.adopt(&name, instance, version, now);
    }

    fn update(&mut self, id: &str, state: TaskState, message: Option<&str>) {
        let value = id.to_owned();
        self.feed(Input::Update(Box::new(TaskStatus {
            task_id: TaskId { value },
            state: state.into(),
            message: message.map(str::to_owned),
            ..TaskStatus::default()
        })));
    }

    fn feed(&mut self, input: Input) -> Vec<Effect> {
        let mut serial = || {
            self.serial += 1;
            self.serial
        };
        let mut env = Env::new(self.now, Time::from(self.now), &mut serial);
        let mut effects = Vec::new();
        self.scheduler.handle(input, &mut env, &mut effects);
        effects
    }
}

impl Default for Workloads {
    fn default() -> Self {
        Self::new(State::default(), Inherited::new())
    }
}
