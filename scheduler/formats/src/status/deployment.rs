//! The status of a deployment.

use scheduler_core::state::{Deployment, Obstacle, Outcome, Stage, State, Workload};
use scheduler_core::{DeploymentId, Timestamp};
use serde::{Deserialize, Serialize};

use super::failure::failure;
use super::{FailureStatus, Status, awaits_promotion};

/// The state of a deployment.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeploymentStatus {
    /// Its ID.
    pub id: DeploymentId,
    /// Its version, which is the time of its start.
    pub version: String,
    /// The names of its services and jobs.
    pub names: Vec<String>,
    /// The state of those in its current step, and in the later ones.
    pub services: Vec<Status>,
    /// The service or job whose failure has ended it.
    #[serde(default)]
    pub failed: Option<String>,
    /// A task of its version that has failed.
    pub failure: Option<FailureStatus>,
    /// The services whose canaries are available, once nothing else is left to do without a user.
    #[serde(default)]
    pub canaries: Vec<String>,
    /// The outcome. `None` while it is in progress.
    pub outcome: Option<Outcome>,
}

impl DeploymentStatus {
    /// Describes a deployment.
    pub fn new(deployment: &Deployment, state: &State, now: Timestamp) -> Self {
        let open = deployment.steps.iter().skip(deployment.step).flatten();
        let open = open.filter(|_| deployment.end.is_none());
        let services = open.filter_map(|it| state.workloads.get(&it.name));
        let is_at_rest = |it: &Workload| match &it.obstacle {
            Some(Obstacle::Promotion) => !is_scaling_up(it, now),
            Some(Obstacle::Dependency(other)) => {
                (state.workload(other)).is_some_and(|it| it.spec().is_deployed())
            }
            _ => it.stage == Stage::Done,
        };
        let is_paused = services.clone().all(|it| is_at_rest(it));
        let canaries = services
            .clone()
            .filter(|it| is_paused && awaits_promotion(it));
        let all = deployment
            .actions()
            .filter_map(|it| state.workloads.get(&it.name));
        // Those that have waited for the cause are in later steps.
        let cause = all.clone().find(|it| {
            matches!(
                it.outcomes.get(&deployment.version),
                Some(Outcome::Failed { .. })
            )
        });
        let candidates = all.filter(|it| cause.is_none_or(|cause| cause.name == it.name));
        let mut failed = candidates
            .filter(|it| (it.last_failure.iter()).any(|it| it.version == deployment.version));
        Self {
            failure: failed.find_map(|it| failure(it)),
            failed: cause.map(|it| it.name.to_string()),
            id: deployment.id.clone(),
            version: deployment.version.to_string(),
            names: deployment.actions().map(|it| it.name.to_string()).collect(),
            canaries: canaries.map(|it| it.name.to_string()).collect(),
            services: services.map(|it| Status::brief(it, state, now)).collect(),
            outcome: deployment.end.as_ref().map(|(_, outcome)| outcome.clone()),
        }
    }
}

/// Returns whether a service was scaled beside its canaries, and lacks instances of the version that serves.
fn is_scaling_up(workload: &Workload, now: Timestamp) -> bool {
    let canary = &workload.current;
    let serving = workload.tasks().filter(|it| it.config != canary.config);
    let available = serving.filter(|it| workload.is_available(it, now));
    canary.config != canary.version && available.count() < workload.count() as usize
}
