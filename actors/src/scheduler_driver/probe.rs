//! The request by which a libprocess driver finds out whether a silent master still knows it.
//!
//! There are no heartbeats, and master and framework each notice only the end of the connection that
//! they opened themselves. So the master may have lost the framework without the framework's knowledge.
//!
//! A probe asks for the status of a task that doesn't exist. That changes nothing, and masters of Apache
//! Mesos answer it, too. The task has the name of the driver's actor, which contains a random UUID.

use messages::v1::scheduler::{Call, Event, call};
use messages::v1::{AgentId, FrameworkId, TaskId};
use runtime::Pid;

/// Returns a probe of the driver with this pid.
pub(super) fn call(driver: &Pid, framework_id: Option<FrameworkId>) -> Call {
    let name = || driver.id.as_str().to_owned();
    let task = call::reconcile::Task {
        task_id: TaskId { value: name() },
        // Without an agent, a new leader doesn't answer until all agents have returned.
        agent_id: Some(AgentId { value: name() }),
    };
    Call {
        framework_id,
        r#type: Some(call::Type::Reconcile.into()),
        reconcile: Some(call::Reconcile { tasks: vec![task] }),
        ..Call::default()
    }
}

/// Returns whether an event is the response to a probe, which the framework must not see.
pub(super) fn is_response(driver: &Pid, event: &Event) -> bool {
    let update = event.update.as_ref();
    update.is_some_and(|update| update.status.task_id.value == driver.id.as_str())
}
