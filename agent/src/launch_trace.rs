//! Leads the master's trace of a launch through the containerizer and the executor.
//!
//! The trace leaves when an executor is started or gets a task, and is resumed by its subscription or its update. An
//! executor that understands notes records its own events from the launch on, and sends them with its updates.

use std::collections::BTreeMap;
use std::sync::Arc;

use actors::executor_driver::notes::Note;
use agent_core::{Effect, Input};
use containerizer::Containerizer;
use messages::protocol::{AgentToExecutor, ExecutorToAgent};
use messages::v1::executor::Event;
use messages::v1::{TaskId, TaskStatus};
use model::ids::ContainerId;
use runtime::Trace;
use runtime::inspect::TracePart;

/// The sender of calls and the receiver of events in the picture of messages.
pub(crate) const EXECUTORS: &str = "executors";
/// The name of the agent's call that launches a container.
pub(crate) const LAUNCH_NAME: &str = "launch container";
const EXECUTOR: &str = "executor";
const CONTAINERIZER: &str = "containerizer";

/// The agent's guide of traces.
pub(crate) struct LaunchTrace {
    containerizer: Arc<dyn Containerizer>,
    /// The traced launches that have no result yet, with the key of their executor.
    launching: BTreeMap<ContainerId, String>,
    /// The executor's events that came with the next input.
    reply: Option<TracePart>,
}

impl LaunchTrace {
    pub(crate) const fn new(containerizer: Arc<dyn Containerizer>) -> Self {
        Self {
            containerizer,
            launching: BTreeMap::new(),
            reply: None,
        }
    }

    /// Keeps an executor's events for the next input, which is the call that has brought them.
    pub(crate) fn reply(&mut self, reply: TracePart) {
        self.reply = Some(reply);
    }

    /// Notes an input before the core gets it.
    pub(crate) fn input(&mut self, input: &Input, trace: &mut Trace<'_>) {
        let reply = self.reply.take();
        match input {
            Input::MasterDetected(master) => trace.report_to(master.pid.address),
            Input::ContainerLaunched { container_id, .. }
            | Input::ContainerLaunchFailed { container_id, .. } => {
                if let Some(key) = self.launching.remove(container_id) {
                    trace.await_key(|| key);
                    for (stage, took) in self.containerizer.stage_times(container_id) {
                        trace.step(&stage, took);
                    }
                }
            }
            Input::ExecutorCall { call, .. } if call.subscribe.is_some() => {
                self.subscription(&call.executor_id.value, trace);
            }
            Input::ExecutorCall { call, .. } => {
                if let Some(call) = &call.update {
                    update(&call.status, reply, trace);
                }
            }
            Input::Driver { message, .. } => match &**message {
                ExecutorToAgent::Register(message) => {
                    self.subscription(&message.executor_id.value, trace);
                }
                ExecutorToAgent::StatusUpdate(message) => {
                    update(&message.update.status, None, trace)
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Notes an executor's subscription. It may overtake the result of the launch, and then the time until it is the
    /// containerizer's.
    fn subscription(&self, executor: &str, trace: &mut Trace<'_>) {
        let mut launching = self.launching.iter();
        let Some((container, key)) = launching.find(|(_, key)| **key == executor_key(executor))
        else {
            return trace.resume(EXECUTOR, || executor_key(executor));
        };
        trace.resume(CONTAINERIZER, || key.clone());
        for (stage, took) in self.containerizer.stage_times(container) {
            trace.step(&format!("{LAUNCH_NAME}: {stage}"), took);
        }
    }

    /// Notes an effect before it is carried out.
    pub(crate) fn effect(&mut self, effect: &Effect, trace: &Trace<'_>) {
        match effect {
            Effect::LaunchContainer(launch) if trace.is_active() => {
                let key = executor_key(launch.executor_id.as_str());
                trace.leave(CONTAINERIZER, "launch", || [key.clone()]);
                self.launching.insert(launch.container_id.clone(), key);
            }
            Effect::SendEvent { event, .. } => {
                if let Some(launch) = &event.launch {
                    trace.leave(EXECUTOR, "LAUNCH", || [task_key(&launch.task.task_id)]);
                }
                if let Some(launch) = &event.launch_group {
                    let keys = || (launch.task_group.tasks.iter()).map(|it| task_key(&it.task_id));
                    trace.leave(EXECUTOR, "LAUNCH_GROUP", keys);
                }
            }
            Effect::Driver { message, .. } => {
                if let AgentToExecutor::RunTask(message) = &**message {
                    trace.await_key(|| task_key(&message.task.task_id));
                }
            }
            _ => {}
        }
    }
}

/// Asks the executor to record its part of a traced launch.
pub(crate) fn invite(event: &mut Event, trace: &Trace<'_>) {
    let single = event.launch.iter().map(|it| &it.task);
    let grouped = event
        .launch_group
        .iter()
        .flat_map(|it| &it.task_group.tasks);
    let task = single.chain(grouped).next().filter(|_| trace.is_active());
    if let Some(invitation) = task.and_then(|it| trace.invite(|| task_key(&it.task_id))) {
        Note::Trace(invitation).add_to_event(event);
    }
}

fn update(status: &TaskStatus, reply: Option<TracePart>, trace: &mut Trace<'_>) {
    let key = || task_key(&status.task_id);
    if !reply.is_some_and(|reply| trace.resume_after(reply, key)) {
        trace.resume(EXECUTOR, key);
    }
    trace.detail(status.state().as_str_name());
}

fn executor_key(executor: &str) -> String {
    format!("executor {executor}")
}

fn task_key(task: &TaskId) -> String {
    format!("task {}", task.value)
}
