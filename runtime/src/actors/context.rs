//! The context: an actor's only access to the world.

mod awaiting;
mod state;

use std::net::IpAddr;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use runtime_core::libprocess::Envelope;
use runtime_core::{ActorId, Env, LocalMessage, Message, MessageSender, MessageSet, Pid};
use tokio::time::Instant;
use uuid::Uuid;

pub(crate) use self::awaiting::caught;
pub(crate) use self::state::{Call, Core};
use crate::actors::actor::Actor;
use crate::actors::event::Event;
use crate::actors::handle::Handle;
use crate::actors::hooks::Notes;
use crate::actors::links::{LinkScope, Linker};
use crate::actors::mailbox::Mailbox;
use crate::actors::node::{Node, Placement, SpawnError, random_uuid};
use crate::actors::records::{Pending, name_of};
use crate::machine::limits::MAX_DELAY;
use crate::machine::log::warn;
use crate::machine::metrics::Metrics;

/// Identifies a timer, to cancel it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timer(u64);

/// The operations that an actor may use: read the clock, draw randomness, send, link, set timers,
/// spawn and terminate actors, and run calls of its ports.
pub struct Context<'a, A: Actor> {
    pub(crate) core: &'a mut Core<A>,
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
    /// this node, and in other events. The sender's pid is only what the sender says.
    pub fn peer(&self) -> Option<IpAddr> {
        self.core.peer.as_ref().map(|it| it.ip)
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

    /// Calls a decision core with the time and randomness of this actor.
    pub fn with_env<R>(&mut self, decide: impl FnOnce(&mut Env<'_>) -> R) -> R {
        let (now, time) = (self.age(), self.wall_time().into());
        let rng = self.rng();
        decide(&mut Env::new(now, time, &mut || rand::Rng::next_u64(rng)))
    }

    /// Returns a random (version 4) UUID.
    pub fn uuid(&mut self) -> Uuid {
        random_uuid(self.rng())
    }

    /// Returns the node's metrics.
    pub fn metrics(&self) -> &Metrics {
        self.core.node.metrics()
    }

    /// Sends a message. It arrives at most once. While a [link](Self::link) to the receiver lasts, messages arrive
    /// in order and without a gap.
    pub fn send<M: Message>(&self, to: &Pid, message: M) {
        self.post(Envelope::read(self.me().clone(), to.clone()), message);
    }

    pub(super) fn post<M: Message>(&self, envelope: Envelope, message: M) {
        self.core.note_answer(&envelope);
        self.core.node.post(envelope, message);
    }

    /// Sends a message of a set.
    #[inline]
    pub fn send_any<S: MessageSet>(&self, to: &Pid, message: S) {
        message.send(Sender {
            node: self.node(),
            from: self.me(),
            to,
        });
    }

    /// Sends a message to an actor of this node.
    pub fn send_local<M: LocalMessage>(&self, to: &Pid, message: M) {
        self.core.node.send_local(self.me(), to, message);
    }

    /// Returns whether the receiver can take another message. See [`Node::has_room`].
    pub fn has_room(&self, to: &Pid) -> bool {
        self.core.node.has_room(to)
    }

    /// Calls `then` when the receiver [has room](Self::has_room).
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use runtime::{Actor, Context, Declaration, ExitReason, Node, Pid, Placement, World};
    /// # struct Idle;
    /// # impl Actor for Idle {
    /// #     const KIND: &'static str = "idle";
    /// #     fn declare(_: &mut Declaration<Self>) {}
    /// # }
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Part(u64);
    /// # runtime::message!(Part = "example.Part");
    /// fn send_parts(to: Pid, mut left: u64, context: &mut Context<'_, Idle>) {
    ///     while left > 0 && context.has_room(&to) {
    ///         context.send(&to, Part(left));
    ///         left -= 1;
    ///     }
    ///     match left {
    ///         0 => context.stop(),
    ///         _ => context.when_room(&to.clone(), move |_, context| send_parts(to, left, context)),
    ///     }
    /// }
    /// # runtime::run(async {
    /// #     let node = Node::offline(World::Real);
    /// #     let to = node.spawn("receiver", Idle, Placement::Here).unwrap().pid().clone();
    /// #     let sender = node.spawn("sender", Idle, Placement::Here).unwrap();
    /// #     sender.call(|_, context| send_parts(to, 3, context));
    /// #     assert_eq!(sender.ended().await, ExitReason::Stopped);
    /// # });
    /// ```
    pub fn when_room(
        &mut self,
        to: &Pid,
        then: impl FnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    ) {
        let (node, to) = (self.node().clone(), to.clone());
        let room = async move { node.room(&to).await };
        self.run_as("room", room, |actor, (), context| then(actor, context));
    }

    /// Has [`Actor::exited_with`] called once: when `peer` ends or does not exist, when the connection to its node
    /// breaks, or when a message between the two is dropped on the way. Linking twice is linking once.
    ///
    /// Heartbeats notice a dead machine within half of [`Limits::peer_silence`](crate::Limits::peer_silence), a minute by
    /// default. A node of Apache Mesos reports no actor's end, so a link to it ends only with the connection.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use runtime::{Actor, Context, Declaration, ExitReason, Node, Pid, Placement, World};
    /// # struct Idle;
    /// # impl Actor for Idle {
    /// #     const KIND: &'static str = "idle";
    /// #     fn declare(_: &mut Declaration<Self>) {}
    /// # }
    /// struct Watcher(Pid);
    ///
    /// impl Actor for Watcher {
    ///     const KIND: &'static str = "watcher";
    ///
    ///     fn declare(_: &mut Declaration<Self>) {}
    ///
    ///     fn initialize(&mut self, context: &mut Context<'_, Self>) {
    ///         context.link(&self.0);
    ///     }
    ///
    ///     fn exited_with(&mut self, _: &Pid, reason: ExitReason, context: &mut Context<'_, Self>) {
    ///         assert_eq!(reason, ExitReason::Unknown);
    ///         context.stop();
    ///     }
    /// }
    ///
    /// runtime::run(async {
    ///     let node = Node::offline(World::Real);
    ///     let watcher = node.spawn("watcher", Watcher(node.pid("nobody")), Placement::Here);
    ///     assert_eq!(watcher.unwrap().ended().await, ExitReason::Stopped);
    /// });
    /// ```
    pub fn link(&mut self, peer: &Pid) {
        (self.core.node).link(Linker::Actor(&self.core.mailbox), peer, LinkScope::Actor);
    }

    /// Removes this actor's link to `peer`, if there is one. An exit that already waits in the mailbox is still handled.
    pub fn unlink(&mut self, peer: &Pid) {
        self.core.node.unlink(&self.me().id, peer);
    }

    /// Links over a new connection, for when the present one may be half open. The end of the old
    /// connection is not reported, and its last messages may be lost or late, also those of other linked actors. Messages
    /// that have waited through the previous relink are dropped.
    pub fn relink(&mut self, peer: &Pid) {
        self.core.node.reconnect(peer.address, LinkScope::Actor);
        self.link(peer);
    }

    /// Links as libprocess does, for the protocols of Mesos: the link to an actor of another node sends nothing, and
    /// ends only with the connection. A connection that it opens serves one way and has no heartbeats.
    pub fn link_node(&mut self, peer: &Pid) {
        (self.core.node).link(Linker::Actor(&self.core.mailbox), peer, LinkScope::Node);
    }

    /// Like [`link_node`](Self::link_node), over a new connection. The end of the old one is not reported.
    pub fn relink_node(&mut self, peer: &Pid) {
        self.core.node.reconnect(peer.address, LinkScope::Node);
        self.link_node(peer);
    }

    /// Like [`relink_node`](Self::relink_node), and drops all messages that wait for that node. Use it before a message
    /// that replaces them, such as the next attempt to register.
    pub fn relink_node_afresh(&mut self, peer: &Pid) {
        self.core.node.peers().mark_stale(peer.address);
        self.relink_node(peer);
    }

    /// Calls `then` after `delay`, unless the timer is cancelled or the actor ends before.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use runtime::{Actor, Context, Declaration, ExitReason, Node, Pid, Placement, World};
    /// # struct Idle;
    /// # impl Actor for Idle {
    /// #     const KIND: &'static str = "idle";
    /// #     fn declare(_: &mut Declaration<Self>) {}
    /// # }
    /// # runtime::run(async {
    /// # let actor = Node::offline(World::Real).spawn("idle", Idle, Placement::Here).unwrap();
    /// # actor.call(|_, context| {
    /// let never = context.after(Duration::MAX, |_, _| unreachable!());
    /// context.after(Duration::from_millis(1), move |_, context| {
    ///     context.cancel(never);
    ///     context.stop();
    /// });
    /// # });
    /// # assert_eq!(actor.ended().await, ExitReason::Stopped);
    /// # });
    /// ```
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
        let (key, delay) = (self.core.next_key(), delay.min(MAX_DELAY));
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
    /// event. The call is dropped if the actor ends before, and its panic is the actor's.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use runtime::{Actor, Context, Declaration, ExitReason, Node, Pid, Placement, World};
    /// # struct Idle;
    /// # impl Actor for Idle {
    /// #     const KIND: &'static str = "idle";
    /// #     fn declare(_: &mut Declaration<Self>) {}
    /// # }
    /// # runtime::run(async {
    /// # let actor = Node::offline(World::Real).spawn("idle", Idle, Placement::Here).unwrap();
    /// # actor.call(|_, context| {
    /// context.run(async { 6 * 7 }, |_actor, product, context| {
    ///     assert_eq!(product, 42);
    ///     context.stop();
    /// });
    /// # });
    /// # assert_eq!(actor.ended().await, ExitReason::Stopped);
    /// # });
    /// ```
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

    pub(crate) fn start_call<F>(
        &mut self,
        name: &'static str,
        is_work: bool,
        call: F,
        then: impl FnOnce(&mut A, F::Output, &mut Context<'_, A>) + Send + 'static,
    ) where
        F: Future + 'static,
        F::Output: Send,
    {
        let key = self.core.next_key();
        // Each `async` block that captures and awaits a future has room for it twice.
        let call = Box::pin(call);
        let call = async move {
            let result = caught(None, call).await;
            let then: Call<A> = Box::new(move |actor, context| {
                context.core.finish(key);
                let result = result.unwrap_or_else(|panic| resume_unwind(panic));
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
    #[doc(hidden)]
    pub fn notes(&mut self) -> (&Pid, &mut Option<Box<Notes>>) {
        (&self.core.mailbox.pid, &mut self.core.notes)
    }

    /// Returns this actor's mailbox.
    #[doc(hidden)]
    pub fn mailbox(&self) -> &Mailbox {
        &self.core.mailbox
    }

    /// Counts a message to a party that is no actor, such as a record on a stream to `schedulers`. Introspection
    /// shows the party as a receiver.
    pub fn count_sent(&self, party: &'static str) {
        self.core.node.peers().count_outside(self.me(), party);
    }

    /// Returns a handle by which ports and streams call this actor.
    pub fn handle(&self) -> Handle<A> {
        Handle::new(Arc::clone(&self.core.mailbox))
    }

    /// Spawns a child on this node. If this actor or an ancestor is [supervised](Node::supervise), that one owns the
    /// child, and any end of the owner ends it. Without an owner it lives on by itself.
    /// [`Node::spawn`] spawns an actor that is no child.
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
        let ownership = self.core.ownership.of_children();
        (self.core.node).spawn_owned(id.into(), actor, placement, ownership)
    }

    /// Ends an actor of this node before it handles further events.
    pub fn terminate(&self, pid: &Pid) {
        self.core.node.terminate(pid);
    }

    /// Ends this actor after the current event.
    pub fn stop(&mut self) {
        self.core.is_stopping = true;
        self.limit_stop_delay();
    }

    /// Returns whether the actor has called [`stop`](Self::stop).
    pub fn is_stopping(&self) -> bool {
        self.core.is_stopping
    }

    /// Delays the effect of [`stop`](Self::stop) by at most `limit`. Pass `None` to end the delay. The actor handles
    /// events meanwhile. For drivers that must deliver an actor's last messages.
    pub fn delay_stop(&mut self, limit: Option<Duration>) {
        self.core.stop_delay = limit;
        self.limit_stop_delay();
    }

    fn limit_stop_delay(&mut self) {
        let core = &*self.core;
        if let (true, Some(limit), None) = (core.is_stopping, core.stop_delay, core.stop_timer) {
            let timer = self.after_as("stop", limit, |_, context| {
                warn!(actor = %context.me().id, "stopping before the last messages were delivered");
                context.terminate(context.me());
            });
            self.core.stop_timer = Some(timer);
        }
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
