//! Registration with a master. The agent repeats its registration until the master responds. A new
//! master is told about all frameworks, executors and tasks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use messages::protocol::AgentToMaster;
use messages::{internal, v1};
use model::ids::{AgentId, ExecutorId, FrameworkId, TaskId};
use runtime_core::Pid;
use uuid::Uuid;
use v1::agent_info::{Capability, capability};

use crate::agent::Agent;
use crate::config::{Config, LoginTimeout};
use crate::effect::Effect;
use crate::handle::operations::uuid_message;
use crate::handle::recovery::Recovery;
use crate::handle::status::NewStatus;
use crate::input::Master;
use crate::limits::{
    MAX_REGISTRATION_INTERVAL, MIN_RECONNECTION_INTERVAL, RESPONSE_MARGIN, TOTAL_PING_TIMEOUT,
    UNANSWERED_BACKOFF, UNREACHABLE_LOG_INTERVAL,
};
use crate::state::{ExecutorPhase, Framework, Phase};
use crate::task;
use crate::timer::Timer;
use crate::turn::Turn;

/// Capabilities that the agent reports to masters. It has no resource providers, but masters only send
/// operations to agents with that capability.
const CAPABILITIES: [capability::Type; 8] = [
    capability::Type::MultiRole,
    capability::Type::HierarchicalRole,
    capability::Type::ReservationRefinement,
    capability::Type::ResourceProvider,
    capability::Type::ResizeVolume,
    capability::Type::AgentOperationFeedback,
    capability::Type::AgentDraining,
    capability::Type::TaskResourceLimits,
];

/// Returns the agent's information, without an id.
pub(crate) fn agent_info(config: &Config) -> v1::AgentInfo {
    v1::AgentInfo {
        hostname: config.hostname.clone(),
        port: Some(i32::from(config.pid.address.port())),
        resources: config.resources.to_proto(),
        attributes: config.attributes.clone(),
        id: None,
        domain: config.domain.clone(),
        checkpoint: None,
    }
}

/// Returns the capabilities that the settings leave.
pub(crate) fn capability_types(config: &Config) -> impl Iterator<Item = capability::Type> {
    let all = CAPABILITIES.into_iter();
    all.filter(|one| *one != capability::Type::ResizeVolume || config.resizes_volumes)
}

/// Returns the capabilities for messages.
fn capabilities(config: &Config) -> Vec<Capability> {
    capability_types(config)
        .map(|one| Capability {
            r#type: Some(one as i32),
        })
        .collect()
}

impl Agent {
    pub(crate) fn master_detected(&mut self, turn: &mut Turn<'_, '_>, master: Master) {
        tracing::info!(master = %master.pid, "New master detected");
        self.disconnect(turn);
        self.state.master = Some(Arc::new(master));
        self.schedule_registration(turn);
    }

    /// Schedules the first registration attempt, unless the agent recovers or ends.
    pub(crate) fn schedule_registration(&mut self, turn: &mut Turn<'_, '_>) {
        if self.state.phase == Phase::Terminating || self.recovery != Recovery::Done {
            return;
        }
        let factor = self.config.registration_backoff_factor;
        self.backoff = factor * 2;
        self.attempts = 0;
        let after = turn.env.up_to(factor);
        turn.set_timer(Timer::Registration, after);
    }

    pub(crate) fn master_lost(&mut self, turn: &mut Turn<'_, '_>) {
        tracing::info!("Lost leading master");
        self.disconnect(turn);
        self.state.master = None;
    }

    fn disconnect(&mut self, turn: &mut Turn<'_, '_>) {
        if self.state.phase != Phase::Terminating {
            self.state.phase = Phase::Disconnected;
        }
        self.streams.pause();
        self.operation_streams.pause();
        turn.cancel_timer(Timer::Registration);
        turn.cancel_timer(Timer::Ping);
        self.stop_awaiting_response(turn);
    }

    /// Waits for the response to the last reregistration, after a request from before it.
    ///
    /// The agent took the response to an earlier attempt. The master settles its requests when it
    /// reads the last one, so only if that was lost must the agent register again.
    pub(crate) fn await_response(&mut self, turn: &mut Turn<'_, '_>) {
        if !std::mem::replace(&mut self.awaits_response, true) {
            // Responses are as far apart as their attempts.
            turn.set_timer(Timer::LastResponse, self.backoff / 2 + RESPONSE_MARGIN);
        }
    }

    fn stop_awaiting_response(&mut self, turn: &mut Turn<'_, '_>) {
        if std::mem::take(&mut self.awaits_response) {
            turn.cancel_timer(Timer::LastResponse);
        }
    }

    pub(crate) fn response_timeout(&mut self, turn: &mut Turn<'_, '_>) {
        if self.awaits_response {
            tracing::info!("The master has missed the last registration; registering again");
            self.detect_again(turn);
        }
    }

    /// Sends a registration or re-registration, and schedules the next attempt.
    pub(crate) fn register(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(master) = self.state.master.clone() else {
            return;
        };
        if self.state.phase != Phase::Disconnected {
            return;
        }
        turn.push(Effect::Relink(master.pid.clone()));
        self.registered_total = self.state.total.clone();
        let message = match &self.state.id {
            None => AgentToMaster::Register(self.register_message()),
            Some(_) => {
                // Requests contain the version that the master knows. A master may take this message for
                // the whole truth, even if it has answered an earlier attempt, so requests from before it
                // must be refused. By counting, the master can also tell which message is the latest.
                let next = self.state.resource_version.as_u128().wrapping_add(1);
                self.state.resource_version = Uuid::from_u128(next);
                // The message does not list these executors, so the master learns that they have
                // ended. If it were told again later, it could confuse them with new executors of
                // the same ids.
                self.exited_executors.clear();
                AgentToMaster::Reregister(self.reregister_message())
            }
        };
        turn.tell_master(&master.pid, message);

        if self.backoff >= UNANSWERED_BACKOFF {
            let (master, agent) = (&master.pid, &self.config.pid);
            tracing::warn!(%master, %agent, "The master does not answer. Does it lead, can it connect to this agent, and does its log refuse this agent?");
        }
        let limit = self.backoff.min(MAX_REGISTRATION_INTERVAL);
        self.backoff = limit * 2;
        self.attempts = self.attempts.saturating_add(1);
        let after = match self.config.login_timeout {
            // Another attempt would abandon the login.
            Some(LoginTimeout {
                min,
                max,
                backoff_factor,
            }) => {
                let range = backoff_factor.saturating_mul(2_u32.saturating_pow(self.attempts));
                min + turn.env.up_to(range.min(max.saturating_sub(min)))
            }
            None => turn.env.up_to(limit),
        };
        turn.set_timer(Timer::Registration, after);
    }

    /// Tries again soon when no connection to the master can be made. There is no master to
    /// spare, so the waits don't double. Their random part still spreads the agents over
    /// `--registration_backoff_factor` when the master starts.
    pub(crate) fn master_unreachable(&mut self, turn: &mut Turn<'_, '_>, master: &Pid) {
        let now = turn.env.now;
        let logged = self.unreachable_logged;
        if logged.is_none_or(|logged| now >= logged + UNREACHABLE_LOG_INTERVAL) {
            self.unreachable_logged = Some(now);
            tracing::warn!(%master, "Cannot connect to the master; trying again every few seconds");
        }
        let factor = self.config.registration_backoff_factor;
        self.backoff = factor * 2;
        self.attempts = 0;
        let after = MIN_RECONNECTION_INTERVAL + turn.env.up_to(factor);
        turn.set_timer(Timer::Registration, after);
    }

    fn register_message(&self) -> internal::RegisterSlaveMessage {
        internal::RegisterSlaveMessage {
            slave: self.info_for_master(),
            checkpointed_resources: self.checkpointed_resources(),
            version: Some(self.config.version.clone()),
            agent_capabilities: capabilities(&self.config),
            resource_version_uuid: Some(self.resource_version()),
        }
    }

    fn reregister_message(&self) -> internal::ReregisterSlaveMessage {
        let mut message = internal::ReregisterSlaveMessage {
            slave: self.info_for_master(),
            checkpointed_resources: self.checkpointed_resources(),
            executor_infos: Vec::new(),
            tasks: Vec::new(),
            frameworks: Vec::new(),
            completed_frameworks: Vec::new(),
            version: Some(self.config.version.clone()),
            agent_capabilities: capabilities(&self.config),
            resource_version_uuid: Some(self.resource_version()),
        };
        for framework in self.state.frameworks.values() {
            message.frameworks.push((*framework.info).clone());
            report_live(framework, &mut message);
        }
        for task in &mut message.tasks {
            self.report_update(task);
        }
        for framework in &self.state.completed_frameworks {
            message.completed_frameworks.push(archived(framework));
        }
        message
    }

    /// Adds the state that the framework sees next: that of the task's first unacknowledged update.
    /// The task itself may have moved on.
    fn report_update(&self, task: &mut v1::Task) {
        let framework = FrameworkId::from(&task.framework_id);
        let head = self.streams.head(&framework, &TaskId::from(&task.task_id));
        if let Some(update) = head {
            task.status_update_state = Some(update.status.state);
            task.status_update_uuid = update.uuid.clone();
        }
    }

    /// Returns the agent's information with the configured resources, without dynamic reservations.
    /// They use the old format, which every master understands.
    fn info_for_master(&self) -> v1::AgentInfo {
        let mut info = (*self.state.info).clone();
        // Without this, Apache Mesos refuses a new agent that has reservations or volumes.
        info.checkpoint = Some(true);
        if let Ok(resources) = self.config.resources.to_proto_old_form() {
            info.resources = resources;
        }
        info
    }

    fn resource_version(&self) -> v1::Uuid {
        uuid_message(self.state.resource_version)
    }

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
                NewStatus {
                    state,
                    reason: v1::task_status::Reason::Reconciliation,
                    message: "Reconciliation: task unknown to the agent".into(),
                    executor_id: None,
                    limited_resources: Vec::new(),
                },
            );
            self.stream_update(turn, update);
        }
    }
}

/// Adds a framework's tasks and executors to a re-registration.
fn report_live(framework: &Framework, message: &mut internal::ReregisterSlaveMessage) {
    let staging =
        |info: &v1::TaskInfo| task::from_info(info, v1::TaskState::TaskStaging, &framework.id);
    for launch in &framework.pending {
        message
            .tasks
            .extend(launch.work.tasks().iter().map(staging));
    }
    for executor in framework.executors.values() {
        let delivered = executor
            .launched
            .values()
            .chain(executor.terminated.values());
        message.tasks.extend(delivered.map(|task| (**task).clone()));
        message.tasks.extend(executor.queued_tasks().map(staging));
        if !executor.generated && executor.phase != ExecutorPhase::Terminated {
            message.executor_infos.push((*executor.info).clone());
        }
    }
    // The master frees the resources of executors that are not listed. So those that are about to
    // start count too. If one never starts, the master is told of its exit.
    let is_listed = |id: &ExecutorId| {
        let executor = framework.executors.get(id);
        executor.is_some_and(|it| it.phase != ExecutorPhase::Terminated)
    };
    let launches = framework.pending.iter();
    let starting: BTreeMap<ExecutorId, v1::ExecutorInfo> = launches
        .filter(|launch| launch.launch_executor == Some(true) && !launch.generated)
        .map(|launch| (*launch.executor_info).clone())
        .map(|info| (ExecutorId::from(&info.executor_id), info))
        .filter(|(id, _)| !is_listed(id))
        .collect();
    message.executor_infos.extend(starting.into_values());
}

/// Converts a completed framework and its tasks for a re-registration.
fn archived(framework: &Framework) -> internal::archive::Framework {
    let tasks = framework.completed_executors.iter().flat_map(|executor| {
        executor
            .terminated
            .values()
            .chain(executor.completed.iter())
            .map(|task| (**task).clone())
    });
    internal::archive::Framework {
        framework_info: (*framework.info).clone(),
        pid: framework.pid.as_ref().map(Pid::to_string),
        tasks: tasks.collect(),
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
    use messages::protocol::MasterToAgent;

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
    fn an_agent_without_an_id_registers_and_backs_off() {
        let mut world = World::new(config());
        world.input(Input::MasterDetected(testing::master()));
        let first = world.timer_set(&Timer::Registration).unwrap();
        assert!(first <= Duration::from_secs(1));
        world.take();

        let mut longest = Duration::ZERO;
        for _ in 0..12 {
            world.timer(Timer::Registration);
            longest = longest.max(world.timer_set(&Timer::Registration).unwrap());
            assert!(matches!(&world.effects[0], Effect::Relink(_)));
            let sent = world.sent();
            let [AgentToMaster::Register(message)] = &sent[..] else {
                panic!("{sent:?}")
            };
            assert_eq!(message.slave.hostname, "localhost");
            assert_eq!(message.slave.port, Some(5051));
            assert!(message.slave.checkpoint());
            assert_eq!(message.version(), "1.12.0");
            assert!(message.resource_version_uuid.is_some());
        }
        assert!(longest > Duration::from_secs(4) && longest <= MAX_REGISTRATION_INTERVAL);
    }

    #[test]
    fn a_login_gets_a_time_between_its_limits() {
        let [backoff_factor, min, max] = [1, 5, 20].map(Duration::from_secs);
        let mut world = World::new(Config {
            login_timeout: Some(LoginTimeout {
                min,
                max,
                backoff_factor,
            }),
            ..config()
        });
        world.input(Input::MasterDetected(testing::master()));
        let times = Vec::from_iter((0..40).map(|_| {
            world.timer(Timer::Registration);
            world.timer_set(&Timer::Registration).unwrap()
        }));
        assert!(times[0] <= min + backoff_factor * 2);
        assert!(times.iter().all(|time| (min..=max).contains(time)));
        assert!(times.iter().any(|time| *time > min * 2));
    }

    #[test]
    fn an_unreachable_master_is_tried_every_few_seconds() {
        let mut world = World::new(config());
        world.input(Input::MasterDetected(testing::master()));
        for _ in 0..12 {
            world.timer(Timer::Registration);
            world.take();
            world.input(Input::PeerExited(testing::master().pid));
            let next = world.timer_set(&Timer::Registration).unwrap();
            assert!(next >= MIN_RECONNECTION_INTERVAL && next <= Duration::from_secs(2));
        }
    }

    #[test]
    fn a_registered_agent_does_not_register_again() {
        let mut world = World::registered();
        assert_eq!(world.agent.snapshot().state.id, Some(AgentId::from("m-S0")));
        world.timer(Timer::Registration);
        assert!(world.take().is_empty());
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
    fn a_new_master_is_told_about_tasks_and_executors() {
        let mut world = World::registered();
        world.running_command_task("t1");
        world.run(executor_task("t2", "e"));
        world.input(Input::MasterLost);
        world.input(Input::MasterDetected(testing::master()));
        world.take();
        world.timer(Timer::Registration);
        let sent = world.sent();
        let [AgentToMaster::Reregister(message)] = &sent[..] else {
            panic!("{sent:?}")
        };
        assert_eq!(message.slave.id.as_ref().unwrap().value, "m-S0");
        assert_eq!(message.frameworks.len(), 1);
        let tasks: Vec<_> = message
            .tasks
            .iter()
            .map(|task| &*task.task_id.value)
            .collect();
        assert_eq!(tasks, ["t2", "t1"]);
        let executors: Vec<_> = message.executor_infos.iter().collect();
        assert_eq!(
            executors.len(),
            1,
            "a command task's executor is not reported"
        );
        assert_eq!(executors[0].executor_id.value, "e");
        assert!(executors[0].framework_id.is_some());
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
    fn a_completed_framework_is_reported_with_its_tasks() {
        let mut world = World::registered();
        let container = world.running_command_task("t1");
        world.take();
        world.exited(container, Default::default());
        let update = world.only_update();
        world.acknowledge_sent(&update);
        world.input(Input::MasterDetected(testing::master()));
        world.take();
        world.timer(Timer::Registration);
        let sent = world.sent();
        let [AgentToMaster::Reregister(message)] = &sent[..] else {
            panic!("{sent:?}")
        };
        assert!(message.frameworks.is_empty() && message.tasks.is_empty());
        assert_eq!(message.completed_frameworks[0].tasks[0].task_id.value, "t1");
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
