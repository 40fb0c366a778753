//! Writes of the registrar: operations, the renewal of its lease, and snapshots.
//!
//! One entry is written at a time, with all operations that wait. Snapshots are written meanwhile,
//! so that they never delay an operation.

use std::sync::Arc;
use std::time::Duration;

use journal::Compaction;
use master_core::registry::Operation;
use runtime::{Context, Instant, Timer};
use tokio::sync::oneshot;
use tracing::info;

use super::entry::Entry;
use super::messages::{Applied, Apply};
use super::{LogError, Position, Registrar, Stage};

/// Number of renewals during a lease.
const RENEWALS_PER_LEASE: u32 = 4;

/// The registrar's writes.
#[derive(Default)]
pub(super) struct Writes {
    current: Option<Write>,
    /// Ends the registrar's work at the end of the lease.
    lease_end: Option<Timer>,
    compaction: Compaction,
}

struct Write {
    started: Instant,
    timeout: Timer,
    purpose: Purpose,
}

enum Purpose {
    /// Records the new leader.
    Election,
    /// Stores operations, whose results are sent when they are durable.
    Operations(Vec<Applied>),
    /// Proves that no other master leads.
    Renewal,
}

impl Registrar {
    /// Stores the operation that makes this master the leader.
    pub(super) fn write_election(&mut self, operation: Operation, context: &mut Context<'_, Self>) {
        self.write_operations(vec![operation], Purpose::Election, context);
        if let Some(lease) = self.log.lease() {
            self.renew_regularly(lease / RENEWALS_PER_LEASE, context);
        }
    }

    /// Writes all waiting operations as one entry, unless a write is under way.
    pub(super) fn write_waiting(&mut self, context: &mut Context<'_, Self>) {
        let Stage::Ready(registry) = &mut self.stage else {
            return;
        };
        if self.queue.is_empty() || self.writes.current.is_some() {
            return;
        }
        let mut results = Vec::with_capacity(self.queue.len());
        let mut operations = Vec::with_capacity(self.queue.len());
        for Apply { ticket, operation } in std::mem::take(&mut self.queue) {
            let changed = registry.apply(&operation).unwrap_or_else(|error| {
                info!(%error, "the registry was not changed");
                false
            });
            results.push(Applied { ticket, changed });
            if changed {
                operations.push(operation);
            }
        }
        self.count_queue();
        if operations.is_empty() {
            self.answer(results, context);
        } else {
            self.write_operations(operations, Purpose::Operations(results), context);
        }
    }

    fn write_operations(
        &mut self,
        operations: Vec<Operation>,
        purpose: Purpose,
        context: &mut Context<'_, Self>,
    ) {
        let entry = match Entry::Operations(operations).encode() {
            Ok(entry) => entry,
            Err(error) => return self.fail(&error.to_string(), context),
        };
        self.writes.compaction.appended(entry.len());
        let position = self.log.append(entry);
        self.start(async { position.await.map(Some) }, purpose, context);
    }

    fn renew_regularly(&mut self, interval: Duration, context: &mut Context<'_, Self>) {
        context.after(interval, move |registrar, context| {
            if !matches!(registrar.stage, Stage::Ready(_)) {
                return;
            }
            if registrar.writes.current.is_none() {
                let renewal = registrar.log.renew();
                let renewal = async { renewal.await.map(|()| None) };
                registrar.start(renewal, Purpose::Renewal, context);
            }
            registrar.renew_regularly(interval, context);
        });
    }

    /// Starts a write, which returns the position of a new entry.
    fn start(
        &mut self,
        write: impl Future<Output = Result<Option<Position>, LogError>> + 'static,
        purpose: Purpose,
        context: &mut Context<'_, Self>,
    ) {
        let limit = self.timeouts.store;
        let timeout = context.after_as("write timeout", limit, move |registrar, context| {
            registrar.fail_late("store", limit, context);
        });
        self.writes.current = Some(Write {
            started: context.now(),
            timeout,
            purpose,
        });
        context.run_as("write registry", write, Self::written);
    }

    fn written(
        &mut self,
        position: Result<Option<Position>, LogError>,
        context: &mut Context<'_, Self>,
    ) {
        let Some(write) = self.writes.current.take() else {
            return;
        };
        context.cancel(write.timeout);
        let position = match position {
            Ok(position) => position,
            Err(error) => return self.fail(&error.to_string(), context),
        };
        self.extend_lease(write.started, context);
        if !matches!(self.stage, Stage::Ready(_)) {
            return;
        }
        if let (Some(figures), Some(_)) = (&self.figures, position) {
            figures.store.record(context.now() - write.started);
        }
        self.show_size();
        match write.purpose {
            Purpose::Election => self.recovered(context),
            Purpose::Operations(results) => self.answer(results, context),
            Purpose::Renewal => {}
        }
        if let Some(position) = position {
            self.compact_if_due(position, context);
        }
        self.write_waiting(context);
    }

    /// Extends the lease. It counts from the start of an acknowledged write, since another master
    /// may have been elected after it was carried out.
    fn extend_lease(&mut self, started: Instant, context: &mut Context<'_, Self>) {
        let Some(lease) = self.log.lease() else {
            return;
        };
        if let Some(timer) = self.writes.lease_end.take() {
            context.cancel(timer);
        }
        let lose = move |registrar: &mut Self, context: &mut Context<'_, Self>| {
            let advice = registrar.log.advice();
            let reason = format!(
                "This master may no longer lead: no write to its registry was acknowledged for \
                 {lease:.1?}. It was paused or lost its connection. {advice}"
            );
            registrar.fail(&reason, context);
        };
        match lease.checked_sub(context.now() - started) {
            Some(left) => self.writes.lease_end = Some(context.after(left, lose)),
            None => lose(self, context),
        }
    }

    /// Starts a snapshot if the operations since the last one are many or large. `last` is the
    /// position of the last entry, and no write is under way.
    fn compact_if_due(&mut self, last: Position, context: &mut Context<'_, Self>) {
        let Stage::Ready(registry) = &self.stage else {
            return;
        };
        if !self.writes.compaction.begin_if_due() {
            return;
        }
        let registry = registry.clone();
        let (sender, snapshot) = oneshot::channel();
        context.node().run_blocking(move || {
            let _ = sender.send(Entry::Snapshot(Box::new(registry.to_proto())).encode());
        });
        let log = Arc::clone(&self.log);
        let compaction = async move {
            let snapshot = snapshot.await.map_err(|error| error.to_string())?;
            let snapshot = snapshot.map_err(|error| error.to_string())?;
            let size = snapshot.len();
            let compacted = log.compact(snapshot, last).await;
            compacted.map_err(|error| error.to_string()).map(|()| size)
        };
        context.run(compaction, |registrar, size, context| match size {
            Ok(size) => {
                registrar.writes.compaction.finished(size);
                registrar.show_size();
            }
            Err(error) => registrar.fail(&error, context),
        });
    }

    fn show_size(&self) {
        if let Some(figures) = &self.figures {
            figures.size.set(self.writes.compaction.log_bytes() as f64);
        }
    }
}
