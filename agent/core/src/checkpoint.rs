//! The part of the agent's state that outlives its process.
//!
//! After each batch of inputs, [`Agent::take_changes`] compares the state with the one that was last
//! written. The changed records are written before any effect of the batch is carried out. So a restarted
//! agent knows everything that its predecessor has told others.
//!
//! Only frameworks that set `checkpoint` are written. The tasks of the others end with the agent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::ptr;
use std::sync::Arc;

use extensions::launches::{Launch, Memory, Slot};
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use messages::internal::StatusUpdate;
use messages::v1;
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId, TaskId};
use runtime_core::Pid;
use serde::{Deserialize, Serialize};

use crate::agent::Agent;
use crate::config::Config;
use crate::state::{
    Executor, ExecutorConnection, ExecutorPhase, Framework, FrameworkPhase, Phase, State,
};
use crate::task;

/// The key of a record. Frameworks sort before their executors, and these before their tasks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Key {
    /// The agent itself.
    Agent,
    /// A framework.
    Framework(FrameworkId),
    /// An executor of a framework.
    Executor(FrameworkId, ExecutorId),
    /// A task of a framework.
    Task(FrameworkId, TaskId),
    /// The status updates of a task.
    Updates(FrameworkId, TaskId),
    /// The reservations, volumes and operations.
    Resources,
    /// A launch that the agent remembers for a scheduler. It outlives the agent's ID.
    Launch(Slot),
}

/// A record.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Record {
    /// The agent itself.
    Agent(Box<AgentRecord>),
    /// A framework.
    Framework(Box<FrameworkRecord>),
    /// An executor.
    Executor(Box<ExecutorRecord>),
    /// A task.
    Task(Box<TaskRecord>),
    /// The status updates of a task.
    Updates(Box<UpdatesRecord>),
    /// The reservations, volumes and operations.
    Resources(Box<ResourcesRecord>),
    /// A launch that the agent remembers for a scheduler.
    Launch(Box<Launch>),
}

/// All records.
pub type Records = BTreeMap<Key, Record>;

/// Changed records. `None` removes a record.
pub type Changes = BTreeMap<Key, Option<Record>>;

/// The agent itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AgentRecord {
    /// The ID that the master has assigned.
    pub id: AgentId,
    /// The agent's description, as it was configured.
    pub info: Arc<v1::AgentInfo>,
    /// Dynamic reservations in the records of older versions. The store moves them to [`ResourcesRecord`].
    pub reservations: Vec<v1::Resource>,
    /// The circumstances of its containers. Empty in the records of older versions.
    #[serde(default)]
    pub host: Arc<HostRecord>,
    /// The options of a drain that is in progress.
    #[serde(default)]
    pub drain: Option<v1::DrainConfig>,
    /// The time from which it remembers all launches, in milliseconds since 1970. `None` from release 1.14 or earlier.
    #[serde(default)]
    pub remembers_since: Option<u64>,
}

/// The reservations, volumes and operations. This record outlives the agent's ID.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ResourcesRecord {
    /// Dynamic reservations and volumes, before the pending operations.
    pub resources: Vec<v1::Resource>,
    /// Operations whose status is not acknowledged, and pending ones in their order.
    pub operations: Vec<v1::Operation>,
}

/// The machine's boot and the agent's flags, as far as running containers depend on them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRecord {
    /// The ID of the boot.
    pub boot_id: Option<String>,
    /// Values of the [container settings](crate::ContainerSetting), by name.
    pub settings: BTreeMap<String, String>,
}

impl HostRecord {
    pub(crate) fn of(config: &Config) -> Self {
        let settings = config.container_settings.iter();
        let settings = settings.map(|it| (it.name.to_owned(), it.value.clone()));
        Self {
            boot_id: config.boot_id.clone(),
            settings: settings.collect(),
        }
    }

    /// Returns whether the machine is known to have restarted since this record was written.
    pub(crate) fn is_from_earlier_boot(&self, config: &Config) -> bool {
        let boots = self.boot_id.as_ref().zip(config.boot_id.as_ref());
        boots.is_some_and(|(former, present)| former != present)
    }
}

/// A framework.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FrameworkRecord {
    /// The framework's description.
    pub info: Arc<v1::FrameworkInfo>,
    /// Address of its driver, if it uses libprocess.
    pub pid: Option<String>,
    /// Whether the framework was shut down.
    pub is_terminating: bool,
}

/// An executor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExecutorRecord {
    /// The executor's description.
    pub info: Arc<v1::ExecutorInfo>,
    /// ID of its container.
    pub container_id: ContainerId,
    /// The sandbox.
    pub directory: PathBuf,
    /// User who runs the executor. `None` for the agent's own user.
    pub user: Option<String>,
    /// The Unix user that stands for `nobody` in its containers, if its framework has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub framework_user: Option<String>,
    /// Whether the agent generated the executor for a command task.
    pub generated: bool,
    /// Whether the executor was sent a task.
    pub ever_sent_task: bool,
    /// Whether the executor was told to shut down.
    pub is_terminating: bool,
    /// Address of its driver, if it uses libprocess.
    pub driver: Option<String>,
}

/// A task that is not completed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TaskRecord {
    /// Its executor.
    pub executor_id: ExecutorId,
    /// The task's state and last statuses.
    pub task: Arc<v1::Task>,
}

/// The status updates of a task.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct UpdatesRecord {
    /// Updates that the master has not acknowledged, oldest first.
    pub pending: Vec<StatusUpdate>,
    /// The latest acknowledged updates, oldest first.
    pub acknowledged: Vec<[u8; 16]>,
}

/// The state that was last written.
#[derive(Debug, Default)]
pub(crate) struct Written {
    agent: Option<AgentRecord>,
    frameworks: OrdMap<FrameworkId, Arc<Framework>>,
    /// Records of an earlier agent that must be removed.
    pub(crate) obsolete: Vec<Key>,
}

impl Written {
    /// Creates the state that a recovered agent has. `former` is the record that it has found, whose
    /// configuration may differ from its own.
    pub(crate) fn new(former: AgentRecord, state: &State) -> Self {
        Self {
            agent: Some(former),
            frameworks: state.frameworks.clone(),
            obsolete: Vec::new(),
        }
    }
}

impl Agent {
    /// Returns the records that have changed since the last call.
    pub fn take_changes(&mut self) -> Changes {
        let obsolete = std::mem::take(&mut self.written.obsolete);
        let mut changes: Changes = obsolete.into_iter().map(|key| (key, None)).collect();
        let agent = agent_record(&self.state, &self.host, &self.launches);
        if agent != self.written.agent {
            let record = agent.clone().map(|agent| Record::Agent(Box::new(agent)));
            changes.insert(Key::Agent, record);
            self.written.agent = agent;
        }
        if std::mem::take(&mut self.queue.is_changed) {
            let record = Record::Resources(Box::new(self.resources_record()));
            changes.insert(Key::Resources, Some(record));
        }
        for (slot, launch) in self.launches.take_changes() {
            let record = launch.map(|launch| Record::Launch(Box::new(launch)));
            changes.insert(Key::Launch(slot), record);
        }
        let frameworks = self.state.frameworks.clone();
        for item in self.written.frameworks.diff(&frameworks) {
            match item {
                DiffItem::Add(_, new) => compare_frameworks(None, Some(new), &mut changes),
                DiffItem::Update { old, new } => {
                    compare_frameworks(Some(old.1), Some(new.1), &mut changes);
                }
                DiffItem::Remove(_, old) => compare_frameworks(Some(old), None, &mut changes),
            }
        }
        self.written.frameworks = frameworks;
        for ((framework, task), updates) in self.streams.changes() {
            let updates = updates.map(|updates| Record::Updates(Box::new(updates)));
            changes.insert(Key::Updates(framework, task), updates);
        }
        changes
    }
}

fn agent_record(state: &State, host: &Arc<HostRecord>, launches: &Memory) -> Option<AgentRecord> {
    if state.phase == Phase::Terminating {
        // The master has removed this agent, so the next one needs another ID.
        return None;
    }
    Some(AgentRecord {
        id: state.id.clone()?,
        info: Arc::clone(&state.info),
        reservations: Vec::new(),
        host: Arc::clone(host),
        drain: state.drain.map(|drain| drain.config),
        remembers_since: Some(launches.complete_since()),
    })
}

fn compare_frameworks(
    old: Option<&Arc<Framework>>,
    new: Option<&Arc<Framework>>,
    changes: &mut Changes,
) {
    let is_written = |framework: &&Arc<Framework>| framework.info.checkpoint();
    let (old, new) = (old.filter(is_written), new.filter(is_written));
    let Some(id) = new.or(old).map(|framework| framework.id.clone()) else {
        return;
    };
    let record = new.map(|framework| framework_record(framework));
    if record != old.map(|framework| framework_record(framework)) {
        let record = record.map(|record| Record::Framework(Box::new(record)));
        changes.insert(Key::Framework(id.clone()), record);
    }
    let (no_executors, no_tasks) = (OrdMap::new(), OrdMap::new());
    let executors = |framework: Option<&Arc<Framework>>| {
        framework.map_or_else(|| no_executors.clone(), |it| it.executors.clone())
    };
    let tasks = |framework: Option<&Arc<Framework>>| {
        framework.map_or_else(|| no_tasks.clone(), |it| it.tasks.clone())
    };
    for item in tasks(old).diff(&tasks(new)) {
        if let DiffItem::Remove(task, _) = item {
            changes.insert(Key::Task(id.clone(), task.clone()), None);
        }
    }
    for item in executors(old).diff(&executors(new)) {
        match item {
            DiffItem::Add(_, new) => compare_executors(None, new, changes),
            DiffItem::Update { old, new } => compare_executors(Some(old.1), new.1, changes),
            DiffItem::Remove(executor, _) => {
                changes.insert(Key::Executor(id.clone(), executor.clone()), None);
            }
        }
    }
}

fn compare_executors(old: Option<&Arc<Executor>>, new: &Executor, changes: &mut Changes) {
    let record = executor_record(new);
    if Some(&record) != old.map(|old| executor_record(old)).as_ref() {
        let key = Key::Executor(new.framework_id.clone(), new.id.clone());
        changes.insert(key, Some(Record::Executor(Box::new(record))));
    }
    let mut write_task = |task: Arc<v1::Task>| {
        let key = Key::Task(new.framework_id.clone(), TaskId::from(&task.task_id));
        let executor_id = new.id.clone();
        let record = TaskRecord { executor_id, task };
        changes.insert(key, Some(Record::Task(Box::new(record))));
    };
    // Queued tasks are written, too, so that a restarted agent can report them as dropped. They are compared
    // by address, since a new task may have the ID of one that ended in the same batch. `old` keeps
    // its tasks alive, so no address is reused.
    let queued_before = old.iter().flat_map(|old| old.queued_tasks());
    let queued_before: BTreeSet<_> = queued_before.map(ptr::from_ref).collect();
    for info in new.queued_tasks() {
        if !queued_before.contains(&ptr::from_ref(info)) {
            let task = task::from_info(info, v1::TaskState::TaskStaging, &new.framework_id);
            write_task(Arc::new(task));
        }
    }
    let empty = OrdMap::new();
    let (launched, terminated) =
        old.map_or((&empty, &empty), |old| (&old.launched, &old.terminated));
    let changed = launched.diff(&new.launched);
    for item in changed.chain(terminated.diff(&new.terminated)) {
        if let DiffItem::Add(_, task) | DiffItem::Update { new: (_, task), .. } = item {
            write_task(Arc::clone(task));
        }
    }
}

fn framework_record(framework: &Framework) -> FrameworkRecord {
    FrameworkRecord {
        info: Arc::clone(&framework.info),
        pid: framework.pid.as_ref().map(Pid::to_string),
        is_terminating: framework.phase == FrameworkPhase::Terminating,
    }
}

fn executor_record(executor: &Executor) -> ExecutorRecord {
    let driver = match &executor.connection {
        ExecutorConnection::Driver(driver) => Some(driver.pid.to_string()),
        ExecutorConnection::None | ExecutorConnection::Stream(_) => None,
    };
    ExecutorRecord {
        info: Arc::clone(&executor.info),
        container_id: executor.container_id.clone(),
        directory: executor.directory.clone(),
        user: executor.user.clone(),
        framework_user: executor.framework_user.clone(),
        generated: executor.generated,
        ever_sent_task: executor.ever_sent_task,
        is_terminating: executor.phase == ExecutorPhase::Terminating,
        driver,
    }
}
