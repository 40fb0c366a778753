//! The host of the framework under test.

use std::cell::Cell;
use std::error::Error;
use std::rc::Rc;

use actors::framework::{Inbox, Receive, Receiver, RunError, Runner, Scheduler};
use actors::scheduler_driver::{SchedulerActor, SchedulerDriver};
use messages::v1::FrameworkInfo;
use runtime::Node;
use tokio::task::LocalSet;

use crate::cluster::Cluster;
use crate::daemons::MASTER;
use crate::parts::node_config;

pub(crate) const FRAMEWORK_HOST: &str = "framework";

/// The kind of framework, which decides whether a fault may restart its process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameworkKind {
    RunsOnce,
    Restarts,
    /// Runs once, and its workers connect to it.
    HasWorkers,
}

/// A running [`Scheduler`], which [`Cluster::wait`] returns when it has ended.
pub struct Started<S>(Rc<Cell<Option<Result<S, RunError>>>>);

impl Cluster {
    /// Starts a scheduler as `Runner::run` does. Its process is never restarted.
    pub fn start<S: Scheduler>(&mut self, info: FrameworkInfo, scheduler: S) -> Started<S> {
        self.start_scheduler(info, scheduler, None)
    }

    /// Starts a scheduler as `Runner::run_with` does. Send its messages with `try_send`, since no time passes
    /// while the test blocks.
    pub fn start_with<S: Receive<M>, M: Send + 'static>(
        &mut self,
        info: FrameworkInfo,
        scheduler: S,
        inbox: Receiver<M>,
    ) -> Started<S> {
        self.start_scheduler(info, scheduler, Some(Inbox::new(inbox)))
    }

    /// Lets time pass until a scheduler has ended, and returns what `Runner::run` would.
    ///
    /// # Errors
    ///
    /// If the master refuses the framework, or has removed it after its `failover_timeout`.
    pub fn wait<S>(&mut self, framework: Started<S>) -> Result<S, RunError> {
        self.wait_for("the end of the framework", |_| framework.0.take())
    }

    /// Starts a framework actor as `Runner::serve` does. `create` is called again after each restart, so keep the
    /// actor's state in a `MemoryStore`. The test fails if the actor stops because the master has refused it.
    pub fn serve<A: SchedulerActor>(
        &mut self,
        info: FrameworkInfo,
        create: impl Fn(SchedulerDriver) -> A + 'static,
    ) {
        self.spawn(async move |node| Ok(runner(info.clone()).serve_on(&node, &create).await?));
    }

    /// Runs any code as the framework's process, and again after each restart. It gets a node with a port, and
    /// finds the master at [`MASTER`]. An error fails the test.
    pub fn spawn(&mut self, process: impl AsyncFn(Node) -> Result<(), Box<dyn Error>> + 'static) {
        self.add_framework(FrameworkKind::Restarts, process);
    }

    fn start_scheduler<S: Scheduler>(
        &mut self,
        info: FrameworkInfo,
        scheduler: S,
        inbox: Option<Inbox<S>>,
    ) -> Started<S> {
        let outcome = Rc::new(Cell::new(None));
        let started = Started(Rc::clone(&outcome));
        let unstarted = Cell::new(Some((info, scheduler, inbox)));
        self.add_framework(FrameworkKind::RunsOnce, async move |node| {
            if let Some((info, scheduler, inbox)) = unstarted.take() {
                outcome.set(Some(runner(info).run_on(&node, scheduler, inbox).await));
            }
            Ok(())
        });
        started
    }

    pub(crate) fn add_framework(
        &mut self,
        kind: FrameworkKind,
        process: impl AsyncFn(Node) -> Result<(), Box<dyn Error>> + 'static,
    ) {
        assert!(
            self.framework.is_none(),
            "a simulated cluster has only one framework"
        );
        self.framework = Some(kind);
        let (process, lives) = (Rc::new(process), self.lives.clone());
        self.sim.host(FRAMEWORK_HOST, move || {
            let (process, lives) = (Rc::clone(&process), lives.clone());
            async move {
                let main = async {
                    let node = Node::start(node_config(FRAMEWORK_HOST, lives.world())).await?;
                    process(node).await
                };
                // The sockets of its actors are closed when the process ends.
                let tasks = LocalSet::new();
                let result = tasks.run_until(main).await;
                result.map_err(|error| format!("the framework has failed: {error}").into())
            }
        });
    }
}

pub(crate) fn runner(mut info: FrameworkInfo) -> Runner {
    if info.user.is_empty() {
        "simulator".clone_into(&mut info.user);
    }
    Runner::new(MASTER, info).without_signal_handlers()
}
