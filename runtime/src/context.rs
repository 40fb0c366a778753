//! The context: an actor's only access to the world.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use runtime_core::{ActorId, Env, LocalMessage, Message, MessageSender, MessageSet, Pid};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use uuid::Uuid;

use crate::activity::Pending;
use crate::actor::Actor;
use crate::handle::Handle;
use crate::http::{Published, Responder, StreamHead, StreamWriter};
use crate::mailbox::{Event, Mailbox};
use crate::mark;
use crate::metrics::Metrics;
use crate::node::{Node, Placement, SpawnError};
use crate::trace::{Notes, Trace};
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
/// spawn and terminate actors, respond with streams, and run calls of its ports.
pub struct Context<'a, A: Actor> {
    core: &'a mut Core<A>,
}

impl<'a, A: Actor> Context<'a, A> {
    pub(crate) fn new(core: &'a mut Core<A>) -> Self {
        Self { core }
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

    /// Reads the wall clock, as time since 1970.
    pub fn wall_time(&self) -> Duration {
        self.core.node.world().wall_time()
    }

    /// Returns the actor's random number generator, seeded by the simulator or the operating
    /// system.
    pub fn rng(&mut self) -> &mut StdRng {
        let Core { node, rng, .. } = &mut *self.core;
        rng.get_or_insert_with(|| Box::new(node.world().rng()))
    }

    /// Calls a decision core with the time and randomness of this actor.
    pub fn with_env<R>(&mut self, decide: impl FnOnce(&mut Env<'_>) -> R) -> R {
        let now = self.now() - self.core.created;
        let time = self.wall_time().into();
        let rng = self.rng();
        decide(&mut Env::new(now, time, &mut || rand::Rng::next_u64(rng)))
    }

    /// Returns a random (version 4) UUID.
    pub fn uuid(&mut self) -> Uuid {
        let mut bytes = [0_u8; 16];
        rand::Rng::fill_bytes(self.rng(), &mut bytes);
        uuid::Builder::from_random_bytes(bytes).into_uuid()
    }

    /// Returns the node's metrics.
    pub fn metrics(&self) -> &Metrics {
        self.core.node.metrics()
    }

    /// Sends a message. It arrives at most once, and in order with others to the same actor while
    /// one connection lasts.
    pub fn send<M: Message>(&self, to: &Pid, message: M) {
        self.core.node.send(self.me(), to, message);
    }

    /// Sends a message of a set.
    #[inline]
    pub fn send_any<S: MessageSet>(&self, to: &Pid, message: S) {
        message.send(Sender {
            node: &self.core.node,
            from: self.me(),
            to,
        });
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
        self.start_call(name_of(&then), false, call, then);
    }

    /// Like [`run`](Self::run), for work that should end soon, such as a write. Introspection shows it by this name,
    /// and points it out when it lasts.
    pub fn run_as<F>(
        &mut self,
        name: &'static str,
        call: F,
        then: impl FnOnce(&mut A, F::Output, &mut Context<'_, A>) + Send + 'static,
    ) where
        F: Future + 'static,
        F::Output: Send,
    {
        self.start_call(name, true, call, then);
    }

    fn start_call<F>(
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

    /// Returns the means to guide traces. They never change what the actor does.
    pub fn trace(&mut self) -> Trace<'_> {
        let core = &mut *self.core;
        Trace::new(&core.node, &core.mailbox.pid, &mut core.notes)
    }

    /// Counts a message to a party that is no actor, such as a record on a stream to `schedulers`. Introspection
    /// shows the party as a receiver.
    pub fn count_sent(&self, party: &'static str) {
        self.core.node.inner.peers.count_outside(self.me(), party);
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

    /// Serves `path` below this actor's id on an HTTP thread, without an event for the actor.
    pub fn publish(&self, path: &str, published: Published) {
        let path = path.trim_matches('/').to_owned();
        let mut all = crate::sync::write(&self.core.mailbox.published);
        all.retain(|(known, _)| *known != path);
        all.push((path, published));
    }

    /// Responds to a request with a stream of records. `closed` is called if the client leaves
    /// before the stream is finished.
    pub fn stream(
        &mut self,
        responder: Responder,
        head: StreamHead,
        closed: impl FnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    ) -> StreamWriter {
        let handle = self.handle();
        let closed = move || handle.call_as("stream closed", closed);
        responder.stream(head, Box::new(closed))
    }
}

/// Sends a message of a set in the name of an actor.
struct Sender<'a> {
    node: &'a Node,
    from: &'a Pid,
    to: &'a Pid,
}

impl MessageSender for Sender<'_> {
    fn send<M: Message>(self, message: M) {
        self.node.send(self.from, self.to, message);
    }
}
