//! The threads and tasks of a node, which end when it shuts down.

use std::panic::resume_unwind;
use std::sync::Mutex;
use std::thread;

use actix::{Arbiter, ArbiterHandle, System};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::Node;
use super::event_loop::EventLoop;
use crate::machine::sync::lock;

/// A node's own thread, its *home*, and the threads and tasks that it has started.
pub(crate) struct Threads {
    /// False in a simulation.
    is_real: bool,
    /// `None` for the background thread.
    home: Option<EventLoop>,
    /// `None` after the shutdown.
    started: Mutex<Option<Started>>,
}

#[derive(Default)]
struct Started {
    /// Threads of servers, and of actors, which end with them.
    threads: Vec<Arbiter>,
    /// Tasks of listeners and connections.
    tasks: Vec<JoinHandle<()>>,
}

impl Threads {
    pub(super) fn new(is_real: bool) -> Self {
        Self {
            is_real,
            home: EventLoop::current(),
            started: Mutex::new(Some(Started::default())),
        }
    }

    fn home(&self) -> &EventLoop {
        self.home
            .as_ref()
            .unwrap_or_else(|| EventLoop::background())
    }

    /// Runs `work` on this thread's event loop if it has one, and otherwise at home.
    pub(crate) fn run(&self, work: impl FnOnce() + Send + 'static) {
        if !self.is_real {
            return work();
        }
        // Not directly: the caller may be a task of `tokio::spawn`, which can't start local tasks.
        match EventLoop::current() {
            Some(here) => _ = here.arbiter.spawn_fn(work),
            None => self.run_at_home(work),
        }
    }

    /// Returns whether [`Self::run`] would run its work at home.
    pub(crate) fn would_run_at_home(&self) -> bool {
        !self.is_real || EventLoop::current().is_none_or(|here| here.thread == self.home().thread)
    }

    pub(crate) fn run_at_home(&self, work: impl FnOnce() + Send + 'static) {
        self.home().arbiter.spawn_fn(work);
    }

    /// Starts a task at home, which ends with the node.
    pub(crate) fn spawn_at_home(&self, task: impl Future<Output = ()> + Send + 'static) {
        if self.is_real {
            self.own(self.home().tokio.spawn(task));
        } else {
            // Tasks of a local set are dropped in a repeatable order when a simulated host crashes.
            self.spawn_here(task);
        }
    }

    /// Starts a task on this thread's event loop, which ends with the node.
    pub(crate) fn spawn_here(&self, task: impl Future<Output = ()> + 'static) {
        self.own(tokio::task::spawn_local(task));
    }

    /// Starts a task that outlasts [`Self::stop`], behind the work that waits at home.
    pub(super) fn spawn_unowned(&self, task: impl Future<Output = ()> + Send + 'static) {
        if !self.is_real {
            tokio::task::spawn_local(task);
        } else if self.home().arbiter.alive() {
            self.home().arbiter.spawn(task);
        } else {
            EventLoop::background().arbiter.spawn(task);
        }
    }

    fn own(&self, task: JoinHandle<()>) {
        let mut started = lock(&self.started);
        let Some(Started { tasks, .. }) = &mut *started else {
            return task.abort();
        };
        if tasks.len() == tasks.capacity() {
            tasks.retain(|it| !it.is_finished());
            tasks.reserve(tasks.len());
        }
        tasks.push(task);
    }

    /// Ends the tasks and threads, and waits for them. Later ones end at once.
    pub(super) async fn stop(&self) {
        let Started { threads, tasks } = lock(&self.started).take().unwrap_or_default();
        tasks.iter().for_each(JoinHandle::abort);
        for task in tasks {
            // The error says that it was aborted.
            let _ = task.await;
        }
        if threads.is_empty() {
            return;
        }
        // Joining blocks, and a thread of `spawn_blocking` would stay for seconds.
        let (joining, joined) = oneshot::channel::<()>();
        thread::spawn(move || {
            for thread in threads {
                thread.stop();
                // Its panic has been printed.
                let _ = thread.join();
            }
            drop(joining);
        });
        let _ = joined.await;
    }
}

/// # Plumbing: threads
impl Node {
    /// Runs work that takes long or blocks on a thread for such work. In a simulation, it runs at
    /// once.
    pub fn run_blocking(&self, work: impl FnOnce() + Send + 'static) {
        if !self.inner.threads.is_real {
            return work();
        }
        let home = |_| self.inner.threads.home().tokio.clone();
        let tokio = tokio::runtime::Handle::try_current().unwrap_or_else(home);
        // With a box, all callers share one kind of tokio task.
        let work: Box<dyn FnOnce() + Send> = Box::new(work);
        drop(tokio.spawn_blocking(work));
    }

    /// Runs `work` on a new thread with an event loop.
    #[doc(hidden)]
    pub fn run_on_thread(&self, work: impl FnOnce() + Send + 'static) {
        let (node, threads) = (self.clone(), &self.inner.threads);
        let start = move || _ = node.start_thread().spawn_fn(work);
        if !threads.is_real || System::is_registered() {
            start();
        } else {
            threads.run_at_home(start);
        }
    }

    /// Starts a thread with an event loop.
    #[doc(hidden)]
    pub fn start_thread(&self) -> ArbiterHandle {
        let thread = new_arbiter();
        let handle = thread.handle();
        match &mut *lock(&self.inner.threads.started) {
            Some(Started { threads, .. }) => {
                threads.retain(Arbiter::alive);
                threads.push(thread);
            }
            None => _ = thread.stop(),
        }
        handle
    }
}

/// Starts an arbiter, also from a thread of plain tokio, where actix would panic for lack of a [`System`].
fn new_arbiter() -> Arbiter {
    if System::is_registered() {
        return Arbiter::new();
    }
    let starter = thread::spawn(|| System::new().block_on(async { Arbiter::new() }));
    starter.join().unwrap_or_else(|panic| resume_unwind(panic))
}
