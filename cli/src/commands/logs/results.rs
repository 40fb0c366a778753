//! Reads the results of a hosted batch page by page, and judges whether they are complete.

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use scheduler_batch::api::{CommandStatus, Cursor, State};
use tokio::time::sleep;

use crate::batches::hosted::Hosted;
use crate::outage::Outage;
use crate::output::note;

/// Interval for asking for further results.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Reads the results once, or until the batch is over.
pub(super) struct ResultReader<'a> {
    pub(super) batch: Hosted<'a>,
    follow: bool,
    cursor: Cursor,
    /// Whether the last page was the end of the list at its time.
    is_caught_up: bool,
    /// The number, task and state of each result so far. The list begins again after a retry or a failover.
    seen: BTreeSet<(usize, Option<String>, State)>,
}

impl<'a> ResultReader<'a> {
    pub(super) fn new(batch: Hosted<'a>, follow: bool) -> Self {
        Self {
            batch,
            follow,
            cursor: Cursor::default(),
            is_caught_up: false,
            seen: BTreeSet::new(),
        }
    }

    /// Returns the new results of the next page, or `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<CommandStatus>>, Box<dyn Error>> {
        if self.is_caught_up {
            if !self.follow || self.batch.status.is_over() {
                return Ok(None);
            }
            sleep(POLL_INTERVAL).await;
        }
        let mut outage = Outage::default();
        let mut page = loop {
            match self.batch.results(self.cursor).await {
                Err(error) if self.follow => outage.tolerate(error.into())?,
                page => break page?,
            }
            sleep(POLL_INTERVAL).await;
        };
        (self.cursor, self.is_caught_up) = (page.cursor, !page.has_more);
        page.commands.retain(|it| {
            self.seen.insert((
                it.number,
                it.run.as_ref().map(|run| run.task.clone()),
                it.state,
            ))
        });
        Ok(Some(page.commands))
    }
}

/// Prints the batch's progress. Fails if commands have failed or were cancelled, or if the user lacks the results of
/// `lost` commands, or the output of `unreadable` ones.
pub(super) fn conclude(
    batch: &Hosted<'_>,
    lost: usize,
    unreadable: usize,
) -> Result<(), Box<dyn Error>> {
    note(&batch.headline());
    let (name, counts, mut faults) = (batch.quoted_name(), batch.status.counts, Vec::new());
    if counts.failed > 0 || (counts.cancelled > 0 && batch.status.is_over()) {
        faults.push(format!(
            "`mesos why {name}` shows why some commands are not done."
        ));
    }
    if unreadable > 0 {
        faults.push(format!(
            "The output of {} can't be read. The same command tries again, and `mesos trigger {name}:NUMBER` repeats one.",
            commands(unreadable)
        ));
    }
    if lost > 0 {
        faults.push(format!("The results of {} are lost.", commands(lost)));
        faults.push(format!("`mesos trigger {name}` makes lost results again."));
    }
    if faults.is_empty() {
        Ok(())
    } else {
        Err(faults.join("\n").into())
    }
}

fn commands(count: usize) -> String {
    format!("{count} command{}", if count == 1 { "" } else { "s" })
}
