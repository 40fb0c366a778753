//! Plans the workloads that have changed, and applies their plans.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskState;

use super::{Demand, Effect, Scheduler, TaskRef, Timer, Turn, set_member};
use crate::event::Event;
use crate::plan::{Plan, Ports, Progress, Situation, Wait, plan};
use crate::state::{ContainerTask, Goal, Instance, Phase, Waiting, Workload};
use crate::{InstanceId, Name, Timestamp};

/// Interval at which a kill is repeated, or the master is asked about a task whose state is in doubt.
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);

/// Interval at which the master is asked about an unreachable task.
const UNREACHABLE_INTERVAL: Duration = Duration::from_secs(60);

impl Scheduler {
    /// Plans until nothing changes. A plan's own changes, and the end of a deployment, cause further
    /// rounds.
    pub(super) fn plan_all(&mut self, turn: &mut Turn<'_, '_>) {
        while self.has_news || !self.unplanned.is_empty() {
            if std::mem::take(&mut self.has_news) {
                self.unplanned.extend(self.awaiting_news.iter().cloned());
            }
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
        self.prepare_ports(name, turn);
        let Some(workload) = self.state.workloads.get(name).cloned() else {
            return;
        };
        let wait = wait.or_else(|| self.await_used_service(&workload));
        let plan = self.make_plan(&workload, wait.as_ref(), turn.now);
        self.carry_out(&workload, plan, turn);
        self.drop_if_terminated(name, turn);
    }

    /// Gathers all that a workload's plan depends on, and makes it.
    fn make_plan(&self, workload: &Workload, wait: Option<&Wait>, now: Timestamp) -> Plan {
        let unknown = self.unknown_for(&workload.name, now);
        let knows_all = !unknown.concerns(workload);
        let is_reported =
            |it: &Instance| knows_all && !it.task_ids().any(|id| self.unconfirmed.contains(id));
        let situation = Situation {
            wait,
            agents: self.count_agents(workload),
            is_draining: &|agent| self.drains.contains(agent),
            is_confirmed: knows_all && workload.tasks().all(is_reported),
            is_reported: &is_reported,
            successor: &self.successors(workload),
            volume_obstacle: &|instance| self.volume_obstacle(instance),
            unknown,
            ports: Ports {
                config: &self.config.proxy,
                proxies: &self.publishing.reports,
                owners: &self.publishing.owners,
                used: &self.ports_used_by(&workload.name),
            },
            resumed: self.clock.resumed,
            now,
        };
        plan(workload, &situation)
    }

    fn carry_out(&mut self, workload: &Workload, plan: Plan, turn: &mut Turn<'_, '_>) {
        let name = &workload.name;
        self.end_tasks(workload, &plan, turn);
        self.show(workload, &plan, turn.now);
        self.set_routes(name, plan.routes);
        if let Some(spares) = plan.spares
            && let Some(workload) = self.edit_quietly(name)
        {
            workload.spares = spares;
        }
        match plan.progress {
            Progress::Done => self.rolled_out(name),
            Progress::Ongoing => {}
            Progress::Failed(reason) => self.fail_version(workload, reason, turn),
        }
        let delay = (workload.delay.map(|it| it.until)).filter(|until| *until > turn.now);
        let wakes = [plan.wake, self.follow_up(name, turn), delay];
        self.set_wake(name, wakes.into_iter().flatten().min());
        let demand = (plan.revision).filter(|_| delay.is_none() && !plan.launch.is_empty());
        self.set_demand(name, demand.map(|it| Demand::new(it, plan.launch)));
        set_member(&mut self.awaiting_news, name, plan.awaits_news);
        set_member(&mut self.agents.per_agent, name, workload.is_per_agent());
        self.watch_volumes(workload);
        if workload.is_proxy() {
            self.list_proxies(turn.now);
        }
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
        } else if phase == Phase::Unreachable && instance.goal == Goal::Run {
            turn.publish(Event::KilledUnreachable(instance.task_id.clone(), message));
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
        // Reads the workload again to see this plan's stops. Otherwise a status request would delay their first kill.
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

    /// Updates what users see of a plan.
    fn show(&mut self, workload: &Workload, plan: &Plan, now: Timestamp) {
        let is_waiting = !plan.launch.is_empty() || plan.misfit.is_some();
        let revision = plan.revision.as_ref().filter(|_| is_waiting);
        let waiting = revision.map(|revision| {
            let before = workload.waiting.clone().unwrap_or_else(|| Waiting {
                since: now,
                ..Waiting::default()
            });
            Waiting {
                count: u32::try_from(plan.launch.len().max(1)).unwrap_or(u32::MAX),
                never_fits: (plan.misfit.clone())
                    .or_else(|| self.why_never_fits(&workload.name, revision, plan.wanted)),
                role: self.role_of(&workload.name).to_string(),
                ..before
            }
        });
        let is_same = (plan.wanted, &waiting) == (workload.wanted, &workload.waiting)
            && (&plan.obstacle, &plan.port_fault) == (&workload.obstacle, &workload.port_fault);
        if !is_same && let Some(workload) = self.edit_quietly(&workload.name) {
            (workload.wanted, workload.waiting) = (plan.wanted, waiting);
            workload.obstacle.clone_from(&plan.obstacle);
            workload.port_fault.clone_from(&plan.port_fault);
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
        self.release_service_ports(name, workload.spec());
        if workload.instances.is_empty() {
            self.state.workloads.remove(name);
            self.unwritten.insert(name.clone());
            self.awaiting_news.remove(name);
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
