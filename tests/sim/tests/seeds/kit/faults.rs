//! Tests that each fault of the simulator has the effect that it has in a real cluster.

use actors::framework::RunError;
use messages::v1::FrameworkInfo;
use messages::v1::TaskState::{self, TaskFailed, TaskFinished, TaskGone, TaskKilled, TaskLost};
use simulator::{Cluster, Fault, Outcome, simulate};

use super::recorder::{AGENT, Recorder, SECOND, command, info};

/// Injects a fault while a task of two minutes runs. Returns the last state that the framework hears.
fn disturb(
    cluster: &mut Cluster,
    info: FrameworkInfo,
    fault: Fault,
    seconds: u32,
) -> Result<TaskState, RunError> {
    cluster.add_agents(1, AGENT);
    cluster.commands(|_| Outcome::Finishes(120 * SECOND));
    let recorder = cluster.start(info, Recorder::new(command()));
    cluster.wait_until("the task", |cluster| !cluster.tasks().is_empty());
    cluster.advance(2 * SECOND);
    cluster.inject(fault, seconds * SECOND);
    cluster.wait(recorder).map(|it| it.last_state())
}

#[test]
fn a_task_ends_as_its_fault_demands() {
    for (fault, seconds, heard, truth) in [
        (Fault::RestartMaster, 5, TaskFinished, Some(TaskFinished)),
        (Fault::RestartAgent(0), 5, TaskFinished, Some(TaskFinished)),
        (
            Fault::DisconnectFramework,
            100,
            TaskFinished,
            Some(TaskFinished),
        ),
        (
            Fault::DisconnectAgent(0),
            5,
            TaskFinished,
            Some(TaskFinished),
        ),
        (Fault::DisconnectAgent(0), 100, TaskLost, None),
        (Fault::RebootAgent(0), 5, TaskFailed, Some(TaskGone)),
        (Fault::ReplaceAgent(0), 5, TaskLost, Some(TaskGone)),
        (Fault::KillContainer(0), 0, TaskFailed, Some(TaskGone)),
    ] {
        simulate(0..1, |cluster| {
            assert_eq!(disturb(cluster, info(), fault, seconds).unwrap(), heard);
            let task = &cluster.tasks()[0];
            assert_eq!(task.ended.map(|_| task.state), truth);
        });
    }
}

#[test]
fn without_checkpoints_a_task_is_lost_with_its_agent() {
    simulate(0..1, |cluster| {
        let info = FrameworkInfo {
            checkpoint: None,
            ..info()
        };
        assert_eq!(
            disturb(cluster, info, Fault::RestartAgent(0), 5).unwrap(),
            TaskLost
        );
    });
}

#[test]
fn without_a_failover_timeout_a_framework_is_removed() {
    simulate(0..1, |cluster| {
        let info = FrameworkInfo {
            failover_timeout: None,
            ..info()
        };
        let outcome = disturb(cluster, info, Fault::DisconnectFramework, 100);
        assert!(matches!(outcome, Err(RunError::Refused(refusal)) if refusal.is_removed()));
        cluster.advance(SECOND);
        assert_eq!(cluster.tasks()[0].state, TaskKilled);
    });
}
