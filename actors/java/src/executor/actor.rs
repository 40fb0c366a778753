//! The actor behind an executor driver.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use actors::executor_driver::{ExecutorActor, ExecutorDriver, ExecutorEnvironment, ShutdownReason};
use bytes::Bytes;
use client::http_client::ContentType;
use messages::v1::executor::event;
use messages::v1::{KillPolicy, TaskGroupInfo, TaskId, TaskInfo, TaskState, TaskStatus};
use runtime::{Actor, Context, Declaration};
use rustix::process::{Signal, kill_current_process_group};
use tracing::{error, warn};

use super::{Driver, methods};
use crate::callbacks::Callbacks;
use crate::convert::Argument;

/// An executor that runs tasks in Java.
#[derive(Debug)]
pub(super) struct Executor {
    kit: ExecutorDriver,
    driver: Arc<Driver>,
    callbacks: Callbacks,
    has_registered: bool,
    shutdown_grace_period: Duration,
    /// Signals that all updates have been acknowledged.
    settled: Option<mpsc::Sender<()>>,
}

impl Executor {
    pub(super) fn new(
        environment: &ExecutorEnvironment,
        driver: Arc<Driver>,
        callbacks: Callbacks,
    ) -> Self {
        Self {
            // The agent connects to no port, so that executors work in containers with a network of their own.
            kit: ExecutorDriver::new(environment, ContentType::Protobuf),
            driver,
            callbacks,
            has_registered: false,
            shutdown_grace_period: environment.shutdown_grace_period,
            settled: None,
        }
    }

    pub(super) fn send_update(&mut self, status: TaskStatus, context: &mut Context<'_, Self>) {
        if status.state() == TaskState::TaskStaging {
            return self.fail("Attempted to send TASK_STAGING status update".to_owned());
        }
        if let Err(error) = self.kit.update(status, context) {
            self.fail(error.to_string());
        }
    }

    pub(super) fn send_message(&mut self, data: Bytes, context: &mut Context<'_, Self>) {
        self.kit.send_message(data, context);
    }

    /// Signals `settled` when all updates have been acknowledged.
    pub(super) fn leave(&mut self, settled: mpsc::Sender<()>, _: &mut Context<'_, Self>) {
        if !self.kit.is_settled() {
            self.settled = Some(settled);
        }
    }

    /// Aborts the driver, and tells the user why.
    pub(super) fn fail(&self, reason: String) {
        self.callbacks.fail(methods::ERROR, Argument::Text(reason));
    }
}

impl Actor for Executor {
    const KIND: &'static str = "executor";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let _ = self.driver.executor.set(context.handle());
        self.kit.start(context);
    }
}

impl ExecutorActor for Executor {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.kit
    }

    fn subscribed(&mut self, event: event::Subscribed, _: &mut Context<'_, Self>) {
        let agent = Argument::message("org.apache.mesos.Protos$SlaveInfo", &event.agent_info);
        if std::mem::replace(&mut self.has_registered, true) {
            return self.callbacks.call(methods::REREGISTERED, vec![agent]);
        }
        let executor = "org.apache.mesos.Protos$ExecutorInfo";
        let executor = Argument::message(executor, &event.executor_info);
        let framework = "org.apache.mesos.Protos$FrameworkInfo";
        let framework = Argument::message(framework, &event.framework_info);
        self.callbacks
            .call(methods::REGISTERED, vec![executor, framework, agent]);
    }

    fn disconnected(&mut self, reason: &str, _: &mut Context<'_, Self>) {
        warn!(reason, "disconnected from the agent");
        self.callbacks.call(methods::DISCONNECTED, Vec::new());
    }

    fn launch(&mut self, task: TaskInfo, _: &mut Context<'_, Self>) {
        let task = Argument::message("org.apache.mesos.Protos$TaskInfo", &task);
        self.callbacks.call(methods::LAUNCH_TASK, vec![task]);
    }

    fn launch_group(&mut self, _: TaskGroupInfo, _: &mut Context<'_, Self>) {
        // Java's interface has no method for it.
        error!("ignored a task group: executors in Java only run single tasks");
    }

    fn kill(&mut self, task: TaskId, _: Option<KillPolicy>, _: &mut Context<'_, Self>) {
        let task = Argument::message("org.apache.mesos.Protos$TaskID", &task);
        self.callbacks.call(methods::KILL_TASK, vec![task]);
    }

    fn acknowledged(&mut self, _: TaskStatus, _: &mut Context<'_, Self>) {
        if self.kit.is_settled() {
            self.settled = None;
        }
    }

    fn message(&mut self, data: Bytes, _: &mut Context<'_, Self>) {
        self.callbacks
            .call(methods::FRAMEWORK_MESSAGE, vec![Argument::Bytes(data)]);
    }

    fn shutdown(&mut self, reason: ShutdownReason, context: &mut Context<'_, Self>) {
        warn!(%reason, "shutting down");
        self.callbacks.call(methods::SHUTDOWN, Vec::new());
        // The executor may have started processes, which must not outlive it.
        context.after(self.shutdown_grace_period, |_, _| {
            let _ = kill_current_process_group(Signal::KILL);
        });
    }

    fn error(&mut self, message: &str, _: &mut Context<'_, Self>) {
        self.fail(message.to_owned());
    }
}

impl Drop for Executor {
    /// Tells the user of a panic. Other ends change the driver's status first.
    fn drop(&mut self) {
        self.fail("the driver has failed; standard error has the reason".to_owned());
    }
}
