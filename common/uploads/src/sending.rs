//! Sends archives to the schedulers' store of uploads.

use std::convert::Infallible;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, SystemTime};

use client::cluster::ClusterError;
use client::scheduler::{RETRY_DELAY, Scheduler, SchedulerError};
use http::Method;
pub use model::uploads::{ArchiveId, Upload};
use model::uploads::{BadUpload, UploadProgress};
use thiserror::Error;
use tokio::time::{Instant, sleep};
use tracing::warn;

pub use crate::archive::{Archive, Item, Modes, PackError};

/// Time without progress after which an upload fails.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Polling interval while the servers copy an upload.
const COPY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Interval of renewals. The store keeps an upload for 30 minutes after each.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(300);

/// Interval at which [`keep`] reads the wall clock. Timers stand still while a laptop sleeps.
const CLOCK_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The reason why an upload is not confirmed.
#[derive(Debug, Error)]
pub enum SendError {
    /// The owner is invalid.
    #[error(transparent)]
    Owner(#[from] BadUpload),
    /// The scheduler refuses, or can't be reached.
    #[error("Can't upload the files: {0}")]
    Scheduler(#[from] SchedulerError),
    /// Too few servers have a copy, for these reasons.
    #[error("The upload has not reached a majority of the servers: {}", .0.join("; "))]
    Unconfirmed(Vec<String>),
    /// The temporary file has failed.
    #[error("Can't read the packed files: {0}")]
    Read(#[from] io::Error),
}

/// Sends the parts of an archive that the store lacks, and waits until most servers have it. `group` is the team or
/// other top-level group that owns it. A terminal shows the progress.
///
/// # Errors
///
/// If the scheduler refuses it, or there is no progress for a minute.
pub async fn send(
    scheduler: &Scheduler<'_>,
    group: Option<&str>,
    archive: &Archive,
) -> Result<Upload, SendError> {
    let upload = Upload::new(group, archive.id().clone())?;
    let size = archive.id().bytes();
    let sent = transfer(scheduler, &upload, archive, |received| {
        let megabytes = size as f64 / f64::from(1 << 20);
        let wait = if received < size {
            ""
        } else {
            ", copying to the other servers"
        };
        draw(&format!(
            "Uploading {megabytes:.1} MB: {}%{wait}",
            received.min(size) * 100 / size
        ));
    })
    .await;
    draw("");
    sent.map(|()| upload)
}

/// Keeps an upload in the store until the future is dropped. Sends it again if it has expired during a sleep.
pub async fn keep(scheduler: &Scheduler<'_>, upload: &Upload, archive: &Archive) -> Infallible {
    loop {
        let renewed = SystemTime::now();
        while renewed.elapsed().is_ok_and(|it| it < RENEWAL_INTERVAL) {
            sleep(CLOCK_POLL_INTERVAL).await;
        }
        let mut has_warned = false;
        while let Err(error) = transfer(scheduler, upload, archive, |_| {}).await {
            if !std::mem::replace(&mut has_warned, true) {
                warn!("{error}. Trying again");
            }
            sleep(CLOCK_POLL_INTERVAL).await;
        }
    }
}

async fn transfer(
    scheduler: &Scheduler<'_>,
    upload: &Upload,
    archive: &Archive,
    report: impl Fn(u64),
) -> Result<(), SendError> {
    let size = archive.id().bytes();
    // The empty part at the end only asks how much the store has.
    let (mut offset, mut most_copied) = (size, 0);
    let (mut deadline, mut has_begun) = (Instant::now() + STALL_TIMEOUT, false);
    loop {
        let path = format!("uploads/{upload}?offset={offset}");
        let response = scheduler.call(Method::PUT, &path, archive.part(offset)?.into());
        let progress: UploadProgress = match response.await {
            Ok(progress) => progress,

            Err(error) if is_failover(&error, has_begun) && Instant::now() < deadline => {
                sleep(RETRY_DELAY).await;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        if progress.is_confirmed {
            return Ok(());
        }
        report(progress.received);
        if progress.received > offset || progress.copied > most_copied {
            deadline = Instant::now() + STALL_TIMEOUT;
        } else if progress.received == offset && Instant::now() >= deadline {
            return Err(SendError::Unconfirmed(progress.obstacles));
        }
        (offset, most_copied, has_begun) =
            (progress.received, progress.copied.max(most_copied), true);
        if offset >= size {
            sleep(COPY_POLL_INTERVAL).await;
        }
    }
}

/// Returns whether a change of leaders can explain an error. Before the first response, a missing daemon is a mistake.
fn is_failover(error: &SchedulerError, has_begun: bool) -> bool {
    match error {
        SchedulerError::Unreachable(_) => true,
        SchedulerError::Refused { status, .. } => matches!(status, 502 | 503),
        SchedulerError::Unauthenticated(_)
        | SchedulerError::Master(ClusterError::Unauthenticated) => false,
        _ => has_begun,
    }
}

/// Replaces the terminal's current line, if there is a terminal.
fn draw(line: &str) {
    if io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|it| it != "dumb") {
        let _ = write!(io::stderr(), "{line}\x1b[K\r");
    }
}
