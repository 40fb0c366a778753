//! Leads the master's trace of a launch through the executor.
//!
//! Executors record nothing. The trace leaves for one when it is started or gets a task, and is resumed by its
//! subscription or its update.

use std::time::Duration;

use agent_core::{Effect, Input};
use messages::protocol::{AgentToExecutor, ExecutorToAgent};
use messages::v1::{TaskId, TaskStatus};
use model::ids::ExecutorId;
use runtime::Trace;

/// The sender of calls and the receiver of events in the picture of messages.
pub(crate) const EXECUTORS: &str = "executors";
const EXECUTOR: &str = "executor";
const CONTAINERIZER: &str = "containerizer";

/// Notes an input before the core gets it.
pub(crate) fn input(input: &Input, trace: &mut Trace<'_>) {
    match input {
        Input::MasterDetected(master) => trace.report_to(master.pid.address),
        Input::ExecutorCall { call, .. } if call.subscribe.is_some() => {
            subscription(&call.executor_id.value, trace);
        }
        Input::ExecutorCall { call, .. } => {
            if let Some(call) = &call.update {
                update(&call.status, trace);
            }
        }
        Input::Driver { message, .. } => match &**message {
            ExecutorToAgent::Register(message) => {
                subscription(&message.executor_id.value, trace);
            }
            ExecutorToAgent::StatusUpdate(message) => update(&message.update.status, trace),
            _ => {}
        },
        _ => {}
    }
}

/// Notes an executor's subscription. It may come before the agent learns that the container runs, and then the time
/// until it is mostly the containerizer's.
fn subscription(executor: &str, trace: &mut Trace<'_>) {
    trace.resume(CONTAINERIZER, || launch_key(executor));
    trace.resume(EXECUTOR, || executor_key(executor));
}

fn update(status: &TaskStatus, trace: &mut Trace<'_>) {
    trace.resume(EXECUTOR, || task_key(&status.task_id));
    trace.detail(status.state().as_str_name());
}

/// Notes an effect before it is carried out.
pub(crate) fn effect(effect: &Effect, trace: &Trace<'_>) {
    match effect {
        Effect::LaunchContainer(launch) => {
            let key = || [launch_key(launch.executor_id.as_str())];
            trace.leave(CONTAINERIZER, "launch", key);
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

/// Notes the end of the launch of an executor's container, with the times of its stages.
pub(crate) fn container_launched(
    executor: &ExecutorId,
    stages: impl FnOnce() -> Vec<(String, Duration)>,
    trace: &mut Trace<'_>,
) {
    if trace.is_active() {
        trace.await_key(|| executor_key(executor.as_str()));
        for (stage, took) in stages() {
            trace.step(&stage, took);
        }
    }
}

fn launch_key(executor: &str) -> String {
    format!("launch {executor}")
}

fn executor_key(executor: &str) -> String {
    format!("executor {executor}")
}

fn task_key(task: &TaskId) -> String {
    format!("task {}", task.value)
}
