//! The results of operations, for which Java threads wait.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::Outcome;

/// The number by which Java refers to a future. It is no pointer, because classes before Mesos 0.22.1 may
/// finalize a future while a thread waits for it.
pub(super) type Handle = i64;

/// The futures that Java has not finalized yet.
static FUTURES: Mutex<BTreeMap<Handle, Arc<Future>>> = Mutex::new(BTreeMap::new());

/// The outcome of an operation, or the message of its failure, as soon as it has ended.
#[derive(Debug, Default)]
pub(super) struct Future {
    result: Mutex<Option<Result<Outcome, String>>>,
    done: Condvar,
}

/// Completes a future. If it is dropped before, the future fails.
#[derive(Debug)]
pub(super) struct Promise(Arc<Future>);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Creates a future. It is kept until it is [removed](remove).
pub(super) fn create() -> (Handle, Promise) {
    static NEXT: AtomicI64 = AtomicI64::new(1);
    let (handle, future) = (NEXT.fetch_add(1, Ordering::Relaxed), Arc::default());
    lock(&FUTURES).insert(handle, Arc::clone(&future));
    (handle, Promise(future))
}

pub(super) fn find(handle: Handle) -> Option<Arc<Future>> {
    lock(&FUTURES).get(&handle).cloned()
}

pub(super) fn remove(handle: Handle) {
    lock(&FUTURES).remove(&handle);
}

impl Future {
    pub(super) fn is_done(&self) -> bool {
        lock(&self.result).is_some()
    }

    /// Waits for the result. Returns `None` after `timeout`.
    pub(super) fn wait(&self, timeout: Duration) -> Option<Result<Outcome, String>> {
        let result = lock(&self.result);
        let waited = self
            .done
            .wait_timeout_while(result, timeout, |it| it.is_none());
        waited.unwrap_or_else(PoisonError::into_inner).0.clone()
    }
}

impl Promise {
    /// Sets the result, unless there is one.
    pub(super) fn complete(&self, result: Result<Outcome, String>) {
        lock(&self.0.result).get_or_insert(result);
        self.0.done.notify_all();
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        self.complete(Err("The state was closed".to_owned()));
    }
}
