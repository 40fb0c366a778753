//! Supervisors, which restart an actor after a panic.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use runtime_core::units::DurationText;
use runtime_core::{ActorId, Pid};

use crate::actors::actor::{Actor, Declaration};
use crate::actors::address::Address;
use crate::actors::context::{Context, Timer};
use crate::actors::event::{Build, Signal};
use crate::actors::family::{Family, Ownership};
use crate::actors::handle::Handle;
use crate::actors::links::ExitReason;
use crate::actors::node::{Node, Placement, SpawnError};
use crate::actors::records::Kind;
use crate::machine::log::{error, warn};
use crate::machine::sync::lock;

/// The rules by which a supervisor restarts its actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restarts {
    /// Delay before the first restart. It doubles with each further one. 100 ms by default.
    pub first_delay: Duration,
    /// Maximum delay. 30 seconds by default.
    pub max_delay: Duration,
    /// Number of restarts in a row after which the supervisor gives up. 10 by default. A handled message ends the row.
    pub limit: u32,
    /// Time for which the actor must run until its restarts are forgotten. A minute by default.
    pub forget_after: Duration,
}

impl Default for Restarts {
    fn default() -> Self {
        Self {
            first_delay: Duration::from_millis(100),
            max_delay: Duration::from_secs(30),
            limit: 10,
            forget_after: Duration::from_secs(60),
        }
    }
}

impl Restarts {
    /// Returns the delay after `count` restarts in a row.
    fn delay(&self, count: u32) -> Duration {
        let delay = self.first_delay.saturating_mul(2_u32.saturating_pow(count));
        delay.min(self.max_delay)
    }
}

/// An actor under a supervisor, from [`Node::supervise`].
pub struct Supervised<A: Actor> {
    address: Address<A>,
    supervisor: Handle<Supervisor<A>>,
    family: Arc<Family>,
}

impl<A: Actor> fmt::Debug for Supervised<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Supervised({})", self.address)
    }
}

impl<A: Actor> Supervised<A> {
    /// Returns the actor's pid, which is the same after each restart.
    pub fn pid(&self) -> &Pid {
        self.address.pid()
    }

    /// Returns the actor's typed address.
    pub fn address(&self) -> Address<A> {
        self.address.clone()
    }

    /// Returns the supervisor's pid. Terminating the supervisor also ends the actor.
    pub fn supervisor(&self) -> &Pid {
        self.supervisor.pid()
    }

    /// Waits until the actor has stopped, or the supervisor has given up, and the actor's children have ended. Returns
    /// the last reason.
    pub async fn ended(&self) -> ExitReason {
        let reason = self.family.ended().await;
        if !self.family.is_given_up.load(Ordering::SeqCst) {
            // Both names are then free.
            self.supervisor.ended().await;
        }
        reason
    }
}

impl Node {
    /// Spawns the actor that `create` returns, and the supervisor `<id>-supervisor`, which starts a new one after
    /// each panic. Any end of the actor ends its [children](Context::spawn), and theirs. A restart waits for that.
    ///
    /// Messages and requests wait for the new actor, in their order. The one that caused the panic is not repeated.
    /// Links to the actor end with each panic, and so do the requests that it had begun.
    ///
    /// An actor that has stopped is not restarted, even if it panics afterwards, and its supervisor ends with it. A
    /// supervisor that has given up stays on the page of the actors, until the name is supervised again.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use runtime::{Actor, Context, Declaration, ExitReason, Node, Placement, Restarts, World};
    ///
    /// struct Unlucky;
    ///
    /// impl Actor for Unlucky {
    ///     const KIND: &'static str = "unlucky";
    ///
    ///     fn declare(_: &mut Declaration<Self>) {}
    ///
    ///     fn initialize(&mut self, _: &mut Context<'_, Self>) {
    ///         panic!("again");
    ///     }
    /// }
    ///
    /// runtime::run(async {
    ///     let restarts = Restarts { limit: 2, first_delay: Duration::from_millis(1), ..Restarts::default() };
    ///     let node = Node::offline(World::Real);
    ///     let unlucky = node.supervise("unlucky", || Unlucky, Placement::Here, restarts).unwrap();
    ///     assert_eq!(unlucky.ended().await, ExitReason::Panicked("again".into()));
    /// });
    /// ```
    ///
    /// # Errors
    ///
    /// If an actor with either name exists.
    pub fn supervise<A: Actor>(
        &self,
        id: impl Into<ActorId>,
        create: impl FnMut() -> A + Send + 'static,
        placement: Placement,
        restarts: Restarts,
    ) -> Result<Supervised<A>, SpawnError> {
        Supervisor::spawn(self, id.into(), create, placement, restarts, None)
    }
}

impl<A: Actor> Context<'_, A> {
    /// Like [`Node::supervise`], for a [child](Self::spawn) of this actor. [`Actor::gave_up`] runs if the supervisor gives
    /// up.
    ///
    /// # Errors
    ///
    /// If an actor with either name exists.
    pub fn supervise<B: Actor>(
        &self,
        id: impl Into<ActorId>,
        create: impl FnMut() -> B + Send + 'static,
        placement: Placement,
        restarts: Restarts,
    ) -> Result<Supervised<B>, SpawnError> {
        let me = self.handle();
        let tell = move |child: Pid, reason| {
            me.call_as("gave up", move |parent, context| {
                parent.gave_up(&child, reason, context)
            });
        };
        let parent = Parent {
            ownership: self.core.ownership.of_children(),
            tell_given_up: Box::new(tell),
        };
        Supervisor::spawn(
            self.node(),
            id.into(),
            create,
            placement,
            restarts,
            Some(parent),
        )
    }
}

/// The actor that has spawned a supervisor.
struct Parent {
    /// The ownership of its children.
    ownership: Ownership,
    tell_given_up: Box<dyn FnOnce(Pid, ExitReason) + Send>,
}

type Create<A> = Box<dyn FnMut() -> A + Send>;

struct Supervisor<A: Actor> {
    parent: Option<Parent>,
    /// The actor's present start, or the next one after a panic.
    child: Handle<A>,
    family: Arc<Family>,
    /// Shared with the actor's thread, on which restarts call it.
    create: Arc<Mutex<Create<A>>>,
    restarts: Restarts,
    /// Number of restarts in a row.
    count: u32,
    /// The timer that forgets them.
    recovery: Option<Timer>,
}

impl<A: Actor> Actor for Supervisor<A> {
    const KIND: &'static str = "supervisor";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.watch(context);
    }

    fn finalize(&mut self, _: &mut Context<'_, Self>) {
        self.child.mailbox.terminate();
    }
}

impl<A: Actor> Supervisor<A> {
    /// Spawns an actor and its supervisor.
    fn spawn(
        node: &Node,
        id: ActorId,
        mut create: impl FnMut() -> A + Send + 'static,
        placement: Placement,
        mut restarts: Restarts,
        parent: Option<Parent>,
    ) -> Result<Supervised<A>, SpawnError> {
        if Declaration::<A>::of_actor().0.conflict.is_some() {
            // Each start would fail in the same way.
            restarts.limit = 0;
        }
        let ownership = (parent.as_ref()).map_or(Ownership::Free, |it| it.ownership.clone());
        let family = Family::new(ownership.family());
        let own_id = ActorId::new(format!("{id}-supervisor"));
        let head = Ownership::Head(Arc::clone(&family));
        let child = node.spawn_owned(id, create(), placement, head)?;
        // The actor's name was free, so a supervisor of that name has nothing left to do.
        let former = node.find(own_id.as_str());
        if let Some(former) = former.filter(|mailbox| mailbox.declared.kind == Self::KIND) {
            node.forget(&former);
            former.terminate();
        }
        let address = child.address();
        let supervisor = Self {
            parent,
            child,
            family: Arc::clone(&family),
            create: Arc::new(Mutex::new(Box::new(create))),
            restarts,
            count: 0,
            recovery: None,
        };
        let supervisor = (node.spawn_owned(own_id, supervisor, Placement::Here, ownership))
            .inspect_err(|_| node.terminate(address.pid()))?;
        Ok(Supervised {
            address,
            supervisor,
            family,
        })
    }

    fn watch(&self, context: &mut Context<'_, Self>) {
        let child = self.child.clone();
        context.run(async move { child.ended().await }, Self::supervise);
    }

    /// Ends the children of an actor that has panicked, or stops with an actor that has stopped.
    fn supervise(&mut self, reason: ExitReason, context: &mut Context<'_, Self>) {
        let Some(successor) = self.child.mailbox.successor() else {
            if !self.family.is_given_up.load(Ordering::SeqCst) {
                context.stop();
            }
            return;
        };
        // The message that has caused the panic does not count as handled.
        let is_asked = |(kind, _): &(Kind, _)| matches!(kind, Kind::Message | Kind::Http);
        if self
            .child
            .mailbox
            .activity(|activity| activity.handled.keys().any(is_asked))
        {
            self.count = 0;
        }
        self.child = Handle::new(successor);
        self.watch(context);
        self.cancel_recovery(context);
        let family = Arc::clone(&self.family);
        let children = async move { family.end_members().await };
        context.run_as("end of children", children, |supervisor, (), context| {
            supervisor.plan_restart(reason, context);
        });
    }

    /// Sets the timer of the restart, or gives up.
    fn plan_restart(&mut self, reason: ExitReason, context: &mut Context<'_, Self>) {
        let (id, count, limit) = (&self.child.pid().id, self.count, self.restarts.limit);
        if count >= limit {
            let trouble = format!("has given up after {count} restarts: {id} {reason}");
            error!("{} {trouble}", context.me().id);
            show(context, Some(trouble));
            self.family.is_given_up.store(true, Ordering::SeqCst);
            self.tell_parent(context);
            return self.child.mailbox.signal(Signal::Restart(Err(reason)));
        }
        let delay = self.restarts.delay(count);
        self.count += 1;
        warn!(actor = %id, delay = %DurationText(delay), "restarting an actor");
        let trouble = format!("restart {} of {limit}: {id} {reason}", self.count);
        show(context, Some(trouble));
        context.after(delay, Self::restart);
    }

    /// Tells the parent of the actor's last end, once its name is free.
    fn tell_parent(&self, context: &mut Context<'_, Self>) {
        let family = Arc::clone(&self.family);
        context.run(
            async move { family.ended().await },
            |supervisor, reason, _| {
                if let Some(parent) = supervisor.parent.take() {
                    (parent.tell_given_up)(supervisor.child.pid().clone(), reason);
                }
            },
        );
    }

    fn restart(&mut self, context: &mut Context<'_, Self>) {
        let (create, me) = (Arc::clone(&self.create), context.handle());
        let build: Build = Box::new(move || {
            let mut create = lock(&create);
            match catch_unwind(AssertUnwindSafe(&mut *create)) {
                Ok(actor) => Some(Box::new(actor)),
                Err(panic) => {
                    let reason = ExitReason::of_panic(&*panic);
                    me.call_as("failed restart", |supervisor, context| {
                        supervisor.cancel_recovery(context);
                        supervisor.plan_restart(reason, context);
                    });
                    None
                }
            }
        });
        self.child.mailbox.signal(Signal::Restart(Ok(build)));
        self.recovery = Some(context.after(self.restarts.forget_after, Self::forget));
    }

    fn cancel_recovery(&mut self, context: &mut Context<'_, Self>) {
        if let Some(timer) = self.recovery.take() {
            context.cancel(timer);
        }
    }

    fn forget(&mut self, context: &mut Context<'_, Self>) {
        self.count = 0;
        show(context, None);
    }
}

/// Sets the sentence beside the supervisor on the page of the actors.
fn show<A: Actor>(context: &Context<'_, A>, trouble: Option<String>) {
    context.mailbox().activity(|it| it.trouble = trouble);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_their_maximum() {
        let delays = [0, 1, 8, 9, u32::MAX].map(|it| Restarts::default().delay(it).as_millis());
        assert_eq!(delays, [100, 200, 25_600, 30_000, 30_000]);
    }
}
