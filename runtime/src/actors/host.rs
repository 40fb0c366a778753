//! The actix actor that hosts one of ours.

use std::mem::replace;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use actix::dev::channel::channel;
use actix::{ActorContext as _, ActorFutureExt as _, Addr, AsyncContext as _};
use runtime_core::ActorId;
use runtime_core::libprocess::{Correlation, Envelope};
use tracing::{debug, trace};

use crate::actors::actor::{Actor, Declaration};
use crate::actors::context::{Call, Context, Core, caught};
use crate::actors::event::{Body, Build, Event, Letter, Signal};
use crate::actors::family::Ownership;
use crate::actors::handle::Handle;
use crate::actors::hooks::{Handling, Mark, mark};
use crate::actors::lease::ThreadLease;
use crate::actors::links::ExitReason;
use crate::actors::mailbox::{Intake, Mailbox};
use crate::actors::node::{Node, Placement, SpawnError};
use crate::actors::records::{Kind, Reason, Waiting};
use crate::actors::request::NoResponse;
use crate::machine::log::{error, warn};

/// Capacity of actix's mailbox. It only affects `try_send`, which is not used.
const ACTIX_CAPACITY: usize = 0;
/// Number of events after which the actor is flushed even if more wait.
const FLUSH_EVENTS: usize = 256;
/// Time in handlers after which the actor lets the thread's sockets, timers and other actors run.
const TURN_TIME: Duration = Duration::from_millis(2);
/// Number of events after which it does so in a simulation, where handlers take no time.
const TURN_EVENTS: usize = 256;
/// Number of async handlers after which it does so. They may all end without waiting.
const TURN_AWAITS: usize = 32;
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
        self.spawn_owned(id.into(), actor, placement, Ownership::Free)
    }

    pub(crate) fn spawn_owned<A: Actor>(
        &self,
        id: ActorId,
        actor: A,
        placement: Placement,
        ownership: Ownership,
    ) -> Result<Handle<A>, SpawnError> {
        let (sender, receiver) = channel::<Shell<A>>(ACTIX_CAPACITY);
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
        let core = Core::new(mailbox, self.clone(), ownership);
        core.ownership.join(&handle.mailbox);
        let mut host = Host::new(actor, declaration, core);
        host.lease = ThreadLease::current().filter(|_| !owns_thread);
        if self.is_shutting_down() {
            // Dropping the host ends the actor.
            return Ok(handle);
        }
        let start = move || {
            if owns_thread {
                host.lease = Some(ThreadLease::begin());
            }
            actix::Context::with_receiver(receiver).run(Shell(Some(Box::new(host))));
        };
        if owns_thread {
            self.run_on_thread(start);
        } else {
            self.inner.threads.run(start);
        }
        Ok(handle)
    }
}

/// The actor of actix. It is empty while an async handler has the host.
struct Shell<A: Actor>(Option<Box<Host<A>>>);

/// The next step of a host.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    /// It handles the next event.
    Event,
    /// It waits for a signal.
    Rest,
    /// It lets the thread's other tasks run.
    Yield,
    /// It runs the async work that a handler has left.
    Await,
    End,
}

/// A step whose async work has not ended.
#[expect(clippy::large_enum_variant, reason = "an actor starts only once")]
enum Unfinished {
    Start,
    Event {
        waiting: Waiting,
        started: Instant,
        mark: Option<Mark>,
    },
}

/// Hosts actor `A`. A supervised actor keeps its host across restarts.
struct Host<A: Actor> {
    /// `None` between a panic and the restart.
    actor: Option<A>,
    core: Core<A>,
    declaration: Declaration<A>,
    /// Set on a thread that was started for this actor or another.
    lease: Option<Arc<ThreadLease>>,
    /// Time in handlers since the actor last let others run.
    turn: Duration,
    /// Number of async handlers since then.
    awaits: usize,
    unfinished: Option<Unfinished>,
    is_finalized: bool,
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
    fn new(actor: A, declaration: Declaration<A>, core: Core<A>) -> Self {
        Self {
            lease: None,
            turn: Duration::ZERO,
            awaits: 0,
            unfinished: None,
            is_finalized: false,
            actor: Some(actor),
            core,
            declaration,
            unflushed: 0,
            mark: None,
            warned: None,
            reason: ExitReason::Stopped,
        }
    }

    /// Initializes a new actor. Returns false, as it is not terminated.
    fn initialize(&mut self) -> bool {
        if let Some(conflict) = &self.declaration.conflict {
            #[expect(
                clippy::panic,
                reason = "it is a mistake in the program, and is printed even without a log"
            )]
            {
                panic!("{conflict}");
            }
        }
        self.core.created = tokio::time::Instant::now();
        if let Some(actor) = &mut self.actor {
            actor.initialize(&mut Context::new(&mut self.core));
        }
        if self.core.awaited.is_empty() {
            self.flush();
        } else {
            self.unfinished = Some(Unfinished::Start);
        }
        false
    }

    /// Carries out a supervisor's decision. Returns true if it has given up.
    fn restart(&mut self, decision: Result<Build, ExitReason>) -> bool {
        match decision {
            Ok(build) => {
                let actor = build().and_then(|actor| actor.downcast().ok());
                self.actor = actor.map(|actor| *actor);
                self.actor.is_some() && self.initialize()
            }
            Err(reason) => {
                self.reason = reason;
                true
            }
        }
    }

    fn intake(&self) -> Intake {
        match self.actor {
            None => Intake::Nothing,
            Some(_) if self.core.holds > 0 => Intake::Held(self.core.hold_key),
            Some(_) => Intake::All,
        }
    }

    /// Handles events until none is left, or it is the turn of the thread's other tasks.
    fn take_turn(&mut self) -> Next {
        for _ in 0..TURN_EVENTS {
            if self.awaits >= TURN_AWAITS
                || (self.turn >= TURN_TIME && self.core.node.platform().has_threads())
            {
                break;
            }
            let started = Instant::now();
            let Some((waiting, event)) = self.core.mailbox.begin(self.intake(), started) else {
                if self.core.mailbox.is_terminating() {
                    return self.guard(|_| true);
                }
                return Next::Rest;
            };
            let next = self.guard(|host| {
                host.handle(event, &waiting, started);
                false
            });
            if next != Next::Event {
                return next;
            }
        }
        (self.turn, self.awaits) = (Duration::ZERO, 0);
        self.core.mailbox.signal(Signal::Wake);
        Next::Yield
    }

    /// Runs the async work that a handler has left, and returns its panic.
    async fn run_awaited(&mut self) -> thread::Result<()> {
        let cause = match &self.unfinished {
            Some(Unfinished::Event { mark, .. }) => *mark,
            _ => None,
        };
        match &mut self.actor {
            Some(actor) => caught(cause, Box::pin(self.core.run_awaited(actor))).await,
            None => Ok(()),
        }
    }

    /// Completes the step whose async work has ended.
    fn resume(&mut self, outcome: thread::Result<()>) -> Next {
        self.awaits += 1;
        let unfinished = self.unfinished.take();
        self.guard(|host| {
            outcome.unwrap_or_else(|panic| resume_unwind(panic));
            match unfinished {
                Some(Unfinished::Start) => host.flush(),
                Some(Unfinished::Event {
                    waiting,
                    started,
                    mark,
                }) => {
                    host.conclude(&waiting, started..Instant::now(), mark, None);
                }
                None => {}
            }
            false
        })
    }

    /// Handles an event. Returns the reason if the actor does not take it.
    fn dispatch(&mut self, event: Event, waiting: &Waiting) -> Option<Reason> {
        let Self { actor, core, .. } = self;
        let (actor, context) = (actor.as_mut()?, &mut Context::new(core));
        match event {
            Event::Message(letter) => {
                return (self
                    .declaration
                    .handle(&waiting.name, actor, letter, context))
                .err();
            }
            Event::FromParty { name, message, .. } => {
                let letter = Letter {
                    envelope: Envelope::read(context.me().clone(), context.me().clone()),
                    body: Body::Local(message),
                    origin: None,
                };
                return self.declaration.handle(name, actor, letter, context).err();
            }
            // A response and the timeout may both have come.
            Event::Answer(key, answer) => {
                if let Some(then) = core.finish_request(key) {
                    then(actor, answer, &mut Context::new(core));
                }
            }
            Event::Request(request) => {
                if let Ok(call) = request.downcast::<Call<A>>() {
                    call(actor, context);
                }
            }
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
                Reason::GivenUp => {}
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
            if let Some(actor) = &mut self.actor {
                actor.flush(&mut Context::new(&mut self.core));
            }
        });
        self.core.notes = None;
    }

    /// Adds a handler's time to the turn. Counts and logs one that was slow.
    fn check_time(&mut self, kind: Kind, event: &str, started: Instant, ended: Instant) {
        let took = ended - started;
        self.turn += took;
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
    fn guard(&mut self, work: impl FnOnce(&mut Self) -> bool) -> Next {
        let run = AssertUnwindSafe(|| {
            let ends = work(self) || self.core.stops() || self.is_finalized;
            if ends
                && self.core.awaited.is_empty()
                && !replace(&mut self.is_finalized, true)
                && let Some(actor) = &mut self.actor
            {
                actor.finalize(&mut Context::new(&mut self.core));
            }
            if !self.core.awaited.is_empty() {
                Next::Await
            } else if ends {
                Next::End
            } else {
                Next::Event
            }
        });
        mark::within(None, || catch_unwind(run)).unwrap_or_else(|panic| {
            self.reason = ExitReason::of_panic(&*panic);
            error!(actor = %self.core.mailbox.pid.id, "an actor {}", self.reason);
            if self.await_restart() {
                Next::Event
            } else {
                Next::End
            }
        })
    }

    /// Ends an actor that has panicked, and keeps its messages for the next one. Returns false if none will come.
    fn await_restart(&mut self) -> bool {
        let (node, ownership) = (self.core.node.clone(), self.core.ownership.clone());
        if !matches!(ownership, Ownership::Head(_)) || self.core.is_stopping {
            return false;
        }
        let (_, declared) = Declaration::<A>::of_actor();
        let Some(successor) = self.core.mailbox.hand_over(declared) else {
            return false;
        };
        node.register_successor(&successor);
        for (number, asker) in self.core.unanswered.take() {
            let envelope = Envelope {
                from: successor.pid.clone(),
                to: asker,
                correlation: Correlation::Response(number),
            };
            node.post(envelope, NoResponse(Some(self.reason.clone())));
        }
        ownership.join(&successor);
        self.end_actor();
        self.core = Core::new(successor, node, ownership);
        self.reason = ExitReason::Stopped;
        true
    }

    /// Drops the actor, and then tells everybody who awaits its end.
    fn end_actor(&mut self) {
        let actor = self.actor.take();
        let had_actor = actor.is_some();
        // A panic of its `drop` has been printed, and the others must still be told.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(actor)));
        let Core { node, mailbox, .. } = &self.core;
        node.forget(mailbox);
        // The runtime's own helpers have such names. A mailbox without an actor had one only before its last panic.
        if had_actor && !mailbox.pid.id.as_str().starts_with("__") {
            (node.inner.exits).note(
                node.platform().wall_time(),
                mailbox.pid.id.as_str(),
                &self.reason,
            );
        }
        let (links, unhandled) = mailbox.close(&self.reason);
        for (waiting, _) in &unhandled {
            node.dropped_at_end(mailbox.pid.id.as_str(), waiting);
        }
        links.tell_exited(mailbox.pid.address, &self.reason);
    }

    /// Handles an event, and keeps the records of introspection.
    fn handle(&mut self, event: Option<Event>, waiting: &Waiting, started: Instant) {
        let actor = &self.core.mailbox.pid;
        trace!(
            from = waiting.from.as_ref().map(display),
            "{actor} handles {} {}",
            waiting.kind.word(),
            waiting.name
        );
        let traced = waiting.mark.zip(self.core.node.inner.recorder.as_ref());
        let here = traced.map(|(cause, recorder)| recorder.below(cause));
        self.core.event_key = self.core.next_key();
        // The handler may move the event into a trace.
        let (refused, mark) = mark::within(here, || {
            let refused =
                event.map_or(Some(Reason::GivenUp), |event| self.dispatch(event, waiting));
            (refused, mark::current())
        });
        let ended = Instant::now();
        self.check_time(waiting.kind, &waiting.name, started, ended);
        if self.core.awaited.is_empty() {
            self.conclude(waiting, started..ended, mark, refused);
        } else {
            let waiting = waiting.clone();
            self.unfinished = Some(Unfinished::Event {
                waiting,
                started,
                mark,
            });
        }
    }

    /// Records an event that was handled during `time`, and flushes the actor if that is due.
    fn conclude(
        &mut self,
        waiting: &Waiting,
        time: Range<Instant>,
        here: Option<Mark>,
        refused: Option<Reason>,
    ) {
        let ended = time.end;
        self.core.peer = None;
        self.core.request = None;
        let notes = self.core.notes.take();
        if let Some(here) = here
            && let Some(recorder) = &self.core.node.inner.recorder
        {
            let handling = Handling {
                actor: &self.core.mailbox.pid,
                event: waiting,
                time,
                refused: refused.as_ref(),
                notes: notes.map(|notes| *notes).unwrap_or_default(),
            };
            recorder.handled(&self.core.node, here, handling);
            self.mark = Some(here);
        }
        if let Some(reason) = refused {
            self.refuse(waiting, reason);
        }
        self.unflushed += 1;
        let is_flush_due = self.unflushed == FLUSH_EVENTS || self.core.holds > 0;
        if self.core.mailbox.end(ended, is_flush_due) {
            self.flush();
            let flushed = Instant::now();
            self.core.mailbox.activity(|activity| activity.end(flushed));
            self.check_time(Kind::Flush, "flush", ended, flushed);
        }
    }
}

/// Returns whether to warn of a slow handler, given the time since the last such warning.
fn is_worth_a_warning(took: Duration, since_last: Option<Duration>) -> bool {
    took >= WARNING_TIME && since_last.is_none_or(|since| since >= WARNING_INTERVAL)
}

impl<A: Actor> Shell<A> {
    /// Carries out a host's steps, from this one on, until it has to wait.
    fn go_on(&mut self, mut next: Next, actix: &mut actix::Context<Self>) {
        if let (Next::Event, Some(host)) = (next, &mut self.0) {
            next = host.take_turn();
        }
        match next {
            Next::Event | Next::Rest => {}
            // actix's own yield wakes its task at once, so tokio would poll no socket or timer.
            Next::Yield => actix.wait(actix::fut::wrap_future(tokio::task::yield_now())),
            Next::Await => {
                let Some(mut host) = self.0.take() else {
                    return;
                };
                let work = actix::fut::wrap_future(async move { (host.run_awaited().await, host) });
                actix.wait(work.map(|(outcome, host), shell: &mut Self, actix| {
                    let next = shell.0.insert(host).resume(outcome);
                    shell.go_on(next, actix);
                }));
            }
            Next::End => actix.stop(),
        }
    }
}

impl<A: Actor> actix::Actor for Shell<A> {
    type Context = actix::Context<Self>;

    fn started(&mut self, actix: &mut Self::Context) {
        let next = self.0.as_mut().map(|host| host.guard(Host::initialize));
        // A signal announces the events that wait already.
        if let Some(next) = next.filter(|next| *next != Next::Event) {
            self.go_on(next, actix);
        }
    }
}

/// Also runs when the thread's event loop ends or never starts the host, so it calls no method of the actor.
impl<A: Actor> Drop for Host<A> {
    fn drop(&mut self) {
        self.end_actor();
        if let Ownership::Head(family) = &self.core.ownership {
            family.end(self.reason.clone());
        }
    }
}

impl<A: Actor> actix::Handler<Signal> for Shell<A> {
    type Result = ();

    fn handle(&mut self, signal: Signal, actix: &mut Self::Context) {
        let next = match (signal, &mut self.0) {
            (Signal::Restart(decision), Some(host)) => host.guard(|host| host.restart(decision)),
            _ => Next::Event,
        };
        self.go_on(next, actix);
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
