//! The resources that tasks need.

use std::str::FromStr;

use messages::v1::{CommandInfo, Label, Labels, TaskId, TaskInfo};
use model::resources::advice;
use model::{Resources, Role};
use thiserror::Error;

use crate::scheduler_driver::Room;

/// The resources of a task, parsed from a text such as `cpus:0.1;mem:32`.
///
/// A typo is an error when the text is parsed, so [`TaskSpec::place`](super::TaskSpec::place) fails only
/// for lack of room. To use a custom resource with a name that looks like a typo, convert from
/// [`Resources`].
#[derive(Debug, Clone, PartialEq)]
pub struct Needs(Resources);

/// A mistake in the text of resources.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("invalid resources '{text}': {reason}")]
pub struct NeedsError {
    text: String,
    reason: String,
}

impl FromStr for Needs {
    type Err = NeedsError;

    fn from_str(text: &str) -> Result<Self, NeedsError> {
        let reason = match (advice(text), Resources::parse(text, &Role::any())) {
            (Some(advice), _) => advice,
            (None, Err(error)) => error.to_string(),
            (None, Ok(resources)) if resources.is_empty() => {
                "a task needs some, such as cpus:0.1;mem:32".to_owned()
            }
            (None, Ok(resources)) => return Ok(Self(resources)),
        };
        let text = text.to_owned();
        Err(NeedsError { text, reason })
    }
}

impl From<Resources> for Needs {
    fn from(resources: Resources) -> Self {
        Self(resources)
    }
}

impl Needs {
    /// Returns the resources, as [`Room::take`] needs them.
    pub fn resources(&self) -> &Resources {
        &self.0
    }

    /// The older form of `TaskSpec::new(needs).command(command).place(id, room)`.
    #[doc(hidden)]
    pub fn command_task(&self, id: &str, command: &str, room: &mut Room) -> Option<TaskInfo> {
        Some(TaskInfo {
            name: id.to_owned(),
            task_id: TaskId {
                value: id.to_owned(),
            },
            agent_id: room.agent_id().clone(),
            resources: room.take(&self.0)?,
            command: Some(CommandInfo {
                value: Some(command.to_owned()),
                ..CommandInfo::default()
            }),
            ..TaskInfo::default()
        })
    }
}

/// Does the same as [`Needs::command_task`] for a text of resources. It also returns `None` if the
/// text is invalid.
#[doc(hidden)]
pub fn command_task(id: &str, command: &str, resources: &str, room: &mut Room) -> Option<TaskInfo> {
    let needs = Resources::parse(resources, &Role::any());
    let needs = needs.inspect_err(|error| tracing::error!("'{resources}': {error}"));
    Needs(needs.ok()?).command_task(id, command, room)
}

/// Label of a framework with the resources that it needs, which `mesos why` compares with the agents.
pub const NEEDS_LABEL: &str = "needs";

/// Returns labels that tell the resources of each kind of task, such as `cpus:1;mem:32`.
pub fn needs_labels(needs: impl IntoIterator<Item = String>) -> Labels {
    let label = |needs| Label {
        key: NEEDS_LABEL.to_owned(),
        value: Some(needs),
    };
    Labels {
        labels: needs.into_iter().map(label).collect(),
    }
}

#[cfg(test)]
mod tests {
    use messages::v1::Offer;

    use super::*;

    #[test]
    fn a_typo_is_an_error() {
        for (text, expected) in [
            ("cpu:1;mem:32", "did you mean 'cpus'?"),
            ("cpus:1;mem:2GB", "mem:2048"),
            ("cpus=1", "invalid resources 'cpus=1'"),
            ("", "a task needs some"),
        ] {
            let error = text.parse::<Needs>().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_small_offer_is_no_error() {
        let needs: Needs = "cpus:1;licences:1".parse().unwrap();
        let offer = Offer {
            resources: needs.resources().to_proto(),
            ..Offer::default()
        };
        let mut room = Room::of(&offer, &Role::any());
        assert!(needs.command_task("1", "true", &mut room).is_some());
        assert!(needs.command_task("2", "true", &mut room).is_none());
    }
}
