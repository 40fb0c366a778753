//! The context: an actor's only access to the world.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use runtime_wire::{ActorId, LocalMessage, Message, Pid};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::activity::Pending;
use crate::actor::Actor;
use crate::handle::Handle;
use crate::mailbox::{Event, Mailbox};
use crate::mark;
use crate::node::{Node, Placement, SpawnError};
use crate::trace::Notes;
use crate::waiting::name_of;

/// A closure over an actor.
pub(crate) type Call<A> = Box<dyn FnOnce(&mut A, &mut Context<'_, A>) + Send>;

/// Identifies a timer, to cancel it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timer(u64);

/// The state that the host keeps for its actor between events.
pub(crate) struct Core<A: Actor> {
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) node: Node,
    pub(crate) is_stopping: bool,
    /// The place that the latest message came from, if it crossed a connection.
    pub(crate) peer: Option<IpAddr>,
    /// Additions to the record of the present event, while it is traced.
    pub(crate) notes: Option<Box<Notes>>,
    created: Instant,
    /// Tasks that wait for a timer or run a call. A timer has a closure to call.
    tasks: HashMap<u64, (AbortHandle, Option<Call<A>>)>,
    next_task: u64,
    rng: Option<Box<StdRng>>,
}

impl<A: Actor> Core<A> {
    pub(crate) fn new(mailbox: Arc<Mailbox>, node: Node) -> Self {
        Self {
            mailbox,
            node,
            is_stopping: false,
            peer: None,
            notes: None,
            created: Instant::now(),
            tasks: HashMap::new(),
            next_task: 0,
            rng: None,
        }
    }

    /// Starts a task whose result comes back as an event. Returns its key.
    fn start(
        &mut self,
        pending: Pending,
        then: Option<Call<A>>,
        task: impl Future<Output = Event> + 'static,
    ) -> u64 {
        let key = self.next_task;
        self.next_task += 1;
        self.mailbox
            .activity(|activity| activity.pending.insert(key, pending));
        let (mailbox, cause) = (Arc::clone(&self.mailbox), mark::current());
        let name = pending.name;
        let task = tokio::task::spawn_local(async move {
            let event = task.await;
            mark::within(cause, || mailbox.push(name, event));
        });
        self.tasks.insert(key, (task.abort_handle(), then));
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

impl<A: Actor> Drop for Core<A> {
    fn drop(&mut self) {
        for (task, _) in self.tasks.values() {
            task.abort();
        }
    }
}

/// The operations that an actor may use: read the clock, draw randomness, send, link, set timers,
/// spawn and terminate actors, and run calls of its ports.
pub struct Context<'a, A: Actor> {
    core: &'a mut Core<A>,
}

impl<'a, A: Actor> Context<'a, A> {
    pub(crate) fn new(core: &'a mut Core<A>) -> Self {
        Self { core }
    }

    /// Returns this context with a shorter lifetime, for a type that wraps it.
    pub fn reborrow(&mut self) -> Context<'_, A> {
        Context::new(self.core)
    }

    /// Returns this actor's own pid.
    pub fn me(&self) -> &Pid {
        &self.core.mailbox.pid
    }

    /// Returns the IP address of the connection by which the present message came. `None` if its sender is on
    /// this node. The sender's pid is only what the sender says.
    pub fn peer(&self) -> Option<IpAddr> {
        self.core.peer
    }

    /// Returns the node that the actor lives on.
    pub fn node(&self) -> &Node {
        &self.core.node
    }

    /// Reads the monotonic clock.
    pub fn now(&self) -> Instant {
        Instant::now()
    }

    /// Returns the time since this actor began.
    pub fn age(&self) -> Duration {
        self.now() - self.core.created
    }

    /// Reads the wall clock, as time since 1970.
    pub fn wall_time(&self) -> Duration {
        self.core.node.platform().wall_time()
    }

    /// Returns the actor's random number generator, seeded by the simulator or the operating
    /// system.
    pub fn rng(&mut self) -> &mut StdRng {
        let Core { node, rng, .. } = &mut *self.core;
        rng.get_or_insert_with(|| Box::new(node.platform().rng()))
    }

    /// Sends a message. It arrives at most once, and in order with others to the same actor while
    /// one connection lasts.
    pub fn send<M: Message>(&self, to: &Pid, message: M) {
        self.core.node.send(self.me(), to, message);
    }

    /// Sends a message to an actor of this node.
    pub fn send_local<M: LocalMessage>(&self, to: &Pid, message: M) {
        self.core.node.send_local(self.me(), to, message);
    }

    /// Has [`Actor::exited`] called once when `peer` ends, or when the connection to its node
    /// breaks. Linking twice is linking once.
    pub fn link(&mut self, peer: &Pid) {
        self.core.node.link(&self.core.mailbox, peer);
    }

    /// Links over a new connection, for when the present one may be half open. The end of the old
    /// connection is not reported.
    pub fn relink(&mut self, peer: &Pid) {
        self.core.node.relink(&self.core.mailbox, peer);
    }

    /// Calls `then` after `delay`, unless the timer is cancelled or the actor ends before.
    pub fn after(
        &mut self,
        delay: Duration,
        then: impl FnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    ) -> Timer {
        self.after_as(name_of(&then), delay, then)
    }

    /// Like [`after`](Self::after), with a name for introspection and logs.
    pub fn after_as(
        &mut self,
        name: &'static str,
        delay: Duration,
        then: impl FnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    ) -> Timer {
        let key = self.core.next_task;
        let due = Instant::now() + delay;
        let timer = async move {
            tokio::time::sleep_until(due).await;
            Event::Timer(key)
        };
        let pending = Pending {
            name,
            since: std::time::Instant::now(),
            delay: Some(delay),
            is_work: false,
        };
        Timer(self.core.start(pending, Some(Box::new(then)), timer))
    }

    /// Cancels a timer. Does nothing if it has fired.
    pub fn cancel(&mut self, timer: Timer) {
        self.core.finish(timer.0);
    }

    /// Runs an asynchronous call of a port on this actor's thread. Its result comes back as an
    /// event. The call is dropped if the actor ends before.
    pub fn run<F>(
        &mut self,
        call: F,
        then: impl FnOnce(&mut A, F::Output, &mut Context<'_, A>) + Send + 'static,
    ) where
        F: Future + 'static,
        F::Output: Send,
    {
        self.run_as(name_of(&then), false, call, then);
    }

    /// Like [`run`](Self::run), with a name for introspection. `is_work` marks a call that should end soon, such as
    /// a write, unlike one that watches for a change.
    pub fn run_as<F>(
        &mut self,
        name: &'static str,
        is_work: bool,
        call: F,
        then: impl FnOnce(&mut A, F::Output, &mut Context<'_, A>) + Send + 'static,
    ) where
        F: Future + 'static,
        F::Output: Send,
    {
        let key = self.core.next_task;
        // Each `async` block that captures and awaits a future has room for it twice.
        let call = Box::pin(call);
        let call = async move {
            let result = call.await;
            let then: Call<A> = Box::new(move |actor, context| {
                context.core.finish(key);
                then(actor, result, context);
            });
            Event::Result(Box::new(then))
        };
        let pending = Pending {
            name,
            since: std::time::Instant::now(),
            delay: None,
            is_work,
        };
        self.core.start(pending, None, call);
    }

    /// Returns this actor's pid, and its additions to the trace of the present event.
    pub fn notes(&mut self) -> (&Pid, &mut Option<Box<Notes>>) {
        (&self.core.mailbox.pid, &mut self.core.notes)
    }

    /// Returns this actor's mailbox.
    pub fn mailbox(&self) -> &Mailbox {
        &self.core.mailbox
    }

    /// Returns a handle by which ports and streams call this actor.
    pub fn handle(&self) -> Handle<A> {
        Handle::new(Arc::clone(&self.core.mailbox))
    }

    /// Spawns an actor on this node.
    ///
    /// # Errors
    ///
    /// If an actor with this name exists.
    pub fn spawn<B: Actor>(
        &self,
        id: impl Into<ActorId>,
        actor: B,
        placement: Placement,
    ) -> Result<Handle<B>, SpawnError> {
        self.core.node.spawn(id, actor, placement)
    }

    /// Ends an actor of this node before it handles further events.
    pub fn terminate(&self, pid: &Pid) {
        self.core.node.terminate(pid);
    }

    /// Ends this actor after the current event.
    pub fn stop(&mut self) {
        self.core.is_stopping = true;
    }
}
