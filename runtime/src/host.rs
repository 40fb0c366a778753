//! The actix actor that hosts one of ours.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::dev::channel::channel;
use actix::{ActorContext as _, Addr, Arbiter};
use runtime_core::ActorId;
use tracing::{debug, error, warn};

use crate::actor::{Actor, Declaration};
use crate::context::{Call, Context, Core};
use crate::handle::Handle;
use crate::links::ExitReason;
use crate::mailbox::{Body, Event, Mailbox};
use crate::node::{Node, Placement, SpawnError};
use crate::observe::inspect::drops::Reason;
use crate::observe::inspect::waiting::{Kind, Waiting};
use crate::observe::mark::{self, Mark};
use crate::observe::recorder::Handling;

/// Capacity of actix's mailbox. It only affects `try_send`, which is not used.
const ACTIX_CAPACITY: usize = 0;
/// Number of events after which the actor is flushed even if more wait.
const FLUSH_EVENTS: usize = 256;
/// Time from which a handler counts as slow.
const SLOW_HANDLER_TIME: Duration = Duration::from_millis(100);
/// Time from which a slow handler is worth a warning. Shorter delays are usual on a busy machine.
const WARNING_TIME: Duration = Duration::from_secs(1);
/// Minimum time between two such warnings about an actor.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

impl Node {
    /// Spawns an actor.
    ///
    /// # Errors
    ///
    /// If an actor with this name exists.
    pub fn spawn<A: Actor>(
        &self,
        id: impl Into<ActorId>,
        actor: A,
        placement: Placement,
    ) -> Result<Handle<A>, SpawnError> {
        let (sender, receiver) = channel::<Host<A>>(ACTIX_CAPACITY);
        let (declaration, declared) = Declaration::of_actor();
        let owns_thread = placement == Placement::OwnThread && self.platform().has_threads();
        let mailbox = Mailbox::new(
            self.pid(id),
            declared,
            self.inner.marker.clone(),
            !owns_thread && self.inner.threads.would_run_at_home(),
            Addr::new(sender).recipient(),
        );
        self.register(&mailbox)?;
        let handle = Handle::new(Arc::clone(&mailbox));
        let node = self.clone();
        let start = move || {
            let host = Host::new(actor, declaration, mailbox, node, owns_thread);
            actix::Context::with_receiver(receiver).run(host);
        };
        if owns_thread {
            self.run_on_thread(start);
        } else {
            self.inner.threads.run(start);
        }
        Ok(handle)
    }
}

/// Hosts actor `A` on actix.
struct Host<A: Actor> {
    actor: A,
    core: Core<A>,
    declaration: Declaration<A>,
    /// Whether the thread ends with the actor.
    owns_thread: bool,
    /// Events since the last flush.
    unflushed: usize,
    /// The last traced event since then. Effects of the flush belong to it.
    mark: Option<Mark>,
    /// Time of the last warning about a slow handler.
    warned: Option<Instant>,
    /// The reason that links get when the actor has ended.
    reason: ExitReason,
}

impl<A: Actor> Host<A> {
    fn new(
        actor: A,
        declaration: Declaration<A>,
        mailbox: Arc<Mailbox>,
        node: Node,
        owns_thread: bool,
    ) -> Self {
        Self {
            owns_thread,
            actor,
            core: Core::new(mailbox, node),
            declaration,
            unflushed: 0,
            mark: None,
            warned: None,
            reason: ExitReason::Stopped,
        }
    }

    /// Handles an event. Returns the reason if the actor does not take it.
    fn dispatch(&mut self, event: Event, waiting: &Waiting) -> Option<Reason> {
        let Self { actor, core, .. } = self;
        let context = &mut Context::new(core);
        match event {
            Event::Message { from, body, peer } => {
                context.core.peer = peer;
                return self
                    .declaration
                    .handle(&waiting.name, actor, &from, body, context)
                    .err();
            }
            Event::FromParty { name, message, .. } => {
                let (me, body) = (context.me().clone(), Body::Local(message));
                return self
                    .declaration
                    .handle(name, actor, &me, body, context)
                    .err();
            }
            Event::Request(request) => match request.downcast::<Call<A>>() {
                Ok(call) => call(actor, context),
                Err(request) => actor.request(request, context),
            },
            Event::Exited(peer, reason) => actor.exited_with(&peer, reason, context),
            // A cancelled timer may have fired before.
            Event::Timer(key) => {
                if let Some(then) = core.finish(key) {
                    then(actor, &mut Context::new(core));
                }
            }
            Event::Result(call) | Event::Call { call, .. } => {
                if let Ok(call) = call.downcast::<Call<A>>() {
                    call(actor, context);
                }
            }
            // `Mailbox::begin` has ended the actor before this event.
            Event::Terminate => {}
        }
        None
    }

    /// Notes that the actor did not take a message.
    fn refuse(&self, event: &Waiting, reason: Reason) {
        let to = &self.core.mailbox.pid;
        let from = event.from.as_ref().unwrap_or(to);
        self.core.mailbox.activity(|activity| {
            activity.current = None;
            match reason {
                Reason::Undecodable(_) => activity.undecodable += 1,
                _ => activity.unknown += 1,
            }
        });
        debug!(actor = %to, %from, name = &*event.name, %reason, "dropped a message");
        self.core
            .node
            .dropped(to.id.as_str(), &event.name, from, reason);
    }

    fn flush(&mut self) {
        self.unflushed = 0;
        mark::within(self.mark.take(), || {
            self.actor.flush(&mut Context::new(&mut self.core));
        });
        self.core.notes = None;
    }

    /// Counts and logs a handler that was slow.
    fn check_time(&mut self, kind: Kind, event: &str, started: Instant, ended: Instant) {
        let took = ended - started;
        if took < SLOW_HANDLER_TIME {
            return;
        }
        self.core.node.inner.slow_handlers.increment();
        let (actor, kind) = (&self.core.mailbox.pid.id, kind.word());
        if is_worth_a_warning(took, self.warned.map(|at| ended - at)) {
            self.warned = Some(ended);
            warn!(%actor, kind, event, ?took, "a handler was slow");
        } else {
            debug!(%actor, kind, event, ?took, "a handler was slow");
        }
    }

    /// Runs `work`, which returns whether the actor is terminated. Ends the actor if it is, has stopped, or panics.
    fn guard(&mut self, actix: &mut actix::Context<Self>, work: impl FnOnce(&mut Self) -> bool) {
        let run = AssertUnwindSafe(|| {
            let ends = work(self) || self.core.stops();
            if ends {
                self.actor.finalize(&mut Context::new(&mut self.core));
            }
            ends
        });
        let ends = mark::within(None, || catch_unwind(run)).unwrap_or_else(|panic| {
            self.reason = ExitReason::of_panic(&*panic);
            error!(actor = %self.core.mailbox.pid.id, "an actor {}", self.reason);
            true
        });
        if ends {
            actix.stop();
        }
    }

    /// Handles an event, and keeps the records of introspection. Returns true if the actor is terminated instead.
    fn handle(&mut self, event: Event) -> bool {
        let started = Instant::now();
        let Some(waiting) = self.core.mailbox.begin(started) else {
            return true;
        };
        let traced = waiting.mark.zip(self.core.node.inner.recorder.as_ref());
        let here = traced.map(|(cause, recorder)| recorder.below(cause));
        // The handler may move the event into a trace.
        let (refused, here) =
            mark::within(here, || (self.dispatch(event, &waiting), mark::current()));
        let ended = Instant::now();
        self.core.peer = None;
        let notes = self.core.notes.take();
        if let Some(here) = here
            && let Some(recorder) = &self.core.node.inner.recorder
        {
            let handling = Handling {
                actor: &self.core.mailbox.pid,
                event: &waiting,
                time: started..ended,
                refused: refused.as_ref(),
                notes: notes.map(|notes| *notes).unwrap_or_default(),
            };
            recorder.handled(&self.core.node, here, handling);
            self.mark = Some(here);
        }
        if let Some(reason) = refused {
            self.refuse(&waiting, reason);
        }
        self.check_time(waiting.kind, &waiting.name, started, ended);
        self.unflushed += 1;
        if self.core.mailbox.end(ended, self.unflushed == FLUSH_EVENTS) {
            self.flush();
            let flushed = Instant::now();
            self.core.mailbox.activity(|activity| activity.end(flushed));
            self.check_time(Kind::Flush, "flush", ended, flushed);
        }
        false
    }
}

/// Returns whether to warn of a slow handler, given the time since the last such warning.
fn is_worth_a_warning(took: Duration, since_last: Option<Duration>) -> bool {
    took >= WARNING_TIME && since_last.is_none_or(|since| since >= WARNING_INTERVAL)
}

impl<A: Actor> Unpin for Host<A> {}

impl<A: Actor> actix::Actor for Host<A> {
    type Context = actix::Context<Self>;

    fn started(&mut self, actix: &mut Self::Context) {
        self.guard(actix, |host| {
            host.actor.initialize(&mut Context::new(&mut host.core));
            host.flush();
            false
        });
    }

    /// Also runs when the thread's event loop ends, so it must not call the actor.
    fn stopped(&mut self, _: &mut Self::Context) {
        let Core { node, mailbox, .. } = &self.core;
        node.forget(mailbox);
        let (links, unhandled) = mailbox.close(&self.reason);
        for event in &unhandled {
            node.dropped_at_end(mailbox.pid.id.as_str(), event);
        }
        links.tell_exited(mailbox.pid.address, &self.reason);
        if self.owns_thread {
            Arbiter::current().stop();
        }
    }
}

impl<A: Actor> actix::Handler<Event> for Host<A> {
    type Result = ();

    fn handle(&mut self, event: Event, actix: &mut Self::Context) {
        self.guard(actix, |host| host.handle(event));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_handlers_are_warned_of_and_not_often() {
        let seconds = Duration::from_secs_f64;
        assert!(!is_worth_a_warning(seconds(0.9), None));
        assert!(is_worth_a_warning(seconds(1.0), None));
        assert!(!is_worth_a_warning(seconds(5.0), Some(seconds(59.0))));
        assert!(is_worth_a_warning(seconds(5.0), Some(seconds(60.0))));
    }
}
