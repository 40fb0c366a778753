//! The state that survives a restart of the framework.

use actors::messages::v1::AgentId;
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct State {
    /// Set at the first subscription. With it, the next process takes the tasks over.
    pub framework_id: Option<String>,
    pub jobs: Vec<Job>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Job {
    pub below: u64,
    /// Number of tasks that were launched for the job.
    pub attempts: u32,
    /// The job's latest task, until it ends.
    pub task: Option<Task>,
    /// The result.
    pub primes: Option<u64>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Task {
    pub id: String,
    pub agent: AgentId,
}

impl State {
    /// Returns the number of the first job that needs a task.
    pub fn next_job(&self) -> Option<usize> {
        let waits = |job: &Job| job.task.is_none() && job.primes.is_none();
        self.jobs.iter().position(waits)
    }

    /// Returns the number of the job that waits for this task.
    pub fn job_of(&self, task: &str) -> Option<usize> {
        let waits = |job: &Job| job.task.as_ref().is_some_and(|it| it.id == task);
        self.jobs.iter().position(waits)
    }

    /// Returns the tasks that have not ended.
    pub fn tasks(&self) -> impl Iterator<Item = &Task> {
        self.jobs.iter().filter_map(|job| job.task.as_ref())
    }
}
