//! An actor's mailbox: its actix address, and a list that describes the waiting events.
//!
//! actix's own mailbox can't be inspected, so introspection and limits use the list.

use std::any::Any;
use std::borrow::Cow;
use std::collections::VecDeque;
use std::mem::take;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::{Duration, Instant};

use actix::Recipient;
use bytes::Bytes;
use runtime_core::{ActorId, Codec, Pid};
use tokio::sync::SetOnce;

use crate::actors::hooks::{ActorAttachments, Marker};
use crate::actors::links::{ExitReason, Links};
use crate::actors::records::{Activity, Kind, Waiting};
use crate::machine::limits::Limits;
use crate::machine::sync::lock;
use crate::remote::Origin;

/// Polling interval while a mailbox is full.
pub(crate) const MAILBOX_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Number of full queues of other nodes that a full mailbox still takes, since they may have been on their way.
const OVERFLOW_QUEUES: usize = 4;
/// Approximate memory of a waiting event, without its body.
const EVENT_BYTES: usize = 400;

/// An event for an actor.
pub(crate) enum Event {
    /// A message from another actor. `peer` is the connection by which it came, if it crossed one.
    Message {
        from: Pid,
        body: Body,
        peer: Option<Origin>,
    },
    /// An HTTP request, as a boxed [`Call`](crate::actors::context::Call) of its endpoint.
    Request(Box<dyn Any + Send>),
    /// The end of a link.
    Exited(Pid, ExitReason),
    /// A timer is due.
    Timer(u64),
    /// A call that the actor has made has ended: a boxed [`Call`](crate::actors::context::Call) of the actor's type.
    Result(Box<dyn Any + Send>),
    /// A call through a handle, boxed in the same way. `party` is the caller, if it is outside of this process.
    Call {
        call: Box<dyn Any + Send>,
        party: Option<&'static str>,
    },
    /// A declared local message from a party outside of this process.
    FromParty {
        name: &'static str,
        message: Box<dyn Any + Send>,
        party: &'static str,
    },
    /// A request to end the actor.
    Terminate,
    /// A [signal](Mailbox::signal) to handle the first of the events that were held.
    Resume,
    /// A supervisor's [signal](Mailbox::signal) after a panic: the means to build the new actor, or the reason to give up.
    Restart(Result<Build, ExitReason>),
}

/// Builds an actor on its own thread. Returns `None` after a panic, of which it has told the supervisor.
pub(crate) type Build = Box<dyn FnOnce() -> Option<Box<dyn Any + Send>> + Send>;

impl Event {
    /// Returns whether the event is addressed to the actor's name, and not to one of its starts.
    pub(crate) fn outlives_restart(&self) -> bool {
        matches!(self, Self::Message { .. } | Self::Request(_))
    }
}

impl actix::Message for Event {
    type Result = ();
}

/// The content of a message.
pub(crate) enum Body {
    /// A value from an actor of the same node.
    Local(Box<dyn Any + Send>),
    /// An encoded message from another node.
    Encoded { codec: Codec, bytes: Bytes },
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
    /// The value that a server has attached.
    pub attachment: Option<Box<dyn Any + Send + Sync>>,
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
    /// The actor's address. `None` when the actor has ended. Locked before `state`. It has a lock of
    /// its own because sending wakes the actor, which needs `state` at once.
    recipient: Mutex<Option<Recipient<Event>>>,
    state: Mutex<State>,
}

struct State {
    /// Whether the actor ends without handling the waiting events.
    is_terminating: bool,
    /// Describes the events that the host holds, and then those in actix's mailbox, in their order.
    waiting: VecDeque<Waiting>,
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
        recipient: Recipient<Event>,
    ) -> Arc<Self> {
        Arc::new(Self {
            pid,
            declared,
            is_at_home,
            marker,
            ended: SetOnce::new(),
            successor: OnceLock::new(),
            recipient: Mutex::new(Some(recipient)),
            state: Mutex::new(State {
                is_terminating: false,
                waiting: VecDeque::new(),
                bytes: 0,
                deepest: 0,
                activity: Activity::default(),
                links: Links::default(),
            }),
        })
    }

    /// Sends an event to the actor. Returns its description if the actor has ended.
    pub(crate) fn push(&self, name: impl Into<Cow<'static, str>>, event: Event) -> Option<Waiting> {
        let name = name.into();
        let (kind, from, bytes) = match &event {
            Event::Message { from, body, .. } => {
                let bytes = match body {
                    Body::Local(_) => 0,
                    Body::Encoded { bytes, .. } => bytes.len(),
                };
                (Kind::Message, Some(from.clone()), bytes)
            }
            Event::Request(_) => (Kind::Http, None, 0),
            Event::Exited(peer, _) => (Kind::Exited, Some(peer.clone()), 0),
            Event::Timer(_) => (Kind::Timer, None, 0),
            Event::Result(_) => (Kind::Result, None, 0),
            Event::Call { .. } | Event::FromParty { .. } => (Kind::Call, None, 0),
            Event::Terminate | Event::Resume | Event::Restart(_) => (Kind::Terminate, None, 0),
        };
        let party = match &event {
            Event::Request(_) => Some("HTTP clients"),
            Event::Call { party, .. } => *party,
            Event::FromParty { party, .. } => Some(*party),
            _ => None,
        };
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
        // Held until the event is sent, so that both lists have the same order.
        let recipient = lock(&self.recipient);
        let Some(recipient) = &*recipient else {
            return match self.successor().filter(|_| event.outlives_restart()) {
                Some(successor) => successor.push(waiting.name, event),
                None => Some(waiting),
            };
        };
        let mut state = lock(&self.state);
        state.bytes += waiting.bytes;
        state.waiting.push_back(waiting);
        state.deepest = state.deepest.max(state.waiting.len());
        drop(state);
        recipient.do_send(event);
        None
    }

    /// Sends an event to the actor's host. The list of waiting events doesn't have it.
    pub(crate) fn signal(&self, event: Event) {
        if let Some(recipient) = &*lock(&self.recipient) {
            recipient.do_send(event);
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
        next.waiting = take(&mut state.waiting);
        (next.waiting).retain(|it| matches!(it.kind, Kind::Message | Kind::Http));
        (next.bytes, next.deepest) = (take(&mut state.bytes), state.deepest);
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

    /// Notes that the actor handles the event at this position. Returns `None` if it was terminated.
    pub(crate) fn begin(&self, position: usize, now: Instant) -> Option<Waiting> {
        let mut state = lock(&self.state);
        if state.is_terminating {
            return None;
        }
        let event = state.waiting.remove(position)?;
        state.bytes -= event.bytes;
        state.activity.begin(&event, &self.pid, now);
        Some(event)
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
    pub(crate) fn close(&self, reason: &ExitReason) -> (Links, VecDeque<Waiting>) {
        // A crashed node closes its mailboxes before their actors end.
        let _ = self.ended.set(reason.clone());
        *lock(&self.recipient) = None;
        let mut state = lock(&self.state);
        state.bytes = 0;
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
    pub(crate) fn link(&self, linker: &Arc<Self>) -> Result<(), ExitReason> {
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
        for event in &lock(&self.state).waiting {
            match event.kind {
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
        let first = state.waiting.iter().take(limit).cloned().collect();
        (first, state.waiting.len())
    }

    /// Reads or changes what introspection knows of the actor's work.
    pub fn activity<T>(&self, access: impl FnOnce(&mut Activity) -> T) -> T {
        access(&mut lock(&self.state).activity)
    }
}
