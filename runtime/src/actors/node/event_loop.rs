//! Event loops of actix, on which actors and connections run.

use std::cell::RefCell;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, JoinHandle, Thread, ThreadId};
use std::time::Duration;

use actix::{Arbiter, ArbiterHandle, System};
use tokio::sync::oneshot;
use tokio::task::LocalSet;
use tokio::task::coop::unconstrained;

/// Longest time between two polls of a future that blocks a task of tokio. `yield_now` leaves its wakeup to the
/// blocked scheduler.
const BLOCKED_POLL_INTERVAL: Duration = Duration::from_millis(10);

thread_local! {
    /// The event loop that stands in for this thread's, while [`run`] blocks it inside tokio.
    static SUBSTITUTE: RefCell<Option<EventLoop>> = const { RefCell::new(None) };
}

/// Runs `main` on this thread, together with the nodes that it starts. Returns its result.
///
/// Nodes also start without it, as in `#[tokio::main]`. They then share one thread in the background. Inside tokio, it
/// blocks the calling thread, and the nodes run on another one until it returns.
pub fn run<F: Future>(main: F) -> F::Output {
    if tokio::runtime::Handle::try_current().is_err() {
        return System::new().block_on(main);
    }
    // Tokio refuses to start a second runtime on this thread, and `main` can't move to another.
    let (stop, stopped) = oneshot::channel::<()>();
    let (substitute, thread) = EventLoop::start(stopped);
    let tokio = substitute.tokio.clone();
    let _entered = tokio.enter();
    let outer = SUBSTITUTE.replace(Some(substitute));
    let output = block_on(LocalSet::new().run_until(unconstrained(Box::pin(main))));
    SUBSTITUTE.set(outer);
    drop(stop);
    // A panic of that thread has been printed.
    let _ = thread.join();
    output
}

/// Polls a future on this thread until it is ready.
fn block_on<F: Future>(future: F) -> F::Output {
    struct Unpark(Thread);

    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }

    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        thread::park_timeout(BLOCKED_POLL_INTERVAL);
    }
}

/// A thread with an event loop.
#[derive(Clone)]
pub(super) struct EventLoop {
    pub(super) arbiter: ArbiterHandle,
    pub(super) tokio: tokio::runtime::Handle,
    pub(super) thread: ThreadId,
}

impl EventLoop {
    /// Returns the event loop of this thread, if it has one.
    pub(super) fn current() -> Option<Self> {
        let substitute = SUBSTITUTE.with_borrow(Clone::clone);
        substitute.filter(|it| it.arbiter.alive()).or_else(|| {
            Some(Self {
                arbiter: Arbiter::try_current().filter(ArbiterHandle::alive)?,
                tokio: tokio::runtime::Handle::try_current().ok()?,
                thread: thread::current().id(),
            })
        })
    }

    /// Returns the thread of the nodes that were created outside of [`run`]. It starts when it is first needed.
    pub(super) fn background() -> &'static Self {
        static BACKGROUND: OnceLock<EventLoop> = OnceLock::new();
        BACKGROUND.get_or_init(|| Self::start(std::future::pending::<()>()).0)
    }

    /// Starts a thread whose event loop runs until `end` is ready.
    fn start(end: impl Future + Send + 'static) -> (Self, JoinHandle<()>) {
        let started = Arc::new(OnceLock::new());
        let there = Arc::clone(&started);
        let serve = async move {
            if let Some(it) = Self::current() {
                there.get_or_init(|| it);
            }
            end.await;
        };
        let thread = thread::spawn(|| System::new().block_on(serve));
        (started.wait().clone(), thread)
    }
}
