//! The status of a driver.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use jni::errors::Result;
use jni::objects::JObject;
use jni::{Env, JValue, jni_sig, jni_str};

use crate::library::class;

/// Name of the threads that call the user's object.
pub(crate) const CALLBACK_THREAD: &str = "mesos-callbacks";

/// The status of a driver, with the numbers of the Java enum `Protos.Status`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    NotStarted = 1,
    Running = 2,
    Aborted = 3,
    Stopped = 4,
}

impl Status {
    pub(crate) fn to_java<'l>(self, env: &mut Env<'l>) -> Result<JObject<'l>> {
        let class = class(env, "org.apache.mesos.Protos$Status")?;
        let signature = jni_sig!("(I)Lorg/apache/mesos/Protos$Status;");
        let number = [JValue::Int(self as i32)];
        env.call_static_method(class, jni_str!("valueOf"), signature, &number)?
            .l()
    }
}

/// The present status of a driver, which threads can wait for.
#[derive(Debug)]
pub(crate) struct Life {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Clone, Copy)]
struct State {
    status: Status,
    /// Whether `stop` has not returned yet. The driver still talks to the master or agent.
    is_leaving: bool,
    /// Whether the user's `error` method has not returned yet.
    is_failing: bool,
}

impl Life {
    pub(crate) fn new() -> Self {
        Self {
            state: Mutex::new(State {
                status: Status::NotStarted,
                is_leaving: false,
                is_failing: false,
            }),
            changed: Condvar::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn status(&self) -> Status {
        self.lock().status
    }

    pub(crate) fn is_running(&self) -> bool {
        self.status() == Status::Running
    }

    /// Starts the driver, unless that was done before. Returns the previous status.
    pub(crate) fn start(&self) -> Status {
        self.change(&[Status::NotStarted], Status::Running)
    }

    /// Aborts the driver if it runs. Returns the previous status.
    pub(crate) fn abort(&self) -> Status {
        self.change(&[Status::Running], Status::Aborted)
    }

    /// Aborts the driver if it runs, because of an error that the user is told next. Until [`failed`](Self::failed), those
    /// who wait for the end of the driver go on waiting. Returns whether it ran.
    pub(crate) fn fail(&self) -> bool {
        let mut state = self.lock();
        let is_running = state.status == Status::Running;
        if is_running {
            state.status = Status::Aborted;
            state.is_failing = true;
        }
        is_running
    }

    /// Notes that the user knows of the error.
    pub(crate) fn failed(&self) {
        self.lock().is_failing = false;
        self.changed.notify_all();
    }

    /// Stops the driver if it has started. Then calls `leave`, and lets [`join`](Self::join) return when that has
    /// returned, because the program may exit then. Returns the status for Java.
    pub(crate) fn stop(&self, leave: impl FnOnce()) -> Status {
        {
            let mut state = self.lock();
            match state.status {
                Status::Running | Status::Aborted => state.is_leaving = true,
                status => return status,
            }
        }
        let previous = self.change(&[Status::Running, Status::Aborted], Status::Stopped);
        leave();
        self.lock().is_leaving = false;
        self.changed.notify_all();
        match previous {
            Status::Aborted => Status::Aborted,
            _ => Status::Stopped,
        }
    }

    fn change(&self, from: &[Status], to: Status) -> Status {
        let mut state = self.lock();
        let previous = state.status;
        if from.contains(&previous) {
            state.status = to;
            self.changed.notify_all();
        }
        previous
    }

    /// Waits until the driver no longer runs.
    pub(crate) fn join(&self) -> Status {
        let state = self.lock();
        // The user's `error` method may call this.
        let awaits_error = !is_in_callback();
        let is_active = |state: &mut State| {
            let is_failing = awaits_error && state.is_failing;
            state.status == Status::Running || state.is_leaving || is_failing
        };
        let state = self.changed.wait_while(state, is_active);
        state.unwrap_or_else(PoisonError::into_inner).status
    }
}

/// Returns whether a method of the user's object runs on the present thread.
fn is_in_callback() -> bool {
    std::thread::current().name() == Some(CALLBACK_THREAD)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use super::*;

    #[test]
    fn joining_ends_when_the_driver_has_left() {
        let life = Arc::new(Life::new());
        assert_eq!(life.join(), Status::NotStarted);
        assert_eq!(
            life.stop(|| panic!("there is nothing to leave")),
            Status::NotStarted
        );
        assert_eq!(life.start(), Status::NotStarted);
        assert_eq!(life.start(), Status::Running);
        let has_left = Arc::new(AtomicBool::new(false));
        let (joined, left) = (Arc::clone(&life), Arc::clone(&has_left));
        let waiting = thread::spawn(move || (joined.join(), left.load(Ordering::SeqCst)));
        let status = life.stop(|| {
            thread::yield_now();
            has_left.store(true, Ordering::SeqCst);
        });
        assert_eq!(status, Status::Stopped);
        assert_eq!(waiting.join().unwrap(), (Status::Stopped, true));
    }

    #[test]
    fn the_method_for_errors_may_wait_for_the_end() {
        let life = Life::new();
        life.start();
        assert!(life.fail());
        assert!(!life.fail());
        thread::scope(|scope| {
            let callbacks = thread::Builder::new().name(CALLBACK_THREAD.to_owned());
            let error = || {
                assert_eq!(life.join(), Status::Aborted);
                life.failed();
            };
            callbacks.spawn_scoped(scope, error).unwrap();
            assert_eq!(life.join(), Status::Aborted);
            assert!(!life.lock().is_failing);
        });
    }

    #[test]
    fn stopping_an_aborted_driver_reports_the_abortion() {
        let life = Life::new();
        assert_eq!(life.abort(), Status::NotStarted);
        life.start();
        assert_eq!(life.abort(), Status::Running);
        assert_eq!(life.join(), Status::Aborted);
        assert_eq!(life.stop(|| {}), Status::Aborted);
        assert_eq!(life.status(), Status::Stopped);
        assert_eq!(life.stop(|| panic!("it has left")), Status::Stopped);
    }
}
