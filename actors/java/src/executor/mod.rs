//! `org.apache.mesos.MesosExecutorDriver`.

mod actor;
mod methods;
mod natives;

use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use actors::executor_driver::ExecutorEnvironment;
use jni::Env;
use runtime::{Context, Handle, Placement};

use self::actor::Executor;
use crate::callbacks::Callbacks;
use crate::host;
use crate::life::{Life, Status};
use crate::object::DriverObject;
use crate::settings;
use crate::start_error::StartError;

/// Maximum time that `stop` waits until the agent has acknowledged all updates.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The native part of a driver.
#[derive(Debug)]
struct Driver {
    object: Arc<DriverObject>,
    life: Arc<Life>,
    /// The actor. It exists from a successful start on.
    executor: OnceLock<Handle<Executor>>,
}

impl Driver {
    fn new(object: DriverObject) -> Self {
        Self {
            object: Arc::new(object),
            life: Arc::new(Life::new()),
            executor: OnceLock::new(),
        }
    }

    /// Registers with the agent that has started this process, in the background. Reports errors to the user's
    /// `error` method.
    fn start(self: &Arc<Self>, env: &Env<'_>) -> Status {
        self.object
            .start(env, &self.life, methods::ERROR, || self.connect())
    }

    fn connect(self: &Arc<Self>) -> Result<(), StartError> {
        settings::load()?;
        let environment = ExecutorEnvironment::read(|name| std::env::var(name).ok())?;
        let aborted = Arc::clone(self);
        let callbacks = Callbacks::start(
            Arc::clone(&self.object),
            Arc::clone(&self.life),
            move |reason| {
                match reason {
                    Some(reason) => aborted.post(|executor, _| executor.fail(reason)),
                    None => aborted.life.abort(),
                };
            },
        )?;
        let driver = Arc::clone(self);
        let executor = host::with_node(None, move |node| {
            let executor = Executor::new(&environment, driver, callbacks);
            // With a thread of its own, because it waits while the queue of callbacks is full.
            node.spawn(node.next_id("executor"), executor, Placement::OwnThread)
        })??;
        // The actor does it, too: its first callback may come before.
        let _ = self.executor.set(executor);
        Ok(())
    }

    /// Ends the driver when the agent has acknowledged all updates.
    fn stop(&self) -> Status {
        self.life.stop(|| {
            if let Some(executor) = self.executor.get() {
                let (settled, is_settled) = mpsc::channel();
                executor.call(|executor, context| executor.leave(settled, context));
                let _ = is_settled.recv_timeout(STOP_TIMEOUT);
                self.finalize();
            }
        })
    }

    /// Has the actor make a call, if the driver runs.
    fn post(
        &self,
        call: impl FnOnce(&mut Executor, &mut Context<'_, Executor>) + Send + 'static,
    ) -> Status {
        let status = self.life.status();
        if status == Status::Running
            && let Some(executor) = self.executor.get()
        {
            executor.call(call);
        }
        status
    }

    /// Ends the actor.
    fn finalize(&self) {
        self.life.abort();
        if let Some(executor) = self.executor.get() {
            executor.call(|_, context| context.stop());
        }
    }
}
