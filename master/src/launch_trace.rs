//! Leads a trace along one launch: from the offer to the update that tells the scheduler the result.
//!
//! Schedulers record nothing. The trace leaves for them with an offer or an update, and is resumed by the call that
//! names it.

use master_core::Input;
use messages::protocol::AgentToMaster;
use messages::v1::scheduler::{Call, Event, call};
use messages::v1::{OfferId, TaskId, TaskState};
use runtime::Trace;

/// The topic that users ask for.
pub(crate) const TOPIC: &str = "launch";
/// The sender of calls and the receiver of events in the picture of messages.
pub(crate) const SCHEDULERS: &str = "schedulers";
const SCHEDULER: &str = "scheduler";

/// Notes an input before the core gets it.
pub(crate) fn input(input: &Input, trace: &mut Trace<'_>) {
    match input {
        Input::SchedulerCall { call, .. } => scheduler_call(call, trace),
        Input::DriverCall { call, .. } => {
            scheduler_call(call, trace);
            trace.detail(call.r#type().as_str_name());
        }
        Input::Offers(_) => trace.propose(TOPIC),
        Input::Agent { message, .. } => {
            if let AgentToMaster::StatusUpdate(message) = &**message {
                let status = &message.update.status;
                // Agents of Apache Mesos pass no trace on.
                if !trace.is_active() {
                    trace.resume("agent", || title(&status.task_id));
                }
                trace.detail(status.state().as_str_name());
            }
        }
        _ => {}
    }
}

fn scheduler_call(call: &Call, trace: &mut Trace<'_>) {
    if matches!(call.r#type(), call::Type::Subscribe | call::Type::Revive) {
        trace.propose(TOPIC);
    }
    if let Some(acknowledge) = &call.acknowledge {
        trace.resume(SCHEDULER, || update_key(&acknowledge.task_id));
    }
    let Some(accept) = call.accept.as_ref().filter(|_| trace.searches(TOPIC)) else {
        return;
    };
    if let Some(offer) = accept.offer_ids.first() {
        trace.resume(SCHEDULER, || offer_key(offer));
    }
    for operation in &accept.operations {
        let single = operation.launch.iter().flat_map(|it| &it.task_infos);
        let grouped = (operation.launch_group.iter()).flat_map(|it| &it.task_group.tasks);
        for task in single.chain(grouped) {
            trace.found(TOPIC, || title(&task.task_id));
            if !trace.searches(TOPIC) {
                return trace.await_key(|| title(&task.task_id));
            }
        }
    }
}

/// Notes an event that is sent to a scheduler.
pub(crate) fn event(event: &Event, trace: &Trace<'_>) {
    if !trace.is_active() {
        return;
    }
    if let Some(offers) = event.offers.as_ref().filter(|_| trace.searches(TOPIC)) {
        let keys = || offers.offers.iter().map(|offer| offer_key(&offer.id));
        trace.leave(SCHEDULER, "OFFERS", keys);
    }
    if let Some(update) = &event.update {
        let (task, state) = (&update.status.task_id, update.status.state());
        let name = format!("UPDATE {}", state.as_str_name());
        match state {
            TaskState::TaskStaging | TaskState::TaskStarting => {
                trace.leave(SCHEDULER, &name, || [update_key(task)]);
            }
            _ => trace.finish(SCHEDULER, &name, || title(task)),
        }
    }
}

fn title(task: &TaskId) -> String {
    format!("Launch of {}", task.value)
}

fn offer_key(offer: &OfferId) -> String {
    format!("offer {}", offer.value)
}

fn update_key(task: &TaskId) -> String {
    format!("update {}", task.value)
}
