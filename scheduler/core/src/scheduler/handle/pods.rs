//! Status updates of a pod's containers, and the state of their instance that follows from them.
//!
//! As in Marathon, an instance goes on after a container has finished, and ends with the last one.
//! Any other end of a container ends the others, too.

use messages::v1::TaskState;

use crate::Timestamp;
use crate::scheduler::update::{TerminalUpdate, Update};
use crate::state::{ContainerTask, Goal, Instance, Phase};

/// Applies an update to its container, and returns that container's index. Returns `None` if it has ended before.
pub(super) fn update_container(
    pod: &mut Instance,
    update: &Update,
    now: Timestamp,
) -> Option<usize> {
    let mut all = pod.containers.iter_mut().enumerate();
    let (index, container) =
        all.find(|(_, it)| it.task_id == update.task_id && it.end.is_none())?;
    let phase = match update.phase() {
        // Reconciliation may have told of a later state than this update.
        Phase::Staging | Phase::Starting if container.phase == Phase::Running => Phase::Running,
        phase => phase,
    };
    if phase != container.phase {
        (container.phase, container.since) = (phase, now);
    }
    if update.has_ended() {
        (container.end, container.message) = (Some(update.state), update.short_message());
    }
    if pod.goal == Goal::Run && update.was_killed_unhealthy() {
        let name = &container.name;
        pod.goal = Goal::Fail(format!("the health check of '{name}' has failed"));
    }
    pod.has_data |= matches!(phase, Phase::Starting | Phase::Running)
        || update.state == TaskState::TaskFinished;
    Some(index)
}

/// Returns the phase of a pod by those of its containers. It is idle once all have ended.
pub(super) fn phase(pod: &Instance) -> Phase {
    use Phase::{Idle, Killing, Running, Staging, Starting, Unreachable};
    let mut order = [Unreachable, Killing, Staging, Starting, Running].into_iter();
    match order.find(|phase| pod.containers.iter().any(|it| it.phase == *phase)) {
        None => Idle,
        Some(Unreachable) => Unreachable,
        Some(_) if pod.containers.iter().any(ContainerTask::is_broken) => Killing,
        Some(phase) => phase,
    }
}

/// Gives the last update of a pod the state and message of the container that has caused the end, and gives the
/// instance that container's task ID. The update of an instance that is no pod stays as it is.
pub(super) fn explain_end(instance: &mut Instance, mut last: TerminalUpdate) -> TerminalUpdate {
    // Updates come in any order, and a kill may only follow from another container's failure. The lowest rank wins.
    let rank = |it: &&ContainerTask| match it.task_state() {
        TaskState::TaskFailed | TaskState::TaskError => (0, it.since),
        TaskState::TaskKilled => (2, it.since),
        TaskState::TaskFinished => (3, it.since),
        _ => (1, it.since),
    };
    if let Some(cause) = instance.containers.iter().min_by_key(rank) {
        instance.task_id.clone_from(&cause.task_id);
        last.state = cause.task_state();
        last.message = format!("{}: {}", cause.name, cause.message);
    }
    last
}
