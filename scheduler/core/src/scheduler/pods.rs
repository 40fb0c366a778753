//! Status updates of a pod's containers, and the state of their instance that follows from them.
//!
//! As in Marathon, an instance goes on after a container has finished, and ends with the last one.
//! Any other end of a container ends the others, too.

use messages::v1::{TaskState, TaskStatus};

use super::ends::Ending;
use super::updates::{has_ended, message_of, phase_of, was_unhealthy};
use super::{Scheduler, Turn};
use crate::state::{ContainerTask, Goal, Instance, Phase, Workload};

impl Scheduler {
    pub(super) fn container_changed(
        &mut self,
        workload: &Workload,
        old: &Instance,
        status: &TaskStatus,
        turn: &mut Turn<'_, '_>,
    ) {
        let mut instance = old.clone();
        let mut containers = instance.containers.iter_mut().enumerate();
        // Updates are repeated, also the last one.
        let Some((index, container)) = containers
            .find(|(_, it)| it.task_id.as_str() == status.task_id.value && it.end.is_none())
        else {
            return;
        };
        let phase = match phase_of(status.state()) {
            _ if has_ended(status) => Phase::Idle,
            // Reconciliation may have told of a later state than this update.
            Phase::Staging | Phase::Starting if container.phase == Phase::Running => Phase::Running,
            phase => phase,
        };
        if phase != container.phase {
            (container.phase, container.since) = (phase, turn.now);
        }
        if has_ended(status) {
            container.end = Some(status.state());
            container.message = message_of(status);
        }
        if instance.goal == Goal::Run && was_unhealthy(status) {
            let name = &container.name;
            instance.goal = Goal::Fail(format!("the health check of '{name}' has failed"));
        }
        instance.has_data |= matches!(phase, Phase::Starting | Phase::Running)
            || status.state() == TaskState::TaskFinished;

        let Some(reported) = phase_of_all(&instance.containers) else {
            if let Some(cause) = cause(&instance.containers).cloned() {
                // A group is launched as a whole, so its last update tells how far that came.
                let ending = Ending {
                    state: cause.task_state(),
                    message: format!("{}: {}", cause.name, cause.message),
                    ..Ending::of(status)
                };
                instance.task_id.clone_from(&cause.task_id);
                self.task_ended(workload, &instance, ending, turn);
            }
            return;
        };
        if instance != *old {
            self.put_instance(&workload.name, instance.clone());
        }
        self.task_changed(workload, &instance, reported, status, turn);
        let container = workload.spec_of(old).task.containers().get(index);
        self.health_reported(container.and_then(|it| it.health_check), status, turn);
    }
}

/// Returns the phase of an instance with these containers, or `None` if all have ended.
fn phase_of_all(containers: &[ContainerTask]) -> Option<Phase> {
    let order = [
        Phase::Unreachable,
        Phase::Killing,
        Phase::Staging,
        Phase::Starting,
        Phase::Running,
    ];
    let is_present = |phase: &Phase| containers.iter().any(|it| it.phase == *phase);
    match order.into_iter().find(is_present)? {
        Phase::Unreachable => Some(Phase::Unreachable),
        _ if containers.iter().any(ContainerTask::is_broken) => Some(Phase::Killing),
        phase => Some(phase),
    }
}

/// Returns the container whose end explains those of the others. Their updates come in any order.
fn cause(containers: &[ContainerTask]) -> Option<&ContainerTask> {
    let rank = |it: &&ContainerTask| match it.task_state() {
        TaskState::TaskFailed | TaskState::TaskError => (0, it.since),
        TaskState::TaskKilled => (2, it.since),
        TaskState::TaskFinished => (3, it.since),
        _ => (1, it.since),
    };
    containers.iter().min_by_key(rank)
}
