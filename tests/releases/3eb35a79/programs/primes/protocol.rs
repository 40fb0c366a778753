//! The messages between the framework and its executors.
//!
//! A plain message can be lost, so only progress travels that way. The work is part of the task, and the result
//! is part of its last update, which the agent repeats until the framework has it.

use serde::{Deserialize, Serialize};

/// The data of a task: count the primes below this number.
#[derive(Serialize, Deserialize)]
pub struct Count(pub u64);

/// The data of `TASK_FINISHED`: the number of primes.
#[derive(Serialize, Deserialize)]
pub struct Counted(pub u64);

/// Asks an executor for the [`Progress`] of each of its tasks.
#[derive(Serialize, Deserialize)]
pub struct ReportProgress;

/// Tells how many numbers a task has checked.
#[derive(Serialize, Deserialize)]
pub struct Progress {
    pub task: String,
    pub checked: u64,
}

actors::runtime::message!(
    Count = "primes.Count",
    Counted = "primes.Counted",
    ReportProgress = "primes.ReportProgress",
    Progress = "primes.Progress",
);
