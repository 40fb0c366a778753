//! The threads of a node. Each has an event loop of actix, on which actors and connections run.

use std::sync::{Mutex, Once, OnceLock};
use std::thread::{self, ThreadId};

use actix::{Arbiter, ArbiterHandle};

use super::Node;
use crate::sync::lock;

/// Runs `main` on this thread, together with the nodes that it starts. Returns its result.
///
/// Nodes also start without it, as in `#[tokio::main]`. They then share one thread in the background.
pub fn run<F: Future>(main: F) -> F::Output {
    actix_rt::System::new().block_on(main)
}

/// A thread with an event loop.
struct EventLoop {
    arbiter: ArbiterHandle,
    tokio: tokio::runtime::Handle,
    thread: ThreadId,
}

/// Returns the event loop of this thread, if it has one.
fn current_arbiter() -> Option<ArbiterHandle> {
    Arbiter::try_current().filter(ArbiterHandle::alive)
}

impl EventLoop {
    fn current() -> Option<Self> {
        Some(Self {
            arbiter: current_arbiter()?,
            tokio: tokio::runtime::Handle::try_current().ok()?,
            thread: thread::current().id(),
        })
    }

    /// Returns the thread of the nodes that were created outside of [`run`]. It starts when it is first needed.
    fn background() -> &'static Self {
        static START: Once = Once::new();
        static BACKGROUND: OnceLock<EventLoop> = OnceLock::new();
        let serve = async {
            if let Some(it) = Self::current() {
                BACKGROUND.get_or_init(|| it);
            }
            std::future::pending::<()>().await;
        };
        START.call_once(|| drop(thread::spawn(|| run(serve))));
        BACKGROUND.wait()
    }
}

/// A node's own thread, its *home*, and the others that it has started.
pub(crate) struct Threads {
    /// False in a simulation.
    is_real: bool,
    /// `None` for the background thread.
    home: Option<EventLoop>,
    /// Threads of servers, and of actors, which end with them.
    started: Mutex<Vec<Arbiter>>,
}

impl Threads {
    pub(super) fn new(is_real: bool) -> Self {
        Self {
            is_real,
            home: EventLoop::current(),
            started: Mutex::default(),
        }
    }

    fn home(&self) -> &EventLoop {
        self.home
            .as_ref()
            .unwrap_or_else(|| EventLoop::background())
    }

    fn is_on_event_loop(&self) -> bool {
        !self.is_real || current_arbiter().is_some()
    }

    /// Runs `work` on this thread's event loop if it has one, and otherwise at home.
    pub(crate) fn run(&self, work: impl FnOnce() + Send + 'static) {
        if !self.is_real {
            return work();
        }
        // Not directly: the caller may be a task of `tokio::spawn`, which can't start local tasks.
        match current_arbiter() {
            Some(arbiter) => _ = arbiter.spawn_fn(work),
            None => self.run_at_home(work),
        }
    }

    /// Returns whether [`Self::run`] would run its work at home.
    pub(crate) fn would_run_at_home(&self) -> bool {
        !self.is_real || !self.is_on_event_loop() || self.home().thread == thread::current().id()
    }

    pub(crate) fn run_at_home(&self, work: impl FnOnce() + Send + 'static) {
        self.home().arbiter.spawn_fn(work);
    }

    pub(crate) fn spawn_at_home(&self, task: impl Future<Output = ()> + Send + 'static) {
        if self.is_real {
            self.home().tokio.spawn(task);
        } else {
            // Tasks of a local set are dropped in a repeatable order when a simulated host crashes.
            tokio::task::spawn_local(task);
        }
    }
}

impl Node {
    /// Runs work that takes long or blocks on a thread for such work. In a simulation, it runs at
    /// once.
    pub fn run_blocking(&self, work: impl FnOnce() + Send + 'static) {
        if self.world().has_threads() {
            drop(tokio::task::spawn_blocking(work));
        } else {
            work();
        }
    }

    /// Runs `work` on a new thread with an event loop.
    #[doc(hidden)]
    pub fn run_on_thread(&self, work: impl FnOnce() + Send + 'static) {
        let (node, threads) = (self.clone(), &self.inner.threads);
        let start = move || _ = node.start_thread().spawn_fn(work);
        match threads.is_on_event_loop() {
            true => start(),
            false => threads.run_at_home(start),
        }
    }

    /// Starts a thread with an event loop. The caller's thread must have one, too.
    #[doc(hidden)]
    pub fn start_thread(&self) -> ArbiterHandle {
        let thread = Arbiter::new();
        let handle = thread.handle();
        let mut threads = lock(&self.inner.threads.started);
        threads.retain(Arbiter::alive);
        threads.push(thread);
        handle
    }
}
