//! The end of a task, and what it means for its service or job.

use std::sync::Arc;
use std::time::Duration;

use messages::v1::task_status::{Reason, Source};
use messages::v1::{TaskState, TaskStatus};
use model::task_state::TaskStateExt as _;

use super::updates::message_of;
use super::{Scheduler, TaskRef, Turn};
use crate::event::Event;
use crate::plan::{STABLE_UPTIME, delay_after_end};
use crate::spec::{Job, Kind, Trigger};
use crate::state::{Failure, FinishedRun, Goal, Instance, Phase, RunResult, Runs, Workload};
use crate::{Name, Timestamp};

/// The end of the master's answer for a task that its registered agent has not reported. Only this
/// text tells it from a repeated `TASK_GONE` of a task that has run.
const UNKNOWN_TO_AGENT: &str = "unknown to the agent";

/// The system's words for a full disk. Agents, also those of Apache Mesos, have no reason code for it.
const FULL_DISK: &str = "No space left on device";

/// Time after which a run is launched again that has met a full disk.
const FULL_DISK_DELAY: Duration = Duration::from_secs(5);

/// The facts about a task's end.
pub(super) struct Ending {
    pub(super) state: TaskState,
    pub(super) message: String,
    pub(super) reach: Reach,
}

/// The furthest point that a launch can have reached, according to its terminal update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// The master has not passed it on.
    Master,
    /// Its agent says that it has not arrived there, or not at the executor.
    Agent,
    /// Its container could not be created, because the agent's disk is full.
    Disk,
    /// It was refused, killed before it reached its executor, or its container could not be created.
    Container,
    /// The task may have run.
    Task,
}

/// The meaning of a task's end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// The scheduler has asked for it.
    Asked,
    /// It has exited with status 0.
    Finished,
    /// It has failed by its own fault.
    Failed,
    /// It was lost with its agent, or was killed by an operator.
    Lost,
    /// Its launch was lost. That is no attempt.
    NotLaunched,
    /// Its agent's disk was full. That is no attempt, and no fault of its version.
    NoSpace,
}

impl Ending {
    /// Returns the end of a task that may have run.
    pub(super) fn new(state: TaskState, message: String) -> Self {
        Self {
            state,
            message,
            reach: Reach::Task,
        }
    }

    pub(super) fn of(status: &TaskStatus) -> Self {
        let reason = status.reason.map(|_| status.reason());
        let is_repeated = reason == Some(Reason::Reconciliation);
        let is_unborn = reason == Some(Reason::ContainerLaunchFailed)
            || status.state() == TaskState::TaskDropped;
        let reach = match status.state() {
            _ if is_unborn && status.message().contains(FULL_DISK) => Reach::Disk,
            TaskState::TaskDropped if status.source() == Source::Master && !is_repeated => {
                Reach::Master
            }
            TaskState::TaskDropped => Reach::Agent,
            TaskState::TaskGone if is_repeated && status.message().ends_with(UNKNOWN_TO_AGENT) => {
                Reach::Agent
            }
            TaskState::TaskError => Reach::Container,
            _ if matches!(
                reason,
                Some(Reason::ContainerLaunchFailed | Reason::TaskKilledDuringLaunch)
            ) =>
            {
                Reach::Container
            }
            _ => Reach::Task,
        };
        Self {
            state: status.state(),
            message: message_of(status),
            reach,
        }
    }
}

impl Scheduler {
    /// Removes a task. Its instance stays if it has volumes.
    pub(super) fn task_ended(
        &mut self,
        workload: &Workload,
        instance: &Instance,
        ending: Ending,
        turn: &mut Turn<'_, '_>,
    ) {
        let (name, state) = (&workload.name, ending.state);
        let reach = match instance.has_data && instance.launches <= 1 {
            true => Reach::Task,
            false => ending.reach,
        };
        let (end, message) = match (&instance.goal, state) {
            (Goal::Stop | Goal::Wipe, _) => (End::Asked, ending.message),
            (Goal::Fail(reason), _) => (End::Failed, reason.clone()),
            (Goal::Run, _) if reach == Reach::Disk => (End::NoSpace, ending.message),
            (Goal::Run, TaskState::TaskFinished) => (End::Finished, ending.message),
            (Goal::Run, TaskState::TaskFailed | TaskState::TaskError) => {
                (End::Failed, ending.message)
            }
            (Goal::Run, _) if reach <= Reach::Agent => (End::NotLaunched, ending.message),
            (Goal::Run, _) => (End::Lost, ending.message),
        };
        for id in instance.task_ids() {
            self.tasks.remove(id);
            self.unconfirmed.remove(id);
        }
        // A new volume that no task has seen need not bind its instance to this agent.
        let is_empty =
            !instance.has_data && matches!(reach, Reach::Master | Reach::Disk | Reach::Container);
        let idle = Instance {
            phase: Phase::Idle,
            goal: if is_empty {
                Goal::Wipe
            } else {
                instance.goal.clone()
            },
            has_data: instance.has_data || end == End::Finished,
            unreachable_since: None,
            ..instance.clone()
        };
        let idle = self.put_instance(name, idle);
        if workload.waiting.is_some() {
            // Constraints may now allow an agent whose offers were declined.
            self.offers.revive();
        }
        let is_agents_fault = self.judge_agent(workload, instance, end, reach, turn.now);
        let Some(edited) = self.edit(name) else {
            return;
        };
        if instance.volumes.is_empty() {
            edited.instances.remove(&instance.id);
        }
        let is_success = end == End::Finished && instance.run.is_some();
        if !is_success && end != End::Asked {
            edited.last_failure = Some(Failure {
                task_id: instance.task_id.clone(),
                agent_id: instance.agent.id.clone(),
                host: instance.agent.host.clone(),
                state: Some(state),
                message: message.clone(),
                time: turn.now,
                version: instance.version,
            });
        }
        if instance.run.is_none() && !matches!(end, End::Asked | End::NotLaunched) {
            edited.restarts += 1;
        }
        let mut finished = None;
        match &workload.spec().kind {
            Kind::Service(_) if !matches!(end, End::Finished | End::Failed | End::NoSpace) => {}
            Kind::Service(_) => {
                let mut wanted = workload.target().into_iter().chain(workload.canary());
                let target = wanted.find(|it| it.config == instance.config);
                if let Some(service) = target.and_then(|it| it.spec.service()) {
                    let uptime = uptime(instance, turn.now);
                    edited.delay = delay_after_end(edited.delay, service.backoff, uptime, turn.now);
                }
                // Scaling keeps older instances, which say nothing about the change.
                let is_own_fault = !is_agents_fault && end != End::NoSpace;
                if instance.version == workload.current.version && is_own_fault {
                    edited.rollout_failures = edited.rollout_failures.saturating_add(1);
                }
            }
            Kind::Job(job) => {
                let reason = if message.is_empty() {
                    state.name()
                } else {
                    &message
                };
                finished = attempt_ended(&mut edited.runs, job, instance, end, reason, turn.now);
            }
        }
        turn.publish(Event::TaskChanged {
            name: name.clone(),
            instance: idle,
            state,
            message,
        });
        if let Some(run) = finished {
            self.run_ended(name, run, turn);
        }
    }

    /// Counts the end of a task for or against its agent. Returns whether the agent is the likely
    /// cause: the workload has failed there before, and has tasks elsewhere.
    fn judge_agent(
        &mut self,
        workload: &Workload,
        instance: &Instance,
        end: End,
        reach: Reach,
        now: Timestamp,
    ) -> bool {
        let (name, agent) = (&workload.name, &instance.agent.id);
        let is_success = end == End::Finished && instance.run.is_some();
        if is_success || uptime(instance, now) >= STABLE_UPTIME {
            self.failures.clear(name, agent);
            return false;
        }
        if matches!(end, End::Asked | End::Lost) || reach == Reach::Master {
            return false;
        }
        let has_started = instance.started.is_some();
        let is_repeated = (self.failures).add((name, instance.config), agent, has_started, now);
        let is_elsewhere = |it: &Instance| it.config == instance.config && it.agent.id != *agent;
        is_repeated && workload.tasks().any(is_elsewhere)
    }

    /// Stops waiting for a task whose agent is unreachable. It is killed if it returns.
    pub(super) fn give_up(
        &mut self,
        workload: &Workload,
        instance: &Instance,
        turn: &mut Turn<'_, '_>,
    ) {
        self.edit_restored(|it| it.given_up.extend(instance.task_ids().cloned()));
        let message = format!("the agent on {} is unreachable", instance.agent.host);
        let ending = Ending::new(TaskState::TaskUnreachable, message);
        self.task_ended(workload, instance, ending, turn);
    }

    /// Tells listeners and the jobs after it that a run has ended.
    pub(super) fn run_ended(&mut self, name: &Name, run: FinishedRun, turn: &mut Turn<'_, '_>) {
        let job = self.state.workload(name).and_then(|it| it.spec().job());
        let starts_children = match run.result {
            RunResult::Succeeded => true,
            RunResult::Failed(_) => job.is_some_and(|job| job.soft_error),
            RunResult::Killed | RunResult::Skipped => false,
        };
        turn.publish(Event::RunEnded(name.clone(), run));
        self.wake_dependents_of(name);
        for child in self.children_of(name).iter().filter(|_| starts_children) {
            if let Some(child) = self.edit(&child.name) {
                child.runs.finished_parents.insert(name.clone());
            }
        }
    }

    /// Returns the jobs that have this one as a parent.
    pub(super) fn children_of(&self, parent: &Name) -> Vec<Arc<Workload>> {
        let is_child = |workload: &&Arc<Workload>| {
            let trigger = workload.spec().job().map(|job| &job.trigger);
            !workload.is_removed
                && matches!(trigger, Some(Trigger::Parents(all)) if all.contains(parent))
        };
        let names = self.children.get(parent).into_iter().flatten();
        names
            .filter_map(|name| self.state.workloads.get(name))
            .filter(is_child)
            .cloned()
            .collect()
    }

    pub(super) fn framework_removed(&mut self, turn: &mut Turn<'_, '_>) {
        self.state.framework_id = None;
        self.disconnected();
        for TaskRef { task_id, .. } in self.tasks() {
            // The master can't have ended a task that it does not reach.
            if let Some((workload, instance)) = self.find_task(&task_id)
                && (instance.phase != Phase::Unreachable || !workload.needs_proof_of_end(&instance))
            {
                let message = "the master has removed the framework".to_owned();
                let ending = Ending::new(TaskState::TaskGone, message);
                self.task_ended(&workload, &instance, ending, turn);
            }
        }
    }
}

/// Returns the time for which a task has worked. One that never became healthy has not, however long
/// its grace period is.
fn uptime(instance: &Instance, now: Timestamp) -> Duration {
    let was_healthy = instance.health.iter().all(|it| it.first_success.is_some());
    let started = instance.started.filter(|_| was_healthy);
    started.map_or(Duration::ZERO, |started| now.since(started))
}

/// Records the end of an attempt. Returns its run if that has ended too.
fn attempt_ended(
    runs: &mut Runs,
    job: &Job,
    attempt: &Instance,
    end: End,
    reason: &str,
    now: Timestamp,
) -> Option<FinishedRun> {
    let number = attempt.run?;
    match end {
        End::Finished => runs.finish(number, Some(attempt), RunResult::Succeeded, now),
        End::Asked => runs.finish(number, Some(attempt), RunResult::Killed, now),
        End::NotLaunched => None,
        End::NoSpace => {
            let run = runs.active.iter_mut().find(|it| it.number == number)?;
            run.not_before = now + FULL_DISK_DELAY;
            None
        }
        End::Lost | End::Failed => runs.fail(job, attempt, reason.to_owned(), now),
    }
}
