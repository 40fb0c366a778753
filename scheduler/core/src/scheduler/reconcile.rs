//! Plans the workloads that have changed, and applies their plans.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskState;

use super::gates::Wait;
use super::{Demand, Effect, Scheduler, TaskRef, Timer, Turn};
use crate::event::Event;
use crate::plan::{Plan, Progress, Situation, plan};
use crate::state::{
    ContainerTask, Goal, Instance, Obstacle, Phase, Revision, Stage, Waiting, Workload,
};
use crate::{InstanceId, Name, Timestamp};

/// Interval at which a kill is repeated, or the master is asked about a task whose state is in doubt.
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);

/// Interval at which the master is asked about an unreachable task.
const UNREACHABLE_INTERVAL: Duration = Duration::from_secs(60);

impl Scheduler {
    /// Plans until nothing changes. A plan's own changes, and the end of a deployment, cause further
    /// rounds.
    pub(super) fn plan_all(&mut self, turn: &mut Turn<'_, '_>) {
        while !self.unplanned.is_empty() {
            let mut deployments = BTreeSet::new();
            while let Some(name) = self.unplanned.pop_first() {
                self.plan_one(&name, turn);
                let workload = self.state.workloads.get(&name);
                deployments.extend(workload.and_then(|it| it.deployment.clone()));
            }
            for id in deployments {
                self.advance_deployment(&id, turn);
            }
        }
    }

    fn plan_one(&mut self, name: &Name, turn: &mut Turn<'_, '_>) {
        self.advance_runs(name, turn);
        self.discard_wiped(name, turn.now);
        let wait = self.start_unless_waiting(name, turn.now);
        let Some(workload) = self.state.workloads.get(name).cloned() else {
            return;
        };
        let target = workload.target().cloned();
        let agents = target
            .as_deref()
            .and_then(|it| self.count_agents(&workload, it));
        let is_confirmed = |it: &Instance| !it.task_ids().any(|id| self.unconfirmed.contains(id));
        let knows_all = !self.may_have_unknown_tasks(name, turn.now);
        let situation = Situation {
            target: target.as_deref(),
            rollout_started: match workload.stage {
                Stage::Started(time) | Stage::Canary { since: time, .. }
                    if workload.deployment.is_some() =>
                {
                    Some(time)
                }
                _ => None,
            },
            is_confirmed: (self.unconfirmed.is_empty() || workload.tasks().all(is_confirmed))
                && knows_all,
            is_reported: &|it| knows_all && is_confirmed(it),
            agents,
            is_draining: &|agent| self.drains.contains(agent),
            resumed: self.clock.resumed,
            now: turn.now,
        };
        let mut plan = plan(&workload, &situation);
        let unknown = self.hold_back_launches(&workload, &mut plan, turn.now);
        let held = self.hold_back_stops(&workload, target.as_deref(), &mut plan);
        self.end_tasks(&workload, &plan, turn);
        let at_ports = self.publish_ports(&workload, &mut plan, turn);
        let mut dependency = None;
        match wait {
            Some(Wait::For(other)) => dependency = Some(other),
            Some(Wait::Failed(reason)) => plan.progress = Progress::Failed(reason),
            None => {}
        }
        if let Some(spares) = plan.spares.take()
            && let Some(workload) = self.edit_quietly(name)
        {
            workload.spares = spares;
        }
        match std::mem::take(&mut plan.progress) {
            Progress::Done => self.rolled_out(name),
            Progress::Ongoing => {}
            Progress::Failed(reason) => self.fail_version(&workload, reason, turn),
        }
        let follow_up = self.follow_up(name, turn);
        let delay = workload
            .delay
            .map(|it| it.until)
            .filter(|until| *until > turn.now);
        self.set_wake(
            name,
            [plan.wake, follow_up, delay].into_iter().flatten().min(),
        );
        let at_volumes = self.watch_volumes(&workload, &plan);
        plan.obstacle = (dependency.map(Obstacle::Dependency))
            .or(unknown)
            .or(at_volumes)
            .or(plan.obstacle)
            .or(at_ports);
        let launched = match plan.launches_canaries {
            true => workload.canary().cloned(),
            false => target,
        };
        self.set_waiting(&workload, launched.as_deref(), &plan, held, turn.now);
        let demand = launched.filter(|_| delay.is_none() && !plan.launch.is_empty());
        self.set_demand(
            name,
            demand.map(|revision| Demand {
                revision,
                launches: plan.launch,
                deferred_since: None,
                is_rationed: false,
            }),
        );
        self.drop_if_terminated(name, turn);
    }

    /// Stops and gives up the tasks that a plan names.
    fn end_tasks(&mut self, workload: &Workload, plan: &Plan, turn: &mut Turn<'_, '_>) {
        let instance = |id: &InstanceId| workload.instances.get(id);
        for instance in plan.stop.iter().filter_map(instance) {
            let delay = handover(workload, instance);
            self.stop(workload, instance, Goal::Stop, delay, turn);
        }
        for (id, reason) in &plan.fail {
            if let Some(instance) = instance(id) {
                let goal = Goal::Fail(reason.clone());
                self.stop(workload, instance, goal, Duration::ZERO, turn);
                let name = workload.name.clone();
                turn.publish(Event::KilledUnhealthy(name, Arc::clone(instance)));
            }
        }
        for instance in plan.give_up.iter().filter_map(instance) {
            self.give_up(workload, instance, turn);
        }
    }

    fn advance_runs(&mut self, name: &Name, turn: &mut Turn<'_, '_>) {
        let current = self.state.workload(name).map(|it| Arc::clone(&it.current));
        let Some(job) = current.as_ref().and_then(|it| it.spec.job()) else {
            return;
        };
        let skipped = self
            .edit_quietly(name)
            .and_then(|it| it.runs.advance(job, turn.now));
        if let Some(run) = skipped {
            turn.publish(Event::RunEnded(name.clone(), run));
        }
    }

    /// Has a task killed after `delay`. Until it has ended, it shows as being killed.
    pub(super) fn stop(
        &mut self,
        workload: &Workload,
        instance: &Instance,
        goal: Goal,
        delay: Duration,
        turn: &mut Turn<'_, '_>,
    ) {
        let phase = match instance.phase {
            Phase::Idle | Phase::Unreachable => instance.phase,
            _ => Phase::Killing,
        };
        // A later reason to stop must not save the volumes.
        let goal = if instance.goal == Goal::Wipe {
            Goal::Wipe
        } else {
            goal
        };
        let message = self.reason_to_stop(workload, instance, &goal);
        self.retire_addresses(instance);
        let kill_at = turn.now + delay;
        let stopped = self.put_instance(
            &workload.name,
            Instance {
                phase,
                goal,
                kill_at,
                ..instance.clone()
            },
        );
        if phase != instance.phase {
            if let Some(entry) = self.tasks.get_mut(&instance.task_id) {
                entry.last_call = Timestamp(0);
            }
            turn.publish(Event::TaskChanged {
                name: workload.name.clone(),
                instance: stopped,
                state: TaskState::TaskKilling,
                message,
            });
        }
    }

    fn reason_to_stop(&self, workload: &Workload, instance: &Instance, goal: &Goal) -> String {
        let mut wanted = workload.target().into_iter().chain(workload.canary());
        let reason = match goal {
            Goal::Fail(reason) => reason,
            _ if workload.is_removed => "its service or job was removed",
            Goal::Wipe => "its volumes are to be destroyed",
            _ if instance.run.is_some() => "a user has ended its run",
            _ if !wanted.any(|it| it.config == instance.config) => "another version replaces it",
            _ if self.drains.contains(&instance.agent.id) => "its agent is being emptied",
            _ => "there are more instances than wanted, or a user has killed it",
        };
        reason.to_owned()
    }

    /// Sends kills, and asks about tasks whose state is in doubt. Returns the next time to do so.
    fn follow_up(&mut self, name: &Name, turn: &mut Turn<'_, '_>) -> Option<Timestamp> {
        // With the stops of this plan, or a question would take the place of their first kill.
        let workload = &*self.state.workloads.get(name).cloned()?;
        let resumed = self.clock.resumed?;
        let (mut times, mut questions) = (Vec::new(), Vec::new());
        for instance in workload.tasks() {
            let is_broken = instance.containers.iter().any(ContainerTask::is_broken);
            let is_unwanted = instance.goal != Goal::Run || is_broken;
            let is_unconfirmed = instance.task_ids().any(|id| self.unconfirmed.contains(id));
            let timeout = self.config.launch_timeout;
            if instance.is_starting()
                && !is_unwanted
                && !is_unconfirmed
                && turn.now.since(instance.staged.max(resumed)) >= timeout
            {
                let seconds = timeout.as_secs();
                let reason = format!("the task did not start within {seconds} seconds");
                self.stop(workload, instance, Goal::Fail(reason), Duration::ZERO, turn);
                continue;
            }
            let interval = match instance.unreachable_since {
                Some(_) => UNREACHABLE_INTERVAL,
                None if is_unwanted || is_unconfirmed || instance.is_starting() => REPEAT_INTERVAL,
                None => continue,
            };
            let Some(entry) = self.tasks.get_mut(&instance.task_id) else {
                continue;
            };
            // The driver asks about all tasks when it subscribes.
            let mut due = match is_unwanted {
                true => (entry.last_call + interval).max(instance.kill_at),
                false => entry.last_call.max(resumed) + interval,
            };
            if due <= turn.now {
                entry.last_call = turn.now;
                due = turn.now + interval;
                if is_unwanted {
                    turn.effects.extend(TaskRef::of(instance).map(Effect::Kill));
                }
                if !is_unwanted || is_unconfirmed {
                    questions.extend(TaskRef::of(instance));
                }
            }
            times.push(due);
        }
        if !questions.is_empty() {
            turn.effects.push(Effect::Reconcile(questions));
        }
        times.into_iter().min()
    }

    fn set_wake(&mut self, name: &Name, time: Option<Timestamp>) {
        if let Some(old) = self.wakes.remove(name) {
            self.timers.remove(&(old, Timer::Plan(name.clone())));
        }
        if let Some(time) = time {
            self.wakes.insert(name.clone(), time);
            self.timers.insert((time, Timer::Plan(name.clone())));
        }
    }

    /// Updates what users see of the launches that wait. `held` is why old instances are kept.
    fn set_waiting(
        &mut self,
        workload: &Workload,
        target: Option<&Revision>,
        plan: &Plan,
        held: Option<String>,
        now: Timestamp,
    ) {
        let is_waiting = !plan.launch.is_empty() || held.is_some();
        let waiting = target.filter(|_| is_waiting).map(|target| {
            let before = workload.waiting.clone();
            let before = before.unwrap_or_else(|| Waiting {
                since: now,
                ..Waiting::default()
            });
            Waiting {
                count: u32::try_from(plan.launch.len().max(1)).unwrap_or(u32::MAX),
                never_fits: held
                    .or_else(|| self.why_never_fits(&workload.name, target, plan.wanted)),
                role: self.role_of(&workload.name).to_string(),
                ..before
            }
        });
        if (plan.wanted, &waiting, &plan.obstacle)
            != (workload.wanted, &workload.waiting, &workload.obstacle)
            && let Some(workload) = self.edit_quietly(&workload.name)
        {
            workload.wanted = plan.wanted;
            workload.waiting = waiting;
            workload.obstacle.clone_from(&plan.obstacle);
        }
    }

    /// Forgets a removed workload once nothing is left of it.
    fn drop_if_terminated(&mut self, name: &Name, turn: &mut Turn<'_, '_>) {
        let Some(workload) = self.state.workloads.get(name).cloned() else {
            return;
        };
        if !workload.is_removed || workload.deployment.is_some() {
            return;
        }
        self.agents.per_agent.remove(name);
        self.release_service_ports(name, workload.spec());
        if workload.instances.is_empty() {
            self.state.workloads.remove(name);
            self.unwritten.insert(name.clone());
            self.set_wake(name, None);
            turn.publish(Event::Terminated(name.clone()));
        }
    }
}

/// Returns the time that load balancers get to drop an instance before it is killed.
fn handover(workload: &Workload, instance: &Instance) -> Duration {
    let may_serve = instance.phase == Phase::Running
        && instance.is_healthy() != Some(false)
        && !instance.ports.is_empty()
        && instance.volumes.is_empty();
    let service = workload.spec().service().filter(|_| may_serve);
    service.map_or(Duration::ZERO, |service| service.rollout.handover)
}
