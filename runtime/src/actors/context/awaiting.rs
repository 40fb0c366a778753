//! Async work that has an actor to itself, tasks that run beside its handlers, and blocking code.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::task::Poll;
use std::thread;
use std::time::Instant;

use tokio::sync::oneshot;

use super::{Context, Core};
use crate::actors::actor::Actor;
use crate::actors::handle::Handle;
use crate::actors::hooks::mark;
use crate::actors::records::Pending;

type Borrowing<'a> = Pin<Box<dyn Future<Output = ()> + 'a>>;
type Start<A> = Box<dyn for<'a> FnOnce(&'a mut A, &'a mut Core<A>) -> Borrowing<'a> + Send>;

/// Async work on an actor, with its name.
pub(crate) struct Awaited<A: Actor> {
    name: &'static str,
    start: Start<A>,
}

impl<A: Actor> Context<'_, A> {
    /// Runs async work right after the present handler. Nothing else touches the actor until it has ended, not even a timer.
    ///
    /// An `async` method of an [`actor`](crate::actor) runs in this way. Call this only in a callback, such as a timer's.
    pub fn then_await(
        &mut self,
        name: &'static str,
        work: impl AsyncFnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    ) {
        self.core.awaited.push_back(Awaited {
            name,
            start: Box::new(|actor, core| {
                Box::pin(async move { work(actor, &mut Context::new(core)).await })
            }),
        });
    }

    /// Starts a task, which runs beside the actor's handlers and ends with the actor. Its panic is the actor's.
    ///
    /// The task reaches the actor between two handlers, by [`Handle::ask`]. Introspection shows it by this name.
    pub fn task(&mut self, name: &'static str, task: impl AsyncFnOnce(Handle<A>) + 'static) {
        let actor = self.handle();
        self.start_call(name, false, async move { task(actor).await }, |_, (), _| {});
    }

    /// Runs code that blocks or computes on a thread for such work, and returns its result. In a simulation, it takes no time.
    pub fn blocking<T, F>(&self, work: F) -> impl Future<Output = T> + use<A, T, F>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (sender, result) = oneshot::channel();
        // The actor may have ended meanwhile.
        self.node()
            .run_blocking(|| _ = sender.send(catch_unwind(AssertUnwindSafe(work))));
        async move {
            match result.await {
                Ok(result) => result.unwrap_or_else(|panic| resume_unwind(panic)),
                // The threads end with the process.
                Err(_) => std::future::pending().await,
            }
        }
    }
}

impl<A: Actor> Core<A> {
    /// Runs the work that a handler has left, and all that this adds.
    pub(crate) async fn run_awaited(&mut self, actor: &mut A) {
        while let Some(Awaited { name, start }) = self.awaited.pop_front() {
            let (key, mailbox) = (self.take_key(), self.mailbox.clone());
            let pending = Pending {
                name,
                since: Instant::now(),
                delay: None,
                is_work: true,
            };
            mailbox.activity(|activity| activity.pending.insert(key, pending));
            start(actor, self).await;
            mailbox.activity(|activity| activity.pending.remove(&key));
        }
    }
}

/// Awaits a future as part of the event with this mark, and catches its panic.
pub(crate) async fn caught<F: Future>(
    cause: Option<mark::Mark>,
    mut future: Pin<Box<F>>,
) -> thread::Result<F::Output> {
    poll_fn(|task| {
        let poll = AssertUnwindSafe(|| future.as_mut().poll(task));
        let polled = mark::within(cause, || catch_unwind(poll));
        polled.map_or_else(|panic| Poll::Ready(Err(panic)), |poll| poll.map(Ok))
    })
    .await
}
