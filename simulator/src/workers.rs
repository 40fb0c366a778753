//! A framework with workers, and the processes of those workers.

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use actors::workers::{
    FRAMEWORK_VARIABLE, MapError, Transferable, Worker, WorkerError, Workers, WorkersError,
};
use messages::v1::{CommandInfo, FrameworkInfo, TaskInfo};
use runtime::{Actor, Node, Pid};
use tokio::sync::mpsc::channel;
use tokio::task::LocalSet;

use crate::cluster::Cluster;
use crate::framework::{FrameworkKind, runner};
use crate::parts::panics;

/// The process of one worker. Dropping it kills the worker.
pub(crate) type WorkerProcess = Pin<Box<dyn Future<Output = Result<(), WorkerError>>>>;

/// Starts a worker, given the pid of the framework's actor and the ID of the worker's task.
pub(crate) type WorkerProgram = Box<dyn Fn(Pid, String) -> WorkerProcess + Send>;

/// A running framework with workers, whose end [`Cluster::wait_for_workers`] awaits.
pub struct StartedWorkers(Rc<Cell<Option<Result<(), WorkersError>>>>);

/// The outcomes of a map, in the order of their arrival.
type Outcomes<I, O> = Vec<Result<(I, O), MapError<I>>>;

/// A running map, whose end [`Cluster::wait_for_map`] awaits.
pub struct StartedMap<I, O>(Rc<Cell<Option<Outcomes<I, O>>>>);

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
        let create = Arc::new(create);
        self.set_worker_program(move |worker| {
            let create = Arc::clone(&create);
            Box::pin(async move { worker.run(&*create).await })
        });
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

    /// Maps inputs over workers, as `Runner::map` does with a registered function. The function takes no simulated time.
    /// As in production, its panic fails only the attempt.
    pub fn start_map<I: Transferable, O: Transferable>(
        &mut self,
        info: FrameworkInfo,
        workers: Workers,
        function: impl Fn(I) -> O + Send + Sync + 'static,
        inputs: impl IntoIterator<Item = I> + 'static,
    ) -> StartedMap<I, O> {
        let function = Arc::new(function);
        self.set_worker_program(move |worker| {
            let function = Arc::clone(&function);
            Box::pin(worker.apply(move |input| panics::tolerate(|| function(input))))
        });
        let outcomes = Rc::new(Cell::new(None));
        let started = StartedMap(Rc::clone(&outcomes));
        let unstarted = Cell::new(Some((info, workers, inputs)));
        self.add_framework(FrameworkKind::HasWorkers, async move |node| {
            let Some((info, workers, inputs)) = unstarted.take() else {
                return Ok(());
            };
            let ((feeder, fed), (sender, mut arriving)) = (channel(1), channel(1));
            let feed = async move {
                for input in inputs {
                    if feeder.send(input).await.is_err() {
                        return;
                    }
                }
            };
            let mut all = Vec::new();
            let collect = async {
                while let Some(outcome) = arriving.recv().await {
                    all.push(outcome);
                }
            };
            let run = runner(info).map_on(&node, workers, fed, sender);
            let (end, (), ()) = tokio::join!(run, feed, collect);
            all.extend(end.err().map(|error| Err(MapError::Framework(error))));
            outcomes.set(Some(all));
            Ok(())
        });
        started
    }

    /// Lets time pass until a map has ended, and returns all that the iterator of `Runner::map` would.
    pub fn wait_for_map<I, O>(
        &mut self,
        map: StartedMap<I, O>,
    ) -> Vec<Result<(I, O), MapError<I>>> {
        self.wait_for("the end of the map", |_| map.0.take())
    }

    /// Sets the code that each worker runs once it has joined.
    fn set_worker_program(&self, run: impl Fn(Worker) -> WorkerProcess + Send + Sync + 'static) {
        let (run, lives) = (Arc::new(run), self.lives.clone());
        let program: WorkerProgram = Box::new(move |framework, task| {
            let (run, world) = (Arc::clone(&run), lives.world());
            let main = async move {
                run(Worker::join_as(Node::offline(world), framework, Some(task)).await?).await
            };
            // The sockets of its node are closed when the process ends.
            Box::pin(async move { LocalSet::new().run_until(main).await })
        });
        self.executors.commands.set_worker_program(program);
    }
}

/// Returns the pid of the framework's actor if a task is a worker.
pub(crate) fn framework_of(task: &TaskInfo) -> Option<Pid> {
    let variables = &task.command.as_ref()?.environment.as_ref()?.variables;
    let found = variables.iter().find(|it| it.name == FRAMEWORK_VARIABLE)?;
    found.value().parse().ok()
}
