//! An executor without processes. Its tasks behave as their data specifies.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use actors::executor_driver::{ExecutorActor, ExecutorDriver, ShutdownReason};
use client::http_client::ContentType;
use containerizer::fake::FakeContainerizer;
use messages::v1::{KillPolicy, TaskGroupInfo, TaskId, TaskInfo, TaskState, TaskStatus};
use model::Resources;
use model::ids::{ContainerId, FrameworkId};
use model::task_state::TaskStateExt as _;
use runtime::{Actor, Context, Declaration, Node, Placement};
use simulator::parts::{self, Launch};
use tokio::sync::mpsc::UnboundedSender;

use crate::events::Event;
use crate::framework::{EXECUTOR_RESOURCES, parse};
use crate::hosts::Scene;
use crate::observer::Observer;
use crate::plan::{TaskEnd, TaskPlan};
use crate::seams::{Seam, Seams};

/// Time after which an idle custom executor exits.
const IDLE: Duration = Duration::from_secs(3);
/// Time that an executor takes to shut down.
pub const SHUTDOWN_TIME: Duration = Duration::from_millis(300);

/// Creates the containerizer of a machine. Its containers are executors on `node`, which must be started
/// with [`start`] outside of the agent's process.
pub fn containerizer(
    node: Node,
    observer: Observer,
    launches: UnboundedSender<Launch>,
) -> FakeContainerizer {
    parts::containerizer(node, launches, move |container| {
        observer.note(Event::Exited {
            container: container.to_string(),
            how: "destroyed",
        });
    })
}

/// Starts an executor of agent number `agent`.
pub fn start(agent: usize, launch: Launch, node: &Node, scene: &Scene) {
    let Some(environment) = launch.environment() else {
        return;
    };
    let Launch { config, fake } = launch;
    let (observer, seams) = (scene.observer.clone(), scene.seams.clone());
    let is_own = environment.executor_id.as_str().contains("-e");
    let framework = environment.framework_id.clone();
    if is_own {
        observer.note(Event::Began {
            agent,
            framework: framework.clone(),
            container: config.container_id.to_string(),
            resources: parse(EXECUTOR_RESOURCES),
        });
    }
    let executor = Executor {
        agent,
        framework,
        seams,
        driver: ExecutorDriver::new(&environment, ContentType::Protobuf),
        container: config.container_id.clone(),
        fake,
        observer,
        is_own,
        idle: 0,
        tasks: BTreeMap::new(),
    };
    node.spawn(
        config.container_id.to_string().as_str(),
        executor,
        Placement::Here,
    )
    .expect("container ids are unique");
}

/// Kills the process of an executor.
pub fn kill(container: &ContainerId, fake: &FakeContainerizer, node: &Node, observer: &Observer) {
    observer.note(Event::Exited {
        container: container.to_string(),
        how: "killed",
    });
    node.terminate(&node.pid(container.to_string().as_str()));
    fake.exit(container, ExitStatus::from_raw(9));
}

struct Executor {
    agent: usize,
    framework: FrameworkId,
    seams: Seams,
    driver: ExecutorDriver,
    container: ContainerId,
    fake: FakeContainerizer,
    observer: Observer,
    /// Whether this is a custom executor, which can run several tasks.
    is_own: bool,
    /// Number of tasks received so far. An idle timer from before the last task is ignored.
    idle: u64,
    tasks: BTreeMap<String, Running>,
}

struct Running {
    plan: TaskPlan,
    sequence: u32,
    state: TaskState,
}

impl Executor {
    fn say(&mut self, task: &str, state: TaskState, context: &mut Context<'_, Self>) {
        let Some(running) = self.tasks.get_mut(task) else {
            return;
        };
        if running.state.is_terminal() {
            return;
        }
        running.state = state;
        running.sequence += 1;
        let sequence = running.sequence;
        self.observer.note(Event::Said {
            container: self.container.to_string(),
            task: task.into(),
            sequence,
            state,
        });
        let status = TaskStatus {
            task_id: TaskId {
                value: task.to_owned(),
            },
            state: state.into(),
            data: Some(sequence.to_be_bytes().to_vec().into()),
            ..TaskStatus::default()
        };
        self.driver
            .update(status, context)
            .expect("tasks say only little");
    }

    /// Receives a task.
    fn begin(&mut self, task: TaskInfo, context: &mut Context<'_, Self>) {
        self.idle += 1;
        let id = task.task_id.value;
        let mut resources = Resources::from_proto_lossy(&task.resources);
        resources.unallocate();
        self.observer.note(Event::Launched {
            agent: self.agent,
            framework: self.framework.clone(),
            container: self.container.to_string(),
            task: id.as_str().into(),
            resources,
        });
        let data = String::from_utf8(task.data.unwrap_or_default().to_vec());
        let plan = TaskPlan::decode(&data.expect("a plan is text")).expect("a plan can be read");
        let starts = plan.starts;
        self.tasks.insert(
            id.clone(),
            Running {
                plan,
                sequence: 0,
                state: TaskState::TaskStaging,
            },
        );
        self.say(&id, TaskState::TaskStarting, context);
        context.after(starts, move |executor, context| executor.run(id, context));
    }

    /// Reports the task as running and schedules its next updates.
    fn run(&mut self, task: String, context: &mut Context<'_, Self>) {
        let Some(running) = self.tasks.get(&task) else {
            return;
        };
        let plan = running.plan.clone();
        self.say(&task, TaskState::TaskRunning, context);
        for part in 1..=plan.updates {
            let after = plan.runs * part / (plan.updates + 1);
            let task = task.clone();
            context.after(after, move |executor, context| {
                executor.say(&task, TaskState::TaskRunning, context);
            });
        }
        context.after(plan.runs, move |executor, context| {
            let running = executor.tasks.get(&task);
            if running.is_none_or(|running| running.state.is_terminal()) {
                return;
            }
            match plan.end {
                TaskEnd::Finished => executor.say(&task, TaskState::TaskFinished, context),
                TaskEnd::Failed => executor.say(&task, TaskState::TaskFailed, context),
                TaskEnd::Crash => executor.exit(9, "crashed", context),
            }
        });
    }

    fn rest(&mut self, context: &mut Context<'_, Self>) {
        let is_busy = self.tasks.values().any(|task| !task.state.is_terminal());
        if is_busy || !self.driver.is_settled() {
            return;
        }
        if !self.is_own {
            return self.exit(0, "ended", context);
        }
        let idle = self.idle;
        context.after(IDLE, move |executor, context| {
            if executor.idle == idle {
                executor.exit(0, "ended", context);
            }
        });
    }

    fn exit(&mut self, status: i32, how: &'static str, context: &mut Context<'_, Self>) {
        self.observer.note(Event::Exited {
            container: self.container.to_string(),
            how,
        });
        context.stop();
        if self.seams.pass(Seam::Exit) {
            self.fake
                .exit(&self.container, ExitStatus::from_raw(status));
        }
    }
}

impl Actor for Executor {
    const KIND: &'static str = "executor";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
    }
}

impl ExecutorActor for Executor {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.driver
    }

    fn launch(&mut self, task: TaskInfo, context: &mut Context<'_, Self>) {
        let mut tasks = vec![task];
        if self.seams.pass(Seam::Launch(&mut tasks)) {
            for task in tasks {
                self.begin(task, context);
            }
        }
    }

    fn launch_group(&mut self, _: TaskGroupInfo, _: &mut Context<'_, Self>) {}

    fn kill(&mut self, task: TaskId, _: Option<KillPolicy>, context: &mut Context<'_, Self>) {
        if self.seams.pass(Seam::Kill(&task.value)) {
            self.say(&task.value, TaskState::TaskKilled, context);
        }
    }

    fn acknowledged(&mut self, update: TaskStatus, context: &mut Context<'_, Self>) {
        if !self.seams.pass(Seam::Taken(&update)) {
            return;
        }
        let data = update.data.as_deref().and_then(|data| data.try_into().ok());
        self.observer.note(Event::Taken {
            container: self.container.to_string(),
            task: (&update.task_id).into(),
            sequence: data.map(u32::from_be_bytes).unwrap_or_default(),
        });
        self.rest(context);
    }

    fn shutdown(&mut self, reason: ShutdownReason, context: &mut Context<'_, Self>) {
        if !reason.is_agent_there() {
            return self.exit(1, "left alone", context);
        }
        let tasks: Vec<_> = self.tasks.keys().cloned().collect();
        for task in tasks {
            self.say(&task, TaskState::TaskKilled, context);
        }
        context.after(SHUTDOWN_TIME, |executor, context| {
            executor.exit(0, "shut down", context);
        });
    }
}
