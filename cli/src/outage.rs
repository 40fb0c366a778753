//! Lets commands that wait go on through failovers and restarts.

use std::error::Error;
use std::time::Duration;

use client::cluster::ClusterError;
use tokio::time::Instant;

use crate::output::note;
use crate::scheduler::SchedulerError;

/// Maximum time to wait for a master or agent while following. By default, a new master waits as
/// long for its agents.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(600);

/// A time in which the master, the scheduler or an agent doesn't respond.
pub(crate) struct Outage {
    since: Option<Instant>,
    timeout: Duration,
}

impl Default for Outage {
    fn default() -> Self {
        Self::up_to(OUTAGE_TIMEOUT)
    }
}

impl Outage {
    pub(crate) const fn up_to(timeout: Duration) -> Self {
        Self {
            since: None,
            timeout,
        }
    }

    /// Returns the error, unless a failover or a restart can cause it and hasn't lasted too long.
    pub(crate) fn tolerate(&mut self, error: Box<dyn Error>) -> Result<(), Box<dyn Error>> {
        if !is_temporary(&*error) || self.since.is_some_and(|it| it.elapsed() > self.timeout) {
            return Err(error);
        }
        if self.since.is_none() {
            self.since = Some(Instant::now());
            let text = error.to_string();
            note(&format!(
                "Waiting to go on: {}",
                text.lines().next().unwrap_or_default()
            ));
        }
        Ok(())
    }
}

fn is_temporary(error: &(dyn Error + 'static)) -> bool {
    match error.downcast_ref::<SchedulerError>() {
        Some(error) => error.is_temporary(),
        None => error.downcast_ref().is_some_and(|it: &ClusterError| {
            // With 429, a gateway has too many requests of this login.
            it.is_temporary() || matches!(it, ClusterError::Refused { status: 429, .. })
        }),
    }
}
