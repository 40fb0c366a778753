//! The state behind a [`Context`].

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use runtime_core::Pid;
use runtime_core::libprocess::{Envelope, RequestNumber};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::awaiting::Awaited;
use super::{Context, Timer};
use crate::actors::actor::Actor;
use crate::actors::event::{Answer, Event};
use crate::actors::family::Ownership;
use crate::actors::hooks::{Notes, mark};
use crate::actors::mailbox::Mailbox;
use crate::actors::node::Node;
use crate::actors::records::Pending;
use crate::remote::Origin;

/// Maximum number of unanswered requests that a supervised actor remembers. Those that it passes on to other actors
/// stay among them.
const MAX_OPEN_REQUESTS: usize = 10_000;

/// A closure over an actor.
pub(crate) type Call<A> = Box<dyn FnOnce(&mut A, &mut Context<'_, A>) + Send>;

/// A closure over an actor and the end of its request.
pub(crate) type OnAnswer<A> = Box<dyn FnOnce(&mut A, Answer, &mut Context<'_, A>) + Send>;

/// The state that the host keeps for its actor between events.
pub(crate) struct Core<A: Actor> {
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) node: Node,
    pub(crate) ownership: Ownership,
    /// Number of replies for which the actor [holds its mailbox](Context::hold_mailbox).
    pub(crate) holds: usize,
    /// The key of the first timer that the present event can set.
    pub(crate) event_key: u64,
    /// That of the event which has begun the hold. Earlier timers wait, too.
    pub(crate) hold_key: u64,
    /// The async work that the present event has left.
    pub(crate) awaited: VecDeque<Awaited<A>>,
    /// The askers of the requests that a supervised actor has begun and not answered. Their links outlast a
    /// restart, so they are told of a panic one by one.
    pub(crate) unanswered: RefCell<BTreeMap<RequestNumber, Pid>>,
    /// Whether the actor has asked to end. It is then never restarted.
    pub(crate) is_stopping: bool,
    /// The longest time for which its end is put off, while it is.
    pub(super) stop_delay: Option<Duration>,
    pub(super) stop_timer: Option<Timer>,
    /// The connection by which the present message came, if it crossed one.
    pub(crate) peer: Option<Origin>,
    /// The number of the present message, if it is a request.
    pub(crate) request: Option<RequestNumber>,
    /// Additions to the record of the present event, while it is traced.
    pub(crate) notes: Option<Box<Notes>>,
    pub(crate) created: Instant,
    /// Tasks that wait for a timer or run a call. A timer has a closure to call.
    tasks: HashMap<u64, (AbortHandle, Option<Call<A>>)>,
    /// The actor's own requests, by the keys of the tasks that wait for their timeouts.
    asked: HashMap<u64, OnAnswer<A>>,
    next_task: u64,
    pub(super) rng: Option<Box<StdRng>>,
}

impl<A: Actor> Core<A> {
    pub(crate) fn new(mailbox: Arc<Mailbox>, node: Node, ownership: Ownership) -> Self {
        Self {
            mailbox,
            node,
            ownership,
            holds: 0,
            event_key: 0,
            hold_key: 0,
            awaited: VecDeque::new(),
            unanswered: RefCell::default(),
            is_stopping: false,
            stop_delay: None,
            stop_timer: None,
            peer: None,
            request: None,
            notes: None,
            created: Instant::now(),
            tasks: HashMap::new(),
            asked: HashMap::new(),
            next_task: 0,
            rng: None,
        }
    }

    /// Returns whether the actor ends now.
    pub(crate) fn stops(&self) -> bool {
        self.is_stopping && self.stop_delay.is_none()
    }

    /// Notes the message that the actor handles now.
    pub(crate) fn begin_message(&mut self, envelope: &Envelope, origin: Option<Origin>) {
        self.peer = origin;
        self.request = envelope.request();
        if let Some(number) = self.request
            && matches!(self.ownership, Ownership::Head(_))
        {
            let unanswered = self.unanswered.get_mut();
            if unanswered.len() >= MAX_OPEN_REQUESTS {
                unanswered.pop_first();
                self.node.inner.requests_forgotten.increment();
            }
            unanswered.insert(number, envelope.from.clone());
        }
    }

    /// Notes that an asker awaits nothing more, if this is the envelope of a response.
    pub(crate) fn note_answer(&self, envelope: &Envelope) {
        if let Some(number) = envelope.response() {
            self.unanswered.borrow_mut().remove(&number);
        }
    }

    /// Returns the key that the next task gets.
    pub(crate) fn next_key(&self) -> u64 {
        self.next_task
    }

    pub(super) fn take_key(&mut self) -> u64 {
        self.next_task += 1;
        self.next_task - 1
    }

    /// Awaits an [`Event::Answer`] under the next key. `timeout` returns the one that ends the wait.
    pub(crate) fn start_request(
        &mut self,
        pending: Pending,
        receiver: &Pid,
        then: OnAnswer<A>,
        timeout: impl Future<Output = Event> + 'static,
    ) {
        let key = self.start(pending, None, timeout);
        self.asked.insert(key, then);
        self.mailbox
            .activity(|activity| activity.receivers.insert(key, receiver.clone()));
    }

    /// Forgets a request. Returns its closure, unless it has ended before.
    pub(crate) fn finish_request(&mut self, key: u64) -> Option<OnAnswer<A>> {
        self.finish(key);
        self.asked.remove(&key)
    }

    /// Starts a task whose result comes back as an event. Returns its key.
    pub(super) fn start(
        &mut self,
        pending: Pending,
        then: Option<Call<A>>,
        task: impl Future<Output = Event> + 'static,
    ) -> u64 {
        let key = self.take_key();
        self.mailbox
            .activity(|activity| activity.pending.insert(key, pending));
        let task = spawn(Arc::clone(&self.mailbox), pending.name, Box::pin(task));
        self.tasks.insert(key, (task, then));
        key
    }

    /// Forgets a task, which is aborted if it still runs. Returns a timer's closure.
    pub(crate) fn finish(&mut self, key: u64) -> Option<Call<A>> {
        let (task, then) = self.tasks.remove(&key)?;
        task.abort();
        self.mailbox.activity(|activity| {
            activity.pending.remove(&key);
            activity.receivers.remove(&key);
        });
        then
    }
}

/// Runs a task, and puts its result into a mailbox. The task is boxed, or tokio's code would be compiled again for each
/// timer and call of each actor.
fn spawn(
    mailbox: Arc<Mailbox>,
    name: &'static str,
    task: Pin<Box<dyn Future<Output = Event>>>,
) -> AbortHandle {
    let cause = mark::current();
    let task = tokio::task::spawn_local(async move {
        let event = task.await;
        mark::within(cause, || mailbox.push(name, event));
    });
    task.abort_handle()
}

impl<A: Actor> Drop for Core<A> {
    fn drop(&mut self) {
        for (task, _) in self.tasks.values() {
            task.abort();
        }
    }
}
