//! The reservations and volumes that an agent keeps: in its checkpoints, for tasks, and for masters.

use messages::protocol::AgentToMaster;
use messages::{internal, v1};
use model::resources::{Resource, Resources};
use runtime_core::Pid;
use uuid::Uuid;

use crate::agent::Agent;
use crate::checkpoint::ResourcesRecord;
use crate::compatibility::IncompatibleError;
use crate::handle::operations::{parse_uuid, uuid_message};
use crate::handle::registration::Unanswered;
use crate::operation;
use crate::state::Phase;
use crate::turn::Turn;

impl Agent {
    /// Replaces all reservations and volumes. Masters before 1.5 send this instead of operations.
    ///
    /// A volume that the list lacks is forgotten, but its data stays: the list doesn't say whether
    /// anybody has asked to destroy it.
    pub(crate) fn checkpoint_resources(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: &internal::CheckpointResourcesMessage,
    ) {
        if !self.is_master(from) {
            tracing::warn!(%from, "Ignoring resources to be kept: not the expected master");
            return;
        }
        let flags = &self.config.resources;
        let total = Resources::from_proto(&message.resources)
            .and_then(|told| flags.apply_checkpointed(&told.unallocated().needing_checkpoint()));
        let total = match total {
            Ok(total) => total,
            Err(error) => {
                tracing::error!(%error, "Cannot keep the reservations and volumes of the master");
                return;
            }
        };
        let work_dir = &self.config.work_dir;
        let existing = operation::paths(work_dir, &self.queue.base);
        for path in existing.difference(&operation::paths(work_dir, &total)) {
            let path = path.display();
            tracing::warn!(%path, "The master no longer lists a volume; delete its data if it is not needed");
        }
        let is_new = |it: &Resource| {
            let path = it.volume_path(work_dir);
            it.is_persistent_volume() && !path.is_some_and(|path| existing.contains(&path))
        };
        let new = total.filter(is_new);
        let disks: Resources = new.iter().map(Resource::without_volume).collect();
        self.queue.base = total - &new + disks;
        self.queue.is_changed = true;
        let is_queued = |path: std::path::PathBuf| self.queue.creates(&path);
        let new = new.filter(|it| !it.volume_path(work_dir).is_some_and(is_queued));
        if !new.is_empty() {
            let uuid = turn.env.uuid();
            self.enqueue_operation(uuid, creation(uuid_message(uuid), &new));
        }
        self.state.total = self.expected_total();
    }

    /// Returns the reservations and volumes that the agent keeps, for messages to masters.
    pub(crate) fn checkpointed_resources(&self) -> Vec<v1::Resource> {
        let kept = self.state.total.needing_checkpoint();
        // The old format can't express refined reservations.
        kept.to_proto_old_form().unwrap_or_else(|_| kept.to_proto())
    }

    /// Returns a dynamic reservation or a volume among `resources` that the agent doesn't have.
    pub(crate) fn missing(&self, resources: &[v1::Resource]) -> Option<Resource> {
        // Invalid resources were refused before.
        let mut wanted = Resources::from_proto_lossy(resources)
            .unallocated()
            .into_iter();
        wanted.find(|it| it.needs_checkpoint() && !self.state.total.contains_one(it))
    }

    /// Completes a registration with the operations and the revocable resources, which the master has
    /// just forgotten if it knew them.
    pub(crate) fn complete_registration(&mut self, turn: &mut Turn<'_, '_>) {
        if self.state.phase != Phase::Running {
            return;
        }
        let unanswered = std::mem::replace(&mut self.unanswered, Unanswered::None);
        if self.state.total != self.registered_total {
            tracing::info!("Reservations or volumes have changed meanwhile; registering again");
            self.has_skipped_operation = true;
            // Responses to further attempts with the former resources may be on their way.
            self.unanswered = Unanswered::Different;
            return self.detect_again(turn);
        }
        self.state.oversubscribed = self.estimate();
        // Apache Mesos ignores attempts that arrive while it admits the agent, and would launch tasks with the
        // version of the first. It may skip to the last version only if it has missed nothing else.
        let version = (unanswered == Unanswered::Alike).then_some(self.state.resource_version);
        self.send_update_with_version(turn, version);
        self.resume_operation_updates(turn);
    }

    /// Sends the agent's operations and revocable resources to the master.
    ///
    /// The message has no resource version. That must stay the one of the registration from which the
    /// master has the reservations and volumes, even if the agent has sent a later one.
    pub(crate) fn send_agent_update(&self, turn: &mut Turn<'_, '_>) {
        self.send_update_with_version(turn, None);
    }

    fn send_update_with_version(&self, turn: &mut Turn<'_, '_>, version: Option<Uuid>) {
        let Some(master) = &self.state.master else {
            return;
        };
        let operations = self.state.operations.values();
        let operations = operations.map(|it| (**it).clone()).collect();
        let message = internal::UpdateSlaveMessage {
            slave_id: self.agent_id(),
            update_oversubscribed_resources: Some(true),
            oversubscribed_resources: self.state.oversubscribed.to_proto(),
            operations: Some(internal::update_slave_message::Operations { operations }),
            resource_version_uuid: version.map(uuid_message),
            resource_providers: Some(Default::default()),
            shutting_down: self.machine_shutdown.is_some().then_some(true),
        };
        turn.tell_master(&master.pid, AgentToMaster::Update(message));
    }

    /// Returns the resources and operations to write.
    pub(crate) fn resources_record(&self) -> ResourcesRecord {
        let completed = self.state.operations.values().filter(|it| is_completed(it));
        // Erasures come first, which is how a restarted agent recognizes them.
        let pending = self.queue.erasures.operations().chain(&self.queue.pending);
        let pending = pending.map(|it| &it.operation);
        ResourcesRecord {
            resources: self.queue.base.needing_checkpoint().to_proto(),
            operations: completed.chain(pending).map(|it| (**it).clone()).collect(),
        }
    }

    /// Takes over the reservations, volumes and operations of a former agent, whatever its ID was.
    pub(crate) fn restore_resources(
        &mut self,
        record: ResourcesRecord,
        now: std::time::Duration,
    ) -> Result<(), IncompatibleError> {
        let config = &self.config;
        let kept = Resources::from_proto(&record.resources);
        let total = kept.and_then(|kept| config.resources.apply_checkpointed(&kept));
        self.queue.base = total
            .map_err(|error| IncompatibleError::resources(config, &record.resources, &error))?;
        for operation in record.operations {
            match parse_uuid(&operation.uuid) {
                Some(uuid) if !is_completed(&operation) => self.restore_operation(uuid, operation),
                // Nothing is sent before the registration.
                Some(uuid) if self.is_own(&operation) => {
                    self.keep_completed(uuid, operation, now);
                }
                _ => self.queue.is_changed = true,
            }
        }
        self.state.total = self.expected_total();
        let kept = self.state.total.needing_checkpoint();
        if !kept.is_empty() {
            tracing::info!(%kept, "Keeping reservations and volumes");
        }
        Ok(())
    }
}

fn is_completed(operation: &v1::Operation) -> bool {
    model::operation::is_terminal(operation.latest_status.state())
}

/// Returns an operation that creates volumes. It has no agent ID, so it is not reported.
fn creation(uuid: v1::Uuid, volumes: &Resources) -> v1::Operation {
    let volumes = volumes.to_proto();
    v1::Operation {
        info: v1::offer::Operation {
            r#type: Some(v1::offer::operation::Type::Create as i32),
            create: Some(v1::offer::operation::Create { volumes }),
            ..Default::default()
        },
        latest_status: v1::OperationStatus {
            state: v1::OperationState::OperationPending as i32,
            ..Default::default()
        },
        uuid,
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use messages::protocol::{AgentToMaster, MasterToAgent};
    use messages::v1;
    use model::Role;

    use super::*;
    use crate::testing::{World, command_task, resources};
    use crate::timer::Timer;

    fn reserved(cpus: &str) -> Vec<v1::Resource> {
        let mut resources = resources(cpus).to_proto();
        for resource in &mut resources {
            resource.reservations = vec![v1::resource::ReservationInfo {
                r#type: Some(v1::resource::reservation_info::Type::Dynamic as i32),
                role: Some("web".into()),
                ..Default::default()
            }];
        }
        resources
    }

    fn keep(world: &mut World, resources: Vec<v1::Resource>) {
        let message = internal::CheckpointResourcesMessage { resources };
        world.message(MasterToAgent::CheckpointResources(message));
    }

    #[test]
    fn tasks_can_only_use_existing_reservations() {
        let mut world = World::registered();
        keep(&mut world, reserved("cpus:2"));
        let mut fits = command_task("fits", "true");
        fits.resources = reserved("cpus:2");
        world.run(fits);
        assert_eq!(world.launches().len(), 1);
        world.take();
        let mut too_much = command_task("too-much", "true");
        too_much.resources = reserved("cpus:3");
        world.run(too_much);
        let status = world.only_update().status;
        assert_eq!(
            status.reason(),
            v1::task_status::Reason::ResourcesUnknown,
            "{status:?}"
        );
    }

    #[test]
    fn each_message_replaces_all_reservations() {
        let mut world = World::registered();
        keep(&mut world, reserved("cpus:2"));
        let total = world.agent.snapshot().state.total;
        assert_eq!(total.cpus().to_f64(), 4.0);
        let role: Role = "web".parse().unwrap();
        assert_eq!(total.reserved()[&role].cpus().to_f64(), 2.0);
        keep(&mut world, Vec::new());
        let total = world.agent.snapshot().state.total;
        assert_eq!(total, crate::testing::config().resources);
        keep(&mut world, reserved("cpus:2"));
        keep(&mut world, reserved("cpus:200"));
        let total = world.agent.snapshot().state.total;
        assert_eq!(total.reserved()[&role].cpus().to_f64(), 2.0, "does not fit");
    }

    #[test]
    fn a_new_master_is_told_about_reservations() {
        let mut world = World::registered();
        keep(&mut world, reserved("cpus:2"));
        world.input(crate::Input::MasterDetected(crate::testing::master()));
        world.take();
        world.timer(Timer::Registration);
        let sent = world.sent();
        let [AgentToMaster::Reregister(message)] = &sent[..] else {
            panic!("{sent:?}")
        };
        let cpus = |resources: &[v1::Resource]| Resources::from_proto_lossy(resources).cpus();
        assert_eq!(cpus(&message.checkpointed_resources).to_f64(), 2.0);
        assert_eq!(message.checkpointed_resources[0].role(), "web");
        let flags = Resources::from_proto_lossy(&message.slave.resources);
        assert_eq!(flags, crate::testing::config().resources);
    }
}
