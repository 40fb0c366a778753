//! The ended tasks that a scheduler records for a job. They lead to sandboxes that the master has forgotten.

use std::time::Duration;

use messages::v1::{Task, TaskState, TaskStatus};
use model::{AgentId, TaskId};
use scheduler_core::Timestamp;
use scheduler_formats::status::Status;

/// Returns the tasks of a job's runs and of its last failure, as far as needed to find their files and explain their ends.
pub(crate) fn tasks(job: &Status) -> Vec<Task> {
    let runs = job.runs.iter().filter_map(|run| {
        let state = if run.has_succeeded {
            TaskState::TaskFinished
        } else {
            TaskState::TaskFailed
        };
        let ids = (run.task_id.as_ref()?, run.agent_id.as_ref()?);
        task(job, ids, state, run.ended?, &run.result)
    });
    let failure = job.last_failure.iter().filter_map(|it| {
        let ids = (&it.task_id, &it.agent_id);
        task(
            job,
            ids,
            TaskState::TaskFailed,
            it.time.parse().ok()?,
            &it.message,
        )
    });
    let earlier = job.runs.iter().filter_map(|run| {
        let (id, agent) = run.previous.as_ref()?;
        // Its own end is not recorded. This time sorts it before the run's last attempt, and after the runs before.
        let before = job
            .runs
            .iter()
            .filter_map(|it| it.ended)
            .filter(|it| Some(*it) < run.ended)
            .max();
        let time = before.unwrap_or_default() + Duration::from_millis(1);
        task(
            job,
            (id, agent),
            TaskState::TaskFailed,
            time,
            "another attempt has followed",
        )
    });
    runs.chain(failure).chain(earlier).collect()
}

fn task(
    job: &Status,
    (id, agent): (&TaskId, &AgentId),
    state: TaskState,
    ended: Timestamp,
    message: &str,
) -> Option<Task> {
    let framework = job.framework_id.as_ref().filter(|_| job.is_job)?;
    let status = TaskStatus {
        task_id: id.to_proto(),
        state: state.into(),
        message: Some(message.to_owned()),
        timestamp: Some(ended.since(Timestamp(0)).as_secs_f64()),
        ..TaskStatus::default()
    };
    Some(Task {
        name: job.name.rsplit('/').collect::<Vec<_>>().join("."),
        task_id: id.to_proto(),
        framework_id: framework.to_proto(),
        agent_id: agent.to_proto(),
        state: state.into(),
        statuses: vec![status],
        ..Task::default()
    })
}
