//! `mesos run` and `mesos submit`: run commands until they end, and report the results.
//!
//! The scheduler's engine, [`scheduler_batch::Commands`], decides what to run. For an attached batch, the actor
//! [`Framework`] hosts it in the terminal. It stores each step before performing it, so a framework that was killed
//! continues after a restart. A detached batch is handed to the scheduler (`submit.rs`). `single.rs` connects a single
//! attached command to this process.

mod batch;
pub mod collect;
pub mod commands;
mod flags;
mod framework;
mod interruption;
mod journal;
pub mod missing_file;
mod program;
mod progress_bar;
pub mod session;
mod shell;
mod single;
mod submit;
mod suitable_agents;
pub mod terminal;

pub use framework::{Framework, Settings};
pub use journal::State;
pub use program::main;
use scheduler_batch::{Circumstances, Ended, Needs, Run, Tally, Task, Tasks, batch_log};
