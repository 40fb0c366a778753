//! The actor of an executor. It connects [`Group`] to the agent, and each task to its machine.

use std::collections::BTreeMap;
use std::time::Duration;

use actors::executor_driver::{ExecutorActor, ExecutorDriver, ExecutorEnvironment, ShutdownReason};
use client::http_client::ContentType;
use messages::v1::executor::event::Subscribed;
use messages::v1::framework_info::capability::Type;
use messages::v1::{KillPolicy, TaskGroupInfo, TaskId, TaskInfo, TaskStatus};
use model::capabilities::framework_has;
use runtime::{Actor, Context, Declaration};
use tokio::sync::oneshot;
use tracing::{info, warn};

use crate::check::{CheckKind, Probe};
use crate::core::{Effect, Input, Properties, Timer};
use crate::exit::Exit;
use crate::group::{Group, GroupEffect, GroupInput};
use crate::machine::{Machine, Running};

/// Creates the machine for a task.
pub type CreateMachine<M> = Box<dyn FnMut() -> M + Send>;

/// An executor.
pub struct TaskExecutor<M: Machine> {
    group: Group,
    driver: ExecutorDriver,
    create: CreateMachine<M>,
    machines: BTreeMap<String, M>,
    timers: BTreeMap<(String, Timer), runtime::Timer>,
    /// Number of tasks that are being cleaned up.
    cleaning: usize,
    /// The exit status, once all tasks have ended.
    status: Option<u8>,
    /// Receives the exit status.
    exit: Option<oneshot::Sender<u8>>,
}

/// The way in which an executor runs tasks.
pub struct Setup<M: Machine> {
    /// Creates the machine for a task.
    pub create: CreateMachine<M>,
    /// Default time between SIGTERM and SIGKILL.
    pub kill_grace: Duration,
    /// Whether the executor runs several tasks.
    pub runs_groups: bool,
}

impl<M: Machine> TaskExecutor<M> {
    /// Creates an executor. The receiver gets its exit status.
    pub fn new(
        environment: &ExecutorEnvironment,
        setup: Setup<M>,
    ) -> (Self, oneshot::Receiver<u8>) {
        let (sender, exit) = oneshot::channel();
        let executor = Self {
            group: Group::new(Properties {
                noun: M::NOUN,
                kill_grace: setup.kill_grace,
                shutdown_grace: environment.shutdown_grace_period,
                runs_groups: setup.runs_groups,
            }),
            driver: ExecutorDriver::new(environment, ContentType::Protobuf),
            create: setup.create,
            machines: BTreeMap::new(),
            timers: BTreeMap::new(),
            cleaning: 0,
            status: None,
            exit: Some(sender),
        };
        (executor, exit)
    }

    /// Lets a command executor run any number of tasks, until it is shut down.
    pub(crate) fn share(&mut self) {
        self.group.share();
    }

    fn handle(&mut self, input: GroupInput, context: &mut Context<'_, Self>) {
        let mut effects = Vec::new();
        context.with_env(|env| self.group.handle(input, env, &mut effects));
        for effect in effects {
            match effect {
                GroupEffect::Task(id, effect) => self.perform(id, effect, context),
                GroupEffect::Refuse(status) => self.update(*status, context),
                GroupEffect::Exit(status) => {
                    self.status = Some(status);
                    self.leave_if_over();
                }
            }
        }
    }

    fn update(&mut self, status: TaskStatus, context: &mut Context<'_, Self>) {
        if let Err(error) = self.driver.update(status, context) {
            warn!(%error, "an update was not sent");
        }
    }

    fn perform(&mut self, id: TaskId, effect: Effect, context: &mut Context<'_, Self>) {
        let machine = self.machines.get_mut(&id.value);
        match effect {
            Effect::Update(status) => self.update(*status, context),
            Effect::NoteSuccess => {
                if let Some(machine) = machine {
                    machine.note_success(&id);
                }
            }
            Effect::Start(task) => {
                let mut machine = (self.create)();
                if let Some(container) = self.group.container_of(&id) {
                    machine.set_container(container);
                }
                if let Err(message) = machine.prepare(&task) {
                    return self.handle(GroupInput::Task(id, Input::NotPrepared(message)), context);
                }
                let starting = machine.start(&task);
                self.machines.insert(id.value.clone(), machine);
                context.run_as(
                    "start task",
                    starting,
                    |executor: &mut Self, result, context| {
                        executor.started(id, result, context);
                    },
                );
            }
            Effect::Signal(signal) => {
                if let Some(machine) = machine {
                    machine.signal(signal);
                }
            }
            Effect::Probe(kind, probe) => self.probe(id, kind, &probe, context),
            Effect::SetTimer { timer, after } => {
                let key = (id.value.clone(), timer);
                self.cancel_timer(&key, context);
                let name = key.clone();
                let set =
                    context.after_as(timer.name(), after, move |executor: &mut Self, context| {
                        executor.timers.remove(&name);
                        executor.handle(GroupInput::Task(id, Input::Timer(timer)), context);
                    });
                self.timers.insert(key, set);
            }
            Effect::CancelTimer(timer) => self.cancel_timer(&(id.value, timer), context),
            Effect::Exit(_) => {
                // A shared executor outlives the task.
                self.cancel_timer(&(id.value.clone(), Timer::Acknowledgement), context);
                if let Some(mut machine) = self.machines.remove(&id.value) {
                    self.cleaning += 1;
                    context.run_as(
                        "clean up",
                        machine.clean_up(),
                        |executor: &mut Self, (), _| {
                            executor.cleaning -= 1;
                            executor.leave_if_over();
                        },
                    );
                }
            }
        }
    }

    fn cancel_timer(&mut self, key: &(String, Timer), context: &mut Context<'_, Self>) {
        if let Some(set) = self.timers.remove(key) {
            context.cancel(set);
        }
    }

    fn started(
        &mut self,
        id: TaskId,
        result: Result<Running, String>,
        context: &mut Context<'_, Self>,
    ) {
        let input = match result {
            Ok(Running { started, exit }) => {
                Self::task_exit(id.clone(), exit, context);
                Input::Started(Box::new(started))
            }
            Err(reason) => Input::NotStarted(reason),
        };
        self.handle(GroupInput::Task(id, input), context);
    }

    /// Waits for the end of a task. Introspection names the wait after this function.
    fn task_exit(
        id: TaskId,
        exit: impl Future<Output = Result<Exit, String>> + 'static,
        context: &mut Context<'_, Self>,
    ) {
        context.run(exit, |executor: &mut Self, exit, context| {
            if executor
                .machines
                .get(&id.value)
                .is_some_and(M::is_undisturbed)
            {
                executor.handle(GroupInput::Task(id.clone(), Input::Undisturbed), context);
            }
            executor.handle(GroupInput::Task(id, Input::Exited(exit)), context);
        });
    }

    fn probe(
        &mut self,
        id: TaskId,
        kind: CheckKind,
        probe: &Probe,
        context: &mut Context<'_, Self>,
    ) {
        let Some(machine) = self.machines.get_mut(&id.value) else {
            return;
        };
        context.run(
            machine.probe(probe),
            move |executor: &mut Self, result, context| {
                executor.handle(GroupInput::Task(id, Input::Probed(kind, result)), context);
            },
        );
    }

    fn leave_if_over(&mut self) {
        if self.cleaning > 0 {
            return;
        }
        // The process exits after this, so there is no need to close connections.
        let Some(status) = self.status else { return };
        if let Some(exit) = self.exit.take() {
            let _ = exit.send(status);
        }
    }
}

impl<M: Machine> Actor for TaskExecutor<M> {
    const KIND: &'static str = "task-executor";

    fn declare(declaration: &mut Declaration<Self>) {
        ExecutorDriver::declare(declaration);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
    }
}

impl<M: Machine> ExecutorActor for TaskExecutor<M> {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.driver
    }

    fn subscribed(&mut self, subscribed: Subscribed, context: &mut Context<'_, Self>) {
        info!(
            agent = subscribed.agent_info.hostname,
            "subscribed to the agent"
        );
        let knows_killing = framework_has(&subscribed.framework_info, Type::TaskKillingState);
        let container = subscribed.container_id;
        let subscribed = GroupInput::Subscribed {
            knows_killing,
            container,
        };
        self.handle(subscribed, context);
    }

    fn disconnected(&mut self, _reason: &str, context: &mut Context<'_, Self>) {
        self.handle(GroupInput::Disconnected, context);
    }

    fn launch(&mut self, task: TaskInfo, context: &mut Context<'_, Self>) {
        self.handle(GroupInput::Launch(vec![task]), context);
    }

    fn launch_group(&mut self, group: TaskGroupInfo, context: &mut Context<'_, Self>) {
        self.handle(GroupInput::Launch(group.tasks), context);
    }

    fn kill(&mut self, task: TaskId, policy: Option<KillPolicy>, context: &mut Context<'_, Self>) {
        self.handle(GroupInput::Kill(task, policy), context);
    }

    fn acknowledged(&mut self, update: TaskStatus, context: &mut Context<'_, Self>) {
        let state = update.state();
        self.handle(GroupInput::Acknowledged(update.task_id, state), context);
    }

    fn shutdown(&mut self, reason: ShutdownReason, context: &mut Context<'_, Self>) {
        info!(%reason, "asked to shut down");
        self.handle(
            GroupInput::Shutdown {
                is_agent_there: reason.is_agent_there(),
            },
            context,
        );
    }
}
