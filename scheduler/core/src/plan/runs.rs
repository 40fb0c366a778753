//! The runs of a job: which to attempt, and what follows from an attempt.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Launch, Plan, Progress, Situation, Wait};
use crate::Timestamp;
use crate::spec::Job;
use crate::state::{FinishedRun, Goal, Instance, Obstacle, Run, RunResult, Runs, Workload};

/// Maximum number of runs of a job that are due or in progress.
pub const MAX_ACTIVE_RUNS: usize = 100;

/// Number of ended runs that are kept for each job.
const MAX_HISTORY: usize = 50;

/// Time after which an attempt on an unreachable agent has failed.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) fn plan(workload: &Workload, job: &Job, situation: &Situation<'_>) -> Plan {
    let (runs, now) = (&workload.runs, situation.now);
    let mut plan = Plan {
        wanted: u32::try_from(runs.active.len()).unwrap_or(u32::MAX),
        revision: workload.target().cloned(),
        progress: Progress::Done,
        ..Plan::default()
    };
    let mut attempted = BTreeSet::new();
    for instance in workload.tasks() {
        attempted.extend(instance.run);
        if let Some(since) = instance.unreachable_since
            && (instance.goal != Goal::Run
                || plan.has_timed_out(since, UNREACHABLE_TIMEOUT, situation))
        {
            plan.give_up.push(instance.id.clone());
        }
    }
    let allowed = if job.concurrent {
        MAX_ACTIVE_RUNS
    } else {
        usize::from(attempted.is_empty())
    };
    for run in runs.active.iter().take(allowed) {
        if !attempted.contains(&run.number) && plan.has_come(run.not_before, now) {
            match &situation.wait {
                Some(Wait::For(used)) => plan.obstacle = Some(Obstacle::Dependency(used.clone())),
                _ => plan.launch.push(Launch::Run(run.number)),
            }
        }
    }
    if let Some(next) = runs.next {
        plan.has_come(next, now);
    }
    plan
}

impl Runs {
    /// Makes a run due, and returns its number.
    pub fn add(&mut self, due: Timestamp, arguments: Option<String>) -> u64 {
        self.total += 1;
        self.active.push(Run {
            number: self.total,
            due,
            arguments,
            ..Run::default()
        });
        self.total
    }

    /// Records a failed attempt. Returns the run if that was its last one.
    pub fn fail(
        &mut self,
        job: &Job,
        attempt: &Instance,
        reason: String,
        now: Timestamp,
    ) -> Option<FinishedRun> {
        let number = attempt.run?;
        let run = self.active.iter_mut().find(|run| run.number == number)?;
        if run.failures >= job.retries {
            return self.finish(number, Some(attempt), RunResult::Failed(reason), now);
        }
        run.failures += 1;
        run.not_before = now + job.retry_delay;
        None
    }

    /// Ends an active run, and returns it.
    pub fn finish(
        &mut self,
        number: u64,
        attempt: Option<&Instance>,
        result: RunResult,
        now: Timestamp,
    ) -> Option<FinishedRun> {
        let index = self.active.iter().position(|run| run.number == number)?;
        let run = self.active.remove(index);
        match result {
            RunResult::Succeeded => {
                self.successes += 1;
                self.errors_since_success = 0;
                self.last_success = Some(now);
            }
            RunResult::Failed(_) => {
                self.errors += 1;
                self.errors_since_success += 1;
                self.last_error = Some(now);
            }
            RunResult::Killed | RunResult::Skipped => {}
        }
        let finished = FinishedRun {
            number,
            due: run.due,
            started: attempt.map(|it| it.staged),
            ended: now,
            attempts: run.failures + u32::from(attempt.is_some()),
            task_id: attempt.map(|it| it.task_id.clone()),
            host: attempt.map(|it| it.agent.host.clone()),
            agent_id: attempt.map(|it| it.agent.id.clone()),
            result,
        };
        if self.history.len() >= MAX_HISTORY {
            self.history.pop_front();
        }
        self.history.push_back(finished.clone());
        Some(finished)
    }
}
