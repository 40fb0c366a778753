//! The caller's side of a map: it feeds the inputs in, and reads the outcomes.

use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, JoinHandle, Thread};
use std::{env, fmt};

use messages::v1::CommandInfo;
use runtime::Node;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::coop::unconstrained;

use super::Outcome;
use super::coordinator::Coordinator;
use super::error::MapError;
use super::function::{FUNCTION_VARIABLE, Function};
use super::protocol::Transferable;
use crate::framework::{Runner, signals};
use crate::workers::start::Running;
use crate::workers::{Workers, WorkersError};

/// Maximum number of outcomes that wait for the caller before the workers get no new inputs.
const MAX_UNREAD_OUTCOMES: usize = 16;

impl Runner {
    /// Applies a [registered](crate::workers::register) function to each input, on copies of this program. Returns an
    /// iterator of the inputs with their outputs, in the order in which they finish.
    ///
    /// Inputs are taken as workers become free and outcomes are read, on a thread of their own. So they may be endless,
    /// or block. An input or output may have 16 MB.
    ///
    /// An input is [repeated](Workers::retries) if the function panics, or if its worker crashes or hangs. After that it
    /// fails by itself, as [`MapError::Input`]. Attempts that end by preemption don't count. So the
    /// function may run more than once for an input, but each input has one outcome.
    pub fn map<I: Transferable, O: Transferable>(
        self,
        mut workers: Workers,
        function: Function<I, O>,
        inputs: impl IntoIterator<Item = I, IntoIter: Send + 'static>,
    ) -> Outcomes<I, O> {
        let (sender, arriving) = channel(MAX_UNREAD_OUTCOMES);
        if let Err(error) = check(&workers) {
            let _ = sender.try_send(Err(MapError::Framework(error)));
            return Outcomes {
                arriving,
                framework: None,
                feeder: None,
            };
        }
        if self.handles_signals {
            signals::restore_default_between_runs();
        }
        let ((feed, fed), mut inputs) = (channel(1), inputs.into_iter());
        // Sending fails when the framework has ended.
        let feeder = thread::spawn(move || _ = inputs.try_for_each(|it| feed.blocking_send(it)));
        workers.task = workers.task.env(FUNCTION_VARIABLE, &function.name);
        let coordination = Coordinator::create(fed, sender, workers.retries);
        Outcomes {
            arriving,
            framework: Some(self.spawn_workers(workers, coordination)),
            feeder: Some(feeder),
        }
    }

    /// Does the work of [`map`](Self::map) on a given node, for the simulator.
    #[doc(hidden)]
    pub async fn map_on<I: Transferable, O: Transferable>(
        self,
        node: &Node,
        workers: Workers,
        inputs: Receiver<I>,
        outcomes: Sender<Result<(I, O), MapError<I>>>,
    ) -> Result<(), WorkersError> {
        let coordination = Coordinator::create(inputs, outcomes, workers.retries);
        let end = self
            .coordinate(node, node, CommandInfo::default(), workers, coordination)
            .await;
        // Closes both channels.
        node.terminate(&node.pid(<Coordinator<I, O> as runtime::Actor>::KIND));
        end
    }
}

fn check(workers: &Workers) -> Result<(), WorkersError> {
    // Otherwise each worker would start workers of its own.
    if env::var_os(FUNCTION_VARIABLE).is_some() {
        return Err(WorkersError::Unregistered);
    }
    (workers.count > 0)
        .then_some(())
        .ok_or(WorkersError::ZeroWorkers)
}

/// The outcomes of [`Runner::map`]. The iterator ends when the framework has ended with its workers. Dropping it
/// before ends them, too.
///
/// It panics if the iterator of the inputs has panicked, after the outcomes of the inputs before.
#[must_use = "dropping it ends the map"]
pub struct Outcomes<I, O> {
    arriving: Receiver<Outcome<I, O>>,
    framework: Option<Running>,
    /// The thread that reads the inputs.
    feeder: Option<JoinHandle<()>>,
}

impl<I, O> Outcomes<I, O> {
    /// Does the same as `next` in async code.
    pub async fn next_async(&mut self) -> Option<Result<(I, O), MapError<I>>> {
        if let Some(outcome) = self.arriving.recv().await {
            return Some(outcome);
        }
        let end = self.framework.as_mut()?.end().await;
        match (end, self.feeder.take()) {
            // The feeder may wait for an input for ever.
            (Err(error), _) => Some(Err(MapError::Framework(error))),
            (Ok(()), feeder) => feeder?
                .join()
                .map_or_else(|panic| resume_unwind(panic), |()| None),
        }
    }
}

impl<I, O> Iterator for Outcomes<I, O> {
    type Item = Result<(I, O), MapError<I>>;

    fn next(&mut self) -> Option<Self::Item> {
        block_on(self.next_async())
    }
}

/// Waits for the teardown, since the program often exits next.
impl<I, O> Drop for Outcomes<I, O> {
    fn drop(&mut self) {
        if let Some(framework) = &mut self.framework {
            framework.stopper.stop();
            let _ = block_on(framework.end());
        }
    }
}

impl<I, O> fmt::Debug for Outcomes<I, O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outcomes").finish_non_exhaustive()
    }
}

/// Waits for a future that needs no runtime. Tokio's own `blocking_recv` would panic inside one.
fn block_on<F: Future>(future: F) -> F::Output {
    struct Unpark(Thread);

    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }

    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = pin!(unconstrained(future));
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        thread::park();
    }
}
