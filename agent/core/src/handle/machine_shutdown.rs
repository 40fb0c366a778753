//! The shutdown of the agent's machine. The agent kills its tasks, reports their ends, and exits. Unlike an agent that
//! leaves the cluster, it keeps its ID.
//!
//! The agent tells the master, which stops offering it. Launches that were on their way, or that come from a master of
//! Apache Mesos, wait and are refused at doubling intervals. Immediate refusals would make a framework repeat its launch
//! without a pause, and use up its retries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use extensions::task::stop_before;
use messages::v1::{self, task_status::Reason};
use model::ids::{ContainerId, TaskId};

use crate::agent::Agent;
use crate::effect::Effect;
use crate::environment::shutdown_grace_period;
use crate::handle::admission::Refusal;
use crate::limits::{MACHINE_SHUTDOWN_INTERVAL, ORDERED_SHUTDOWN_TIME, TASK_KILL_MARGIN};
use crate::state::{Executor, ExecutorPhase, PendingTermination, Phase};
use crate::timer::Timer;
use crate::turn::Turn;

/// The name of the scheduler's task that forwards published ports. It ends last, since the others connect through it.
const PROXY_TASK: &str = "mesos-proxy";

const CAUSE: &str = "The agent's machine shuts down";

/// The progress of a shutdown. It is not checkpointed, so the agent works again after the boot.
#[derive(Debug, Default)]
pub(crate) struct MachineShutdown {
    /// The executors that were told to kill their tasks, with the time by which they must have done so.
    deadlines: BTreeMap<ContainerId, Duration>,
    /// Number of rounds so far.
    rounds: u32,
    /// Whether the last round has found no container.
    was_empty: bool,
}

impl Agent {
    pub(crate) fn begin_machine_shutdown(&mut self, turn: &mut Turn<'_, '_>) {
        if self.machine_shutdown.is_none() {
            self.machine_shutdown = Some(MachineShutdown::default());
            // This comes before the first end, so that no replacement is launched here. A registration sends it anyway.
            if self.state.phase == Phase::Running {
                self.send_agent_update(turn);
            }
            self.continue_machine_shutdown(turn);
        }
    }

    /// Runs one round of the shutdown, and schedules the next.
    pub(crate) fn continue_machine_shutdown(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(shutdown) = &mut self.machine_shutdown else {
            return;
        };
        let is_empty = self.containers.is_empty();
        // The further round leaves time to report the last ends, and to refuse their replacements.
        let is_done = is_empty && std::mem::replace(&mut shutdown.was_empty, true);
        shutdown.rounds = shutdown.rounds.saturating_add(1);
        let is_ordered = MACHINE_SHUTDOWN_INTERVAL * shutdown.rounds <= ORDERED_SHUTDOWN_TIME;
        if is_empty || shutdown.rounds.is_power_of_two() {
            self.refuse_pending(turn);
        }
        if is_done {
            return turn.push(Effect::Stop {
                reason: "All tasks have ended for the machine's shutdown".to_owned(),
                exit_code: 0,
            });
        }
        let frameworks = self.state.frameworks.values();
        let (proxies, others): (Vec<_>, Vec<_>) = frameworks
            .flat_map(|framework| framework.executors.values())
            .filter(|executor| executor.phase != ExecutorPhase::Terminated)
            .cloned()
            .partition(|executor| executor.launched.values().any(|it| it.name == PROXY_TASK));
        let next = match others.is_empty() {
            true => proxies,
            false if is_ordered => without_dependants(others),
            false => others,
        };
        for executor in next {
            self.stop_executor(turn, &executor);
        }
        turn.set_timer(Timer::MachineShutdown, MACHINE_SHUTDOWN_INTERVAL);
    }

    /// Gives the shutdown as the cause of a task's kill. Frameworks know its reason from drains, as no fault of the task.
    pub(crate) fn explain_machine_shutdown(&self, status: &mut v1::TaskStatus) {
        use v1::TaskState::{TaskKilled, TaskKilling};
        if self.machine_shutdown.is_some() && matches!(status.state(), TaskKilling | TaskKilled) {
            status.set_reason(Reason::AgentDraining);
            status.message = Some(match status.message() {
                "" => CAUSE.to_owned(),
                message => format!("{CAUSE}: {message}"),
            });
        }
    }

    fn refuse_pending(&mut self, turn: &mut Turn<'_, '_>) {
        for (id, framework) in self.state.frameworks.clone() {
            if let Some(framework) = self.framework_mut(&id) {
                framework.pending.clear();
            }
            for launch in &framework.pending {
                let refusal = Refusal::dropped(Reason::AgentDraining, CAUSE);
                self.refuse(turn, &id, &launch.executor_info, &launch.work, refusal);
                self.launch_given_up(turn, &id, &launch.executor_info, launch.launch_executor);
            }
            self.remove_framework_if_idle(turn, &id);
        }
    }

    /// Kills an executor's tasks, once. Shuts the executor down when it has none left, or is overdue.
    fn stop_executor(&mut self, turn: &mut Turn<'_, '_>, executor: &Executor) {
        let (framework_id, now) = (&executor.framework_id, turn.env.now);
        let time_to_kill = self.longest_grace_period(executor) + TASK_KILL_MARGIN;
        let Some(shutdown) = &mut self.machine_shutdown else {
            return;
        };
        let has_tasks = !executor.launched.is_empty() || !executor.queued.is_empty();
        match (
            executor.phase,
            shutdown.deadlines.get(&executor.container_id),
        ) {
            (ExecutorPhase::Terminating | ExecutorPhase::Terminated, _) => {}
            // The agent has restarted. The executor would miss a kill until it has subscribed again.
            (ExecutorPhase::Registering, _) if !executor.launched.is_empty() => {}
            (_, None) if has_tasks => {
                let container_id = executor.container_id.clone();
                shutdown.deadlines.insert(container_id, now + time_to_kill);
                // One kill ends a whole group that was not delivered.
                let queued = executor.queued.iter();
                let queued = queued.filter_map(|it| it.work.tasks().first());
                let queued = queued.map(|task| TaskId::from(&task.task_id));
                for task_id in queued.chain(executor.launched.keys().cloned()) {
                    self.kill(turn, framework_id, &task_id, None);
                }
            }
            (_, Some(deadline)) if has_tasks && now < *deadline => {}
            _ => {
                if let Some(executor) = self.executor_mut(framework_id, &executor.id) {
                    executor.pending_termination = Some(PendingTermination {
                        state: v1::TaskState::TaskKilled,
                        reason: Reason::AgentDraining,
                        message: "The executor did not kill the task in time".to_owned(),
                    });
                }
                self.begin_shutdown(turn, framework_id, &executor.id);
            }
        }
    }

    /// Returns the longest grace period that one of an executor's tasks can have.
    fn longest_grace_period(&self, executor: &Executor) -> Duration {
        let own = |task: &Arc<v1::Task>| {
            let nanoseconds = task.kill_policy?.grace_period?.nanoseconds;
            u64::try_from(nanoseconds).ok().map(Duration::from_nanos)
        };
        let of_docker = self.config.docker.as_ref().and_then(|it| it.stop_timeout);
        let of_tasks = executor.launched.values().filter_map(own);
        let of_executor = shutdown_grace_period(&self.config, &executor.info);
        of_tasks.chain(of_docker).fold(of_executor, Duration::max)
    }
}

/// Returns the executors on whose tasks no other one depends. In a cycle, returns all.
fn without_dependants(all: Vec<Arc<Executor>>) -> Vec<Arc<Executor>> {
    let mut needed = BTreeSet::new();
    for executor in &all {
        let names = executor
            .launched
            .values()
            .flat_map(|it| stop_before(it.labels.as_ref()));
        needed.extend(names.map(|name| (&executor.framework_id, name)));
    }
    let is_needed = |executor: &Executor| {
        let mut tasks = executor.launched.values();
        tasks.any(|it| needed.contains(&(&executor.framework_id, it.name.as_str())))
    };
    let first: Vec<_> = all.iter().filter(|it| !is_needed(it)).cloned().collect();
    if first.is_empty() { all } else { first }
}

#[cfg(test)]
mod tests {
    use v1::TaskState;
    use v1::executor::event::Type as EventType;

    use super::*;
    use crate::testing::{World, command_task, executor_task, uuid};
    use crate::{Input, Termination};

    fn shut_down(world: &mut World) {
        world.take();
        world.input(Input::MachineShutdown);
    }

    fn next_round(world: &mut World) {
        world.take();
        world.timer(Timer::MachineShutdown);
    }

    /// Returns the tasks that executors were told to kill, with their own grace periods.
    fn kills(world: &World) -> Vec<String> {
        let kills = world.events().into_iter().filter_map(|event| event.kill);
        let kills = kills.inspect(|kill| assert_eq!(kill.kill_policy, None));
        kills.map(|kill| kill.task_id.value).collect()
    }

    #[test]
    fn tasks_end_before_the_proxy_and_the_agent_keeps_its_id() {
        let mut world = World::registered();
        let id = world.agent.state.id.clone();
        let mut proxy = command_task("proxy", "true");
        proxy.name = PROXY_TASK.to_owned();
        world.run(proxy);
        let proxy = world.launched("proxy");
        world.subscribe("proxy");
        let database = world.running_command_task("db");

        shut_down(&mut world);
        assert_eq!(kills(&world), ["db"]);
        next_round(&mut world);
        assert!(world.events().is_empty());
        world.update("db", "db", TaskState::TaskKilled, uuid(1));
        let end = world.only_update().status;
        assert_eq!(end.reason(), Reason::AgentDraining);
        assert_eq!(end.message(), CAUSE);
        world.exited(database, Termination::default());

        next_round(&mut world);
        assert_eq!(kills(&world), ["proxy"]);
        world.update("proxy", "proxy", TaskState::TaskKilled, uuid(2));
        world.exited(proxy, Termination::default());
        next_round(&mut world);
        assert_eq!(world.stopped(), None);
        next_round(&mut world);
        assert_eq!(world.stopped(), Some(0));

        world.restart(&[].into());
        world.reregister();
        assert_eq!(world.agent.state.id, id);
        let ends = world.updates().into_iter().map(|it| it.status.state());
        assert_eq!(ends.collect::<Vec<_>>(), [TaskState::TaskKilled; 2]);
        world.run(command_task("next", "true"));
        assert_eq!(world.launches().len(), 1);
    }

    #[test]
    fn a_task_ends_before_those_that_it_depends_on() {
        let mut world = World::registered();
        let mut start = |name: &str, needs: &str| {
            let mut task = command_task(name, "true");
            task.name = name.to_owned();
            extensions::task::mark_stop_before(&mut task.labels, [needs.to_owned()].into_iter());
            world.run(task);
            let container = world.launched(name);
            world.subscribe(name);
            container
        };
        let web = start("web", "db");
        start("db", "cache");
        start("cache", "db");
        shut_down(&mut world);
        assert_eq!(kills(&world), ["web"]);
        world.update("web", "web", TaskState::TaskKilled, uuid(1));
        world.exited(web, Termination::default());
        next_round(&mut world);
        assert_eq!(kills(&world), ["cache", "db"]);
    }

    #[test]
    fn launches_are_refused_at_doubling_intervals() {
        let mut world = World::registered();
        world.running_command_task("slow");
        shut_down(&mut world);
        world.run(command_task("late", "true"));
        world.run(command_task("unwanted", "true"));
        world.kill("unwanted");
        assert!(world.launches().is_empty());
        assert_eq!(world.only_update().status.task_id.value, "unwanted");
        next_round(&mut world);
        let refusal = world.only_update().status;
        assert_eq!(refusal.task_id.value, "late");
        assert_eq!(refusal.state(), TaskState::TaskLost);
        assert_eq!(refusal.reason(), Reason::AgentDraining);

        world.run(command_task("again", "true"));
        next_round(&mut world);
        assert!(world.updates().is_empty());
        next_round(&mut world);
        assert_eq!(world.only_update().status.task_id.value, "again");
    }

    #[test]
    fn an_executor_that_ignores_the_kill_is_shut_down_after_the_grace_period() {
        let mut world = World::registered();
        let mut task = executor_task("t", "e");
        let nanoseconds = 60_000_000_000;
        let grace_period = Some(v1::DurationInfo { nanoseconds });
        task.kill_policy = Some(v1::KillPolicy { grace_period });
        world.run(task);
        let container = world.launched("e");
        world.subscribe("e");
        shut_down(&mut world);
        assert_eq!(kills(&world), ["t"]);
        world.now += Duration::from_secs(60);
        next_round(&mut world);
        assert!(world.events().is_empty());
        world.now += TASK_KILL_MARGIN;
        next_round(&mut world);
        assert_eq!(world.event_types(), [EventType::Shutdown]);
        world.exited(container, Termination::default());
        assert_eq!(world.only_update().status.state(), TaskState::TaskKilled);
    }

    #[test]
    fn a_restarted_agent_kills_a_task_when_its_executor_is_back() {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        world.update("t", "t", TaskState::TaskRunning, uuid(1));
        world.restart(&[container].into());
        shut_down(&mut world);
        world.subscribe("t");
        next_round(&mut world);
        assert_eq!(kills(&world), ["t"]);
    }
}
