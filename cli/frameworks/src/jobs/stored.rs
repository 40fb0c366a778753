//! The jobs in a state file, and the migration of files from before the core.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskState;
use scheduler_core::Timestamp;
use scheduler_core::state::{Failure, Run, State, Workload};
use serde::{Deserialize, Serialize};

use super::{Job, Jobs, When};
use crate::workloads::{Inherited, Workloads, revision};

/// The result of a run that has succeeded.
const FINISHED: &str = "finished";

#[derive(Serialize, Deserialize)]
pub(super) struct Stored {
    jobs: BTreeMap<String, Job>,
    /// A summary for those who read the state. It is only read in a migration.
    progress: BTreeMap<String, Progress>,
    #[serde(default)]
    is_unsent: bool,
    /// `None` in a file from before the core.
    core: Option<Workloads>,
}

/// The progress of a job.
#[derive(Serialize, Deserialize)]
struct Progress {
    /// Time since 1970 at which its periods start.
    met: Duration,
    /// Number of the last period for which the job became due.
    time: Option<u64>,
    /// For each job that it runs after, the number of successes that its runs have used.
    used: BTreeMap<String, u64>,
    /// Whether a run is due or in progress.
    due: bool,
    /// Number of failures of that run.
    failures: u32,
    /// Earliest time of its next attempt, since 1970.
    not_before: Duration,
    /// Number of successful runs.
    successes: u64,
    /// Number of runs that failed in all attempts.
    losses: u64,
    /// Result of the last attempt.
    last: Option<String>,
}

impl From<Jobs> for Stored {
    fn from(plan: Jobs) -> Self {
        let progress = |(name, job): (&String, &Job)| {
            let progress = Progress::of(plan.core.get(name)?, job, &plan.core);
            Some((name.clone(), progress))
        };
        Self {
            progress: plan.jobs.iter().filter_map(progress).collect(),
            jobs: plan.jobs,
            is_unsent: plan.is_unsent,
            core: Some(plan.core),
        }
    }
}

impl From<Stored> for Jobs {
    fn from(mut stored: Stored) -> Self {
        Self {
            is_unsent: stored.is_unsent || stored.core.is_none(),
            core: stored.core.take().unwrap_or_else(|| stored.migrate()),
            jobs: stored.jobs,
        }
    }
}

impl Stored {
    /// Builds the core's state. It adopts the tasks at the next tick.
    fn migrate(&self) -> Workloads {
        let mut state = State::default();
        for workload in self.jobs.iter().filter_map(|(it, job)| self.job(it, job)) {
            let name = workload.name.clone();
            state.workloads.insert(name, Arc::new(workload));
        }
        Workloads::new(state, Inherited::new())
    }

    fn job(&self, name: &str, job: &Job) -> Option<Workload> {
        let progress = self.progress.get(name)?;
        let mut workload = Workload::new(name.parse().ok()?, revision(Timestamp(0), job.to_core()));
        let runs = &mut workload.runs;
        runs.scheduled = progress.met.into();
        (runs.successes, runs.errors) = (progress.successes, progress.losses);
        if let When::Every(every) = job.when {
            let period = progress.time.map_or(0, |time| time.saturating_add(1));
            runs.next = Some(every.start_of(period, runs.scheduled));
        }
        for parent in job.parents() {
            let successes = self.progress.get(parent).map_or(0, |it| it.successes);
            if successes > progress.used.get(parent).copied().unwrap_or(0) {
                runs.finished_parents.extend(parent.parse().ok());
            }
        }
        if progress.due {
            runs.total = 1;
            runs.active.push(Run {
                number: 1,
                failures: progress.failures,
                not_before: progress.not_before.into(),
                ..Run::default()
            });
        }
        if let Some(last) = &progress.last {
            match last.split_once(": ") {
                None => runs.last_success = Some(runs.scheduled),
                Some((state, message)) => {
                    workload.last_failure = Some(Failure {
                        state: TaskState::from_str_name(state),
                        message: message.to_owned(),
                        ..Failure::default()
                    });
                }
            }
        }
        Some(workload)
    }
}

impl Progress {
    fn of(workload: &Workload, job: &Job, all: &Workloads) -> Self {
        let (runs, run) = (&workload.runs, workload.runs.active.first());
        let used = |name: &String| {
            let parent = all.get(name)?;
            let unused = u64::from(runs.finished_parents.contains(&parent.name));
            Some((name.clone(), parent.runs.successes.saturating_sub(unused)))
        };
        let time = match (&job.when, runs.next) {
            (When::Every(every), Some(next)) => {
                every.period_at(next, runs.scheduled).checked_sub(1)
            }
            _ => None,
        };
        let failure = workload.last_failure.as_ref();
        let failure = failure.filter(|it| Some(it.time) > runs.last_success);
        let failure = failure.map(|it| {
            let state = it.state.unwrap_or(TaskState::TaskFailed);
            format!("{}: {}", state.as_str_name(), it.message)
        });
        let not_before = run.map_or(runs.scheduled, |it| it.not_before.max(it.due));
        Self {
            met: runs.scheduled.since(Timestamp(0)),
            time,
            used: job.parents().iter().filter_map(used).collect(),
            due: run.is_some(),
            failures: run.map_or(0, |it| it.failures),
            not_before: not_before.since(Timestamp(0)),
            successes: runs.successes,
            losses: runs.errors,
            last: failure.or_else(|| runs.last_success.map(|_| FINISHED.to_owned())),
        }
    }
}
