//! The timers of a [`Scheduler`](super::Scheduler).

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Actor, Context};

/// Identifies a timer that [`Driver::after`](super::Driver::after) has set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timer(u64);

/// The timers of a framework. A scheduler has no context, so its changes wait until its method has returned.
#[derive(Debug, Default)]
pub(super) struct Timers {
    count: u64,
    to_start: BTreeMap<Timer, Duration>,
    to_cancel: Vec<runtime::Timer>,
    running: BTreeMap<Timer, runtime::Timer>,
}

impl Timers {
    pub(super) fn set(&mut self, delay: Duration) -> Timer {
        self.count += 1;
        let timer = Timer(self.count);
        self.to_start.insert(timer, delay);
        timer
    }

    /// Forgets a timer that has fired, or must not fire.
    pub(super) fn remove(&mut self, timer: Timer) {
        self.to_start.remove(&timer);
        self.to_cancel.extend(self.running.remove(&timer));
    }

    /// Carries out the waiting changes. `fired` is called for each timer that is due.
    pub(super) fn apply<A: Actor>(
        &mut self,
        context: &mut Context<'_, A>,
        fired: fn(&mut A, Timer, &mut Context<'_, A>),
    ) {
        for timer in self.to_cancel.drain(..) {
            context.cancel(timer);
        }
        for (timer, delay) in std::mem::take(&mut self.to_start) {
            let started = context.after_as("timer", delay, move |actor, context| {
                fired(actor, timer, context);
            });
            self.running.insert(timer, started);
        }
    }
}
