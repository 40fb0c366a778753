//! Encodes a task as `v1::Task`, without copying its record first.
//!
//! The message is written in four parts, in the order of its declaration: the head, the resources,
//! the statuses and the details. Responses reuse the parts that tasks share.

use messages::binary::append_field;
use messages::table::Described;
use messages::wire::{put_bytes, put_varint};
use prost::encoding::{
    WireType, btree_map, encode_key, encode_varint, encoded_len_varint, message, string,
};

use super::Task;

// The numbers of the fields in `v1::Task`.
const NAME: u32 = 1;
const TASK_ID: u32 = 2;
const FRAMEWORK_ID: u32 = 3;
const EXECUTOR_ID: u32 = 4;
const AGENT_ID: u32 = 5;
const STATE: u32 = 6;
pub(crate) const RESOURCES: u32 = 7;
const STATUS_UPDATE_STATE: u32 = 9;
const STATUS_UPDATE_UUID: u32 = 10;
pub(crate) const LABELS: u32 = 11;
const DISCOVERY: u32 = 12;
const CONTAINER: u32 = 13;
const USER: u32 = 14;
const HEALTH_CHECK: u32 = 15;
const KILL_POLICY: u32 = 16;
pub(crate) const LIMITS: u32 = 17;

impl Task {
    /// Appends the name, the IDs and the state.
    pub(crate) fn encode_head(&self, out: &mut Vec<u8>) {
        put_bytes(out, NAME, self.name.as_bytes());
        put_id(out, TASK_ID, self.id.as_str());
        put_id(out, FRAMEWORK_ID, self.framework.as_str());
        if let Some(executor) = &self.executor {
            put_id(out, EXECUTOR_ID, executor.as_str());
        }
        put_id(out, AGENT_ID, self.agent.as_str());
        put_varint(out, STATE, self.state as u64);
    }

    /// Appends the resources.
    pub(crate) fn encode_resources(&self, out: &mut Vec<u8>) {
        for resource in self.resources() {
            append_field(RESOURCES, &resource.to_proto(), out);
        }
    }

    /// Appends the statuses, and the update that waits for its acknowledgement.
    pub(crate) fn encode_statuses(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.statuses.as_bytes());
        if let Some((state, uuid)) = &self.unacknowledged {
            put_varint(out, STATUS_UPDATE_STATE, *state as u64);
            put_bytes(out, STATUS_UPDATE_UUID, uuid.as_bytes());
        }
    }

    /// Appends the [details](Self::details).
    pub(crate) fn encode_details(&self, out: &mut Vec<u8>) {
        let details = self.details();
        put_optional(out, LABELS, details.labels.as_ref());
        put_optional(out, DISCOVERY, details.discovery.as_deref());
        put_optional(out, CONTAINER, details.container.as_deref());
        if let Some(user) = &details.user {
            put_bytes(out, USER, user.as_bytes());
        }
        put_optional(out, HEALTH_CHECK, details.health_check.as_deref());
        put_optional(out, KILL_POLICY, details.kill_policy.as_ref());
        btree_map::encode(
            string::encode,
            string::encoded_len,
            message::encode,
            message::encoded_len,
            LIMITS,
            &details.limits,
            out,
        );
    }
}

/// Appends an ID: a message whose field 1 is its text.
fn put_id(out: &mut Vec<u8>, number: u32, id: &str) {
    let length = 1 + encoded_len_varint(id.len() as u64) + id.len();
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
    put_bytes(out, 1, id.as_bytes());
}

fn put_optional(out: &mut Vec<u8>, number: u32, value: Option<&impl Described>) {
    if let Some(value) = value {
        append_field(number, value, out);
    }
}

#[cfg(test)]
mod tests {
    use messages::v1;
    use model::{Resources, Role};
    use prost::Message as _;

    use super::*;
    use crate::task::SharedDetails;

    #[test]
    fn the_parts_add_up_to_the_message() {
        let resources = Resources::parse("cpus:1;ports:[1-2]", &Role::any()).unwrap();
        let state = v1::TaskState::TaskRunning.into();
        // No `..`, so that a new field of the message does not go unnoticed.
        let message = v1::Task {
            name: "name".to_owned(),
            task_id: v1::TaskId {
                value: "long".repeat(50),
            },
            framework_id: v1::FrameworkId { value: "f".into() },
            executor_id: Some(v1::ExecutorId { value: "e".into() }),
            agent_id: v1::AgentId { value: "a".into() },
            state,
            resources: resources.to_proto(),
            statuses: vec![v1::TaskStatus::default(); 2],
            status_update_state: Some(state),
            status_update_uuid: Some(vec![7; 16].into()),
            labels: Some(v1::Labels::default()),
            discovery: Some(v1::DiscoveryInfo::default()),
            container: Some(v1::ContainerInfo::default()),
            health_check: Some(v1::HealthCheck::default()),
            kill_policy: Some(v1::KillPolicy::default()),
            user: Some("user".to_owned()),
            limits: [("cpus".to_owned(), v1::value::Scalar { value: 2.0 })].into(),
        };
        let details = SharedDetails::take_from(&mut message.clone());
        let task = Task::reported(&message, "f".into(), "a".into(), resources.into(), details);
        let mut bytes = Vec::new();
        task.encode_head(&mut bytes);
        task.encode_resources(&mut bytes);
        task.encode_statuses(&mut bytes);
        task.encode_details(&mut bytes);
        assert_eq!(bytes, message.encode_to_vec());
        assert_eq!(task.to_proto(), message);
    }
}
