//! The frameworks that run in a terminal:
//!
//! - `mesos-run` runs commands until they end and reports the results.
//! - `mesos-services` keeps services running.
//! - `mesos-jobs` runs jobs at their times or after other jobs.
//!
//! The last two are frozen: they work as released, and new features go to `mesos-scheduler`.
//!
//! Each has a [`Plan`], a pure state machine that decides what to run. The actor [`Framework`]
//! launches and monitors the tasks for all of them. It stores each step before performing it, so a
//! framework that was killed continues after a restart. The plans for services and jobs wrap the
//! scheduler's core, [`scheduler_core::Scheduler`], which makes their decisions (`workloads.rs`). That of a batch is the
//! scheduler's engine, [`scheduler_batch::Commands`].

mod batch;
pub mod collect;
pub mod commands;
pub mod detached;
mod flags;
mod former_paths;
mod framework;
pub mod jobs;
mod journal;
mod live_output;
pub mod missing_file;
mod plan;
mod program;
mod progress_bar;
pub mod services;
mod shell;
mod submit;
mod suitable_agents;
mod workloads;

#[doc(hidden)]
pub use former_paths::*;
pub use framework::{Framework, Settings};
pub use journal::State;
pub use plan::Plan;
pub use program::{jobs_main, main, run_main, services_main};
pub use scheduler_batch::{Circumstances, Ended, Needs, Run, Tally, Task, Tasks, batch_log};
