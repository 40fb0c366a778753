//! Pauses the reconciliation of a framework while many events wait in its stream.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use master_core::{Input, StreamId, Unanswered};
use model::ids::FrameworkId;
use runtime::Context;
use tracing::warn;

use crate::actor::Master;

/// Size of the waiting events above which a stream is busy.
const BUSY_BYTES: usize = 256 << 10;

/// Maximum memory of the requests that wait for all busy streams. Beyond it, the stream with the
/// most ends.
const MAX_WAITING_BYTES: usize = 512 << 20;

/// First polling interval for a busy stream. It doubles up to [`MAX_POLL_INTERVAL`].
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(2);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The busy streams, with the requests that wait for each.
pub(crate) type BusyStreams = BTreeMap<StreamId, WaitingRequests>;

/// The requests that wait for one stream, oldest first.
#[derive(Debug, Default)]
pub(crate) struct WaitingRequests {
    /// Each request with its memory.
    inputs: VecDeque<(Input, usize)>,
    bytes: usize,
}

impl Master {
    /// Tells the core if a framework's stream has become busy.
    pub(crate) fn pause_if_busy(&mut self, stream: StreamId, context: &mut Context<'_, Self>) {
        if self.is_busy(stream, context) && !self.busy_streams.contains_key(&stream) {
            self.busy_streams.insert(stream, WaitingRequests::default());
            self.input(Input::StreamBusy(stream), context);
            poll(stream, MIN_POLL_INTERVAL, context);
        }
    }

    /// Returns the rest of a request to the core, at once or when its stream has been read.
    pub(crate) fn continue_reconciliation(
        &mut self,
        framework: FrameworkId,
        stream: Option<StreamId>,
        rest: Unanswered,
        context: &mut Context<'_, Self>,
    ) {
        let Some(waiting) = stream.and_then(|it| self.busy_streams.get_mut(&it)) else {
            return self.input(Input::Reconcile { framework, rest }, context);
        };
        let bytes = size_of::<Input>() + rest.bytes();
        waiting
            .inputs
            .push_back((Input::Reconcile { framework, rest }, bytes));
        waiting.bytes += bytes;
        let total: usize = self.busy_streams.values().map(|it| it.bytes).sum();
        if total > MAX_WAITING_BYTES
            && let Some((&stream, largest)) =
                self.busy_streams.iter_mut().max_by_key(|it| it.1.bytes)
        {
            let waiting = std::mem::take(largest).bytes;
            warn!(%stream, waiting, "ending a stream: its framework reconciles more than it reads");
            self.streams.close(stream);
            self.input(Input::StreamClosed(stream), context);
        }
    }

    fn is_busy(&self, stream: StreamId, context: &Context<'_, Self>) -> bool {
        let limit = BUSY_BYTES.min(context.node().limits().stream / 4);
        self.streams.queued(stream).is_some_and(|it| it > limit)
    }

    /// Answers the waiting requests of a stream until it is busy again.
    fn resume(&mut self, stream: StreamId, context: &mut Context<'_, Self>) {
        let mut waiting = self.busy_streams.remove(&stream).unwrap_or_default();
        self.input(Input::StreamReady(stream), context);
        while self.streams.queued(stream).is_some()
            && let Some((input, bytes)) = waiting.inputs.pop_front()
        {
            waiting.bytes -= bytes;
            self.receive(input, context);
            if let Some(again) = self.busy_streams.get_mut(&stream) {
                waiting.inputs.append(&mut again.inputs);
                waiting.bytes += again.bytes;
                *again = waiting;
                return;
            }
        }
    }
}

fn poll(stream: StreamId, delay: Duration, context: &mut Context<'_, Master>) {
    context.after_as("busy stream", delay, move |master, context| {
        match master.is_busy(stream, context) {
            true => poll(stream, MAX_POLL_INTERVAL.min(delay * 2), context),
            false => master.resume(stream, context),
        }
    });
}
