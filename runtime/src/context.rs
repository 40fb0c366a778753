//! The context: an actor's only access to the world.

use std::net::IpAddr;
use std::time::Duration;

use rand::rngs::StdRng;
use runtime_actors::inspect::name_of;
use runtime_actors::{Placement, SpawnError, Timer};
use runtime_core::{ActorId, Env, LocalMessage, Message, MessageSender, MessageSet, Pid};
use tokio::time::Instant;
use uuid::Uuid;

use crate::actor::Actor;
use crate::handle::Handle;
use crate::hosted::{InnerContext, lift};
use crate::http::{Endpoints, Published, Responder, StreamHead, StreamWriter};
use crate::metrics::Metrics;
use crate::node::Node;
use crate::trace::Trace;

/// The operations that an actor may use: read the clock, draw randomness, send, link, set timers,
/// spawn and terminate actors, respond with streams, and run calls of its ports.
pub struct Context<'a, A: Actor> {
    inner: InnerContext<'a, A>,
    node: &'a Node,
}

impl<'a, A: Actor> Context<'a, A> {
    pub(crate) fn new(inner: InnerContext<'a, A>, node: &'a Node) -> Self {
        Self { inner, node }
    }

    /// Returns this actor's own pid.
    pub fn me(&self) -> &Pid {
        self.inner.me()
    }

    /// Returns the IP address of the connection by which the present message came. `None` if its sender is on
    /// this node. The sender's pid is only what the sender says.
    pub fn peer(&self) -> Option<IpAddr> {
        self.inner.peer()
    }

    /// Returns the node that the actor lives on.
    pub fn node(&self) -> &Node {
        self.node
    }

    /// Reads the monotonic clock.
    pub fn now(&self) -> Instant {
        self.inner.now()
    }

    /// Reads the wall clock, as time since 1970.
    pub fn wall_time(&self) -> Duration {
        self.node.world().wall_time()
    }

    /// Returns the actor's random number generator, seeded by the simulator or the operating
    /// system.
    pub fn rng(&mut self) -> &mut StdRng {
        self.inner.rng()
    }

    /// Calls a decision core with the time and randomness of this actor.
    pub fn with_env<R>(&mut self, decide: impl FnOnce(&mut Env<'_>) -> R) -> R {
        let now = self.inner.age();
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
        self.node.metrics()
    }

    /// Sends a message. It arrives at most once, and in order with others to the same actor while
    /// one connection lasts.
    pub fn send<M: Message>(&self, to: &Pid, message: M) {
        self.node.send(self.me(), to, message);
    }

    /// Sends a message of a set.
    #[inline]
    pub fn send_any<S: MessageSet>(&self, to: &Pid, message: S) {
        message.send(Sender {
            node: self.node,
            from: self.me(),
            to,
        });
    }

    /// Sends a message to an actor of this node.
    pub fn send_local<M: LocalMessage>(&self, to: &Pid, message: M) {
        self.node.send_local(self.me(), to, message);
    }

    /// Has [`Actor::exited`] called once when `peer` ends, or when the connection to its node
    /// breaks. Linking twice is linking once.
    pub fn link(&mut self, peer: &Pid) {
        self.inner.link(peer);
    }

    /// Links over a new connection, for when the present one may be half open. The end of the old
    /// connection is not reported.
    pub fn relink(&mut self, peer: &Pid) {
        self.inner.relink(peer);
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
        self.inner.after_as(name, delay, lift(then))
    }

    /// Cancels a timer. Does nothing if it has fired.
    pub fn cancel(&mut self, timer: Timer) {
        self.inner.cancel(timer);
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
        self.inner
            .run_as(name, is_work, call, move |hosted, result, context| {
                let (actor, mut context) = hosted.enter(context);
                then(actor, result, &mut context);
            });
    }

    /// Returns the means to guide traces. They never change what the actor does.
    pub fn trace(&mut self) -> Trace<'_> {
        let (me, notes) = self.inner.notes();
        Trace::new(self.node.actors(), &self.node.inner.tracer, me, notes)
    }

    /// Counts a message to a party that is no actor, such as a record on a stream to `schedulers`. Introspection
    /// shows the party as a receiver.
    pub fn count_sent(&self, party: &'static str) {
        self.node.actors().peers().count_outside(self.me(), party);
    }

    /// Returns a handle by which ports and streams call this actor.
    pub fn handle(&self) -> Handle<A> {
        Handle(self.inner.handle())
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
        self.node.spawn(id, actor, placement)
    }

    /// Ends an actor of this node before it handles further events.
    pub fn terminate(&self, pid: &Pid) {
        self.node.terminate(pid);
    }

    /// Ends this actor after the current event.
    pub fn stop(&mut self) {
        self.inner.stop();
    }

    /// Serves `path` below this actor's id on an HTTP thread, without an event for the actor.
    pub fn publish(&self, path: &str, published: Published) {
        if let Some(endpoints) = Endpoints::of(self.inner.mailbox()) {
            endpoints.publish(path, published);
        }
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
