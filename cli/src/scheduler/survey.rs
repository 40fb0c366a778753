//! The services and batches of all schedulers, for `mesos doctor`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use futures_util::future::join_all;
use scheduler_batch::api::{BatchStatus, Wait};
use scheduler_core::state::Restored;
use scheduler_formats::status::Status;
use tokio::time::timeout;

use super::{Scheduler, SchedulerError, teams};
use crate::batches::hosted;

/// Maximum time for a scheduler's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);

/// The answers of the connected schedulers.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// Their services and jobs.
    pub(crate) workloads: Vec<Status>,
    /// The oldest batch that waits for room, of each team in which no command runs.
    pub(crate) idle_batches: Vec<BatchStatus>,
    /// The warnings about teams that have nearly used up their disk space.
    pub(crate) full_teams: BTreeSet<String>,
    /// The tasks and volumes that a restored state doesn't know. Only operators get them.
    pub(crate) unknown: BTreeSet<String>,
    /// The reason for each scheduler that has not listed them.
    pub(crate) errors: Vec<String>,
}

impl Survey {
    pub(crate) async fn take(cluster: &Cluster) -> Result<Self, ClusterError> {
        let schedulers = Scheduler::all(cluster, |it| it.connected).await?;
        let has_login = schedulers.iter().any(Scheduler::is_named_by_url);
        let requests = schedulers
            .iter()
            .map(|it| it.get::<Vec<Status>>("workloads"));
        let tables = schedulers.iter().map(teams::read);
        let (answers, (idle_batches, has_all_batches), tables, unknown) = tokio::join!(
            join_all(requests.map(|it| timeout(RESPONSE_TIMEOUT, it))),
            idle_batches(&schedulers),
            join_all(tables.map(|it| timeout(RESPONSE_TIMEOUT, it))),
            unknown(&schedulers)
        );
        // The scheduler that the user has named is asked twice, once without credentials.
        let (mut workloads, mut errors) = (BTreeMap::new(), Vec::new());
        for (scheduler, answer) in schedulers.iter().zip(answers) {
            match answer {
                Ok(Ok(all)) => {
                    let key = |it: &Status| (it.name.clone(), it.version.clone());
                    workloads.extend(all.into_iter().map(|it| (key(&it), it)));
                }
                Ok(Err(SchedulerError::Unauthenticated(_)))
                    if has_login && !scheduler.is_named_by_url() => {}
                Ok(Err(error)) => errors.push(error.to_string()),
                Err(_) => errors.push("The scheduler does not answer in time".to_owned()),
            }
        }
        if errors.is_empty() && !has_all_batches {
            errors.push("The scheduler does not list its batches in time".to_owned());
        }
        let workloads = workloads.into_values().collect();
        let tables = tables.iter().flatten().flatten();
        Ok(Self {
            workloads,
            idle_batches,
            full_teams: tables.flat_map(teams::warnings).collect(),
            unknown,
            errors,
        })
    }
}

async fn unknown(schedulers: &[Scheduler<'_>]) -> BTreeSet<String> {
    let requests = schedulers
        .iter()
        .map(|scheduler| scheduler.get::<Restored>("unknown"));
    let answers = join_all(requests.map(|request| timeout(RESPONSE_TIMEOUT, request))).await;
    let mut names = BTreeSet::new();
    for restored in answers.into_iter().flatten().flatten() {
        names.extend(restored.tasks.keys().map(|id| format!("task {id}")));
        names.extend(restored.volumes.keys().map(|id| format!("volume {id}")));
    }
    names
}

/// Returns the oldest waiting batch of each team in which no command runs, and whether all schedulers answered in time.
async fn idle_batches(schedulers: &[Scheduler<'_>]) -> (Vec<BatchStatus>, bool) {
    let requests = schedulers.iter().map(hosted::list);
    let answers = join_all(requests.map(|it| timeout(RESPONSE_TIMEOUT, it))).await;
    let is_complete = answers.iter().all(Result::is_ok);
    // A scheduler that refuses this also refuses to list its services, which is reported.
    let all: Vec<_> = answers.into_iter().flatten().flatten().flatten().collect();
    let running = all.iter().filter(|it| it.counts.running > 0);
    let mut served: BTreeSet<_> = running.map(|it| it.framework.clone()).collect();
    let waiting = (all.into_iter()).filter(|it| matches!(it.wait, Some(Wait::Room { .. })));
    let oldest = waiting.filter(|it| served.insert(it.framework.clone()));
    (oldest.collect(), is_complete)
}
