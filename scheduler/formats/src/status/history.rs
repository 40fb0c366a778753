//! The versions of a workload, for `mesos history`.

use std::collections::BTreeMap;
use std::fmt;

use scheduler_core::state::{Outcome, Revision, Stage, State, Workload};
use serde::{Deserialize, Serialize};

use crate::differences;

/// A version of a service or job.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VersionStatus {
    /// Time of the change that created it.
    pub version: String,
    /// Its number, by which users can also name it.
    pub number: Option<u32>,
    /// The user who has asked for it, if that is known.
    pub author: Option<String>,
    /// The end of its rollout, such as `succeeded`. `None` for a job that no deployment has run, and if it is not known.
    pub outcome: Option<String>,
    /// The same end as a fact.
    pub result: Option<VersionResult>,
    /// Its differences from the version before it.
    pub changes: Vec<String>,
}

/// The end of a version's rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum VersionResult {
    /// It has not ended.
    InProgress,
    /// All its instances became available.
    Succeeded,
    /// A user, or a newer version, has ended it.
    Cancelled,
    /// It has failed.
    Failed {
        /// The cause, in words.
        reason: String,
    },
}

impl fmt::Display for VersionResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InProgress => f.write_str("in progress"),
            Self::Succeeded => f.write_str("succeeded"),
            Self::Cancelled => f.write_str("cancelled"),
            Self::Failed { reason } => write!(f, "failed: {reason}"),
        }
    }
}

impl VersionStatus {
    /// Describes the versions that are kept of a workload, the latest first.
    pub fn all(workload: &Workload, state: &State) -> Vec<Self> {
        let all = state
            .past_deployments
            .iter()
            .chain(state.deployments.values());
        let own = all.filter(|it| it.actions().any(|action| action.name == workload.name));
        let deployments = BTreeMap::from_iter(own.map(|it| (it.version, &**it)));
        let numbers: BTreeMap<_, _> = workload
            .numbered_versions()
            .map(|(number, it)| (it, number))
            .collect();
        let before = [None]
            .into_iter()
            .chain(workload.revisions.values().map(Some));
        let describe = |(before, it): (Option<&Revision>, &Revision)| {
            let deployment = deployments.get(&it.version).copied();
            let is_revert = deployment.is_some_and(|it| it.reverts.is_some());
            Self {
                version: it.version.to_string(),
                number: numbers.get(&it.version).copied(),
                author: (it.author.clone()).or(is_revert.then(|| "the scheduler".to_owned())),
                outcome: result(workload, it).map(|it| it.to_string()),
                result: result(workload, it),
                changes: before.map_or_else(Vec::new, |before| changes(before, it)),
            }
        };
        let pairs = before.zip(workload.revisions.values());
        let pairs = pairs.map(|(before, it)| (before.map(|it| &**it), &**it));
        let mut versions = Vec::from_iter(pairs.map(describe));
        for (index, revision) in workload.revisions.values().enumerate() {
            if workload.is_renewal(revision)
                && let Some([renewed, waits]) = versions.get_mut(index..index + 2)
            {
                renewed.changes = vec!["restarted the earlier version that serves".to_owned()];
                waits.changes = vec!["restarted".to_owned()];
            }
        }
        versions.reverse();
        versions
    }
}

fn changes(before: &Revision, revision: &Revision) -> Vec<String> {
    let lines = differences(&before.spec, &revision.spec);
    match lines.is_empty() && before.config != revision.config {
        true => vec!["restarted".to_owned()],
        false => lines,
    }
}

fn result(workload: &Workload, revision: &Revision) -> Option<VersionResult> {
    let is_open = revision.version == workload.current.version && workload.stage != Stage::Done;
    Some(match workload.outcomes.get(&revision.version) {
        None => is_open.then_some(VersionResult::InProgress)?,
        Some(Outcome::Succeeded) => VersionResult::Succeeded,
        Some(Outcome::Cancelled) => VersionResult::Cancelled,
        Some(Outcome::Failed { reason, .. }) => VersionResult::Failed {
            reason: reason.clone(),
        },
    })
}
