//! Prints a task's streams in the order in which it wrote them.

use std::error::Error;
use std::pin::pin;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use extensions::output::{OutputPage, Stream};
use extensions::task_names::shown;
use messages::v1::Task;
use tokio::time::timeout;

use super::file::END_CONFIRMATIONS;
use super::order::{Order, Ticket};
use super::output::Output;
use crate::find::is_active;
use crate::outage::Outage;
use crate::output::note;

/// Time after which other tasks' output no longer waits for a slow agent.
const MERGE_TIMEOUT: Duration = Duration::from_secs(2);

/// The output of a task, and the part of it to print.
pub(super) struct TimedOutput<'a> {
    pub(super) task: &'a Task,
    /// Number of lines from the end of each stream. `None` for all.
    pub(super) lines: Option<usize>,
    pub(super) since: Option<Duration>,
    /// Whether to print what is added until the task ends.
    pub(super) follow: bool,
    pub(super) order: &'a Order,
}

impl<'a> TimedOutput<'a> {
    /// Prints each stream to its destination. Returns false if the agent or the master has no `/files/output` for it.
    pub(super) async fn print(
        &self,
        cluster: &Cluster,
        outputs: &mut [(Stream, Output)],
    ) -> Result<bool, Box<dyn Error>> {
        let file = match outputs {
            [(only, _)] => format!("&file={}", only.file()),
            _ => String::new(),
        };
        let mut start = match (self.lines, self.since) {
            (Some(lines), _) => format!("&lines={lines}"),
            (None, Some(since)) => format!("&since={}", since.as_secs_f64().ceil()),
            (None, None) => String::new(),
        };
        let mut has_read = false;
        let mut outage = Outage::default();
        let is_followed = self.follow && is_active(self.task);
        let mut unconfirmed = if is_followed { END_CONFIRMATIONS } else { 0 };
        let mut ticket = None;
        loop {
            let page = match self
                .ask(cluster, &format!("{file}{start}"), &mut ticket)
                .await
            {
                Ok(page) => page,
                // The master of an earlier release admits only the endpoints that it knows.
                Err(ClusterError::Refused {
                    status: 403 | 404, ..
                }) if !has_read => return Ok(false),
                Err(error) if is_followed => {
                    ticket = None;
                    outage.tolerate(error.into())?;
                    self.order.next_poll().await;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            has_read = true;
            start = format!("&cursor={}", page.next);
            self.write(
                &page,
                ticket.get_or_insert_with(|| self.order.join()),
                outputs,
            )
            .await?;
            if page.has_more {
                continue;
            } else if unconfirmed == 0 {
                return Ok(true);
            }
            ticket = None;
            match cluster.is_active(self.task).await {
                Ok(false) => {
                    unconfirmed -= 1;
                    continue;
                }
                Ok(true) => {
                    unconfirmed = END_CONFIRMATIONS;
                    outage = Outage::default();
                }
                Err(error) => outage.tolerate(error.into())?,
            }
            self.order.next_poll().await;
        }
    }

    /// Reads a page. Meanwhile the other readers wait, unless it takes long.
    async fn ask(
        &self,
        cluster: &Cluster,
        query: &str,
        ticket: &mut Option<Ticket<'a>>,
    ) -> Result<OutputPage, ClusterError> {
        ticket.get_or_insert_with(|| self.order.join());
        let mut request = pin!(cluster.read_output(self.task, query));
        if let Ok(page) = timeout(MERGE_TIMEOUT, &mut request).await {
            return page;
        }
        *ticket = None;
        request.await
    }

    async fn write(
        &self,
        page: &OutputPage,
        ticket: &mut Ticket<'_>,
        outputs: &mut [(Stream, Output)],
    ) -> Result<(), Box<dyn Error>> {
        if page.dropped_bytes > 0 {
            note(&format!(
                "{}: rotation has deleted {} bytes before they were read.",
                shown(self.task),
                page.dropped_bytes
            ));
        }
        for piece in &page.pieces {
            ticket.wait_for(piece.micros.unwrap_or(0)).await;
            if let Some((_, output)) = outputs
                .iter_mut()
                .find(|(stream, _)| *stream == piece.stream)
            {
                output.write(&piece.data, piece.micros)?;
            }
        }
        Ok(())
    }
}
