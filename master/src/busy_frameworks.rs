//! Pauses the reconciliation of a framework while much waits in its stream, or for its driver.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use master_core::{Connection, Input, Unanswered};
use model::ids::FrameworkId;
use runtime::Context;
use tracing::warn;

use crate::actor::Master;

/// Size of the waiting events above which a connection is busy.
const BUSY_BYTES: usize = 256 << 10;

/// Maximum memory of the requests that wait for all busy connections. Beyond it, the connection
/// with the most loses them.
const MAX_WAITING_BYTES: usize = 512 << 20;

/// First polling interval for a busy connection. It doubles up to [`MAX_POLL_INTERVAL`].
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(2);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The busy connections, with the requests that wait for each.
#[derive(Debug, Default)]
pub(crate) struct BusyFrameworks(BTreeMap<Connection, WaitingRequests>);

/// The requests that wait for one connection, oldest first.
#[derive(Debug, Default)]
struct WaitingRequests {
    /// Each request with its memory.
    inputs: VecDeque<(Input, usize)>,
    bytes: usize,
}

impl BusyFrameworks {
    /// Keeps a request for a busy connection. If all take too much memory then, drops the requests of
    /// the connection with the most, and returns that connection.
    fn keep(&mut self, connection: Connection, input: Input, bytes: usize) -> Option<Connection> {
        let waiting = self.0.entry(connection).or_default();
        waiting.inputs.push_back((input, bytes));
        waiting.bytes += bytes;
        if self.0.values().map(|it| it.bytes).sum::<usize>() <= MAX_WAITING_BYTES {
            return None;
        }
        let (connection, largest) = self.0.iter_mut().max_by_key(|it| it.1.bytes)?;
        *largest = WaitingRequests::default();
        Some(connection.clone())
    }
}

impl Master {
    /// Tells the core if a framework's connection has become busy.
    pub(crate) fn pause_if_busy(
        &mut self,
        connection: Connection,
        context: &mut Context<'_, Self>,
    ) {
        if self.is_busy(&connection, context) && !self.busy.0.contains_key(&connection) {
            self.busy
                .0
                .insert(connection.clone(), WaitingRequests::default());
            let input = match connection.clone() {
                Connection::Http(stream) => Input::StreamBusy(stream),
                Connection::Pid(pid) => Input::DriverBusy(pid),
            };
            self.input(input, context);
            poll(connection, MIN_POLL_INTERVAL, context);
        }
    }

    /// Returns the rest of a request to the core, at once or when its framework has read enough.
    pub(crate) fn continue_reconciliation(
        &mut self,
        framework: FrameworkId,
        connection: Connection,
        rest: Unanswered,
        context: &mut Context<'_, Self>,
    ) {
        if !self.busy.0.contains_key(&connection) {
            return self.input(Input::Reconcile { framework, rest }, context);
        }
        let bytes = size_of::<Input>() + rest.bytes();
        let input = Input::Reconcile { framework, rest };
        let limit_mb = MAX_WAITING_BYTES >> 20;
        match self.busy.keep(connection, input, bytes) {
            None => {}
            Some(Connection::Http(stream)) => {
                warn!(%stream, limit_mb, "ending a stream: its framework reconciles more than it reads");
                self.streams.close(stream);
                self.input(Input::StreamClosed(stream), context);
            }
            Some(Connection::Pid(pid)) => {
                warn!(%pid, limit_mb, "dropping a driver's requests: it reconciles more than it reads");
            }
        }
    }

    fn is_busy(&self, connection: &Connection, context: &Context<'_, Self>) -> bool {
        let node = context.node();
        let (waiting, limit) = match connection {
            Connection::Http(stream) => (
                self.streams.queued(*stream).unwrap_or(0),
                node.limits().stream,
            ),
            Connection::Pid(pid) => (node.bytes_waiting_for(pid.address), node.limits().peer),
        };
        waiting > BUSY_BYTES.min(limit / 4)
    }

    /// Answers the waiting requests of a connection until it is busy again.
    fn resume(&mut self, connection: &Connection, context: &mut Context<'_, Self>) {
        let mut waiting = self.busy.0.remove(connection).unwrap_or_default();
        let input = match connection.clone() {
            Connection::Http(stream) => Input::StreamReady(stream),
            Connection::Pid(pid) => Input::DriverReady(pid),
        };
        self.input(input, context);
        let stream = connection.stream();
        while stream.is_none_or(|it| self.streams.queued(it).is_some())
            && let Some((input, bytes)) = waiting.inputs.pop_front()
        {
            waiting.bytes -= bytes;
            self.receive(input, context);
            if let Some(again) = self.busy.0.get_mut(connection) {
                waiting.inputs.append(&mut again.inputs);
                waiting.bytes += again.bytes;
                *again = waiting;
                return;
            }
        }
    }
}

fn poll(connection: Connection, delay: Duration, context: &mut Context<'_, Master>) {
    context.after_as("busy framework", delay, move |master, context| match master
        .is_busy(&connection, context)
    {
        true => poll(connection, MAX_POLL_INTERVAL.min(delay * 2), context),
        false => master.resume(&connection, context),
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_connection_with_the_most_loses_its_requests_at_the_limit() {
        let driver = |port: u16| Connection::Pid(format!("s@127.0.0.1:{port}").parse().unwrap());
        let mut busy = BusyFrameworks::default();
        let mut keep = |port, megabytes: usize| {
            let (framework, rest) = ("f".into(), Unanswered::AllTasks(None));
            busy.keep(
                driver(port),
                Input::Reconcile { framework, rest },
                megabytes << 20,
            )
        };
        assert_eq!(
            [keep(1, 200), keep(1, 200), keep(2, 112)],
            [None, None, None]
        );
        assert_eq!(keep(2, 1), Some(driver(1)));
        assert_eq!(keep(2, 399), None);
        let kept = Vec::from_iter(busy.0.values().map(|it| it.inputs.len()));
        assert_eq!(kept, [0, 3]);
    }
}
