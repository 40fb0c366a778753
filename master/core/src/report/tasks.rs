//! Decodes the tasks that agents report.

use std::collections::BTreeSet;
use std::sync::Arc;

use messages::{binary, v1};
use model::Resources;
use model::ids::{AgentId, FrameworkId};
use model::validation::report::ReportError;

use super::ReadError;
use super::interner::Interner;
use super::message::each_field;
use crate::task::encoding::{LABELS, LIMITS, RESOURCES};
use crate::task::{SharedDetails, Task};

/// A decoder that knows the resources and details of earlier tasks. Tasks with the same ones share them, and the
/// decoder skips them.
#[derive(Debug, Default)]
pub(crate) struct TaskDecoder {
    resources: Interner<Arc<Resources>>,
    details: Interner<SharedDetails>,
}

impl TaskDecoder {
    /// Returns the approximate memory of the values that it knows.
    pub(crate) const fn bytes(&self) -> usize {
        self.resources.bytes() + self.details.bytes()
    }

    /// Decodes a `v1::Task`, and returns it with the encoded size of its resources. It shares its IDs with `agent` and
    /// `frameworks`, if it has one of theirs.
    pub(super) fn decode(
        &mut self,
        encoded: &[u8],
        agent: &AgentId,
        frameworks: &BTreeSet<FrameworkId>,
    ) -> Result<(Task, usize), ReadError> {
        let [mut to_decode, mut encoded_resources, mut encoded_details] =
            [(); 3].map(|()| Vec::with_capacity(encoded.len()));
        each_field(encoded, |number, _, field| match number {
            RESOURCES => encoded_resources.extend_from_slice(field),
            // Exactly the fields that `SharedDetails::take_from` reads.
            LABELS..=LIMITS => encoded_details.extend_from_slice(field),
            _ => to_decode.extend_from_slice(field),
        })?;
        let resources = self.resources.get(&encoded_resources);
        let details = self.details.get(&encoded_details);
        if resources.is_none() {
            to_decode.extend_from_slice(&encoded_resources);
        }
        if details.is_none() {
            to_decode.extend_from_slice(&encoded_details);
        }
        let mut task: v1::Task = binary::decode(&to_decode)?;

        let resources = match resources {
            Some(known) => known,
            None => {
                let new = Resources::from_proto(&task.resources).map_err(ReportError::from)?;
                let bytes = task.resources.iter().map(binary::size_in_memory).sum();
                self.resources
                    .insert(&encoded_resources, Arc::new(new), bytes)
            }
        };
        let details = details.unwrap_or_else(|| {
            let new = SharedDetails::take_from(&mut task);
            // The record has no secrets, but its encoding would keep them in the table.
            if new.lacks_secrets_of(&task) {
                return new;
            }
            let bytes = new.bytes();
            self.details.insert(&encoded_details, new, bytes)
        });
        let framework = frameworks.get(task.framework_id.value.as_str()).cloned();
        let framework = framework.unwrap_or_else(|| FrameworkId::from(&task.framework_id));
        let agent = match agent.as_str() == task.agent_id.value {
            true => agent.clone(),
            false => AgentId::from(&task.agent_id),
        };
        let task = Task::reported(&task, framework, agent, resources, details);
        Ok((task, encoded_resources.len()))
    }
}

#[cfg(test)]
mod tests {
    use messages::internal::ReregisterSlaveMessage;
    use model::Role;
    use prost::Message as _;
    use runtime_core::{Codec, Message};

    use super::*;
    use crate::report::Reregistration;

    fn task(id: &str, resources: &str, label: &str) -> v1::Task {
        let labels = vec![v1::Label {
            key: label.to_owned(),
            value: None,
        }];
        v1::Task {
            task_id: v1::TaskId { value: id.into() },
            resources: Resources::parse(resources, &Role::any())
                .unwrap()
                .to_proto(),
            labels: Some(v1::Labels { labels }),
            ..v1::Task::default()
        }
    }

    #[test]
    fn tasks_arrive_whole_and_share_what_is_equal() {
        let mut message = ReregisterSlaveMessage {
            tasks: vec![
                task("a", "cpus:1", "web"),
                task("b", "cpus:2", "db"),
                task("c", "cpus:1", "db"),
                task("d", "cpus:2", "cache"),
                task("e", "cpus:3", "web"),
            ],
            version: Some("1.11.0".to_owned()),
            ..ReregisterSlaveMessage::default()
        };
        // JSON has the default anyway.
        message.slave.port = Some(5051);
        for codec in [Codec::Protobuf, Codec::Json] {
            let mut body = Vec::new();
            Message::encode(&Reregistration::from(message.clone()), codec, &mut body).unwrap();
            let mut received = Reregistration::decode(codec, &body).unwrap();
            let (mut rest, encoded) = received.parts();
            let mut decoder = TaskDecoder::default();
            let decode = |it| decoder.decode(it, &"".into(), &BTreeSet::new()).unwrap().0;
            let tasks = Vec::from_iter(encoded.map(decode));
            rest.tasks.extend(tasks.iter().map(Task::to_proto));
            assert_eq!(rest, message);
            assert!(std::ptr::eq(tasks[0].resources(), tasks[2].resources()));
            assert!(std::ptr::eq(tasks[0].details(), tasks[4].details()));
        }
    }

    #[test]
    fn details_with_a_secret_are_not_kept() {
        let secret = serde_json::json!({"type": "VALUE", "value": {"data": "c2VjcmV0"}});
        let volume = serde_json::json!({"mode": "RO", "container_path": "key", "source": {"secret": secret}});
        let container = serde_json::json!({"type": "MESOS", "volumes": [volume]});
        let task = v1::Task {
            container: Some(messages::json::from_value(&container).unwrap()),
            ..task("a", "cpus:1", "web")
        };
        let mut decoder = TaskDecoder::default();
        let decoded = decoder.decode(&task.encode_to_vec(), &"".into(), &BTreeSet::new());
        assert!(decoded.unwrap().0.details().container.is_some());
        assert_eq!(decoder.details.bytes(), 0);
    }

    #[test]
    fn a_malformed_task_is_an_error_each_time() {
        let mut negative = task("a", "cpus:1", "web");
        negative.resources[0].scalar = Some(v1::value::Scalar { value: -1.0 });
        let whole = task("a", "cpus:1", "web").encode_to_vec();
        let mut decoder = TaskDecoder::default();
        for encoded in [&negative.encode_to_vec(), &whole[2..], &whole[..5]].repeat(2) {
            assert!(
                decoder
                    .decode(encoded, &"".into(), &BTreeSet::new())
                    .is_err()
            );
        }
    }
}
