//! The runs of a job: which to attempt, and what follows from an attempt.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Launch, Plan, Progress, STABLE_UPTIME, Situation, StopReason, Wait};
use crate::spec::Job;
use crate::state::{
    Cause, Doubt, FinishedRun, Goal, Instance, Obstacle, Run, RunDoubt, RunResult, Runs, Stage,
    Workload,
};
use crate::{Timestamp, shell_word};

/// Maximum number of runs of a job that are due or in progress.
pub const MAX_ACTIVE_RUNS: usize = 100;

/// Number of ended runs that are kept for each job.
pub(super) const MAX_HISTORY: usize = 50;

/// Time after which an attempt on an unreachable agent is given up, unless it has volumes.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(120);

/// Number of consecutive early interruptions that count as a failed attempt.
const MAX_INTERRUPTIONS: u32 = 10;

/// The longest delay after an interruption. The first is a second, and each doubles it.
pub(crate) const MAX_RESUME_DELAY: Duration = Duration::from_secs(60);

pub(super) fn plan(workload: &Workload, job: &Job, situation: &Situation<'_>) -> Plan {
    let (runs, now) = (&workload.runs, situation.now);
    let mut plan = Plan {
        wanted: u32::try_from(runs.active.len()).unwrap_or(u32::MAX),
        revision: workload.target().cloned(),
        progress: progress(workload),
        ..Plan::default()
    };
    let mut attempted = BTreeSet::new();
    for instance in workload.tasks() {
        attempted.extend(instance.run);
        plan.has_started |= instance.run == workload.gates.run && instance.started.is_some();
        plan.review_attempt(workload, instance, situation);
    }
    let holder = plan.choose_volumes(workload);
    let doubt = situation.unknown.doubt;
    let is_running_unknown = |run: &Run| matches!(run.doubt, Some(RunDoubt::Running(..)));
    let allowed = if job.concurrent {
        MAX_ACTIVE_RUNS
    } else {
        usize::from(attempted.is_empty() && !runs.active.iter().any(is_running_unknown))
    };
    let (held, free): (Vec<_>, Vec<_>) = runs.active.iter().partition(|run| run.is_held(doubt));
    if let Some(run) = held.iter().find(|run| !attempted.contains(&run.number)) {
        plan.hold(run, workload, job, situation);
    }
    // The runs of deployments never overlap, even if others may.
    let of_deployments = || {
        runs.active
            .iter()
            .filter(|run| run.cause.deployment().is_some())
    };
    let first = of_deployments()
        .find(|run| attempted.contains(&run.number))
        .or(of_deployments().find(|run| !run.is_held(doubt)));
    let is_behind = |run: &Run| {
        run.cause.deployment().is_some() && first.is_some_and(|first| first.number != run.number)
    };
    if let Some(first) = first.filter(|_| free.iter().any(|run| is_behind(run))) {
        plan.obstacle
            .get_or_insert(Obstacle::EarlierRun(workload.name.clone(), first.number));
    }
    for run in free.into_iter().filter(|run| !is_behind(run)).take(allowed) {
        if !attempted.contains(&run.number) && plan.is_due(run, job, situation) {
            match (&situation.wait, holder) {
                _ if situation.unknown.is_asking => plan.obstacle = Some(Obstacle::AskingAgents),
                (Some(Wait::Image(_)), _) => {}
                (Some(Wait::For(used)), _) => {
                    plan.obstacle = Some(Obstacle::Dependency(used.clone()))
                }
                (_, Some(holder)) if situation.draining.contains(&holder.id) => {
                    plan.obstacle = Some(Obstacle::AgentDraining(holder.agent.host.clone()));
                }
                (_, Some(holder)) => plan.launch.push(Launch::Again(holder.id.clone())),
                (_, None) => plan.launch.push(Launch::Run(run.number)),
            }
        }
    }
    if let Some(next) = runs.next {
        plan.has_come(next, now);
    }
    plan
}

/// Returns the progress of a job's version. Only one that runs on deployment has anything to wait for.
fn progress(job: &Workload) -> Progress {
    match (job.stage, job.gates.run) {
        (Stage::Waiting { .. }, _) => Progress::Ongoing,
        (_, Some(number)) => match progress_of_run(job, number) {
            Progress::Failed(reason) => Progress::Failed(format!("its run {reason}")),
            progress => progress,
        },
        (_, None) => Progress::Done,
    }
}

/// Returns the state of a job's run. The reason of a failure lacks its subject.
pub(crate) fn progress_of_run(job: &Workload, number: u64) -> Progress {
    if job.runs.active.iter().any(|run| run.number == number) {
        return Progress::Ongoing;
    }
    let ended = job.runs.history.iter().rfind(|run| run.number == number);
    match ended.map(|run| &run.result) {
        Some(RunResult::Succeeded) => Progress::Done,
        Some(RunResult::Failed(reason)) => {
            let run = format!("{}@{number}", job.name);
            let run = shell_word(&run);
            Progress::Failed(format!(
                "has failed: {reason}. `mesos logs {run}` shows its output"
            ))
        }
        Some(RunResult::Unknown) => {
            Progress::Failed("has an unknown result, because of a restore".to_owned())
        }
        _ => Progress::Failed("was killed or removed".to_owned()),
    }
}

impl Plan {
    /// Says why a run in doubt waits, and asks for a new plan when the next run takes its place.
    fn hold(&mut self, run: &Run, workload: &Workload, job: &Job, situation: &Situation<'_>) {
        let doubt = situation.unknown.doubt;
        self.obstacle = Some(match &run.doubt {
            Some(RunDoubt::Running(task, _)) => Obstacle::UnknownTask(task.clone()),
            _ if doubt.is_some_and(|doubt| !doubt.has_asked) => Obstacle::AskingAgents,
            _ => Obstacle::RunInDoubt(run.number, doubt.and_then(Doubt::awaited_host).cloned()),
        });
        if let Some(next) = doubt.and_then(|doubt| workload.runs.first_time_from(job, doubt.began))
        {
            self.has_come(next, situation.now);
        }
    }

    /// Returns whether a run's next attempt may start. The delay before a retry leaves out outages, because a new leader
    /// can't tell an outage from a former leader whose clock was behind.
    fn is_due(&mut self, run: &Run, job: &Job, situation: &Situation<'_>) -> bool {
        let has_come = self.has_come(run.not_before, situation.now);
        if run.failures == 0 || run.interruptions > 0 {
            return has_come;
        }
        let failed = run.not_before - job.retry_delay;
        let has_waited = self.has_timed_out(failed, job.retry_delay, situation);
        if has_come && !has_waited {
            self.obstacle = Some(Obstacle::RetryDelay);
        }
        has_come && has_waited
    }

    /// Decides about an attempt whose agent is being emptied or is unreachable.
    fn review_attempt(&mut self, job: &Workload, attempt: &Instance, situation: &Situation<'_>) {
        let Some(since) = attempt.unreachable_since else {
            if job.spec().resumes() && situation.draining.contains(&attempt.id) {
                self.end(job, attempt, StopReason::Interrupted);
            }
            return;
        };
        // A stopped attempt needs no proof of its end, since the master offers no volume that a task still uses.
        // It does offer shared ones.
        let shares = !attempt.group_volumes.is_empty();
        if attempt.goal != Goal::Run && !shares {
            self.give_up.push(attempt.id.clone());
        } else if shares || attempt.keeps_volumes() {
            self.obstacle = Some(Obstacle::AgentAway(attempt.agent.host.clone()));
        } else if self.has_timed_out(since, UNREACHABLE_TIMEOUT, situation) {
            self.give_up.push(attempt.id.clone());
        }
    }

    /// Returns the instance whose volumes a job's attempts get. Abandoned volumes that have returned are spares, and
    /// are used only if the job has no others.
    fn choose_volumes<'a>(&mut self, job: &'a Workload) -> Option<&'a Instance> {
        let holders: Vec<_> = job.volume_holders().collect();
        let mut spares = job.spares.clone();
        spares.retain(|id| holders.iter().any(|it| it.id == *id));
        spares.truncate(holders.len().saturating_sub(1));
        let holder = holders.into_iter().find(|it| !spares.contains(&it.id));
        self.spares = (spares != job.spares).then_some(spares);
        holder.filter(|_| job.spec().task.has_persistent_volumes())
    }
}

impl Runs {
    /// Makes a run due on request, and returns its number.
    pub fn add(&mut self, due: Timestamp, arguments: Option<String>) -> u64 {
        self.push(Run {
            due,
            arguments,
            ..Run::default()
        })
    }

    /// Makes a run due for another cause, and returns its number.
    pub(crate) fn add_for(&mut self, cause: Cause, due: Timestamp) -> u64 {
        self.push(Run {
            due,
            cause,
            ..Run::default()
        })
    }

    fn push(&mut self, run: Run) -> u64 {
        self.total += 1;
        self.active.push(Run {
            number: self.total,
            ..run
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
        let run = self.attempted_by(attempt)?;
        if run.failures >= job.retries {
            return self.finish(number, Some(attempt), RunResult::Failed(reason), now);
        }
        run.failures += 1;
        run.interruptions = 0;
        run.not_before = now + job.retry_delay;
        None
    }

    /// Records an attempt that the cluster has ended. Returns the run if that has happened too often, and no retry is left.
    pub(crate) fn interrupt(
        &mut self,
        job: &Job,
        attempt: &Instance,
        reason: &str,
        now: Timestamp,
    ) -> Option<FinishedRun> {
        let run = self.attempted_by(attempt)?;
        if attempt
            .started
            .is_some_and(|it| now.since(it) >= STABLE_UPTIME)
        {
            run.interruptions = 0;
        }
        let delay = Duration::from_secs(2_u64.saturating_pow(run.interruptions));
        run.not_before = now + delay.min(MAX_RESUME_DELAY);
        run.interruptions += 1;
        if run.interruptions < MAX_INTERRUPTIONS {
            return None;
        }
        let reason = format!("it was interrupted {MAX_INTERRUPTIONS} times in a row: {reason}");
        self.fail(job, attempt, reason, now)
    }

    /// Returns the run of an attempt, unless the run has ended.
    pub(crate) fn attempted_by(&mut self, attempt: &Instance) -> Option<&mut Run> {
        self.active
            .iter_mut()
            .find(|run| Some(run.number) == attempt.run)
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
        let mut run = self.active.remove(index);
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
            RunResult::Killed | RunResult::Cancelled | RunResult::Skipped | RunResult::Unknown => {}
        }
        // A run that is killed between two attempts still has the output of the earlier one.
        let last = attempt.map(|it| (it.task_id.clone(), it.agent.id.clone()));
        let (task_id, agent_id) = last.or_else(|| run.previous.take()).unzip();
        let finished = FinishedRun {
            number,
            due: run.due,
            started: attempt.map(|it| it.staged),
            ended: now,
            attempts: run.failures + u32::from(attempt.is_some()),
            task_id,
            host: attempt.map(|it| it.agent.host.clone()),
            agent_id,
            previous: run.previous,
            deployment: run.cause.deployment(),
            result,
        };
        if self.history.len() >= MAX_HISTORY {
            self.history.pop_front();
        }
        self.history.push_back(finished.clone());
        Some(finished)
    }
}
