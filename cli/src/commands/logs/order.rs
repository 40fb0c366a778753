//! Lets the readers of several tasks print in the order of their output's times.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// Interval for asking for more output.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The time of a reader's next piece in microseconds, and a number that no other reader has.
type Position = (u64, u64);

/// The queue of the readers that have output, or are asking for it.
#[derive(Debug)]
pub(super) struct Order {
    queue: RefCell<BTreeMap<Position, Waker>>,
    tickets: Cell<u64>,
    started: Instant,
}

/// A reader's position in the queue. Those behind it wait until it moves on or is dropped.
pub(super) struct Ticket<'a> {
    order: &'a Order,
    position: Position,
}

impl Default for Order {
    fn default() -> Self {
        Self {
            queue: RefCell::default(),
            tickets: Cell::default(),
            started: Instant::now(),
        }
    }
}

impl Order {
    /// Joins at the head of the queue, since output that is not read yet may be the oldest.
    pub(super) fn join(&self) -> Ticket<'_> {
        let position = (0, self.tickets.replace(self.tickets.get() + 1));
        self.queue
            .borrow_mut()
            .insert(position, Waker::noop().clone());
        Ticket {
            order: self,
            position,
        }
    }

    /// Waits for the next moment at which all readers ask, so that their answers cover the same time.
    pub(super) async fn next_poll(&self) {
        let polls = self
            .started
            .elapsed()
            .div_duration_f64(POLL_INTERVAL)
            .floor();
        sleep_until(self.started + POLL_INTERVAL.mul_f64(polls + 1.0)).await;
    }

    fn remove(&self, position: Position) {
        let mut queue = self.queue.borrow_mut();
        queue.remove(&position);
        if let Some((_, first)) = queue.first_key_value() {
            first.wake_by_ref();
        }
    }
}

impl Ticket<'_> {
    /// Waits until no other reader has output from before this time.
    pub(super) async fn wait_for(&mut self, micros: u64) {
        self.order.remove(self.position);
        self.position.0 = micros;
        poll_fn(|context| {
            let mut queue = self.order.queue.borrow_mut();
            queue.insert(self.position, context.waker().clone());
            if queue.keys().next() == Some(&self.position) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.order.remove(self.position);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn readers_print_by_time_although_one_answers_late() {
        let order = Order::default();
        let printed = RefCell::new(Vec::new());
        let read = async |(delay, times): (usize, [u64; 2])| {
            let mut ticket = order.join();
            for _ in 0..delay {
                tokio::task::yield_now().await;
            }
            for time in times {
                ticket.wait_for(time).await;
                printed.borrow_mut().push(time);
            }
        };
        join_all([(1, [2, 3]), (9, [1, 5]), (1, [4, 6])].map(read)).await;
        assert_eq!(printed.take(), [1, 2, 3, 4, 5, 6]);
    }
}
