//! The master's responses to a registration or reregistration.

use std::sync::Arc;
use std::time::Duration;

use messages::{internal, v1};
use model::ids::{AgentId, FrameworkId, TaskId};
use runtime_core::Pid;

use crate::agent::Agent;
use crate::effect::Effect;
use crate::handle::status::NewStatus;
use crate::limits::TOTAL_PING_TIMEOUT;
use crate::state::Phase;
use crate::task;
use crate::timer::Timer;
use crate::turn::Turn;

impl Agent {
    pub(crate) fn registered(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: internal::SlaveRegisteredMessage,
    ) {
        if !self.is_master(from) {
            tracing::warn!(%from, "Ignoring a registration message: not the expected master");
            return;
        }
        let id = AgentId::from(&message.slave_id);
        match self.state.phase {
            Phase::Terminating => {}
            Phase::Running => self.must_be_mine(turn, &id, "Registered"),
            Phase::Disconnected if self.state.id.as_ref().is_some_and(|mine| *mine != id) => {
                self.must_be_mine(turn, &id, "Registered");
            }
            Phase::Disconnected => {
                tracing::info!(master = %from, agent = %id, "Registered with master");
                Arc::make_mut(&mut self.state.info).id = Some(id.to_proto());
                self.state.id = Some(id.clone());
                turn.push(Effect::AgentRegistered(id));
                self.connected(turn, message.connection.as_ref());
                self.complete_registration(turn);
            }
        }
    }

    pub(crate) fn reregistered(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: internal::SlaveReregisteredMessage,
    ) {
        if !self.is_master(from) {
            tracing::warn!(%from, "Ignoring a re-registration message: not the expected master");
            return;
        }
        let id = AgentId::from(&message.slave_id);
        if self.state.id.as_ref() != Some(&id) {
            self.must_be_mine(turn, &id, "Re-registered");
            return;
        }
        match self.state.phase {
            Phase::Terminating => return,
            Phase::Running => self.stop_awaiting_response(turn),
            Phase::Disconnected => {
                tracing::info!(master = %from, "Re-registered with master");
                self.connected(turn, message.connection.as_ref());
            }
        }
        self.has_skipped_operation = false;
        for reconcile in &message.reconciliations {
            self.reconcile(turn, reconcile);
        }
        self.complete_registration(turn);
    }

    /// Completes a registration: cancels further attempts and sends the waiting status updates.
    fn connected(
        &mut self,
        turn: &mut Turn<'_, '_>,
        connection: Option<&internal::MasterSlaveConnection>,
    ) {
        self.state.phase = Phase::Running;
        self.unreachable_logged = None;
        self.ping_timeout = ping_timeout(connection);
        turn.cancel_timer(Timer::Registration);
        turn.set_timer(Timer::Ping, self.ping_timeout);
        self.send_exited_executors(turn);
        self.resume_status_updates(turn);
    }

    /// Stops the agent if the master knows it under another id.
    fn must_be_mine(&self, turn: &mut Turn<'_, '_>, id: &AgentId, what: &str) {
        if self.state.id.as_ref() == Some(id) {
            return;
        }
        let expected = self.agent_id().value;
        turn.push(Effect::Stop {
            reason: format!("{what} but got wrong id: {id} (expected: {expected})"),
            exit_code: 1,
        });
    }

    /// Sends an update for each task that the master expects here but the agent does not know.
    fn reconcile(&mut self, turn: &mut Turn<'_, '_>, reconcile: &internal::ReconcileTasksMessage) {
        let framework_id = FrameworkId::from(&reconcile.framework_id);
        let unaware = v1::FrameworkInfo::default();
        let framework = reconcile.framework.as_ref().unwrap_or(&unaware);
        let state = task::dropped_state(framework);
        let tasks = reconcile.statuses.iter().map(|status| &status.task_id);
        let known = self.framework(&framework_id);
        let known = known.map(|it| it.known_tasks(tasks.clone()));
        let known = known.unwrap_or_default();
        for task_id in tasks.filter(|it| !known.contains(it.value.as_str())) {
            let task_id = TaskId::from(task_id);
            let update = self.make_update(
                turn,
                &framework_id,
                &task_id,
                NewStatus::new(
                    state,
                    v1::task_status::Reason::Reconciliation,
                    "Reconciliation: task unknown to the agent",
                    None,
                ),
            );
            self.stream_update(turn, update);
        }
    }
}

/// Returns the ping timeout that the master has set, or the default.
fn ping_timeout(connection: Option<&internal::MasterSlaveConnection>) -> Duration {
    connection
        .and_then(|connection| connection.total_ping_timeout_seconds)
        .and_then(|seconds| Duration::try_from_secs_f64(seconds.trunc()).ok())
        .filter(|timeout| !timeout.is_zero())
        .unwrap_or(TOTAL_PING_TIMEOUT)
}

#[cfg(test)]
mod tests {
    use messages::protocol::{AgentToMaster, MasterToAgent};

    use super::*;
    use crate::input::Input;
    use crate::testing::{self, World, command_task, config, executor_task, pid};

    fn reregistered(
        id: &str,
        reconciliations: Vec<internal::ReconcileTasksMessage>,
    ) -> MasterToAgent {
        MasterToAgent::Reregistered(internal::SlaveReregisteredMessage {
            slave_id: AgentId::from(id).to_proto(),
            reconciliations,
            connection: None,
        })
    }

    #[test]
    fn responses_of_other_masters_are_ignored() {
        let mut world = World::new(config());
        world.input(Input::MasterDetected(testing::master()));
        world.message_from(
            &pid("master@127.0.0.9:5050"),
            MasterToAgent::Registered(internal::SlaveRegisteredMessage::default()),
        );
        assert_eq!(world.agent.snapshot().state.id, None);
    }

    #[test]
    fn an_executors_end_is_reported_unless_the_reregistration_implies_it() {
        let told_after = |attempts: usize| {
            let mut world = World::registered();
            world.run(executor_task("t", "e"));
            let container = world.launched("e");
            world.subscribe("e");
            world.input(Input::MasterLost);
            world.input(Input::MasterDetected(testing::master()));
            world.timer(Timer::Registration);
            world.exited(container, Default::default());
            for _ in 0..attempts {
                world.timer(Timer::Registration);
            }
            world.take();
            world.message(reregistered("m-S0", Vec::new()));
            let sent = world.sent();
            sent.iter()
                .filter(|message| matches!(message, AgentToMaster::ExitedExecutor(_)))
                .count()
        };
        assert_eq!(told_after(0), 1, "it was reported as running");
        assert_eq!(told_after(1), 0, "the second report does not list it");
    }

    #[test]
    fn tasks_unknown_to_the_agent_are_lost() {
        let mut world = World::registered();
        world.run(command_task("known", "true"));
        world.input(Input::MasterDetected(testing::master()));
        world.take();
        let status = |id: &str| v1::TaskStatus {
            task_id: TaskId::from(id).to_proto(),
            ..Default::default()
        };
        world.message(reregistered(
            "m-S0",
            vec![internal::ReconcileTasksMessage {
                framework_id: testing::framework_id().to_proto(),
                statuses: vec![status("known"), status("unknown")],
                framework: None,
            }],
        ));
        let update = world.only_update();
        assert_eq!(update.status.task_id.value, "unknown");
        assert_eq!(update.status.state(), v1::TaskState::TaskLost);
        assert_eq!(
            update.status.message(),
            "Reconciliation: task unknown to the agent"
        );
        assert_eq!(update.status.source(), v1::task_status::Source::Agent);
    }

    #[test]
    fn another_agent_id_stops_the_agent() {
        let mut world = World::registered();
        world.input(Input::MasterDetected(testing::master()));
        world.message(reregistered("m-S9", Vec::new()));
        assert_eq!(world.stopped(), Some(1));
    }

    #[test]
    fn the_master_can_set_the_ping_timeout() {
        let timeout = |seconds| {
            ping_timeout(Some(&internal::MasterSlaveConnection {
                total_ping_timeout_seconds: Some(seconds),
            }))
        };
        assert_eq!(timeout(30.9), Duration::from_secs(30));
        for nonsense in [f64::NAN, -1.0, 0.0, f64::INFINITY] {
            assert_eq!(timeout(nonsense), TOTAL_PING_TIMEOUT);
        }
        assert_eq!(ping_timeout(None), TOTAL_PING_TIMEOUT);
    }
}
