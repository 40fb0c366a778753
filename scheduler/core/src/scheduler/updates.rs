//! Status updates, and what the end of a task means for its service or job.

use std::sync::Arc;
use std::time::Duration;

use messages::v1::task_status::Reason;
use messages::v1::{TaskState, TaskStatus};
use model::task_state::TaskStateExt as _;

use super::{Effect, Scheduler, TaskRef, Timer, Turn};
use crate::Name;
use crate::event::Event;
use crate::plan::delay_after_end;
use crate::spec::{Checker, Job, Kind, Service, Trigger};
use crate::state::{Failure, FinishedRun, Goal, Instance, Phase, RunResult, Workload};

/// Interval at which the master is asked about all tasks.
pub(super) const RECONCILE_INTERVAL: Duration = Duration::from_secs(600);

/// Maximum length of a stored message of a task, in bytes.
const MAX_MESSAGE_BYTES: usize = 1000;

/// The meaning of a task's end.
enum End {
    /// The scheduler has asked for it.
    Asked,
    /// It has exited with status 0.
    Finished,
    /// It has failed by its own fault.
    Failed,
    /// It was lost with its agent or its launch, or was killed by an operator.
    Lost,
}

impl Scheduler {
    pub(super) fn update(&mut self, status: Box<TaskStatus>, turn: &mut Turn<'_, '_>) {
        let (state, has_ended) = (state_of(&status), has_ended(&status));
        match self.find_task(&status.task_id.value) {
            Some((workload, instance)) if !instance.containers.is_empty() => {
                self.container_changed(&workload, &instance, &status, turn);
            }
            Some((workload, instance)) if has_ended => {
                let mut instance = Instance::clone(&instance);
                if instance.goal == Goal::Run && was_unhealthy(&status) {
                    instance.goal = Goal::Fail("the health check has failed".to_owned());
                }
                self.task_ended(&workload, &instance, state, message_of(&status), turn);
            }
            Some((workload, instance)) => {
                self.task_changed(&workload, &instance, phase_of(state), &status, turn);
                let service = workload.spec_of(&instance).service();
                let mut checks = service.into_iter().flat_map(|it| &it.health_checks);
                let by_agent = checks.position(|check| check.checker == Checker::Agent);
                self.health_reported(by_agent, &status, turn);
            }
            // It was given up while its agent was unreachable.
            None if !has_ended
                && !matches!(state, TaskState::TaskKilling | TaskState::TaskUnreachable) =>
            {
                turn.effects.push(Effect::Kill(TaskRef {
                    task_id: status.task_id.value.clone(),
                    agent_id: status.agent_id.as_ref().map(|id| id.value.clone()),
                }));
            }
            None => {}
        }
        if status.uuid.is_some() {
            turn.effects.push(Effect::Acknowledge(status));
        }
    }

    /// Records that an instance has reached the phase `reported`, by Mesos' account.
    pub(super) fn task_changed(
        &mut self,
        workload: &Workload,
        old: &Instance,
        reported: Phase,
        status: &TaskStatus,
        turn: &mut Turn<'_, '_>,
    ) {
        let mut instance = old.clone();
        instance.phase = match reported {
            Phase::Unreachable => reported,
            _ if old.goal != Goal::Run || old.phase == Phase::Killing => Phase::Killing,
            // Reconciliation may have told of a later state than this update.
            Phase::Staging | Phase::Starting if old.started.is_some() => Phase::Running,
            _ => reported,
        };
        let is_away = reported == Phase::Unreachable;
        instance.unreachable_since = old.unreachable_since.or(Some(turn.now)).filter(|_| is_away);
        instance.has_data |= reported != Phase::Staging && !has_ended(status);
        let networks = status
            .container_status
            .iter()
            .flat_map(|it| &it.network_infos);
        let addresses = networks
            .flat_map(|it| &it.ip_addresses)
            .filter_map(|it| it.ip_address.clone());
        let addresses: Vec<_> = addresses.collect();
        if !addresses.is_empty() {
            instance.addresses = addresses;
        }
        if reported == Phase::Running && old.started.is_none() {
            instance.started = Some(turn.now);
            self.start_probes(&instance, turn.now);
        }
        if instance != *old {
            let instance = self.put_instance(&workload.name, instance);
            if instance.phase != old.phase {
                let (name, state) = (workload.name.clone(), instance.phase.task_state());
                let message = status.message().to_owned();
                turn.publish(Event::TaskChanged {
                    name,
                    instance,
                    state,
                    message,
                });
            }
        }
    }

    /// Records the result of the agent's health check with this index, if an update has one.
    pub(super) fn health_reported(
        &mut self,
        check: Option<usize>,
        status: &TaskStatus,
        turn: &mut Turn<'_, '_>,
    ) {
        if let Some((index, is_healthy)) = check.zip(status.healthy) {
            let failure = (!is_healthy).then(|| "the check on the agent has failed".to_owned());
            self.record_health(&status.task_id.value, index, failure, turn);
        }
    }

    /// Removes a task. Its instance stays if it has volumes.
    pub(super) fn task_ended(
        &mut self,
        workload: &Workload,
        instance: &Instance,
        state: TaskState,
        message: String,
        turn: &mut Turn<'_, '_>,
    ) {
        let name = &workload.name;
        let (end, message) = match (&instance.goal, state) {
            (Goal::Stop | Goal::Wipe, _) => (End::Asked, message),
            (Goal::Fail(reason), _) => (End::Failed, reason.clone()),
            (Goal::Run, TaskState::TaskFinished) => (End::Finished, message),
            (Goal::Run, TaskState::TaskFailed | TaskState::TaskError) => (End::Failed, message),
            (Goal::Run, _) => (End::Lost, message),
        };
        for id in instance.task_ids() {
            self.tasks.remove(id);
        }
        let has_data =
            instance.has_data || !(is_lost_launch(state) || state == TaskState::TaskError);
        // Only these states prove that nothing ran. After others, `relaunch` looks for the volumes.
        let goal = match state {
            TaskState::TaskDropped | TaskState::TaskError if !has_data => Goal::Wipe,
            _ => instance.goal.clone(),
        };
        let idle = Instance {
            phase: Phase::Idle,
            goal,
            has_data,
            unreachable_since: None,
            ..instance.clone()
        };
        let idle = self.put_instance(name, idle);
        if workload.waiting.is_some() {
            // Constraints may now allow an agent whose offers were declined.
            self.offers.revive();
        }
        let Some(edited) = self.edit(name) else {
            return;
        };
        if instance.volumes.is_empty() {
            edited.instances.remove(&instance.id);
        }
        let is_success = matches!(end, End::Finished) && instance.run.is_some();
        if !is_success && !matches!(end, End::Asked) {
            edited.last_failure = Some(Failure {
                task_id: instance.task_id.clone(),
                agent_id: instance.agent.id.clone(),
                host: instance.agent.host.clone(),
                state: state.name().to_owned(),
                message: message.clone(),
                time: turn.now,
                version: instance.version,
            });
        }
        let finished = match &workload.spec().kind {
            Kind::Service(service) => {
                instance_ended(edited, service, instance, &end, turn);
                None
            }
            Kind::Job(job) => attempt_ended(edited, job, instance, state, &end, &message, turn),
        };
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

    /// Tells listeners and the jobs after it that a run has ended.
    pub(super) fn run_ended(&mut self, name: &Name, run: FinishedRun, turn: &mut Turn<'_, '_>) {
        let job = self.state.workload(name).and_then(|it| it.spec().job());
        let starts_children = match run.result {
            RunResult::Succeeded => true,
            RunResult::Failed(_) => job.is_some_and(|job| job.soft_error),
            RunResult::Killed | RunResult::Skipped => false,
        };
        turn.publish(Event::RunEnded(name.clone(), run));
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
        self.is_subscribed = false;
        for TaskRef { task_id, .. } in self.tasks() {
            if let Some((workload, instance)) = self.find_task(&task_id) {
                let message = "the master has removed the framework".to_owned();
                self.task_ended(&workload, &instance, TaskState::TaskGone, message, turn);
            }
        }
    }

    pub(super) fn reconcile_all(&mut self, turn: &mut Turn<'_, '_>) {
        self.timers
            .insert((turn.now + RECONCILE_INTERVAL, Timer::ReconcileAll));
        if !self.tasks.is_empty() {
            turn.effects.push(Effect::Reconcile(self.tasks()));
        }
        turn.effects.push(Effect::Reconcile(Vec::new()));
    }
}

/// Returns the state that an update stands for.
pub(super) fn state_of(status: &TaskStatus) -> TaskState {
    match status.state() {
        // The master's answer for a task that its agent doesn't know, such as a lost launch.
        TaskState::TaskGone if status.reason() == Reason::Reconciliation => TaskState::TaskUnknown,
        state => state,
    }
}

pub(super) fn has_ended(status: &TaskStatus) -> bool {
    status.state().is_terminal() || status.state() == TaskState::TaskUnknown
}

/// Returns whether the executor has killed a task for its health check.
pub(super) fn was_unhealthy(status: &TaskStatus) -> bool {
    status.state() == TaskState::TaskKilled && status.healthy == Some(false)
}

/// Returns the part of an update's message that is stored.
pub(super) fn message_of(status: &TaskStatus) -> String {
    let text = status.message();
    let start = text.get(..text.floor_char_boundary(MAX_MESSAGE_BYTES));
    start.unwrap_or(text).to_owned()
}

/// Returns the phase of a task that has not ended.
pub(super) fn phase_of(state: TaskState) -> Phase {
    match state {
        TaskState::TaskUnreachable => Phase::Unreachable,
        TaskState::TaskKilling => Phase::Killing,
        TaskState::TaskRunning => Phase::Running,
        TaskState::TaskStarting => Phase::Starting,
        _ => Phase::Staging,
    }
}

/// Returns whether a task that was never heard of ends in this state if its launch was lost.
fn is_lost_launch(state: TaskState) -> bool {
    matches!(
        state,
        TaskState::TaskUnknown | TaskState::TaskDropped | TaskState::TaskLost
    )
}

fn instance_ended(
    workload: &mut Workload,
    service: &Service,
    instance: &Instance,
    end: &End,
    turn: &Turn<'_, '_>,
) {
    if matches!(end, End::Finished | End::Failed) && instance.config == workload.current.config {
        // An instance that never became healthy was not stable, however long its grace period is.
        let was_healthy = instance.health.iter().all(|it| it.first_success.is_some());
        let started = instance.started.filter(|_| was_healthy);
        let uptime = started.map_or(Duration::ZERO, |started| turn.now.since(started));
        workload.delay = delay_after_end(workload.delay, service.backoff, uptime, turn.now);
        workload.rollout_failures = workload.rollout_failures.saturating_add(1);
    }
}

/// Records the end of an attempt. Returns its run if that has ended too.
fn attempt_ended(
    workload: &mut Workload,
    job: &Job,
    attempt: &Instance,
    state: TaskState,
    end: &End,
    message: &str,
    turn: &Turn<'_, '_>,
) -> Option<FinishedRun> {
    let (runs, number) = (&mut workload.runs, attempt.run?);
    let never_arrived = !attempt.has_data && is_lost_launch(state);
    match end {
        End::Finished => runs.finish(number, Some(attempt), RunResult::Succeeded, turn.now),
        End::Asked => runs.finish(number, Some(attempt), RunResult::Killed, turn.now),
        // The run is still due.
        End::Lost if never_arrived => None,
        End::Lost | End::Failed => {
            let reason = if message.is_empty() {
                state.name()
            } else {
                message
            };
            runs.fail(job, attempt, reason.to_owned(), turn.now)
        }
    }
}
