//! The container of `mesos exec --new`. It belongs to a job that exists only as long as the command.

use std::error::Error;

use bytes::Bytes;
use client::cluster::Cluster;
use http::Method;
use scheduler_core::Name;
use scheduler_formats::status::{InstanceState, OneOff, Receipt};
use tokio::time::sleep;

use super::operator::POLL_INTERVAL;
use crate::find::TaskArguments;
use crate::output::hints::quote;
use crate::output::note;
use crate::scheduler::{Scheduler, Workloads as _, owners};
use crate::terminal::EndingSignals;

/// Returns whether a name is that of a service which a full disk keeps from running.
pub(super) async fn is_locked_out(cluster: &Cluster, name: &str) -> bool {
    let status = async {
        let name: Name = name.parse().ok()?;
        let scheduler = owners::owner(cluster, &name, false).await.ok()?;
        scheduler.status(&name).await.ok()
    };
    let status = status
        .await
        .filter(|it| !it.is_job && it.has_only_group_volumes && !it.is_stopped);
    let failure = status.and_then(|it| it.last_failure);
    failure.is_some_and(|it| it.is_disk_full)
}

/// Starts a container like those of a service or job, lets `work` use its task, and removes it.
pub(super) async fn with_task(
    cluster: &Cluster,
    name: &str,
    work: impl AsyncFnOnce(&TaskArguments) -> Result<u8, Box<dyn Error>>,
) -> Result<u8, Box<dyn Error>> {
    let name: Name = name.parse()?;
    let scheduler = &owners::owner(cluster, &name, true).await?;
    let mut ending = EndingSignals::catch()?;
    let path = format!("one-off/{name}");
    let OneOff { job, left_out } = scheduler.call(Method::POST, &path, Bytes::new()).await?;
    if !left_out.is_empty() {
        let paths = left_out.join(", ");
        note(&format!(
            "warning: the new container lacks the data in {paths}, which belongs to an instance"
        ));
    }
    let result = tokio::select! {
        result = async { work(&start(scheduler, &job).await?).await } => result,
        status = ending.exit_status() => u8::try_from(status).map_err(Box::from),
    };
    let path = format!("workloads/{job}?force=true");
    if let Err(error) = scheduler
        .call::<Receipt>(Method::DELETE, &path, Bytes::new())
        .await
    {
        note(&format!(
            "The container stays: {error}\n`mesos remove {}` removes it.",
            quote(job.as_str())
        ));
    }
    result
}

/// Runs the job, and waits for its task.
async fn start(scheduler: &Scheduler<'_>, job: &Name) -> Result<TaskArguments, Box<dyn Error>> {
    let _: Receipt = scheduler
        .call(Method::POST, &format!("trigger/{job}"), Bytes::new())
        .await?;
    let mut has_explained = false;
    loop {
        let status = scheduler.status(job).await?;
        if let Some(running) = status
            .instances
            .iter()
            .find(|it| it.state == InstanceState::Running)
        {
            let framework = status.framework_id.unwrap_or_default().to_string();
            return Ok(TaskArguments::new(running.task_id.to_string(), framework));
        }
        if let Some(reason) = status
            .runs
            .first()
            .map(|it| &it.result)
            .or(status.never_fits.as_ref())
        {
            return Err(format!("The container can't start: {reason}").into());
        }
        if status.is_blocked && !std::mem::replace(&mut has_explained, true) {
            note(&format!("{job} {}", status.summary));
        }
        sleep(POLL_INTERVAL).await;
    }
}
