//! Frameworks that use libprocess. Their messages are converted to v1 calls, and v1 events to
//! messages.

use std::time::Duration;

use master_core::{DriverDetail, Input, ToFramework};
use messages::internal::{
    ExecutorToFrameworkMessage, ExitedExecutorMessage, FrameworkErrorMessage,
    FrameworkRegisteredMessage, FrameworkReregisteredMessage, LaunchTasksMessage, LostSlaveMessage,
    RescindResourceOfferMessage, ResourceOffersMessage, StatusUpdate, StatusUpdateMessage,
};
use messages::protocol::{FrameworkToMaster, MasterToFramework};
use messages::v1;
use messages::v1::scheduler::{Call, Event, call, event};
use model::ids::FrameworkId;
use runtime::{AskError, Context, ExitReason, Pid, Request};
use serde::{Deserialize, Serialize};

use crate::actor::Master;

/// Maximum time for a node to report that it has no such driver.
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// A request that drivers ignore. It fails at once if its receiver doesn't exist.
#[derive(Serialize, Deserialize)]
struct Probe;

runtime::message!(Probe = "master.Probe");

impl Request for Probe {
    type Response = Self;
}

/// Reports the exit of a driver if its node says that it doesn't exist. Nodes of Apache Mesos say nothing.
pub(crate) fn probe(driver: &Pid, context: &mut Context<'_, Master>) {
    // A framework's certificate doesn't allow that answer, which would cost the node its connection.
    if context.node().requires_sender_certificates() {
        return;
    }
    context.ask(driver, Probe, PROBE_TIMEOUT, |master, outcome, context| {
        if let Err(AskError::Exited(driver, ExitReason::Unknown)) = outcome {
            master.input(Input::Exited(driver), context);
        }
    });
}

/// Converts a driver's message to an input.
pub(crate) fn input_of(from: &Pid, message: FrameworkToMaster) -> Input {
    let from = from.clone();
    let mut force = false;
    let call = match message {
        FrameworkToMaster::Call(message) => {
            let (call, forced) = message.into_v1();
            force = forced;
            call
        }
        FrameworkToMaster::Register(message) => subscribe(v1::FrameworkInfo {
            id: None,
            ..message.framework
        }),
        FrameworkToMaster::Reregister(message) => {
            force = message.failover;
            subscribe(message.framework)
        }
        FrameworkToMaster::Unregister(message) => {
            call_of(call::Type::Teardown, message.framework_id)
        }
        FrameworkToMaster::Deactivate(message) => {
            let framework = FrameworkId::from(&message.framework_id);
            return Input::DriverDeactivate { from, framework };
        }
        FrameworkToMaster::LaunchTasks(message) => launch(message),
        FrameworkToMaster::ReviveOffers(message) => Call {
            revive: Some(call::Revive {
                roles: message.roles,
            }),
            ..call_of(call::Type::Revive, message.framework_id)
        },
        FrameworkToMaster::KillTask(message) => Call {
            kill: Some(call::Kill {
                task_id: message.task_id,
                kill_policy: message.kill_policy,
                agent_id: None,
            }),
            ..call_of(call::Type::Kill, message.framework_id)
        },
        FrameworkToMaster::Acknowledge(message) => Call {
            acknowledge: Some(call::Acknowledge {
                agent_id: message.slave_id,
                task_id: message.task_id,
                uuid: message.uuid,
            }),
            ..call_of(call::Type::Acknowledge, message.framework_id)
        },
        FrameworkToMaster::FrameworkToExecutor(message) => Call {
            message: Some(call::Message {
                agent_id: message.slave_id,
                executor_id: message.executor_id,
                data: message.data,
            }),
            ..call_of(call::Type::Message, message.framework_id)
        },
        FrameworkToMaster::Reconcile(message) => {
            let task = |status: v1::TaskStatus| call::reconcile::Task {
                task_id: status.task_id,
                agent_id: status.agent_id,
            };
            Call {
                reconcile: Some(call::Reconcile {
                    tasks: message.statuses.into_iter().map(task).collect(),
                }),
                ..call_of(call::Type::Reconcile, message.framework_id)
            }
        }
    };
    let call = Box::new(call);
    Input::DriverCall { from, force, call }
}

fn call_of(kind: call::Type, framework_id: v1::FrameworkId) -> Call {
    Call {
        r#type: Some(kind.into()),
        framework_id: Some(framework_id),
        ..Default::default()
    }
}

fn subscribe(framework_info: v1::FrameworkInfo) -> Call {
    Call {
        r#type: Some(call::Type::Subscribe.into()),
        framework_id: framework_info.id.clone(),
        subscribe: Some(call::Subscribe {
            framework_info,
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn launch(message: LaunchTasksMessage) -> Call {
    let operation = v1::offer::Operation {
        r#type: Some(v1::offer::operation::Type::Launch.into()),
        launch: Some(v1::offer::operation::Launch {
            task_infos: message.tasks,
        }),
        ..Default::default()
    };
    Call {
        accept: Some(call::Accept {
            offer_ids: message.offer_ids,
            operations: vec![operation],
            filters: Some(message.filters),
        }),
        ..call_of(call::Type::Accept, message.framework_id)
    }
}

/// Converts an event to a driver's message. Returns `None` for events without such a message, like
/// heartbeats.
pub(crate) fn message_of(event: ToFramework) -> Option<MasterToFramework> {
    let ToFramework {
        framework,
        event,
        driver,
        ..
    } = event;
    let Event {
        subscribed,
        offers,
        rescind,
        update,
        message,
        failure,
        error,
        ..
    } = event;
    if let Some(subscribed) = subscribed {
        return registration(subscribed, &driver);
    }
    if let (Some(event::Offers { offers }), DriverDetail::Agents(agents)) = (offers, &driver) {
        let pids = agents.iter().map(ToString::to_string).collect();
        let message = ResourceOffersMessage { offers, pids };
        return Some(MasterToFramework::Offers(message));
    }
    if let Some(event::Rescind { offer_id }) = rescind {
        let message = RescindResourceOfferMessage { offer_id };
        return Some(MasterToFramework::Rescind(message));
    }
    if let Some(event::Error { message }) = error {
        let message = FrameworkErrorMessage { message };
        return Some(MasterToFramework::Error(message));
    }
    let framework_id = framework?.to_proto();
    if let Some(event::Update { status }) = update {
        let message = status_update(framework_id, status, &driver);
        return Some(MasterToFramework::StatusUpdate(message));
    }
    if let Some(message) = message {
        let message = ExecutorToFrameworkMessage {
            slave_id: message.agent_id,
            framework_id,
            executor_id: message.executor_id,
            data: message.data,
        };
        return Some(MasterToFramework::ExecutorToFramework(message));
    }
    let failure = failure?;
    let slave_id = failure.agent_id?;
    Some(match failure.executor_id {
        Some(executor_id) => MasterToFramework::ExitedExecutor(ExitedExecutorMessage {
            slave_id,
            framework_id,
            executor_id,
            status: failure.status.unwrap_or_default(),
        }),
        None => MasterToFramework::LostAgent(LostSlaveMessage { slave_id }),
    })
}

fn registration(subscribed: event::Subscribed, driver: &DriverDetail) -> Option<MasterToFramework> {
    let framework_id = subscribed.framework_id;
    let master_info = subscribed.master_info?;
    Some(if *driver == DriverDetail::Reregistered {
        MasterToFramework::Reregistered(FrameworkReregisteredMessage {
            framework_id,
            master_info,
        })
    } else {
        MasterToFramework::Registered(FrameworkRegisteredMessage {
            framework_id,
            master_info,
        })
    })
}

/// Creates a status update. The driver sends its acknowledgement to the update's `pid`, or none if
/// that is empty.
fn status_update(
    framework_id: v1::FrameworkId,
    status: v1::TaskStatus,
    driver: &DriverDetail,
) -> StatusUpdateMessage {
    let pid = match driver {
        DriverDetail::Update(Some(agent)) => agent.to_string(),
        _ => String::new(),
    };
    StatusUpdateMessage {
        update: StatusUpdate {
            framework_id,
            executor_id: status.executor_id.clone(),
            slave_id: status.agent_id.clone(),
            timestamp: status.timestamp.unwrap_or_default(),
            uuid: status.uuid.clone(),
            latest_state: Some(status.state),
            status,
        },
        pid: Some(pid),
    }
}

#[cfg(test)]
mod tests;
