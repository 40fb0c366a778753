//! The resources that tasks need.

use std::str::FromStr;

use messages::v1::{Label, Labels};
use model::resources::advice;
use model::{Resources, Role};
use thiserror::Error;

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
    /// Returns the resources, as [`Room::take`](super::Room::take) needs them.
    pub fn resources(&self) -> &Resources {
        &self.0
    }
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
    use crate::framework::Room;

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
        assert!(room.take(needs.resources()).is_some());
        assert!(room.take(needs.resources()).is_none());
    }
}
