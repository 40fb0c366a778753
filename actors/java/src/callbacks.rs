//! The thread that calls the methods of the user's object.

use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread;
use std::time::Duration;

use jni::Env;
use jni::errors::Result;
use jni::vm::JavaVM;
use tracing::error;

use crate::convert::Argument;
use crate::life::{CALLBACK_THREAD, Life};
use crate::object::{CallError, DriverObject, Method};

/// Maximum number of callbacks that wait for the user's object.
const MAX_CALLBACKS: usize = 10_000;

/// Polling interval while the queue is full.
const FULL_QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A call of a method of the user's object.
struct Callback {
    method: &'static Method,
    arguments: Vec<Argument>,
    /// Whether the method tells the user of the error that has aborted the driver. No other callbacks follow.
    is_error: bool,
    /// Runs when the method has returned without an exception.
    then: Option<Box<dyn FnOnce() + Send>>,
}

/// The queue of a driver's callbacks. Its thread ends with it.
#[derive(Debug)]
pub(crate) struct Callbacks {
    queue: SyncSender<Callback>,
    life: Arc<Life>,
}

impl Callbacks {
    /// Starts the thread. `failed` runs when a method has thrown an exception, or could not be called for the reason that
    /// it gets.
    pub(crate) fn start(
        object: Arc<DriverObject>,
        life: Arc<Life>,
        failed: impl Fn(Option<String>) + Send + 'static,
    ) -> io::Result<Self> {
        let (queue, callbacks) = sync_channel(MAX_CALLBACKS);
        let driver = Arc::clone(&life);
        thread::Builder::new()
            .name(CALLBACK_THREAD.to_owned())
            .spawn(move || {
                while let Ok(first) = callbacks.recv() {
                    let run = || run(&object, &driver, first, &callbacks, &failed);
                    // A panic was written to standard error.
                    let result = panic::catch_unwind(AssertUnwindSafe(run));
                    if !matches!(result, Ok(Ok(()))) {
                        error!("the driver is aborted, because it can't call the Java program");
                        failed(None);
                        driver.failed();
                    }
                }
            })?;
        Ok(Self { queue, life })
    }

    /// Calls a method after all that wait.
    pub(crate) fn call(&self, method: &'static Method, arguments: Vec<Argument>) {
        self.push(Callback {
            method,
            arguments,
            is_error: false,
            then: None,
        });
    }

    /// Calls a method, and then `then` unless the method has thrown an exception.
    pub(crate) fn call_then(
        &self,
        method: &'static Method,
        arguments: Vec<Argument>,
        then: impl FnOnce() + Send + 'static,
    ) {
        self.push(Callback {
            method,
            arguments,
            is_error: false,
            then: Some(Box::new(then)),
        });
    }

    /// Aborts the driver if it runs, and calls a method that tells the user why. No other callbacks follow.
    pub(crate) fn fail(&self, method: &'static Method, reason: Argument) {
        if self.life.fail() {
            self.push(Callback {
                method,
                arguments: vec![reason],
                is_error: true,
                then: None,
            });
        }
    }

    /// Queues a callback. Waits while the queue is full, so that the sender of the events waits, too.
    fn push(&self, mut callback: Callback) {
        while let Err(TrySendError::Full(back)) = self.queue.try_send(callback) {
            if !back.is_error && !self.life.is_running() {
                return;
            }
            callback = back;
            thread::sleep(FULL_QUEUE_POLL_INTERVAL);
        }
    }
}

/// Makes a callback and all that wait behind it. In between the thread is not attached, because it would
/// keep the JVM from ending.
fn run(
    object: &DriverObject,
    life: &Life,
    first: Callback,
    callbacks: &Receiver<Callback>,
    failed: &impl Fn(Option<String>),
) -> Result<()> {
    JavaVM::singleton()?.attach_current_thread_for_scope(|env| {
        let mut next = Some(first);
        while let Some(callback) = next {
            if callback.is_error {
                make(env, object, callback, failed);
                life.failed();
            } else if life.is_running() {
                make(env, object, callback, failed);
            }
            next = callbacks.try_recv().ok();
        }
        Ok(())
    })
}

fn make(
    env: &Env<'_>,
    object: &DriverObject,
    callback: Callback,
    failed: &impl Fn(Option<String>),
) {
    let Callback {
        method,
        arguments,
        then,
        ..
    } = callback;
    match object.call(env, method, &arguments) {
        Ok(()) => {
            if let Some(then) = then {
                then();
            }
        }
        Err(error) => {
            error!(
                "the driver is aborted, because '{}' failed: {error}",
                method.name
            );
            failed(match error {
                CallError::Argument(_) => Some(error.to_string()),
                CallError::Method(_) => None,
            });
        }
    }
}
