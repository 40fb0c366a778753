//! The state behind a [`Context`].

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use runtime_core::Pid;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::{Context, Timer};
use crate::actors::actor::Actor;
use crate::actors::family::Ownership;
use crate::actors::hooks::{Notes, mark};
use crate::actors::mailbox::{Event, Mailbox};
use crate::actors::node::Node;
use crate::actors::records::Pending;
use crate::actors::request::is_request;
use crate::remote::Origin;

/// Maximum number of unanswered requests that a supervised actor remembers. Those that it passes on to other actors
/// stay among them.
const MAX_OPEN_REQUESTS: usize = 10_000;

/// A closure over an actor.
pub(crate) type Call<A> = Box<dyn FnOnce(&mut A, &mut Context<'_, A>) + Send>;

/// The state that the host keeps for its actor between events.
pub(crate) struct Core<A: Actor> {
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) node: Node,
    pub(crate) ownership: Ownership,
    /// Number of replies for which the actor [holds its mailbox](Context::hold_mailbox).
    pub(crate) holds: usize,
    /// The askers of the requests that a supervised actor has begun and not answered. Their links outlast a
    /// restart, so they are told of a panic one by one.
    pub(crate) open_requests: RefCell<BTreeSet<Pid>>,
    /// Whether the actor has asked to end. It is then never restarted.
    pub(crate) is_stopping: bool,
    /// The longest time for which its end is put off, while it is.
    pub(super) stop_delay: Option<Duration>,
    pub(super) stop_timer: Option<Timer>,
    /// The connection by which the present message came, if it crossed one.
    pub(crate) peer: Option<Origin>,
    /// Additions to the record of the present event, while it is traced.
    pub(crate) notes: Option<Box<Notes>>,
    pub(crate) created: Instant,
    /// Tasks that wait for a timer or run a call. A timer has a closure to call.
    tasks: HashMap<u64, (AbortHandle, Option<Call<A>>)>,
    pub(super) next_task: u64,
    pub(super) rng: Option<Box<StdRng>>,
}

impl<A: Actor> Core<A> {
    pub(crate) fn new(mailbox: Arc<Mailbox>, node: Node, ownership: Ownership) -> Self {
        Self {
            mailbox,
            node,
            ownership,
            holds: 0,
            open_requests: RefCell::default(),
            is_stopping: false,
            stop_delay: None,
            stop_timer: None,
            peer: None,
            notes: None,
            created: Instant::now(),
            tasks: HashMap::new(),
            next_task: 0,
            rng: None,
        }
    }

    /// Returns whether the actor ends now.
    pub(crate) fn stops(&self) -> bool {
        self.is_stopping && self.stop_delay.is_none()
    }

    /// Notes the sender of a message, if it awaits a response from a supervised actor.
    pub(crate) fn open_request(&mut self, sender: &Pid) {
        if matches!(self.ownership, Ownership::Head(_)) && is_request(sender.id.as_str()) {
            let open = self.open_requests.get_mut();
            if open.len() >= MAX_OPEN_REQUESTS {
                open.pop_first();
                self.node.inner.requests_forgotten.increment();
            }
            open.insert(sender.clone());
        }
    }

    /// Notes that an asker awaits nothing more.
    pub(crate) fn close_request(&self, asker: &Pid) {
        self.open_requests.borrow_mut().remove(asker);
    }

    /// Starts a task whose result comes back as an event. Returns its key.
    pub(super) fn start(
        &mut self,
        pending: Pending,
        then: Option<Call<A>>,
        task: impl Future<Output = Event> + 'static,
    ) -> u64 {
        let key = self.next_task;
        self.next_task += 1;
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
        self.mailbox
            .activity(|activity| activity.pending.remove(&key));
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
