//! The requests by which a command takes the scheduler through a move or an import.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use client::cluster::Cluster;
use client::scheduler::SchedulerError;
use extensions::transfers::Usage;
use http::Method;
use scheduler_core::state::MoveStage;
use scheduler_core::{MoveId, VolumeId};
use scheduler_formats::status::MoveStatus;
use tokio::time::{Instant, sleep};

use super::name::{FoundVolume, VolumeName};
use crate::commands::operator::POLL_INTERVAL;
use crate::scheduler::Scheduler;

/// Time for the destination to make an offer with room, and then again to create the volumes.
pub(super) const ROOM_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for which a request to the scheduler is repeated.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// Time between two renewals of a move's lease, which holds for a minute.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(15);

/// A move that the scheduler has begun.
pub(super) struct Steps<'a> {
    pub(super) scheduler: &'a Scheduler<'a>,
    /// The path of the move in the scheduler's API.
    pub(super) path: String,
    pub(super) id: MoveId,
}

impl Steps<'_> {
    /// Does the work of the move while it renews the lease. Ctrl-C ends both.
    pub(super) async fn run(
        &self,
        work: impl Future<Output = Result<(), Box<dyn Error>>>,
    ) -> Result<(), Box<dyn Error>> {
        tokio::select! {
            result = work => result,
            error = self.keep_lease() => Err(error.into()),
            () = daemon::interrupted() => Err("interrupted".into()),
        }
    }

    /// Returns the move's status, unless it has ended.
    pub(super) async fn status(&self) -> Result<MoveStatus, Box<dyn Error>> {
        let status = call(self.scheduler, Method::GET, &self.path, Bytes::new()).await?;
        let status = status.filter(|it| it.id == self.id);
        let status = status.ok_or("the move was cancelled, or begun again")?;
        match status.stage {
            MoveStage::Preparing | MoveStage::Copying => Ok(status),
            MoveStage::Refused(reason) => Err(reason.into()),
            MoveStage::Interrupted => {
                Err("the scheduler has not heard of the move for too long".into())
            }
        }
    }

    /// Returns the move's status once the destination has room. Returns `None` if that takes too long.
    pub(super) async fn wait_for_room(&self) -> Result<Option<MoveStatus>, Box<dyn Error>> {
        let deadline = Instant::now() + ROOM_TIMEOUT;
        while Instant::now() < deadline {
            match self.status().await? {
                status if status.copies.is_empty() && status.imported.is_empty() => {
                    sleep(POLL_INTERVAL).await
                }
                status => return Ok(Some(status)),
            }
        }
        Ok(None)
    }

    /// Renews the move's lease. Returns only if the scheduler has ended the move.
    async fn keep_lease(&self) -> SchedulerError {
        loop {
            sleep(RENEWAL_INTERVAL).await;
            if let Err(
                ended @ SchedulerError::Refused {
                    status: 404 | 409, ..
                },
            ) = self.step(Method::POST, "/renew").await
            {
                return ended;
            }
        }
    }

    pub(super) async fn step(
        &self,
        method: Method,
        step: &str,
    ) -> Result<Option<MoveStatus>, SchedulerError> {
        let target = format!("{}{step}?id={}", self.path, self.id);
        call(self.scheduler, method, &target, Bytes::new()).await
    }
}

/// Makes a request, and repeats it while the scheduler or the master fails over. No step has a second effect.
pub(super) async fn call(
    scheduler: &Scheduler<'_>,
    method: Method,
    target: &str,
    body: Bytes,
) -> Result<Option<MoveStatus>, SchedulerError> {
    let attempt = async || scheduler.call(method.clone(), target, body.clone()).await;
    let may_pass = |it: &_| !matches!(it, SchedulerError::Refused { status: ..500, .. });
    retry(FAILOVER_TIMEOUT, attempt, may_pass).await
}

/// Finds and measures an incoming copy. The scheduler stores it before the master and the agent hear of it.
pub(super) async fn find_incoming(
    cluster: &Cluster,
    id: &VolumeId,
) -> Result<(FoundVolume, Usage), Box<dyn Error>> {
    let find = async || {
        let new = VolumeName::unique(id.as_str()).find(cluster).await?;
        let usage = new.measure().await?;
        Ok((new, usage))
    };
    retry(ROOM_TIMEOUT, find, |_| true).await
}

/// Repeats an attempt while its error may pass.
pub(super) async fn retry<T, E>(
    limit: Duration,
    attempt: impl AsyncFn() -> Result<T, E>,
    may_pass: impl Fn(&E) -> bool,
) -> Result<T, E> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Err(error) if may_pass(&error) && Instant::now() < deadline => {
                sleep(POLL_INTERVAL).await
            }
            result => return result,
        }
    }
}
