//! Follows a deployment until it ends.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::error::Error;
use std::time::Duration;

use clap::Args;
use scheduler_core::DeploymentId;
use scheduler_core::spec::units::parse_duration;
use scheduler_core::state::Outcome;
use scheduler_formats::status::{DeploymentStatus, Status, VersionResult, VersionStatus};
use tokio::time::{Instant, sleep, timeout};

use crate::commands::operator::POLL_INTERVAL;
use crate::commands::why::task::explain_failure;
use crate::output::{note, print_hint, print_text};
use crate::scheduler::Scheduler;

/// Maximum time for finding the name that a hint needs.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);

/// Interval at which health checks are looked at. A failure is shown at its second look, since most programs fail at first.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of a deployment's services whose checks are looked at. Those of its current step come first.
const MAX_CHECKED: usize = 10;

/// The arguments of the commands that start a deployment.
#[derive(Debug, Args)]
pub(crate) struct Watch {
    /// Returns once the change is stored.
    #[arg(long)]
    pub(super) no_wait: bool,
    /// Time after which to stop waiting, and fail. The deployment continues.
    #[arg(long, default_value = "15m", value_parser = parse_duration, conflicts_with = "no_wait")]
    timeout: Duration,
    #[arg(skip)]
    pub(super) warnings: ImageWarnings,
}

/// The warnings about images that were printed. A service has them only once an instance runs, and a failed rollout
/// takes them away again, so each poll looks for new ones.
#[derive(Debug, Default)]
pub(super) struct ImageWarnings(RefCell<HashSet<String>>);

impl ImageWarnings {
    /// Prints those of a service that are new.
    pub(super) fn print(&self, status: &Status) {
        for text in &status.image_warnings {
            let line = format!("warning: {}: {text}", status.name);
            if self.0.borrow_mut().insert(line.clone()) {
                note(&line);
            }
        }
    }
}

struct FailingChecks {
    next_look: Instant,
    /// The latest failure of each service's checks, and the number of looks that have seen it.
    latest: HashMap<String, (String, u64)>,
}

impl FailingChecks {
    fn new() -> Self {
        Self {
            next_look: Instant::now() + CHECK_INTERVAL,
            latest: HashMap::new(),
        }
    }

    /// Prints what a failing check gets, once for each service and answer. A deployment's own status has no instances.
    async fn print(&mut self, scheduler: &Scheduler<'_>, services: &[Status]) {
        if Instant::now() < self.next_look {
            return;
        }
        for Status { name, .. } in services.iter().take(MAX_CHECKED) {
            // The service may have been removed since.
            let status = scheduler.get::<Status>(&format!("workloads/{name}")).await;
            let mut instances = status.into_iter().flat_map(|status| status.instances);
            let Some(problem) = instances.find_map(|instance| instance.problem) else {
                continue;
            };
            let (latest, looks) = self.latest.entry(name.clone()).or_default();
            *looks = if *latest == problem { *looks + 1 } else { 1 };
            if *looks == 2 {
                note(&format!(
                    "  {name} fails its health check so far: {problem}"
                ));
            }
            *latest = problem;
        }
        self.next_look = Instant::now() + CHECK_INTERVAL;
    }
}

impl Watch {
    /// Prints the progress of a deployment, if there is one. Returns an error unless it succeeds, or
    /// only waits for the promotion of its canaries.
    pub(super) async fn follow(
        &self,
        scheduler: &Scheduler<'_>,
        id: Option<DeploymentId>,
    ) -> Result<(), Box<dyn Error>> {
        let Some(id) = id.filter(|_| !self.no_wait) else {
            return Ok(());
        };
        let Ok(result) = timeout(self.timeout, conclude(scheduler, &id, &self.warnings)).await
        else {
            let (name, seconds) = (
                unfinished_service(scheduler, &id).await,
                self.timeout.as_secs_f64(),
            );
            let way_back = way_back(scheduler, &name).await;
            return Err(format!(
                "The deployment has not ended within {seconds} s, and continues. `mesos why {name}` explains it.{way_back}"
            )
            .into());
        };
        result
    }
}

/// Returns the name of a service that a deployment has not brought up, or a placeholder.
async fn unfinished_service(scheduler: &Scheduler<'_>, id: &DeploymentId) -> String {
    let path = format!("deployments/{id}");
    let Ok(Ok(deployment)) = timeout(HINT_TIMEOUT, scheduler.get::<DeploymentStatus>(&path)).await
    else {
        return "NAME".to_owned();
    };
    let failed = deployment.failure.map(|failure| failure.workload);
    let mut open = deployment.services;
    // The others may only wait for a service that needs its user.
    open.sort_by_key(|service| service.remedy.is_none());
    let open = open.into_iter().map(|service| service.name);
    let failed = deployment.failed.or(failed);
    let mut names = failed.into_iter().chain(open).chain(deployment.names);
    names.next().unwrap_or_else(|| "NAME".to_owned())
}

/// Returns a further sentence if an earlier version of a service has worked.
async fn way_back(scheduler: &Scheduler<'_>, name: &str) -> String {
    let path = format!("history/{name}");
    let history = timeout(HINT_TIMEOUT, scheduler.get::<Vec<VersionStatus>>(&path)).await;
    let versions = history.ok().and_then(Result::ok).unwrap_or_default();
    match versions
        .iter()
        .skip(1)
        .any(|it| it.result == Some(VersionResult::Succeeded))
    {
        true => format!(" `mesos rollback {name}` returns to the version that has worked."),
        false => String::new(),
    }
}

/// Returns a further sentence if a service has an image, since a deployment keeps the meaning of its tag.
async fn pull_hint(scheduler: &Scheduler<'_>, name: &str) -> &'static str {
    let path = format!("workloads/{name}");
    match timeout(HINT_TIMEOUT, scheduler.get::<Status>(&path)).await {
        Ok(Ok(status)) if status.image_digest.is_some() => {
            "\nIf the fix is a new image under the same tag, deploy with --pull."
        }
        _ => "",
    }
}

/// Returns a further sentence if a reverted deployment had new services. `mesos why` doesn't find them any more.
async fn removed(scheduler: &Scheduler<'_>, id: &DeploymentId) -> String {
    let deployment = scheduler
        .get::<DeploymentStatus>(&format!("deployments/{id}"))
        .await;
    let (Ok(mut deployment), Ok(all)) =
        (deployment, scheduler.get::<Vec<Status>>("workloads").await)
    else {
        return String::new();
    };
    let present = HashSet::<&String>::from_iter(all.iter().map(|it| &it.name));
    deployment.names.retain(|it| !present.contains(it));
    match deployment.names.is_empty() {
        true => String::new(),
        false => format!(
            " New services are removed again: {}.",
            deployment.names.join(", ")
        ),
    }
}

async fn conclude(
    scheduler: &Scheduler<'_>,
    id: &DeploymentId,
    warnings: &ImageWarnings,
) -> Result<(), Box<dyn Error>> {
    let (reason, reverted_by) = match wait(scheduler, id, warnings).await? {
        None | Some(Outcome::Succeeded) => return Ok(()),
        Some(Outcome::Cancelled) => {
            return Err("The deployment was cancelled, or a newer one replaced it.".into());
        }
        Some(Outcome::Failed {
            reason,
            reverted_by,
        }) => (reason, reverted_by),
    };
    note(&format!("The deployment has failed: {reason}"));
    let Some(revert) = reverted_by else {
        let name = unfinished_service(scheduler, id).await;
        let way_back = way_back(scheduler, &name).await;
        let advice = if way_back.is_empty() {
            format!("deploy a fix, or use `mesos remove {name}`.")
        } else {
            format!("wait for it, or deploy a fix.{way_back}")
        };
        let pull = pull_hint(scheduler, &name).await;
        return Err(format!("It was not reverted: {advice}{pull}").into());
    };
    let mut outcome = wait(scheduler, &revert, warnings).await?;
    // If another service of the deployment fails later, a further revert takes the place of the first.
    while let Some(Outcome::Failed {
        reverted_by: Some(next),
        ..
    }) = outcome
    {
        outcome = wait(scheduler, &next, warnings).await?;
    }
    match outcome {
        Some(Outcome::Succeeded) => {
            Err(format!("It was reverted.{}", removed(scheduler, id).await).into())
        }
        _ => Err("Reverting it has not succeeded either. See `mesos status`.".into()),
    }
}

/// Prints each new state of a deployment's services, and explains the first task that fails. If
/// another service or job then fails the deployment, explains its task, too.
/// Returns `None` once it only waits for a promotion.
async fn wait(
    scheduler: &Scheduler<'_>,
    id: &DeploymentId,
    warnings: &ImageWarnings,
) -> Result<Option<Outcome>, Box<dyn Error>> {
    let (mut summaries, mut explained) = (HashMap::new(), None);
    let mut checks = FailingChecks::new();
    loop {
        let deployment: DeploymentStatus = scheduler.get(&format!("deployments/{id}")).await?;
        if let Some(failure) = deployment.failure {
            let owner = failure.workload.clone();
            let is_cause = deployment.failed.is_some();
            if explained.as_ref().is_none_or(|it| is_cause && *it != owner) {
                print_text(&explain_failure(scheduler.cluster, &failure, &[]).await)?;
                explained = Some(owner);
            }
        }
        if deployment.outcome.is_some() || !deployment.canaries.is_empty() {
            return Ok(deployment.outcome);
        }
        checks.print(scheduler, &deployment.services).await;
        for service in deployment.services {
            warnings.print(&service);
            let (name, state) = (service.name.clone(), service.steady_summary().to_owned());
            if let Some(reason) = service.never_fits {
                let advice = "It waits until that changes, or until you deploy a fix or remove it.";
                return Err(format!("{name} can't fit: {reason}\n{advice}").into());
            }
            if summaries.insert(name.clone(), state.clone()) != Some(state) {
                print_hint(&format!("  {name} {}\n", service.summary))?;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}
