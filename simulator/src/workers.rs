//! A framework with workers, and the processes of those workers.

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use actors::workers::{FRAMEWORK_VARIABLE, Worker, WorkerError, Workers, WorkersError};
use messages::v1::{CommandInfo, FrameworkInfo, TaskInfo};
use runtime::{Actor, Node, Pid};
use tokio::task::LocalSet;

use crate::cluster::Cluster;
use crate::framework::{FrameworkKind, runner};

/// The process of one worker. Dropping it kills the worker.
pub(crate) type WorkerProcess = Pin<Box<dyn Future<Output = Result<(), WorkerError>>>>;

/// Starts the worker of the framework's actor with this pid.
pub(crate) type WorkerProgram = Box<dyn Fn(Pid) -> WorkerProcess + Send>;

/// A running framework with workers, whose end [`Cluster::wait_for_workers`] awaits.
pub struct StartedWorkers(Rc<Cell<Option<Result<(), WorkersError>>>>);

impl Cluster {
    /// Starts `actor` as `Runner::run_workers` does. Its process is never restarted. Each of its workers joins it, and
    /// runs the actor that `create` returns, as `Worker::run` does.
    ///
    /// Nothing is uploaded or encrypted. Workers appear in [`tasks`](Self::tasks).
    pub fn start_workers<A: Actor, W: Actor>(
        &mut self,
        info: FrameworkInfo,
        workers: Workers,
        actor: A,
        create: impl Fn(Pid) -> W + Send + Sync + 'static,
    ) -> StartedWorkers {
        let (create, lives) = (Arc::new(create), self.lives.clone());
        let program: WorkerProgram = Box::new(move |framework| {
            let (create, world) = (Arc::clone(&create), lives.world());
            let main = async move {
                let worker = Worker::join_on(Node::offline(world), framework).await?;
                worker.run(&*create).await
            };
            // The sockets of its node are closed when the process ends.
            Box::pin(async move { LocalSet::new().run_until(main).await })
        });
        self.executors.commands.set_worker_program(program);

        let outcome = Rc::new(Cell::new(None));
        let started = StartedWorkers(Rc::clone(&outcome));
        let unstarted = Cell::new(Some((info, workers, actor)));
        self.add_framework(FrameworkKind::HasWorkers, async move |node| {
            if let Some((info, workers, actor)) = unstarted.take() {
                let command = CommandInfo::default();
                let run = runner(info).run_workers_on(&node, &node, command, workers, actor);
                outcome.set(Some(run.await));
            }
            Ok(())
        });
        started
    }

    /// Lets time pass until a framework with workers has ended, and returns what `Runner::run_workers` would.
    ///
    /// # Errors
    ///
    /// If the master refuses the framework, or no worker can start.
    pub fn wait_for_workers(&mut self, framework: StartedWorkers) -> Result<(), WorkersError> {
        self.wait_for("the end of the framework", |_| framework.0.take())
    }
}

/// Returns the pid of the framework's actor if a task is a worker.
pub(crate) fn framework_of(task: &TaskInfo) -> Option<Pid> {
    let variables = &task.command.as_ref()?.environment.as_ref()?.variables;
    let found = variables.iter().find(|it| it.name == FRAMEWORK_VARIABLE)?;
    found.value().parse().ok()
}
