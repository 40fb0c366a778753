//! The workers' side of a map.

use std::any::{Any, type_name};
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};
use std::sync::mpsc;
use std::{env, fmt, process, thread};

use runtime::{Actor, Context, Declaration, Pid};

use super::protocol::{Apply, Encoded, Ready, Transferable};
use crate::workers::{Worker, WorkerError};

/// The variable with the name of the function that a worker applies.
pub(super) const FUNCTION_VARIABLE: &str = "MESOS_WORKER_FUNCTION";

/// Maximum length of a panic's message in a response.
const MAX_PANIC_BYTES: usize = 2000;

/// Size of the function's stack. It is that of a main thread on Linux.
const STACK_BYTES: usize = 8 << 20;

/// A function from `I` to `O` that this program's workers can apply. [`register`] returns it.
pub struct Function<I, O> {
    /// The same in each copy of the program, and different for each function.
    pub(super) name: String,
    signature: PhantomData<fn(I) -> O>,
}

impl<I, O> Clone for Function<I, O> {
    fn clone(&self) -> Self {
        let (name, signature) = (self.name.clone(), PhantomData);
        Self { name, signature }
    }
}

impl<I, O> fmt::Debug for Function<I, O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Function({})", self.name)
    }
}

/// Makes a function available to [`Runner::map`](crate::framework::Runner::map).
///
/// Call it at the start of `main`, once for each function. **In a worker for this function it never returns:** it
/// applies the function to inputs, and then exits the process. A worker has neither your arguments nor your variables,
/// so pass settings in the inputs or by [`TaskSpec::env`](crate::framework::TaskSpec::env).
#[track_caller]
#[must_use]
pub fn register<I: Transferable, O: Transferable>(
    function: impl FnMut(I) -> O + Send + 'static,
) -> Function<I, O> {
    let name = format!("{} at {}", name_of(&function), Location::caller());
    if env::var(FUNCTION_VARIABLE).is_ok_and(|it| it == name) {
        runtime::run(work(function));
    }
    let signature = PhantomData;
    Function { name, signature }
}

fn name_of<F>(_: &F) -> &'static str {
    type_name::<F>()
}

/// Runs a worker, and exits the process, since the function may be in a long computation.
#[allow(
    clippy::print_stderr,
    reason = "the framework shows a worker's standard error to its user"
)]
async fn work<I: Transferable, O: Transferable>(function: impl FnMut(I) -> O + Send + 'static) {
    let outcome = match Worker::join().await {
        Ok(Some(worker)) => worker.apply(on_plain_thread(function)).await,
        Ok(None) => return,
        Err(error) => Err(error),
    };
    if let Err(error) = &outcome {
        eprintln!("{error}");
    }
    process::exit(outcome.is_err().into());
}

/// Moves a function to a thread without an event loop, where it may start a runtime of its own, as blocking clients do.
fn on_plain_thread<I: Transferable, O: Transferable>(
    mut function: impl FnMut(I) -> O + Send + 'static,
) -> impl FnMut(I) -> O + Send + 'static {
    let ((inputs, waiting), (done, outputs)) = (mpsc::channel(), mpsc::channel());
    let serve = move || {
        let mut apply = |input| catch_unwind(AssertUnwindSafe(|| function(input)));
        waiting.iter().try_for_each(|input| done.send(apply(input)))
    };
    // Without the thread, the channels are closed, and each input fails.
    let _ = thread::Builder::new().stack_size(STACK_BYTES).spawn(serve);
    move |input| {
        let output = inputs.send(input).ok().and_then(|()| outputs.recv().ok());
        let output = output.unwrap_or_else(|| Err(Box::new("the worker can't start a thread")));
        output.unwrap_or_else(|panic| resume_unwind(panic))
    }
}

impl Worker {
    /// Applies a function to the inputs of a map, as [`register`] does. For the simulator.
    #[doc(hidden)]
    pub async fn apply<I: Transferable, O: Transferable>(
        self,
        mut function: impl FnMut(I) -> O + Send + 'static,
    ) -> Result<(), WorkerError> {
        let function = Box::new(move |input: Encoded| {
            Encoded::new("output", &function(input.decode("input")?))
        });
        self.run(|coordinator| Mapper {
            coordinator,
            function,
        })
        .await
    }
}

/// The actor of a worker.
struct Mapper {
    coordinator: Pid,
    function: Box<dyn FnMut(Encoded) -> Result<Encoded, String> + Send>,
}

impl Actor for Mapper {
    const KIND: &'static str = "mapper";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Applies the function.", |mapper, _, Apply(input), _| {
            let applied = catch_unwind(AssertUnwindSafe(|| (mapper.function)(input)));
            applied.unwrap_or_else(|panic| Err(describe_panic(&*panic)))
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.send(&self.coordinator, Ready);
    }
}

fn describe_panic(panic: &dyn Any) -> String {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let message = formatted.or_else(|| panic.downcast_ref().copied());
    let mut text = format!(
        "the function has panicked: {}",
        message.unwrap_or("no message")
    );
    text.truncate(text.floor_char_boundary(MAX_PANIC_BYTES));
    text
}
