//! Executors that a returning agent does not report.

use std::cell::Cell;

use messages::protocol::AgentToMaster;

use super::*;
use crate::frameworks::TASK_LOOKUPS;

#[test]
fn comparing_executors_takes_linear_time() {
    const EXECUTORS: usize = 100;
    let resources = "cpus:200;mem:10000";
    let mut world = World::new();
    let agent = world.agent(1, resources);
    let (framework, _) = world.framework();
    let offer = world.offer(&framework, &agent, resources);
    let task = |number: usize| {
        let executor = executor_info(&format!("e{number}"), "cpus:1;mem:64");
        by_executor(task_info(&number.to_string(), &agent), executor)
    };
    let tasks = (0..EXECUTORS).map(task).collect();
    world.accept(&framework, &[&offer], vec![launch(tasks)]);
    TASK_LOOKUPS.with(Cell::take);
    let effects = send(&mut world, 1, report(1, &agent, resources));
    assert_eq!(freed(&effects), []);
    let lookups = TASK_LOOKUPS.with(Cell::take);
    assert!(lookups < 10 * EXECUTORS, "{lookups}");
    world.check_books();
}

/// Launches a task `t` with its own executor.
fn launch_by_executor(world: &mut World, framework: &FrameworkId, agent: &AgentId) {
    let offer = world.offer(framework, agent, "cpus:2;mem:96");
    let executor = executor_info("e", "cpus:1;mem:64");
    let task = by_executor(task_info("t", agent), executor);
    world.accept(framework, &[&offer], vec![launch(vec![task])]);
}

/// Launches a task with its own executor. Then the agent returns and reports neither.
fn crossed_launch() -> (World, AgentId, FrameworkId) {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    launch_by_executor(&mut world, &framework, &agent);
    let message = ReregisterSlaveMessage {
        frameworks: vec![known(&framework, framework_info())],
        ..report(1, &agent, RESOURCES)
    };
    let effects = send(&mut world, 1, message);
    assert_eq!(welcome(&effects).unwrap().reconciliations.len(), 1);
    assert_eq!(freed(&effects), []);
    world.check_books();
    (world, agent, framework)
}

/// Sends a terminal update of task `t` from the agent.
fn over(
    world: &mut World,
    agent: &AgentId,
    framework: &FrameworkId,
    (reason, uuid): (Reason, u8),
) -> Vec<Effect> {
    let status = v1::TaskStatus {
        reason: Some(reason.into()),
        ..lost("t")
    };
    say(world, agent, framework, (status, uuid))
}

/// Returns the status of a task that the agent has lost.
fn lost(task: &str) -> v1::TaskStatus {
    v1::TaskStatus {
        task_id: model::TaskId::from(task).to_proto(),
        state: TaskState::TaskLost.into(),
        source: Some(v1::task_status::Source::Agent.into()),
        ..Default::default()
    }
}

fn say(
    world: &mut World,
    agent: &AgentId,
    framework: &FrameworkId,
    (status, uuid): (v1::TaskStatus, u8),
) -> Vec<Effect> {
    let update = StatusUpdate {
        framework_id: framework.to_proto(),
        slave_id: Some(agent.to_proto()),
        status,
        timestamp: 3000.0,
        uuid: Some(uuid_bytes(uuid)),
        ..Default::default()
    };
    let message = StatusUpdateMessage { update, pid: None };
    world.agent_says(1, AgentToMaster::StatusUpdate(message))
}

/// Sends the agent's answer about a task that it does not know.
fn unknown_task(world: &mut World, agent: &AgentId, framework: &FrameworkId) -> Vec<Effect> {
    over(world, agent, framework, (Reason::Reconciliation, 9))
}

#[test]
fn an_executor_on_its_way_to_a_returning_agent_keeps_its_resources() {
    let (mut world, agent, framework) = crossed_launch();
    let task = model::TaskId::from("t");
    world.update(1, &agent, &framework, &task, TaskState::TaskRunning, 1);
    // The agent has the executor, which continues without the task.
    let effects = unknown_task(&mut world, &agent, &framework);
    assert_eq!(freed(&effects), [("cpus:1; mem:32".to_owned(), None)]);
    world.check_books();
}

#[test]
fn an_executor_is_removed_if_its_only_launch_was_lost() {
    let (mut world, agent, framework) = crossed_launch();
    let effects = unknown_task(&mut world, &agent, &framework);
    let freed: Vec<_> = freed(&effects)
        .into_iter()
        .map(|(freed, _)| freed)
        .collect();
    assert_eq!(freed, ["cpus:1; mem:32", "cpus:1; mem:64"]);
    world.check_books();
}

#[test]
fn updates_of_earlier_tasks_do_not_confirm_a_new_executor() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    // The earlier task has ended, but its final update is not acknowledged yet.
    let mut before = reported_task("before", &agent, &framework, TaskState::TaskFinished);
    before.executor_id = Some(v1::ExecutorId {
        value: "e".to_owned(),
    });
    let message = ReregisterSlaveMessage {
        frameworks: vec![known(&framework, framework_info())],
        tasks: vec![before],
        ..report(1, &agent, RESOURCES)
    };
    world.lose(1, &agent);
    send(&mut world, 1, message.clone());
    launch_by_executor(&mut world, &framework, &agent);
    send(&mut world, 1, message);
    let before = model::TaskId::from("before");
    world.update(1, &agent, &framework, &before, TaskState::TaskRunning, 1);
    let effects = unknown_task(&mut world, &agent, &framework);
    assert_eq!(freed(&effects).len(), 2, "the executor's too: {effects:?}");
    world.check_books();
}

#[test]
fn an_end_that_says_nothing_about_the_executor_keeps_it() {
    let (mut world, agent, framework) = crossed_launch();
    let killed = (Reason::ExecutorTerminated, 1);
    let effects = over(&mut world, &agent, &framework, killed);
    assert_eq!(freed(&effects), [("cpus:1; mem:32".to_owned(), None)]);
    world.acknowledge(&framework, &agent, &"t".into(), 1);
    let effects = unknown_task(&mut world, &agent, &framework);
    assert_eq!(freed(&effects), [("cpus:1; mem:64".to_owned(), None)]);
    world.check_books();
}

#[test]
fn an_executor_is_removed_if_its_exit_message_was_lost() {
    use model::executor_words::{EXECUTOR_TERMINATED, NO_EXECUTOR};
    for words in [NO_EXECUTOR, EXECUTOR_TERMINATED] {
        is_given_up(words);
    }
}

fn is_given_up(words: &str) {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    launch_by_executor(&mut world, &framework, &agent);
    world.update(
        1,
        &agent,
        &framework,
        &"t".into(),
        TaskState::TaskFinished,
        1,
    );
    let offer = world.offer(&framework, &agent, "cpus:1;mem:32");
    let second = by_executor(task_info("u", &agent), executor_info("e", "cpus:1;mem:64"));
    world.accept(&framework, &[&offer], vec![launch(vec![second])]);
    let status = v1::TaskStatus {
        reason: Some(Reason::ExecutorTerminated.into()),
        message: Some(words.to_owned()),
        ..lost("u")
    };
    let effects = say(&mut world, &agent, &framework, (status.clone(), 2));
    let freed_now: Vec<_> = freed(&effects)
        .into_iter()
        .map(|(freed, _)| freed)
        .collect();
    assert_eq!(freed_now, ["cpus:1; mem:32", "cpus:1; mem:64"]);
    world.check_books();
    // A repeated update does not affect an executor that was launched later.
    let offer = world.offer(&framework, &agent, "cpus:2;mem:96");
    let third = by_executor(task_info("v", &agent), executor_info("e", "cpus:1;mem:64"));
    world.accept(&framework, &[&offer], vec![launch(vec![third])]);
    assert_eq!(freed(&say(&mut world, &agent, &framework, (status, 2))), []);
    world.check_books();
}

/// Ends a crossed launch with these words of the agent, which says no more about the task or its executor. Returns
/// the number of executors that the master has afterwards.
fn executors_after(words: &str) -> usize {
    let (mut world, agent, framework) = crossed_launch();
    let status = v1::TaskStatus {
        reason: Some(Reason::ExecutorTerminated.into()),
        message: Some(words.to_owned()),
        ..lost("t")
    };
    say(&mut world, &agent, &framework, (status, 1));
    world.acknowledge(&framework, &agent, &"t".into(), 1);
    world.check_books();
    let frameworks = world.master.snapshot().frameworks;
    frameworks.get(&framework).unwrap().executors().len()
}

#[test]
fn an_executor_is_removed_if_its_only_launch_was_refused() {
    let executors = executors_after("Master wants to launch executor, but one already exists");
    assert_eq!(
        executors, 0,
        "the master keeps the executor of a refused launch"
    );
}

#[test]
fn an_executor_is_removed_if_its_only_launch_was_lost_and_killed() {
    let executors = executors_after("Cannot find executor");
    assert_eq!(
        executors, 0,
        "the master keeps the executor of a lost launch that was killed"
    );
}
