//! A handler's access to the time and to randomness, and its output: effects and timers.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskState;
use model::AgentId;
use runtime_core::Env;

use super::parts::DrainCause;
use super::{CheckId, ClockStep, Effect, TaskRef};
use crate::event::Event;
use crate::state::Instance;
use crate::{MoveId, Name, Timestamp};

/// The environment and the output of one input. It gives no access to the state.
pub(crate) struct Turn<'a, 'e> {
    pub(crate) now: Timestamp,
    pub(crate) env: &'a mut Env<'e>,
    pub(crate) effects: &'a mut Vec<Effect>,
    pub(crate) timers: Timers,
    /// The user whose request is handled, if that is known.
    pub(crate) author: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    Plan(Name),
    Probe(CheckId),
    EndDrain(AgentId, DrainCause),
    /// Ends the lease of a move.
    EndMove(MoveId),
    /// Revives offers. Several of these may be set, so each has its time as its key.
    Revive(Timestamp),
    /// Asks for the status of all tasks, in case an update was lost.
    ReconcileAll,
    /// Causes a tick when the next list of agents is due.
    ListAgents,
    /// Causes a tick when a new master has had the time to report all tasks.
    ReportsDue,
    /// Repeats a new session's request for all tasks.
    RepeatReports,
    CheckSpread,
    /// Asks for the list of agents, which may show copies that the state doesn't have.
    SearchCopies,
    /// Causes a tick when the request to the agent at this address is due again, or has timed out.
    Describe(SocketAddr),
    /// Asks the agent at this address again what it remembers, or notices that it has not answered.
    Recall(SocketAddr),
    /// Causes a tick when a request about images or files is due again.
    ImageRequests,
    /// Asks the agent at this address about its networks, or notices that it has not answered.
    Router(SocketAddr),
}

/// The timers that are set. Setting a timer again moves it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Timers {
    times: BTreeMap<Timer, Timestamp>,
    queue: BTreeSet<(Timestamp, Timer)>,
}

impl Turn<'_, '_> {
    pub(crate) fn publish(&mut self, event: Event) {
        self.effects.push(Effect::Publish(event));
    }

    /// Tells listeners that an instance's task has a new state.
    pub(crate) fn publish_task(
        &mut self,
        name: &Name,
        instance: Arc<Instance>,
        state: TaskState,
        message: String,
    ) {
        self.publish(Event::TaskChanged {
            name: name.clone(),
            instance,
            state,
            message,
        });
    }

    /// Asks the master for the status of these tasks. An empty request would mean all tasks, so none is sent.
    pub(crate) fn reconcile(&mut self, tasks: Vec<TaskRef>) {
        if !tasks.is_empty() {
            self.effects.push(Effect::Reconcile(tasks));
        }
    }

    /// Sets a timer to a time of the monotonic clock, or cancels it.
    pub(crate) fn wake_at(&mut self, timer: Timer, time: Option<Duration>) {
        // Timestamps are rounded down to milliseconds, and the timer must not fire early.
        let left = |time: Duration| time.saturating_sub(self.env.now) + Duration::from_millis(1);
        self.timers
            .set(timer, time.map(|time| self.now + left(time)));
    }

    /// Asks the master for all tasks that it knows.
    pub(crate) fn reconcile_all(&mut self) {
        self.effects.push(Effect::Reconcile(Vec::new()));
    }
}

impl Timers {
    /// Sets a timer, or cancels it if there is no time.
    pub(crate) fn set(&mut self, timer: Timer, time: impl Into<Option<Timestamp>>) {
        if let Some((timer, old)) = self.times.remove_entry(&timer) {
            self.queue.remove(&(old, timer));
        }
        if let Some(time) = time.into() {
            self.times.insert(timer.clone(), time);
            self.queue.insert((time, timer));
        }
    }

    pub(crate) fn first(&self) -> Option<&(Timestamp, Timer)> {
        self.queue.first()
    }

    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        self.first().map(|(time, _)| *time)
    }

    pub(crate) fn pop_due(&mut self, now: Timestamp) -> Option<Timer> {
        self.next_due().filter(|time| *time <= now)?;
        let (_, timer) = self.queue.pop_first()?;
        self.times.remove(&timer);
        Some(timer)
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        for (timer, time) in mem::take(self).times {
            self.set(timer, step.apply(time));
        }
    }
}
