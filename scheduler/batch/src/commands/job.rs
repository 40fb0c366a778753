//! A command of a batch, and the cost of each way in which its task can end.

use std::time::Duration;

use messages::v1::TaskState;
use model::task_state::TaskStateExt as _;
use serde::{Deserialize, Serialize};

use crate::batch_log::{LastRun, Record};
use crate::ended::{Cause, Circumstances, Ended, stored_exit_code};
use crate::tasks::Task;

/// Maximum number of times that a command runs again without using up an attempt.
pub const MAX_REPEATS: u32 = 10;

/// Maximum number of those after the end of its executor, which the command may have caused itself.
pub const MAX_CRASHES: u32 = 5;

/// A command.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Job {
    /// The shell command. Of a template, this is only shown: the task gets `input` in a variable.
    pub(crate) command: String,
    /// The line or number for the template.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) input: Option<String>,
    /// Number of attempts that have failed.
    pub(crate) failures: u32,
    /// Number of ends that were not the command's fault, and cost no attempt.
    pub(crate) repeats: u32,
    /// Number of those in which its executor ended.
    pub(crate) crashes: u32,
    /// Number of runs that were preempted. They cost nothing, and have no limit.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) preemptions: u64,
    /// Milliseconds for which those have run.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) preempted_millis: u64,
    /// Host of the last run.
    pub(crate) host: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) run: Option<Box<LastRun>>,
    pub(crate) result: Option<JobResult>,
    /// The reason why an agent could not start it.
    #[serde(skip)]
    pub(crate) refusal: Option<String>,
    /// The number of its last task that has ended. A restart keeps it, so that a repeated update counts once.
    #[serde(skip)]
    pub(crate) last_launch: u64,
}

/// The result of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredResult")]
pub(crate) struct JobResult {
    pub(crate) finished: bool,
    pub(crate) message: String,
    /// See [`Self::exit_code`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) failure_code: Option<u8>,
}

/// A result as any release has stored it.
#[derive(Deserialize)]
pub(crate) struct StoredResult {
    pub(crate) finished: bool,
    pub(crate) message: String,
    pub(crate) failure_code: Option<u8>,
}

impl From<StoredResult> for JobResult {
    fn from(stored: StoredResult) -> Self {
        Self {
            finished: stored.finished,
            failure_code: stored_exit_code(stored.failure_code, &stored.message),
            message: stored.message,
        }
    }
}

impl JobResult {
    /// Creates the failure of a command that has not run.
    pub(crate) const fn without_run(message: String) -> Self {
        Self {
            finished: false,
            message,
            failure_code: None,
        }
    }

    /// Returns the exit code, if the command has one. It is 0 only after a success.
    pub(crate) fn exit_code(&self) -> Option<u8> {
        if self.finished {
            Some(0)
        } else {
            self.failure_code
        }
    }
}

impl Job {
    pub(crate) fn new((command, input): (String, Option<String>)) -> Self {
        Self {
            command,
            input,
            ..Self::default()
        }
    }

    /// Forgets its result and its attempts.
    pub(crate) fn restart(&mut self) {
        let Self {
            command,
            input,
            last_launch,
            ..
        } = std::mem::take(self);
        *self = Self {
            last_launch,
            ..Self::new((command, input))
        };
    }

    pub(crate) fn has_finished(&self) -> bool {
        self.result.as_ref().is_some_and(|result| result.finished)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.result.as_ref().is_some_and(|result| !result.finished)
    }

    /// Returns whether it may share an executor. After a crash it gets its own, since one of an older
    /// agent has other commands at the same time, and either may have ended it.
    pub(crate) const fn may_share(&self) -> bool {
        self.crashes == 0
    }

    /// Returns its place in the queue, the lowest first. So a failing agent is tried with other
    /// commands each time, and uses up the repeats of none.
    pub(crate) const fn rank(&self) -> u32 {
        self.repeats
    }

    /// Remembers where and when a task of the command has run.
    pub(crate) fn note_run(&mut self, task: &Task, details: &Circumstances, now: Duration) {
        // The task may have ended long before this process started.
        let ended = details.time.map_or(now, |time| time.min(now));
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.host = Some(task.host.clone());
        self.last_launch = task.number;
        self.run = (!details.framework.is_empty()).then(|| {
            Box::new(LastRun {
                task: format!("{}.{}", task.name, task.number),
                framework: details.framework.clone(),
                agent: task.agent.clone(),
                executor: details.executor.clone(),
                start_millis: millis(task.launched),
                millis: millis(ended.saturating_sub(task.launched)),
            })
        });
    }

    /// Counts the last run as preempted, and returns its milliseconds.
    pub(crate) fn count_preemption(&mut self) -> u64 {
        let millis = self.run.as_ref().map_or(0, |it| it.millis);
        self.preemptions += 1;
        self.preempted_millis += millis;
        millis
    }

    /// Counts the end of a task as a success, a free repeat or a failed attempt.
    pub(crate) fn charge(
        &mut self,
        end: &Ended,
        cause: Cause,
        failure_code: Option<u8>,
        attempts: u32,
    ) {
        let (finished, mut message) = (*end == Ended::Finished, message(end));
        if cause != Cause::Command {
            let is_crash = cause == Cause::Executor;
            if self.repeats < MAX_REPEATS && !(is_crash && self.crashes >= MAX_CRASHES) {
                self.repeats += 1;
                self.crashes += u32::from(is_crash);
                self.refusal = (cause == Cause::Launch).then_some(message);
                return;
            }
            message = format!("{message} (after {} repeats)", self.repeats);
        }
        self.failures += u32::from(!finished);
        if finished || self.failures >= attempts {
            self.result = Some(JobResult {
                finished,
                message,
                failure_code,
            });
        }
    }

    /// Fails the command if the last agent could not start it. Returns whether that is so.
    pub(crate) fn fail_if_refused(&mut self) -> bool {
        let Some(message) = self.refusal.take() else {
            return false;
        };
        // The last run is not repeated after all.
        (self.repeats, self.failures) = (self.repeats.saturating_sub(1), self.failures + 1);
        self.result = Some(JobResult::without_run(message));
        true
    }

    /// Returns the number of its attempts that have ended.
    pub(crate) fn attempts(&self) -> u32 {
        self.failures + u32::from(self.has_finished())
    }

    /// Returns the number of its runs that cost no attempt.
    pub(crate) fn free_repeats(&self) -> u32 {
        u32::try_from(self.preemptions).map_or(u32::MAX, |it| it.saturating_add(self.repeats))
    }

    /// Returns its line of the log, if it has a result.
    pub(crate) fn record(&self, name: String) -> Option<Record> {
        let result = self.result.as_ref()?;
        Some(Record {
            name,
            finished: result.finished,
            host: self.host.clone().unwrap_or_default(),
            attempts: self.attempts(),
            repeats: self.free_repeats(),
            command: self.command.clone(),
            message: result.message.clone(),
            exit_code: result.exit_code(),
            run: self.run.as_deref().cloned(),
        })
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Describes an end that is no success.
pub(crate) fn message(end: &Ended) -> String {
    match end {
        Ended::Finished => String::new(),
        Ended::Failed {
            state: TaskState::TaskFailed,
            message,
        } => message.clone(),
        Ended::Failed { state, message } | Ended::Lost { state, message } => {
            format!("{}: {message}", state.name())
        }
    }
}
