//! The versions of a workload, for `mesos history`.

use std::collections::BTreeMap;

use scheduler_core::state::{Outcome, Revision, Stage, State, Workload};
use serde::{Deserialize, Serialize};

use crate::differences;

/// A version of a service or job.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VersionStatus {
    /// Time of the change that created it.
    pub version: String,
    /// The user who has asked for it, if that is known.
    pub author: Option<String>,
    /// The end of its rollout, such as `succeeded`. `None` for a job that no deployment has run, and if it is not known.
    pub outcome: Option<String>,
    /// Its differences from the version before it.
    pub changes: Vec<String>,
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
        let before = [None]
            .into_iter()
            .chain(workload.revisions.values().map(Some));
        let describe = |(before, it): (Option<&Revision>, &Revision)| {
            let deployment = deployments.get(&it.version).copied();
            let is_revert = deployment.is_some_and(|it| it.reverts.is_some());
            Self {
                version: it.version.to_string(),
                author: (it.author.clone()).or(is_revert.then(|| "the scheduler".to_owned())),
                outcome: outcome(workload, it),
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

fn outcome(workload: &Workload, revision: &Revision) -> Option<String> {
    let is_open = revision.version == workload.current.version && workload.stage != Stage::Done;
    Some(match workload.outcomes.get(&revision.version) {
        None => is_open.then_some("in progress")?.to_owned(),
        Some(Outcome::Succeeded) => "succeeded".to_owned(),
        Some(Outcome::Cancelled) => "cancelled".to_owned(),
        Some(Outcome::Failed { reason, .. }) => format!("failed: {reason}"),
    })
}
