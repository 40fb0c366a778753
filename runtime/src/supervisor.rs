//! Supervisors, which restart an actor after a panic.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use runtime_core::units::DurationText;
use runtime_core::{ActorId, Pid};
use tokio::sync::SetOnce;
use tracing::{error, warn};

use crate::{
    Actor, Address, Context, Declaration, ExitReason, Handle, Node, Placement, SpawnError, Timer,
};

/// The rules by which a supervisor restarts its actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restarts {
    /// Delay before the first restart. It doubles with each further one. 100 ms by default.
    pub first_delay: Duration,
    /// Maximum delay. 30 seconds by default.
    pub max_delay: Duration,
    /// Number of restarts in a row after which the supervisor gives up. 10 by default.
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
#[derive(Debug)]
pub struct Supervised<A: Actor> {
    address: Address<A>,
    supervisor: Handle<Supervisor<A>>,
    gave_up: Arc<SetOnce<ExitReason>>,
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

    /// Waits until the actor has stopped, or the supervisor has given up. Returns the last reason.
    pub async fn ended(&self) -> ExitReason {
        tokio::select! {
            biased;
            reason = self.gave_up.wait() => reason.clone(),
            reason = self.supervisor.ended() => reason,
        }
    }
}

impl Node {
    /// Spawns the actor that `create` returns, and the supervisor `<id>-supervisor`, which spawns a new one after
    /// each panic. Messages that arrive in between are dropped.
    ///
    /// The supervisor ends with an actor that stops. After it has given up, it stays on the page of the actors.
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
        mut create: impl FnMut() -> A + Send + 'static,
        placement: Placement,
        restarts: Restarts,
    ) -> Result<Supervised<A>, SpawnError> {
        let child = self.spawn(id, create(), placement)?;
        let (address, gave_up) = (child.address(), Arc::<SetOnce<_>>::default());
        let supervisor = Supervisor {
            child,
            create: Box::new(create),
            placement,
            restarts,
            count: 0,
            recovery: None,
            gave_up: Arc::clone(&gave_up),
        };
        let id = format!("{}-supervisor", address.pid().id);
        let supervisor = (self.spawn(id.as_str(), supervisor, Placement::Here))
            .inspect_err(|_| self.terminate(address.pid()))?;
        Ok(Supervised {
            address,
            supervisor,
            gave_up,
        })
    }
}

struct Supervisor<A: Actor> {
    /// The latest actor. It may have ended.
    child: Handle<A>,
    create: Box<dyn FnMut() -> A + Send>,
    placement: Placement,
    restarts: Restarts,
    /// Number of restarts in a row.
    count: u32,
    /// The timer that forgets them.
    recovery: Option<Timer>,
    gave_up: Arc<SetOnce<ExitReason>>,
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
    fn watch(&self, context: &mut Context<'_, Self>) {
        let child = self.child.clone();
        context.run(async move { child.ended().await }, Self::supervise);
    }

    /// Decides what follows the end of the actor.
    fn supervise(&mut self, reason: ExitReason, context: &mut Context<'_, Self>) {
        if reason == ExitReason::Stopped {
            return context.stop();
        }
        if let Some(timer) = self.recovery.take() {
            context.cancel(timer);
        }
        let (id, count, limit) = (&self.child.pid().id, self.count, self.restarts.limit);
        if count >= limit {
            let trouble = format!("has given up after {count} restarts: {id} {reason}");
            return self.give_up(trouble, reason, context);
        }
        let delay = self.restarts.delay(count);
        self.count += 1;
        warn!(actor = %id, delay = %DurationText(delay), "restarting an actor");
        let trouble = format!("restart {} of {limit}: {id} {reason}", self.count);
        show(context, Some(trouble));
        context.after(delay, Self::restart);
    }

    fn restart(&mut self, context: &mut Context<'_, Self>) {
        let id = self.child.pid().id.clone();
        let actor = match catch_unwind(AssertUnwindSafe(&mut self.create)) {
            Ok(actor) => actor,
            Err(panic) => return self.supervise(ExitReason::of_panic(&*panic), context),
        };
        match context.spawn(id, actor, self.placement) {
            Ok(child) => {
                self.child = child;
                self.watch(context);
                self.recovery = Some(context.after(self.restarts.forget_after, Self::forget));
            }
            Err(error) => {
                self.give_up(
                    format!("has given up: {error}"),
                    ExitReason::Unknown,
                    context,
                );
            }
        }
    }

    fn forget(&mut self, context: &mut Context<'_, Self>) {
        self.count = 0;
        show(context, None);
    }

    fn give_up(&self, trouble: String, reason: ExitReason, context: &Context<'_, Self>) {
        error!("{} {trouble}", context.me().id);
        show(context, Some(trouble));
        // A supervisor gives up only once.
        let _ = self.gave_up.set(reason);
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
