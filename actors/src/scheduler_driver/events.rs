//! Conversion of a master's libprocess messages to v1 events.

use messages::internal;
use messages::protocol::MasterToFramework;
use messages::v1::TaskStatus;
use messages::v1::scheduler::{Event, event};

/// Returns an event that has only its type.
pub(super) fn of_type(kind: event::Type) -> Event {
    Event {
        r#type: Some(kind.into()),
        ..Event::default()
    }
}

/// Converts a message to an event. Returns `None` for registrations and errors, which need more.
pub(super) fn event_of(message: MasterToFramework) -> Option<Event> {
    Some(match message {
        MasterToFramework::Offers(message) => Event {
            offers: Some(event::Offers {
                offers: message.offers,
            }),
            ..of_type(event::Type::Offers)
        },
        MasterToFramework::Rescind(message) => Event {
            rescind: Some(event::Rescind {
                offer_id: message.offer_id,
            }),
            ..of_type(event::Type::Rescind)
        },
        MasterToFramework::StatusUpdate(message) => Event {
            update: Some(event::Update {
                status: status(message),
            }),
            ..of_type(event::Type::Update)
        },
        MasterToFramework::OperationStatus(message) => Event {
            update_operation_status: Some(event::UpdateOperationStatus {
                status: message.status,
            }),
            ..of_type(event::Type::UpdateOperationStatus)
        },
        MasterToFramework::LostAgent(message) => Event {
            failure: Some(event::Failure {
                agent_id: Some(message.slave_id),
                ..event::Failure::default()
            }),
            ..of_type(event::Type::Failure)
        },
        MasterToFramework::ExitedExecutor(message) => Event {
            failure: Some(event::Failure {
                agent_id: Some(message.slave_id),
                executor_id: Some(message.executor_id),
                status: Some(message.status),
            }),
            ..of_type(event::Type::Failure)
        },
        MasterToFramework::ExecutorToFramework(message) => Event {
            message: Some(event::Message {
                agent_id: message.slave_id,
                executor_id: message.executor_id,
                data: message.data,
            }),
            ..of_type(event::Type::Message)
        },
        MasterToFramework::Registered(_)
        | MasterToFramework::Reregistered(_)
        | MasterToFramework::Error(_) => return None,
    })
}

/// Converts an update to a v1 status. It has a uuid only if `pid` names a process that waits for
/// the acknowledgement.
fn status(message: internal::StatusUpdateMessage) -> TaskStatus {
    let internal::StatusUpdateMessage { update, pid } = message;
    let is_awaited = pid.is_some_and(|pid| !pid.is_empty());
    let uuid = update.uuid.filter(|uuid| is_awaited && !uuid.is_empty());
    let status = update.status;
    TaskStatus {
        uuid,
        agent_id: status.agent_id.or(update.slave_id),
        executor_id: status.executor_id.or(update.executor_id),
        timestamp: status.timestamp.or(Some(update.timestamp)),
        ..status
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use messages::v1::{AgentId, ExecutorId};

    use super::*;

    fn update(pid: &str, uuid: &'static [u8]) -> internal::StatusUpdateMessage {
        internal::StatusUpdateMessage {
            update: internal::StatusUpdate {
                uuid: Some(Bytes::from_static(uuid)),
                timestamp: 5.0,
                slave_id: Some(AgentId { value: "S".into() }),
                executor_id: Some(ExecutorId { value: "E".into() }),
                ..internal::StatusUpdate::default()
            },
            pid: Some(pid.to_owned()),
        }
    }

    #[test]
    fn only_updates_to_acknowledge_have_a_uuid() {
        let from_agent = status(update("slave(1)@127.0.0.1:5051", b"u"));
        assert_eq!(from_agent.uuid.as_deref(), Some(&b"u"[..]));
        assert_eq!(from_agent.agent_id.unwrap().value, "S");
        assert_eq!(from_agent.timestamp, Some(5.0));
        assert_eq!(status(update("", b"u")).uuid, None);
        assert_eq!(status(update("slave(1)@127.0.0.1:5051", b"")).uuid, None);
    }
}
