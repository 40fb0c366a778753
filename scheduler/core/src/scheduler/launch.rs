//! Records the next task of an instance, and adds it to an offer's operations.

use std::sync::Arc;

use messages::v1::TaskState;

use super::{Scheduler, Turn};
use crate::event::Event;
use crate::placement::{Allotment, Room, TaskParts, task_group, task_info};
use crate::spec::PodContainer;
use crate::state::{ContainerTask, Health, Instance, Revision, Run};
use crate::{Name, Timestamp};

impl Scheduler {
    /// Launches the instance `before`, whose resources were taken from `room`.
    pub(super) fn launch(
        &mut self,
        name: &Name,
        revision: &Revision,
        before: &Instance,
        allotment: Allotment,
        room: &mut Room,
        turn: &mut Turn<'_, '_>,
    ) {
        let run = self.count_launch(name, before.run);
        self.stamp_launch(run.as_ref().map_or(turn.now, |it| it.due.max(turn.now)));
        let launches = before.launches + 1;
        let container = |it: &PodContainer| ContainerTask {
            name: it.name.clone(),
            task_id: format!("{}.{}.{launches}", before.id, it.name).into(),
            since: turn.now,
            ..ContainerTask::default()
        };
        let containers = Vec::from_iter(revision.spec.task.containers().iter().map(container));
        let task_id = match (&run, containers.first()) {
            (Some(run), _) => attempt_id(name, run, self.gap.id_time(run.due, turn.now)).into(),
            (None, Some(first)) => first.task_id.clone(),
            (None, None) => format!("{}._app.{launches}", before.id).into(),
        };
        let service = revision.spec.service();
        let instance = Instance {
            id: if run.is_some() {
                task_id.as_str().into()
            } else {
                before.id.clone()
            },
            task_id,
            launches,
            version: revision.version,
            config: revision.config,
            agent: Arc::clone(&room.agent),
            ports: allotment.ports,
            volumes: allotment.volumes,
            disks: before
                .disks
                .clone()
                .into_iter()
                .chain(allotment.disks)
                .collect(),
            reserved: allotment.reserved,
            // Its volumes exist, so an earlier task may have run even if nobody has heard of it.
            has_data: before.launches > 0,
            created: before.created,
            staged: turn.now,
            health: vec![Health::default(); service.map_or(0, |it| it.health_checks.len())],
            ready: vec![false; service.map_or(0, |it| it.readiness_checks.len())],
            run: before.run,
            containers,
            ..Instance::default()
        };
        let parts = TaskParts {
            name,
            revision,
            instance: &instance,
            variables: self.proxy_variables(name, &revision.spec, &instance.agent),
            used_ports: self.used_ports(revision.spec.uses()).collect(),
            run: run.as_ref(),
            secrets: &self.state.secrets,
            group_user: self.group_user(name),
        };
        if revision.spec.is_pod() {
            let framework_id = self.state.framework_id.as_ref();
            let (own, containers) = (allotment.resources, allotment.containers);
            room.launch_group(task_group(&parts, framework_id, own, containers));
        } else {
            room.launch(task_info(&parts, allotment.resources));
        }
        self.retire_addresses(&instance);
        self.index_task(name, &instance, turn.now);
        turn.publish(Event::TaskChanged {
            name: name.clone(),
            instance: self.put_instance(name, instance),
            state: TaskState::TaskStaging,
            message: String::new(),
        });
    }

    /// Counts a launch for the job's run with this number, and returns the run.
    fn count_launch(&mut self, name: &Name, number: Option<u64>) -> Option<Run> {
        let mut runs = self.edit(name)?.runs.active.iter_mut();
        let run = runs.find(|run| Some(run.number) == number)?;
        run.launches += 1;
        Some(run.clone())
    }
}

/// Returns the ID of the task for a run's latest launch, in Chronos' form.
fn attempt_id(name: &Name, run: &Run, time: Timestamp) -> String {
    // With `_`, the jobs `a/b` and `a_b` would get the same ID.
    let name = name.as_str().replace('/', ":");
    format!("ct:{}:{}:{name}:{}", time.0, run.launches - 1, run.number)
}
