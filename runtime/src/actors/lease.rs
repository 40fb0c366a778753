//! Keeps a thread that was started for one actor running until the last actor on it has ended.

use std::cell::OnceCell;
use std::sync::{Arc, Weak};

use actix::{Arbiter, ArbiterHandle};

thread_local! {
    static CURRENT: OnceCell<Weak<ThreadLease>> = const { OnceCell::new() };
}

/// A thread that stops when this is dropped. Each of its actors has a reference.
pub(super) struct ThreadLease(ArbiterHandle);

impl ThreadLease {
    /// Takes over this thread.
    pub(super) fn begin() -> Arc<Self> {
        let lease = Arc::new(Self(Arbiter::current()));
        CURRENT.with(|current| _ = current.set(Arc::downgrade(&lease)));
        lease
    }

    /// Returns the lease of this thread, if it was started for an actor.
    pub(super) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.get()?.upgrade()).ok()?
    }
}

impl Drop for ThreadLease {
    fn drop(&mut self) {
        self.0.stop();
    }
}
