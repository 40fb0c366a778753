//! Tasks that the agent's own executors would run. They have no processes, and end as the test says.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actors::executor_driver::{ExecutorActor, ExecutorDriver, ShutdownReason};
use messages::v1::task_status::Reason;
use messages::v1::{KillPolicy, TaskGroupInfo, TaskId, TaskInfo, TaskState, TaskStatus};
use runtime::{Actor, Context, Declaration};
use tokio::sync::oneshot;

use crate::cluster::Cluster;
use crate::journal::Journal;
use crate::workers::{WorkerProcess, WorkerProgram, framework_of};

/// The way in which a task ends, unless it is killed or a fault ends it before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// `TASK_FINISHED` after this time.
    Finishes(Duration),
    /// `TASK_FAILED` after this time.
    Fails(Duration),
    /// After this time, the task is reported as unhealthy and killed. A task without a check keeps running.
    TurnsUnhealthy(Duration),
    /// The task never ends by itself.
    KeepsRunning,
}

/// The record of a task that has started on an agent. Times are those of [`Cluster::now`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct TaskRun {
    /// The task as its executor received it.
    pub info: TaskInfo,
    /// The number of its agent.
    pub agent: usize,
    /// Its true state, which the framework may not know yet. `TASK_GONE` if it died with its container.
    pub state: TaskState,
    /// The time of its start.
    pub started: Duration,
    /// The time of its end, once it has ended.
    pub ended: Option<Duration>,
}

impl Cluster {
    /// Sets the function that decides how each task ends. By default, a task finishes after a second. Tasks of
    /// the framework's [own executors](Self::executor) are not affected, and neither are [workers](Self::start_workers).
    pub fn commands(&mut self, decide: impl FnMut(&TaskInfo) -> Outcome + Send + 'static) {
        self.executors.commands.shared().decide = Box::new(decide);
    }

    /// Returns the tasks that have started, in that order, except those of the framework's own executors.
    pub fn tasks(&self) -> Vec<TaskRun> {
        self.executors.commands.shared().runs.clone()
    }
}

/// The tasks of all agents. Clones share them.
#[derive(Clone)]
pub(crate) struct Commands {
    shared: Arc<Mutex<Shared>>,
    journal: Journal,
}

struct Shared {
    decide: Box<dyn FnMut(&TaskInfo) -> Outcome + Send>,
    worker_program: Option<WorkerProgram>,
    runs: Vec<TaskRun>,
}

/// The work of a task.
enum Behavior {
    Command(Outcome),
    Worker(WorkerProcess),
}

impl Commands {
    pub(crate) fn new(journal: Journal) -> Self {
        let shared = Shared {
            decide: Box::new(|_| Outcome::Finishes(Duration::from_secs(1))),
            worker_program: None,
            runs: Vec::new(),
        };
        let shared = Arc::new(Mutex::new(shared));
        Self { shared, journal }
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_worker_program(&self, program: WorkerProgram) {
        self.shared().worker_program = Some(program);
    }

    /// Records the start of a task. Returns the index of its run, and what it does.
    fn begin(&self, info: TaskInfo, agent: usize) -> (usize, Behavior) {
        let mut shared = self.shared();
        let behavior = match (&shared.worker_program, framework_of(&info)) {
            (Some(program), Some(framework)) => {
                Behavior::Worker(program(framework, info.task_id.value.clone()))
            }
            _ => Behavior::Command((shared.decide)(&info)),
        };
        shared.runs.push(TaskRun {
            info,
            agent,
            state: TaskState::TaskRunning,
            started: self.journal.now(),
            ended: None,
        });
        (shared.runs.len() - 1, behavior)
    }

    fn end(&self, index: usize, state: TaskState) {
        if let Some(run) = self.shared().runs.get_mut(index) {
            (run.state, run.ended) = (state, Some(self.journal.now()));
        }
    }
}

/// Stands in for the command executor and the default executor.
pub(crate) struct CommandExecutor {
    driver: ExecutorDriver,
    commands: Commands,
    agent: usize,
    /// Whether the executor stays when its tasks have ended.
    is_shared: bool,
    /// The tasks that have not ended, by the index of their run.
    running: BTreeMap<usize, RunningTask>,
    /// Number of launches so far.
    launches: usize,
}

struct RunningTask {
    id: TaskId,
    /// The number of the launch, which the tasks of a group have in common.
    launch: usize,
    /// Kills the process of a worker when it is dropped.
    _kill: oneshot::Sender<()>,
}

impl CommandExecutor {
    pub(crate) fn new(
        driver: ExecutorDriver,
        commands: Commands,
        agent: usize,
        is_shared: bool,
    ) -> Self {
        Self {
            driver,
            commands,
            agent,
            is_shared,
            running: BTreeMap::new(),
            launches: 0,
        }
    }

    fn begin(&mut self, tasks: Vec<TaskInfo>, context: &mut Context<'_, Self>) {
        self.launches += 1;
        for task in tasks {
            let (id, has_check) = (task.task_id.clone(), task.health_check.is_some());
            let (run, behavior) = self.commands.begin(task, self.agent);
            self.report(status(&id, TaskState::TaskStarting), context);
            self.report(status(&id, TaskState::TaskRunning), context);
            if has_check {
                self.report(health(&id, true), context);
            }
            let (launch, (_kill, killed)) = (self.launches, oneshot::channel());
            self.running.insert(run, RunningTask { id, launch, _kill });
            let outcome = match behavior {
                Behavior::Command(outcome) => outcome,
                Behavior::Worker(process) => {
                    Self::run_worker(run, process, killed, context);
                    continue;
                }
            };
            let (time, state) = match outcome {
                Outcome::Finishes(time) => (time, TaskState::TaskFinished),
                Outcome::Fails(time) => (time, TaskState::TaskFailed),
                Outcome::TurnsUnhealthy(time) if has_check => (time, TaskState::TaskKilled),
                Outcome::TurnsUnhealthy(_) | Outcome::KeepsRunning => continue,
            };
            context.after(time, move |executor, context| {
                let healthy = (state == TaskState::TaskKilled).then_some(false);
                executor.end(run, state, healthy, None, context);
            });
        }
    }

    /// Runs a worker until it ends or is killed. Its error becomes the message of its last update.
    fn run_worker(
        run: usize,
        process: WorkerProcess,
        killed: oneshot::Receiver<()>,
        context: &mut Context<'_, Self>,
    ) {
        let exit = async {
            tokio::select! {
                biased;
                _ = killed => None,
                result = process => result.err().map(|error| error.to_string()),
            }
        };
        context.run(exit, move |executor, error, context| {
            let state = match error {
                Some(_) => TaskState::TaskFailed,
                None => TaskState::TaskFinished,
            };
            // Does nothing if the task was killed.
            executor.end(run, state, None, error, context);
        });
    }

    /// Ends a task. Unless it has finished, the others of its group are killed.
    fn end(
        &mut self,
        run: usize,
        state: TaskState,
        healthy: Option<bool>,
        message: Option<String>,
        context: &mut Context<'_, Self>,
    ) {
        let Some(task) = self.running.remove(&run) else {
            return;
        };
        self.commands.end(run, state);
        if let Some(healthy) = healthy {
            self.report(health(&task.id, healthy), context);
        }
        let last = status(&task.id, state);
        self.report(
            TaskStatus {
                healthy,
                message,
                ..last
            },
            context,
        );
        if state != TaskState::TaskFinished {
            self.kill_where(|other| other.launch == task.launch, context);
        }
    }

    fn kill_where(
        &mut self,
        is_meant: impl Fn(&RunningTask) -> bool,
        context: &mut Context<'_, Self>,
    ) {
        let meant = self.running.iter().filter(|(_, task)| is_meant(task));
        for run in Vec::from_iter(meant.map(|(run, _)| *run)) {
            self.end(run, TaskState::TaskKilled, None, None, context);
        }
    }

    fn report(&mut self, status: TaskStatus, context: &mut Context<'_, Self>) {
        if let Err(error) = self.driver.update(status, context) {
            panic!("{error}");
        }
    }

    fn exit_if_done(&self, context: &mut Context<'_, Self>) {
        if !self.is_shared && self.running.is_empty() && self.driver.is_settled() {
            context.stop();
        }
    }
}

fn status(task: &TaskId, state: TaskState) -> TaskStatus {
    TaskStatus {
        task_id: task.clone(),
        state: state.into(),
        ..TaskStatus::default()
    }
}

fn health(task: &TaskId, is_healthy: bool) -> TaskStatus {
    TaskStatus {
        healthy: Some(is_healthy),
        reason: Some(Reason::TaskHealthCheckStatusUpdated.into()),
        ..status(task, TaskState::TaskRunning)
    }
}

impl Drop for CommandExecutor {
    fn drop(&mut self) {
        for run in self.running.keys() {
            self.commands.end(*run, TaskState::TaskGone);
        }
    }
}

impl Actor for CommandExecutor {
    const KIND: &'static str = "executor";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
    }
}

impl ExecutorActor for CommandExecutor {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.driver
    }

    fn launch(&mut self, task: TaskInfo, context: &mut Context<'_, Self>) {
        self.begin(vec![task], context);
    }

    fn launch_group(&mut self, group: TaskGroupInfo, context: &mut Context<'_, Self>) {
        self.begin(group.tasks, context);
    }

    fn kill(&mut self, id: TaskId, _: Option<KillPolicy>, context: &mut Context<'_, Self>) {
        self.kill_where(|task| task.id == id, context);
    }

    fn acknowledged(&mut self, _: TaskStatus, context: &mut Context<'_, Self>) {
        self.exit_if_done(context);
    }

    fn shutdown(&mut self, reason: ShutdownReason, context: &mut Context<'_, Self>) {
        if !reason.is_agent_there() {
            return context.stop();
        }
        self.is_shared = false;
        self.kill_where(|_| true, context);
        self.exit_if_done(context);
    }
}
