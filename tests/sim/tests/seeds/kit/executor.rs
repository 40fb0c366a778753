//! An executor whose tasks only wait.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actors::executor_driver::{ExecutorActor, ExecutorDriver, ShutdownReason};
use client::http_client::ContentType;
use containerizer::fake::FakeContainerizer;
use messages::v1::{KillPolicy, TaskGroupInfo, TaskId, TaskInfo, TaskState, TaskStatus};
use model::ids::ContainerId;
use runtime::{Actor, Context, Declaration, Placement};

use super::cluster::Launched;

/// The record of all executors of a simulation.
#[derive(Debug, Default)]
pub struct Observed {
    /// Number of completed runs by command.
    pub ends: BTreeMap<String, u32>,
}

/// An executor with a single task, whose command is its duration in seconds.
struct Executor {
    driver: ExecutorDriver,
    container: ContainerId,
    fake: FakeContainerizer,
    observed: Arc<Mutex<Observed>>,
    task: Option<TaskInfo>,
}

impl Executor {
    fn say(&mut self, state: TaskState, context: &mut Context<'_, Self>) {
        let Some(task) = &self.task else { return };
        let status = TaskStatus {
            task_id: task.task_id.clone(),
            state: state.into(),
            ..TaskStatus::default()
        };
        self.driver.update(status, context).unwrap();
    }

    fn exit(&mut self, context: &mut Context<'_, Self>) {
        context.stop();
        self.fake.exit(&self.container, ExitStatus::from_raw(0));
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
        let command = task.command.clone().unwrap().value.unwrap();
        let seconds: u64 = command.split(' ').next_back().unwrap().parse().unwrap();
        self.task = Some(task);
        self.say(TaskState::TaskRunning, context);
        context.after(Duration::from_secs(seconds), move |executor, context| {
            *executor
                .observed
                .lock()
                .unwrap()
                .ends
                .entry(command)
                .or_default() += 1;
            executor.say(TaskState::TaskFinished, context);
        });
    }

    fn launch_group(&mut self, _: TaskGroupInfo, _: &mut Context<'_, Self>) {}

    fn kill(&mut self, _: TaskId, _: Option<KillPolicy>, context: &mut Context<'_, Self>) {
        self.say(TaskState::TaskKilled, context);
    }

    fn acknowledged(&mut self, status: TaskStatus, context: &mut Context<'_, Self>) {
        if matches!(
            status.state(),
            TaskState::TaskFinished | TaskState::TaskKilled
        ) {
            self.exit(context);
        }
    }

    fn shutdown(&mut self, _: ShutdownReason, context: &mut Context<'_, Self>) {
        self.exit(context);
    }
}

pub fn start(launched: Launched, observed: Arc<Mutex<Observed>>) {
    let Launched {
        environment,
        container,
        fake,
        node,
    } = launched;
    let name = container.to_string();
    let executor = Executor {
        driver: ExecutorDriver::new(&environment, ContentType::Protobuf),
        container,
        fake,
        observed,
        task: None,
    };
    node.spawn(name.as_str(), executor, Placement::Here)
        .unwrap();
}
