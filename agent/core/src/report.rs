//! The messages in which the agent describes itself to a master. A reregistration lists all frameworks, executors
//! and tasks.

use std::collections::BTreeMap;

use messages::{internal, v1};
use model::ids::{ExecutorId, FrameworkId, TaskId};
use runtime_core::Pid;
use v1::agent_info::{Capability, capability};

use crate::agent::Agent;
use crate::config::Config;
use crate::handle::operations::uuid_message;
use crate::state::{ExecutorPhase, Framework};
use crate::task;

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
        .map(i32::from)
        .chain([model::batch::DRAIN_CAPABILITY])
        .map(|number| Capability {
            r#type: Some(number),
        })
        .chain(config.missing_abilities.iter().map(|it| it.missing()))
        .collect()
}

impl Agent {
    pub(crate) fn register_message(&self) -> internal::RegisterSlaveMessage {
        internal::RegisterSlaveMessage {
            slave: self.info_for_master(),
            checkpointed_resources: self.checkpointed_resources(),
            version: Some(self.config.version.clone()),
            agent_capabilities: capabilities(&self.config),
            resource_version_uuid: Some(self.resource_version()),
        }
    }

    pub(crate) fn reregister_message(&self) -> internal::ReregisterSlaveMessage {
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

#[cfg(test)]
mod tests {
    use messages::protocol::AgentToMaster;

    use crate::input::Input;
    use crate::testing::{self, World, executor_task};
    use crate::timer::Timer;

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
}
