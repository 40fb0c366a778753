//! A driver for executors.
//!
//! An actor that owns an [`ExecutorDriver`] stays subscribed to its agent, by the v1 executor API
//! or by libprocess (see [`Transport`]). The driver keeps updates until they are acknowledged, and
//! calls the methods of [`ExecutorActor`] for the agent's events. [`run()`] makes a program of it.

mod actor;
mod callbacks;
mod core;
mod environment;
mod events;
mod launch_trace;
mod libprocess;
#[doc(hidden)]
pub mod notes;
mod run;
mod transport;

pub use actor::{ExecutorActor, ExecutorDriver};
pub use core::{MAX_UPDATES, ShutdownReason, TooManyUpdates};
pub use environment::{Checkpointing, EnvironmentError, ExecutorEnvironment};
pub use run::{run, run_async};
pub use transport::Transport;
