//! `mesos kill` for hosted batches and their commands.

use std::error::Error;
use std::time::Duration;

use client::cluster::Cluster;
use scheduler_batch::api::{Cancellation, State};
use tokio::time::{sleep, timeout};

use super::{GRACE_FOR_BATCH, HasEnded, Kill};
use crate::backoff::poll_delays;
use crate::batches::lookup::find_all;
use crate::batches::target::Target;
use crate::outage::Outage;
use crate::output::{note, print_text};

/// Maximum time to wait for the commands of cancelled batches. Their agents may be away.
const END_TIMEOUT: Duration = Duration::from_secs(10);

impl Kill {
    /// Cancels a batch, or ends one of its commands. Returns a batch whose commands have yet to end.
    pub(super) async fn kill_hosted<'a>(
        &self,
        cluster: &Cluster,
        mut target: Target<'a>,
    ) -> Result<Option<Target<'a>>, Box<dyn Error>> {
        target.check_name().await?;
        let number = target
            .command
            .as_ref()
            .map(|it| format!(":{}", it.number))
            .unwrap_or_default();
        let name = format!("{}{number}", target.batch.status.name);
        if target.is_over() {
            return Err(HasEnded(format!("'{name}' has ended already.")).into());
        }
        let cancellation = match &target.command {
            Some(command) if command.state == State::Waiting => Cancellation::One(command.number),
            Some(_) if self.waiting => {
                return Err(
                    format!("'{name}' runs already. Leave --waiting out to kill it.").into(),
                );
            }
            Some(_) => {
                return self
                    .kill_task(cluster, target.task().await?, &name)
                    .await
                    .map(|()| None);
            }
            None if self.grace_period.is_some() => return Err(GRACE_FOR_BATCH.into()),
            None if self.waiting => Cancellation::Waiting,
            None => Cancellation::All,
        };
        target.batch.cancel(cancellation).await?;
        if self.more.is_empty() && target.command.is_none() {
            note(&format!(
                "`mesos trigger {}` continues it.",
                target.batch.quoted_name()
            ));
        }
        let part = if cancellation == Cancellation::Waiting {
            "the waiting commands of "
        } else {
            ""
        };
        print_text(&format!("Cancelled {part}{name}\n"))?;
        Ok((cancellation == Cancellation::All && !target.is_over()).then_some(target))
    }
}

/// Waits a while for the end of the batches with these IDs.
pub(super) async fn await_ends(cluster: &Cluster, mut ids: Vec<String>) {
    let wait = async {
        let mut backoff = poll_delays();
        while !ids.is_empty() {
            sleep(backoff.next().unwrap_or_default()).await;
            let found = find_all(cluster, &ids, Outage::default())
                .await?
                .into_iter()
                .flatten()
                .flatten();
            ids = found
                .filter(|it| !it.is_over())
                .map(|it| it.key())
                .collect();
        }
        Ok::<_, Box<dyn Error>>(())
    };
    if !matches!(timeout(END_TIMEOUT, wait).await, Ok(Ok(()))) {
        note("Some commands have not ended yet. The scheduler goes on killing them.");
    }
}
