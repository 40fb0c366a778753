//! Draining: the agent kills its tasks, and refuses new ones until all have ended.

use messages::{internal, v1};
use model::batch::Progress;
use model::capabilities::framework_has;
use model::ids::{ExecutorId, FrameworkId, TaskId};
use runtime_core::Pid;
use v1::framework_info::capability::Type as FrameworkCapability;

use crate::agent::Agent;
use crate::state::{Drain, Framework};
use crate::turn::Turn;

impl Agent {
    /// Starts draining. A master also sends this before it confirms a registration.
    pub(crate) fn drain(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: &internal::DrainSlaveMessage,
    ) {
        if !self.is_master(from) {
            tracing::warn!(%from, "Ignoring a drain message: not the expected master");
            return;
        }
        tracing::info!(config = ?message.config, "Draining the agent");
        let earlier = self.state.drain.map(|drain| drain.start_time);
        self.state.drain = Some(Drain {
            config: message.config,
            start_time: earlier.unwrap_or(turn.env.time),
        });
        for (id, framework) in self.state.frameworks.clone() {
            // One kill ends a whole group that was not delivered. The last goes first, so that none moves up and starts.
            let launches = framework.pending.iter().rev();
            for task in launches.filter_map(|launch| launch.work.tasks().first()) {
                self.kill(turn, &id, &TaskId::from(&task.task_id), None);
            }
            for executor in framework.executors.keys() {
                self.drain_executor(turn, &id, executor);
            }
        }
    }

    /// Kills the tasks of an executor if the agent drains. An executor that subscribes again may have
    /// missed an earlier kill.
    pub(crate) fn drain_executor(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        let (Some(drain), Some(executor)) =
            (self.state.drain, self.executor(framework_id, executor_id))
        else {
            return;
        };
        let queued = executor.queued.iter();
        let queued =
            queued.filter_map(|it| Some((TaskId::from(&it.work.tasks().first()?.task_id), None)));
        let launched = executor.launched.iter();
        let launched = launched.map(|(id, task)| (id.clone(), kill_policy(drain.config, task)));
        let kills: Vec<_> = launched.chain(queued).collect();
        for (task_id, policy) in kills {
            self.kill(turn, framework_id, &task_id, policy);
        }
    }

    /// Gives the drain as the reason for a task's kill.
    pub(crate) fn explain_drain(&self, framework_id: &FrameworkId, status: &mut v1::TaskStatus) {
        let Some(drain) = &self.state.drain else {
            return;
        };
        let is_killed = status.state() == v1::TaskState::TaskKilled;
        if is_killed || status.state() == v1::TaskState::TaskKilling {
            status.set_reason(v1::task_status::Reason::AgentDraining);
        }
        let is_aware =
            |it: &Framework| framework_has(&it.info, FrameworkCapability::PartitionAware);
        // Apache Mesos does this for `TASK_KILLING`, too, and so reports a running task as ended.
        if is_killed
            && drain.config.mark_gone()
            && self.framework(framework_id).is_some_and(is_aware)
        {
            status.set_state(v1::TaskState::TaskGoneByOperator);
        }
    }

    /// Ends the drain when the last updates of all tasks and operations are acknowledged. The master
    /// then counts the agent as drained, even if executors without tasks remain.
    ///
    /// A batch's client may be away for days, so its tasks only have to end. Their last updates wait for the client,
    /// and the master gets them too, since the machine may be switched off now.
    pub(crate) fn complete_drain(&mut self, turn: &mut Turn<'_, '_>) {
        let state = &mut self.state;
        if state.drain.is_none()
            || !state.operations.is_empty()
            || state.frameworks.values().any(|it| holds_up_drain(it))
        {
            return;
        }
        tracing::info!("The agent is drained");
        state.drain = None;
        for (id, framework) in state.frameworks.clone() {
            for task in framework.tasks.keys() {
                let key = (id.clone(), task.clone());
                if let Some(end) = self.streams.skip_to_end(&key, turn.env.now) {
                    self.forward(turn, *end);
                }
            }
        }
    }
}

fn holds_up_drain(framework: &Framework) -> bool {
    let mut executors = framework.executors.values();
    !framework.pending.is_empty()
        || executors.any(|it| !it.queued.is_empty() || !it.launched.is_empty())
        || (!framework.tasks.is_empty() && Progress::of(&framework.info).is_none())
}

/// Returns the policy that replaces a task's own, unless that has a shorter grace period.
fn kill_policy(config: v1::DrainConfig, task: &v1::Task) -> Option<v1::KillPolicy> {
    let maximum = config.max_grace_period?;
    let own = task.kill_policy.and_then(|policy| policy.grace_period);
    let is_longer = own.is_none_or(|own| own.nanoseconds > maximum.nanoseconds);
    is_longer.then_some(v1::KillPolicy {
        grace_period: Some(maximum),
    })
}

#[cfg(test)]
mod tests {
    use messages::protocol::MasterToAgent;
    use v1::TaskState;
    use v1::executor::event::Type as EventType;
    use v1::task_status::Reason;

    use super::*;
    use crate::testing::{World, command_task, framework_info, uuid};

    fn seconds(seconds: i64) -> Option<v1::DurationInfo> {
        let nanoseconds = seconds * 1_000_000_000;
        Some(v1::DurationInfo { nanoseconds })
    }

    fn drain(world: &mut World, max_grace_period: Option<v1::DurationInfo>, mark_gone: bool) {
        world.take();
        let config = v1::DrainConfig {
            max_grace_period,
            mark_gone: Some(mark_gone),
        };
        world.message(MasterToAgent::Drain(internal::DrainSlaveMessage { config }));
    }

    #[test]
    fn tasks_are_killed_and_new_ones_refused_until_all_have_ended() {
        let mut world = World::registered();
        world.running_command_task("running");
        world.run(command_task("queued", "true"));
        drain(&mut world, None, false);
        assert_eq!(world.event_types(), [EventType::Kill]);
        let queued = world.only_update();
        world.update("running", "running", TaskState::TaskKilled, uuid(1));
        let running = world.only_update();
        world.run(command_task("late", "true"));
        let late = world.only_update();
        for (update, state) in [
            (&queued, TaskState::TaskKilled),
            (&running, TaskState::TaskKilled),
            (&late, TaskState::TaskLost),
        ] {
            assert!(world.agent.state.drain.is_some() || state == TaskState::TaskLost);
            assert_eq!(update.status.state(), state);
            assert_eq!(update.status.reason(), Reason::AgentDraining);
            world.acknowledge_sent(update);
        }
        world.run(command_task("reactivated", "true"));
        assert_eq!(world.launches().len(), 1);
    }

    #[test]
    fn the_shorter_grace_period_counts() {
        for (own, expected) in [
            (None, seconds(5)),
            (seconds(9), seconds(5)),
            (seconds(2), None),
        ] {
            let mut world = World::registered();
            let mut task = command_task("t", "true");
            task.kill_policy = Some(v1::KillPolicy { grace_period: own });
            world.run(task);
            world.launched("t");
            world.subscribe("t");
            drain(&mut world, seconds(5), false);
            let policy = world.events()[0].kill.as_ref().unwrap().kill_policy;
            assert_eq!(policy.and_then(|it| it.grace_period), expected);
        }
    }

    #[test]
    fn a_restarted_agent_goes_on_draining() {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        world.update("t", "t", TaskState::TaskRunning, uuid(1));
        drain(&mut world, seconds(5), false);
        world.restart(&[container].into());
        world.take();
        world.subscribe("t");
        assert_eq!(
            world.event_types(),
            [EventType::Subscribed, EventType::Kill]
        );
    }

    #[test]
    fn tasks_of_an_agent_that_will_be_gone_end_as_gone() {
        let mut world = World::registered();
        let mut framework = framework_info();
        framework.capabilities = vec![v1::framework_info::Capability {
            r#type: Some(FrameworkCapability::PartitionAware as i32),
        }];
        world.message(MasterToAgent::RunTask(internal::RunTaskMessage {
            framework,
            task: command_task("t", "true"),
            ..Default::default()
        }));
        world.launched("t");
        world.subscribe("t");
        drain(&mut world, None, true);
        world.update("t", "t", TaskState::TaskKilling, uuid(1));
        assert_eq!(world.only_update().status.state(), TaskState::TaskKilling);
        world.acknowledge("t", uuid(1));
        world.update("t", "t", TaskState::TaskKilled, uuid(2));
        let state = world.only_update().status.state();
        assert_eq!(state, TaskState::TaskGoneByOperator);
    }

    #[test]
    fn a_batch_need_not_acknowledge_and_its_ends_are_kept() {
        let mut world = World::registered();
        let mut framework = framework_info();
        framework.labels = Some(v1::Labels {
            labels: vec![Progress::default().label()],
        });
        world.message(MasterToAgent::RunTask(internal::RunTaskMessage {
            framework,
            task: command_task("t", "true"),
            ..Default::default()
        }));
        world.launched("t");
        world.subscribe("t");
        world.update("t", "t", TaskState::TaskRunning, uuid(1));
        drain(&mut world, None, false);
        assert!(world.agent.state.drain.is_some());
        world.update("t", "t", TaskState::TaskFinished, uuid(2));
        assert_eq!(world.agent.state.drain, None);
        assert_eq!(world.only_update().status.state(), TaskState::TaskFinished);
        world.acknowledge("t", uuid(1));
        assert_eq!(world.executor("t").terminated.len(), 1);
        world.acknowledge("t", uuid(2));
        assert!(world.executor("t").terminated.is_empty());
    }

    #[test]
    fn an_empty_agent_is_drained_at_once() {
        let mut world = World::registered();
        drain(&mut world, None, false);
        assert_eq!(world.agent.state.drain, None);
    }
}
