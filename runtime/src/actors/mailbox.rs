//! An actor's mailbox: one queue of events, which introspection and limits can read. actix only wakes the host.

use std::any::Any;
use std::borrow::Cow;
use std::collections::{HashSet, VecDeque};
use std::mem::{replace, take};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::{Duration, Instant};

use actix::Recipient;
use runtime_core::libprocess::RequestNumber;
use runtime_core::{ActorId, Pid};
use tokio::sync::SetOnce;

use crate::actors::event::{Event, Signal};
use crate::actors::hooks::{ActorAttachments, Marker};
use crate::actors::links::{ExitReason, Linker, Links};
use crate::actors::records::{Activity, Kind, Waiting};
use crate::machine::limits::Limits;
use crate::machine::sync::lock;

/// Polling interval while a mailbox is full.
pub(crate) const MAILBOX_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Number of full queues of other nodes that a full mailbox still takes, since they may have been on their way.
const OVERFLOW_QUEUES: usize = 4;
/// Approximate memory of a waiting event, without its body.
const EVENT_BYTES: usize = 400;

/// The events that an actor takes now.
#[derive(Clone, Copy)]
pub(super) enum Intake {
    All,
    /// Those that [pass a hold](Event::passes_hold), with the key of its first timer.
    Held(u64),
    /// None, between a panic and the restart.
    Nothing,
}

/// The number of events that wait for an actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Queued {
    /// Messages, from other nodes and this one.
    pub messages: usize,
    /// HTTP requests.
    pub requests: usize,
    /// Everything else: timers, results of calls, ends of peers.
    pub dispatches: usize,
}

impl Queued {
    /// Returns the number of all events.
    pub fn all(&self) -> usize {
        self.messages + self.requests + self.dispatches
    }
}

/// The part of an actor's declaration that does not depend on its type.
pub struct Declared {
    /// The actor's [`KIND`](crate::Actor::KIND).
    pub kind: &'static str,
    /// The names of its messages with their help texts, in alphabetical order.
    pub messages: Vec<(&'static str, &'static str)>,
    #[allow(dead_code, reason = "only attachments read it, and they are optional")]
    pub(crate) attached: ActorAttachments,
}

/// An actor's mailbox, shared by everyone who sends to it.
pub struct Mailbox {
    /// The actor's pid.
    pub pid: Pid,
    /// The actor's declaration.
    pub declared: Declared,
    /// Whether the actor runs on the node's own thread.
    pub(crate) is_at_home: bool,
    marker: Marker,
    ended: SetOnce<ExitReason>,
    /// The mailbox of a supervised actor's next start. Set while `state` is locked.
    successor: OnceLock<Weak<Self>>,
    /// The host's address. `None` when the actor has ended. Locked before `state`. It has a lock of
    /// its own because a signal wakes the host, which needs `state` at once.
    recipient: Mutex<Option<Recipient<Signal>>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Whether the actor ends without handling the waiting events.
    is_terminating: bool,
    /// Whether the mailbox takes no further events.
    is_closed: bool,
    /// Whether the host will look for further events without another signal.
    is_awake: bool,
    waiting: VecDeque<(Waiting, Event)>,
    /// Number of events at the front that are known not to pass a hold, so that each is checked only once.
    held: usize,
    /// The requests whose askers have given up. Some may not wait any more.
    given_up: HashSet<RequestNumber>,
    /// Bytes of encoded messages that wait.
    bytes: usize,
    /// The largest number of events that ever waited.
    deepest: usize,
    activity: Activity,
    /// Actors that are told when this one ends.
    links: Links,
}

impl Mailbox {
    pub(crate) fn new(
        pid: Pid,
        declared: Declared,
        marker: Marker,
        is_at_home: bool,
        recipient: Recipient<Signal>,
    ) -> Arc<Self> {
        Arc::new(Self {
            pid,
            declared,
            is_at_home,
            marker,
            ended: SetOnce::new(),
            successor: OnceLock::new(),
            recipient: Mutex::new(Some(recipient)),
            state: Mutex::default(),
        })
    }

    /// Sends an event to the actor. Returns its description if the actor has ended.
    pub(crate) fn push(&self, name: impl Into<Cow<'static, str>>, event: Event) -> Option<Waiting> {
        let name = name.into();
        let (kind, from, bytes) = event.describe();
        let party = event.party();
        let may_begin = kind == Kind::Message || party.is_some();
        let waiting = Waiting {
            mark: self.marker.mark(may_begin, &name, from.as_ref(), &self.pid),
            party,
            kind,
            name,
            from,
            bytes,
            since: Instant::now(),
        };
        let mut state = lock(&self.state);
        if state.is_closed {
            drop(state);
            return match self.successor().filter(|_| event.outlives_restart()) {
                Some(successor) => successor.push(waiting.name, event),
                None => Some(waiting),
            };
        }
        state.bytes += waiting.bytes;
        state.waiting.push_back((waiting, event));
        state.deepest = state.deepest.max(state.waiting.len());
        let was_awake = replace(&mut state.is_awake, true);
        drop(state);
        if !was_awake {
            self.signal(Signal::Wake);
        }
        None
    }

    /// Lets the actor skip a request, if that still waits.
    pub(crate) fn give_up(&self, request: RequestNumber) {
        let mut state = lock(&self.state);
        // Numbers of requests that were handled already must not pile up in a mailbox that never empties.
        if state.given_up.len() > 2 * state.waiting.len() {
            let State {
                waiting, given_up, ..
            } = &mut *state;
            let numbers = waiting.iter().filter_map(|(_, event)| event.request());
            *given_up = numbers.filter(|number| given_up.contains(number)).collect();
        }
        state.given_up.insert(request);
    }

    /// Sends a signal to the actor's host.
    pub(crate) fn signal(&self, signal: Signal) {
        if let Some(recipient) = &*lock(&self.recipient) {
            recipient.do_send(signal);
        }
    }

    /// Sends an HTTP request to the actor. It is dropped if the actor has ended.
    pub fn request(&self, name: &'static str, request: Box<dyn Any + Send>) {
        self.push(name, Event::Request(request));
    }

    /// Ends the actor without letting it handle the waiting events.
    pub(crate) fn terminate(&self) {
        lock(&self.state).is_terminating = true;
        self.push("terminate", Event::Terminate);
        if let Some(successor) = self.successor() {
            successor.terminate();
        }
    }

    /// Terminates actors, and waits until they have ended.
    pub(crate) async fn end_all(mailboxes: Vec<Arc<Self>>) {
        mailboxes.iter().for_each(|it| it.terminate());
        for mailbox in mailboxes {
            mailbox.ended().await;
            if let Some(successor) = mailbox.successor() {
                successor.ended().await;
            }
        }
    }

    /// Creates the mailbox of the actor's next start, which takes over the waiting messages and HTTP requests, and the
    /// links of askers. Handles and other links stay with this one. Returns `None` if the actor was terminated.
    pub(crate) fn hand_over(&self, declared: Declared) -> Option<Arc<Self>> {
        let mut recipient = lock(&self.recipient);
        let mut state = lock(&self.state);
        if state.is_terminating {
            return None;
        }
        let (pid, marker) = (self.pid.clone(), self.marker.clone());
        let successor = Self::new(pid, declared, marker, self.is_at_home, recipient.take()?);
        let mut next = lock(&successor.state);
        let waiting = take(&mut state.waiting).into_iter();
        (next.waiting, state.waiting) = waiting.partition(|(_, event)| event.outlives_restart());
        next.bytes = next.waiting.iter().map(|(waiting, _)| waiting.bytes).sum();
        next.deepest = state.deepest;
        next.given_up = take(&mut state.given_up);
        state.is_closed = true;
        next.links = state.links.take_requests();
        drop(next);
        self.successor.get_or_init(|| Arc::downgrade(&successor));
        Some(successor)
    }

    /// Returns whether this mailbox has had a [successor](Self::successor), which may have ended since.
    pub(crate) fn has_handed_over(&self) -> bool {
        self.successor.get().is_some()
    }

    /// Returns the mailbox to which this one has [handed over](Self::hand_over).
    pub(crate) fn successor(&self) -> Option<Arc<Self>> {
        self.successor.get()?.upgrade()
    }

    /// Removes the next event that the actor takes, and notes that it is being handled. After `None`, the next push wakes
    /// the host. The event itself is `None` if it was a request whose asker has given up.
    pub(super) fn begin(&self, intake: Intake, now: Instant) -> Option<(Waiting, Option<Event>)> {
        let mut state = lock(&self.state);
        let next = state.remove_next(intake);
        state.is_awake = next.is_some();
        let (waiting, event) = next?;
        state.bytes -= waiting.bytes;
        state.activity.begin(&waiting, &self.pid, now);
        let is_given_up = !state.given_up.is_empty()
            && event
                .request()
                .is_some_and(|number| state.given_up.remove(&number));
        drop(state);
        Some((waiting, (!is_given_up).then_some(event)))
    }

    pub(super) fn is_terminating(&self) -> bool {
        lock(&self.state).is_terminating
    }

    /// Notes that the actor has handled the event. Returns whether it flushes now, because that is due or no
    /// more events wait.
    pub(crate) fn end(&self, now: Instant, is_flush_due: bool) -> bool {
        let mut state = lock(&self.state);
        state.activity.end(now);
        let flushes = is_flush_due || state.waiting.is_empty();
        if flushes {
            state.activity.begin_flush(now);
        }
        flushes
    }

    /// Closes the mailbox of an ended actor. Returns the actors that are to be told, and the events that waited.
    pub(crate) fn close(&self, reason: &ExitReason) -> (Links, VecDeque<(Waiting, Event)>) {
        // A crashed node closes its mailboxes before their actors end.
        let _ = self.ended.set(reason.clone());
        *lock(&self.recipient) = None;
        let mut state = lock(&self.state);
        state.is_closed = true;
        state.bytes = 0;
        state.held = 0;
        (take(&mut state.links), take(&mut state.waiting))
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.ended.initialized()
    }

    /// Waits until the actor has ended.
    pub(crate) async fn ended(&self) -> ExitReason {
        self.ended.wait().await.clone()
    }

    /// Has `linker` told when this actor ends. Returns the reason if it has ended already.
    pub(crate) fn link(&self, linker: Linker<'_>) -> Result<(), ExitReason> {
        let mut state = lock(&self.state);
        if let Some(successor) = self.successor() {
            return successor.link(linker);
        }
        match self.ended.get() {
            Some(reason) => Err(reason.clone()),
            None => {
                state.links.add(linker, &self.pid.id);
                Ok(())
            }
        }
    }

    pub(crate) fn unlink(&self, linker: &ActorId) {
        lock(&self.state).links.remove(linker, &self.pid.id);
    }

    /// Returns whether the mailbox exceeds its limits, so that senders must wait.
    pub(crate) fn is_full(&self, limits: &Limits) -> bool {
        let state = lock(&self.state);
        state.waiting.len() > limits.mailbox || state.bytes > limits.mailbox_bytes
    }

    /// Returns whether the mailbox is so far beyond its limits that connections must wait.
    pub(crate) fn overflows(&self, limits: &Limits) -> bool {
        let (state, margin) = (
            lock(&self.state),
            limits.peer.saturating_mul(OVERFLOW_QUEUES),
        );
        state.waiting.len().saturating_sub(limits.mailbox) > margin / EVENT_BYTES
            || state.bytes.saturating_sub(limits.mailbox_bytes) > margin
    }

    /// Returns the number of waiting events.
    pub fn depth(&self) -> usize {
        lock(&self.state).waiting.len()
    }

    /// Returns the number of waiting events by kind.
    pub fn queued(&self) -> Queued {
        let mut queued = Queued::default();
        for (waiting, _) in &lock(&self.state).waiting {
            match waiting.kind {
                Kind::Message => queued.messages += 1,
                Kind::Http => queued.requests += 1,
                _ => queued.dispatches += 1,
            }
        }
        queued
    }

    /// Returns the largest number of events that ever waited.
    pub fn deepest(&self) -> usize {
        lock(&self.state).deepest
    }

    /// Returns copies of the first `limit` waiting events, and the number of all.
    pub fn waiting(&self, limit: usize) -> (Vec<Waiting>, usize) {
        let state = lock(&self.state);
        let first = state.waiting.iter().take(limit);
        let first = first.map(|(waiting, _)| waiting.clone());
        (first.collect(), state.waiting.len())
    }

    /// Reads or changes what introspection knows of the actor's work.
    pub fn activity<T>(&self, access: impl FnOnce(&mut Activity) -> T) -> T {
        access(&mut lock(&self.state).activity)
    }
}

impl State {
    fn remove_next(&mut self, intake: Intake) -> Option<(Waiting, Event)> {
        match intake {
            _ if self.is_terminating => None,
            Intake::Nothing => None,
            Intake::All => {
                self.held = self.held.saturating_sub(1);
                self.waiting.pop_front()
            }
            Intake::Held(first_timer) => {
                let unchecked = self.waiting.range(self.held..);
                self.held += unchecked
                    .take_while(|(_, event)| !event.passes_hold(first_timer))
                    .count();
                self.waiting.remove(self.held)
            }
        }
    }
}
