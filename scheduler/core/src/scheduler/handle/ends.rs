//! The end of a task, and what it means for its instance, its service or job, and its agent.

use std::time::Duration;

use extensions::ends::{Details, LaunchStage};
use messages::v1::TaskState;
use model::task_state::TaskStateExt as _;

use super::{runs, volume_mounts};
use crate::Timestamp;
use crate::plan::{STABLE_UPTIME, delay_after_end};
use crate::scheduler::Turn;
use crate::scheduler::parts::{Failures, Store};
use crate::scheduler::update::TerminalUpdate;
use crate::spec::{Job, Restart};
use crate::state::{
    Failure, FinishedInstance, FinishedRun, Goal, Instance, Owner, Phase, RunResult, Runs,
    Shutdown, Workload,
};

/// Time after which a run is launched again that has met a full disk.
const FULL_DISK_DELAY: Duration = Duration::from_secs(5);

/// The end of an instance's task. `workload` and `instance` are as they were before it.
pub(crate) struct TaskEnd<'a> {
    workload: &'a Workload,
    instance: &'a Instance,
    update: TerminalUpdate,
    cause: EndCause,
    /// Whether the agent is the likely cause, so that the end does not count against a rollout.
    is_agents_fault: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum EndCause {
    /// The scheduler has stopped the task.
    Stopped,
    /// The task has exited with status 0.
    Finished,
    /// The task has failed by its own fault.
    Failed,
    /// The task was lost with its agent, or was killed by an operator.
    Lost,
    /// The launch was lost. That is no attempt.
    NotLaunched,
    /// The agent's disk was full. That is no attempt, and no fault of the version.
    DiskFull,
}

impl<'a> TaskEnd<'a> {
    /// Finds the cause of an end.
    pub(crate) fn new(
        workload: &'a Workload,
        instance: &'a Instance,
        mut update: TerminalUpdate,
    ) -> Self {
        if instance.is_known_to_have_started() {
            update.stage = LaunchStage::MayHaveRun;
        }
        let cause = match (&instance.goal, update.state, update.stage) {
            (Goal::Stop | Goal::Wipe, _, _) => EndCause::Stopped,
            (Goal::Fail(reason), _, _) => {
                update.message.clone_from(reason);
                update.details = Details::default();
                // A job has no health checks, so its launch has timed out.
                update.is_interruption = instance.run.is_some();
                EndCause::Failed
            }
            (Goal::Resume, TaskState::TaskKilled, _) => EndCause::Stopped,
            (_, _, LaunchStage::DiskFull) => EndCause::DiskFull,
            (_, TaskState::TaskFinished, _) => EndCause::Finished,
            (_, TaskState::TaskFailed | TaskState::TaskError, _) => EndCause::Failed,
            (_, _, LaunchStage::NotForwarded | LaunchStage::NotDelivered) => EndCause::NotLaunched,
            _ => EndCause::Lost,
        };
        Self {
            workload,
            instance,
            update,
            cause,
            is_agents_fault: false,
        }
    }

    /// Describes an end for which no update will come.
    pub(crate) fn inferred(
        workload: &'a Workload,
        instance: &'a Instance,
        state: TaskState,
        message: String,
    ) -> Self {
        let update = TerminalUpdate {
            state,
            message,
            stage: LaunchStage::MayHaveRun,
            details: Details::default(),
            is_interruption: true,
            is_own_exit: false,
            is_from_agent: false,
        };
        Self::new(workload, instance, update)
    }

    /// Counts the end for or against the agent. The agent is to blame if the workload has failed there before, and
    /// has tasks elsewhere.
    pub(crate) fn judge_agent(&mut self, failures: &mut Failures, now: Timestamp) {
        let (name, own) = (&self.workload.name, self.instance);
        if self.is_success() || uptime(own, now) >= STABLE_UPTIME {
            failures.clear(name, own);
        } else if !matches!(self.cause, EndCause::Stopped | EndCause::Lost)
            && self.update.stage != LaunchStage::NotForwarded
        {
            let is_repeated = failures.add(name, own, now);
            let mut alike = self.workload.tasks().filter(|it| it.config == own.config);
            self.is_agents_fault = is_repeated && alike.any(|it| it.agent.id != own.agent.id);
        }
    }

    /// Removes the task, and counts its end. The instance stays if it has volumes.
    pub(crate) fn record(self, store: &mut Store, turn: &mut Turn<'_, '_>) {
        let (name, instance) = (&self.workload.name, self.instance);
        let idle = store.put_instance(name, self.idle_instance());
        for task in instance.task_ids() {
            if self.update.is_from_agent || self.update.stage == LaunchStage::NotForwarded {
                store.record_confirmed_end(task);
            } else {
                store.record_given_up(task, turn.now);
            }
        }
        if self.has_not_started() {
            volume_mounts::task_not_started(store, instance);
        } else {
            volume_mounts::task_ended(store, instance, turn.now);
        }
        store.settle(
            &Owner::Instance(name.clone(), instance.id.clone()),
            turn.now,
        );
        turn.publish_task(name, idle, self.update.state, self.update.message.clone());
        if instance.started.is_none() && self.cause == EndCause::Failed {
            store.suspect_folders(instance);
        }
        let doubt = store.doubt().filter(|_| instance.run.is_some()).cloned();
        let Some(workload) = store.edit(name) else {
            return;
        };
        if !self.is_success() && self.cause != EndCause::Stopped {
            workload.last_failure = Some(Failure {
                task_id: instance.task_id.clone(),
                agent_id: instance.agent.id.clone(),
                host: instance.agent.host.clone(),
                state: Some(self.update.state),
                message: self.update.message.clone(),
                details: self.update.details,
                time: turn.now,
                version: instance.version,
            });
        }
        let is_by_cluster = matches!(self.cause, EndCause::Lost | EndCause::NotLaunched);
        if is_by_cluster && self.update.is_interruption && self.update.is_from_agent {
            let shutdown = Shutdown {
                time: turn.now,
                host: instance.agent.host.clone(),
            };
            workload.interrupt_files(&instance.task_id, shutdown);
        }
        let Some(job) = self.workload.spec().job() else {
            return self.count_for_service(workload, turn.now);
        };
        let run = workload.runs.attempted_by(instance);
        let was_doubtful = run.as_ref().is_some_and(|run| run.doubt.is_some());
        // The master's word proves nothing about a run that a lost state may have gone on with.
        let is_conclusive = self.update.is_from_agent
            || matches!(self.cause, EndCause::Finished | EndCause::Stopped);
        if let Some(run) = run.filter(|run| !is_conclusive && run.is_held(doubt.as_ref())) {
            run.previous = Some((instance.task_id.clone(), instance.agent.id.clone()));
        } else if let Some(run) = self.count_for_job(&mut workload.runs, job, turn.now) {
            runs::announce_end(store, name, run, was_doubtful, turn);
        }
    }

    fn idle_instance(&self) -> Instance {
        let mut idle = self.instance.clone();
        (idle.phase, idle.unreachable_since) = (Phase::Idle, None);
        idle.has_data |= self.cause == EndCause::Finished;
        idle
    }

    /// Counts a restart. An end that is likely to recur also delays the next launch, and may count against a rollout.
    fn count_for_service(&self, service: &mut Workload, now: Timestamp) {
        if let EndCause::Stopped | EndCause::NotLaunched = self.cause {
            return;
        }
        if self.is_success()
            || (self.cause == EndCause::Failed && self.own_exit() == Some(Restart::Never))
        {
            return self.record_finished(service);
        }
        service.restarts += 1;
        if self.cause == EndCause::Lost {
            // The failures before a stable instance are over.
            let was_stable = uptime(self.instance, now) >= STABLE_UPTIME;
            service
                .delay
                .take_if(|delay| was_stable && delay.until <= now);
            return;
        }
        let mut wanted = service.target().into_iter().chain(service.canary());
        let own = wanted.find(|it| it.config == self.instance.config);
        if let Some(settings) = own.and_then(|it| it.spec.service()) {
            let uptime = uptime(self.instance, now);
            service.delay = delay_after_end(service.delay, settings.backoff, uptime, now);
        }
        // Scaling keeps older instances, which say nothing about the change.
        let is_new = self.instance.version == service.current.version;
        if is_new && !self.is_agents_fault && self.cause != EndCause::DiskFull {
            service.rollout_failures = service.rollout_failures.saturating_add(1);
        }
    }

    fn record_finished(&self, service: &mut Workload) {
        let instance = self.instance;
        let finished = FinishedInstance {
            task_id: instance.task_id.clone(),
            host: instance.agent.host.clone(),
            version: instance.version,
            config: instance.config,
            staged: instance.staged,
            has_failed: self.cause == EndCause::Failed,
        };
        service.finished.insert(instance.id.clone(), finished);
        // Its earlier failures are no crash loop any more.
        service.delay = None;
    }

    /// Records the end of an attempt. Returns its run if that has ended too.
    pub(super) fn count_for_job(
        &self,
        runs: &mut Runs,
        job: &Job,
        now: Timestamp,
    ) -> Option<FinishedRun> {
        let finished = self.judge_attempt(runs, job, now);
        if let Some(run) = runs
            .attempted_by(self.instance)
            .filter(|_| self.cause != EndCause::NotLaunched)
        {
            run.previous = Some((
                self.instance.task_id.clone(),
                self.instance.agent.id.clone(),
            ));
        }
        finished
    }

    fn judge_attempt(&self, runs: &mut Runs, job: &Job, now: Timestamp) -> Option<FinishedRun> {
        let (attempt, number) = (self.instance, self.instance.run?);
        let reason = match self.update.message.as_str() {
            "" => self.update.state.name(),
            message => message,
        };
        match self.cause {
            EndCause::Finished => runs.finish(number, Some(attempt), RunResult::Succeeded, now),
            EndCause::Stopped if attempt.goal == Goal::Resume => None,
            EndCause::Stopped => runs.finish(number, Some(attempt), RunResult::Killed, now),
            EndCause::NotLaunched => None,
            EndCause::DiskFull => {
                runs.attempted_by(attempt)?.not_before = now + FULL_DISK_DELAY;
                None
            }
            _ if job.resume && self.update.is_interruption => {
                runs.interrupt(job, attempt, reason, now)
            }
            EndCause::Lost | EndCause::Failed => runs.fail(job, attempt, reason.to_owned(), now),
        }
    }

    /// Returns whether the task has certainly not started.
    fn has_not_started(&self) -> bool {
        use LaunchStage::{DiskFull, NotForwarded, NotStarted};
        matches!(self.update.stage, NotForwarded | DiskFull | NotStarted)
    }

    /// Returns whether a job's attempt has succeeded, or an instance with `restart: on-failure` has done its work.
    fn is_success(&self) -> bool {
        let has_done_its_work = self.own_exit().is_some_and(|it| it != Restart::Always);
        self.cause == EndCause::Finished && (self.instance.run.is_some() || has_done_its_work)
    }

    /// Returns the policy of its service, if the task has exited by itself.
    fn own_exit(&self) -> Option<Restart> {
        let service = self.workload.serving_spec().service();
        let own = self
            .workload
            .canary()
            .filter(|it| it.config == self.instance.config);
        let service = own.and_then(|it| it.spec.service()).or(service);
        (self.update.is_own_exit && self.instance.phase != Phase::Killing)
            .then_some(service?.restart)
    }
}

/// Returns the time for which a task has worked. That is zero if it has never been healthy.
fn uptime(instance: &Instance, now: Timestamp) -> Duration {
    let was_healthy = instance.health.iter().all(|it| it.first_success.is_some());
    let started = instance.started.filter(|_| was_healthy);
    started.map_or(Duration::ZERO, |started| now.since(started))
}
