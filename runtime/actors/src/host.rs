//! The actix actor that hosts one of ours.

use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::dev::channel::channel;
use actix::{ActorContext as _, Addr, Arbiter};
use runtime_wire::ActorId;
use tracing::{debug, warn};

use crate::actor::{Actor, Declaration, Unhandled};
use crate::context::{Call, Context, Core};
use crate::drops::Reason;
use crate::handle::Handle;
use crate::mailbox::{Event, Mailbox};
use crate::mark::{self, Mark};
use crate::node::{Node, Placement, SpawnError};
use crate::trace::Handling;
use crate::waiting::{Kind, Waiting};

/// Events that actix's own mailbox takes before `try_send` fails. We never use that.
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
        let mailbox = Mailbox::new(
            self.pid(id),
            declared,
            self.inner.marker.clone(),
            Addr::new(sender).recipient(),
        );
        self.register(&mailbox)?;
        let handle = Handle::new(Arc::clone(&mailbox));
        let node = self.clone();
        let owns_thread = placement == Placement::OwnThread && self.platform().has_threads();
        let start = move || {
            let host = Host::new(actor, declaration, mailbox, node, owns_thread);
            actix::Context::with_receiver(receiver).run(host);
        };
        if owns_thread {
            self.run_on_thread(start);
        } else {
            start();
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
        }
    }

    /// Handles an event. Returns the reason if the actor does not take it.
    fn dispatch(&mut self, event: Event, waiting: &Waiting) -> Option<Reason> {
        let Self { actor, core, .. } = self;
        if let Event::Message { peer, .. } = &event {
            core.peer = *peer;
        }
        let context = &mut Context::new(core);
        match event {
            Event::Message { from, body, .. } => {
                let Some(handle) = self.declaration.message(&waiting.name) else {
                    return Some(Reason::NobodyTakesIt);
                };
                match handle(actor, &from, body, context) {
                    Ok(()) => {}
                    Err(Unhandled::OnlyLocal) => return Some(Reason::NobodyTakesIt),
                    Err(Unhandled::Undecodable(error)) => {
                        return Some(Reason::Undecodable(error.to_string()));
                    }
                }
            }
            Event::Request(request) => actor.request(request, context),
            Event::Exited(peer) => actor.exited(&peer, context),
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
            Event::Terminate => core.is_stopping = true,
        }
        None
    }

    /// Notes that the actor did not take a message.
    fn refuse(&self, event: &Waiting, reason: Reason) {
        let Some(from) = &event.from else { return };
        let to = &self.core.mailbox.pid;
        self.core.mailbox.activity(|activity| {
            activity.current = None;
            match reason {
                Reason::Undecodable(_) => activity.undecodable += 1,
                Reason::NobodyTakesIt | Reason::NoSuchActor => activity.unknown += 1,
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

    fn finalize(&mut self, actix: &mut actix::Context<Self>) {
        self.actor.finalize(&mut Context::new(&mut self.core));
        actix.stop();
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
        self.actor.initialize(&mut Context::new(&mut self.core));
        self.flush();
        if self.core.is_stopping {
            self.finalize(actix);
        }
    }

    /// Also runs when the thread's event loop ends, so it must not call the actor.
    fn stopped(&mut self, _: &mut Self::Context) {
        let mailbox = &self.core.mailbox;
        self.core.node.forget(mailbox);
        mailbox.close().tell_exited(mailbox.pid.address);
        if self.owns_thread {
            Arbiter::current().stop();
        }
    }
}

impl<A: Actor> actix::Handler<Event> for Host<A> {
    type Result = ();

    fn handle(&mut self, event: Event, actix: &mut Self::Context) {
        let started = Instant::now();
        let Some(waiting) = self.core.mailbox.begin(started) else {
            return self.finalize(actix);
        };
        let traced = waiting.mark.zip(self.core.node.inner.recorder.as_ref());
        let here = traced.map(|(cause, recorder)| recorder.below(cause));
        // The handler may move the event into a trace.
        let (refused, here) =
            mark::within(here, || (self.dispatch(event, &waiting), mark::current()));
        let ended = Instant::now();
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
        if self.core.is_stopping {
            self.finalize(actix);
        }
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
