//! The conditions that a new version must pass before it replaces the old one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Name;
use crate::spec::Spec;

/// The gates that a workload's current version has not passed yet. Only a new definition has gates: a
/// rollback runs no job and starts no canary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Gates {
    /// The image that must be found first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageGate>,
    /// The jobs that must succeed first, each with the number of its run once that is due. A job that runs on
    /// deployment gets no number: the outcome of its own version counts.
    pub jobs: BTreeMap<Name, Option<u64>>,
    /// Whether a user must promote it.
    pub needs_promotion: bool,
    /// The number of instances of the old version during the wait, if the service was scaled meanwhile or beside
    /// a canary. Its own definition may have another number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_count: Option<u32>,
    /// For a job that runs on deployment, the number of its own run, once it has passed the other gates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<u64>,
}

/// The reason why a version waits for an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImageGate {
    /// Its image is new to it. If its group lacks the tag and the registry fails, an agent's stored image will do.
    Find,
    /// The registry may have a newer image. If not, the instances stay unless something else has changed.
    Refresh,
    /// The same, but the instances are replaced in any case.
    RefreshAndRestart,
    /// Another version of its deployment waits for one.
    Others,
}

impl Gates {
    /// Returns the gates of a new definition. A canary needs a version that serves beside it.
    pub(crate) fn of(spec: &Spec, has_served: bool) -> Self {
        let jobs = spec.jobs_before().iter();
        Self {
            jobs: jobs.map(|job| (job.clone(), None)).collect(),
            needs_promotion: has_served && spec.service().is_some_and(|it| it.rollout.canary > 0),
            ..Self::default()
        }
    }

    /// Returns whether nothing holds the version back.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
