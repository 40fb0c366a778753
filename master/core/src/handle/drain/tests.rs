use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1::task_status::Reason;
use messages::v1::{DrainState, FrameworkInfo, Labels, OperationState, TaskState};
use model::batch::Progress;
use model::ids::AgentId;
use serde_json::json;

use crate::effect::Effect;
use crate::input::Change;
use crate::testing::*;

fn state(world: &World, agent: &AgentId) -> DrainState {
    let shown = world.master.agents.get(agent).unwrap().to_proto();
    assert_eq!((shown.active, shown.deactivated), (false, Some(true)));
    shown.drain_info.unwrap().state()
}

fn is_told_to_drain(effects: &[Effect]) -> bool {
    let mut messages = to_agents(effects).into_iter();
    messages.any(|it| matches!(it, MasterToAgent::Drain(_)))
}

#[test]
fn an_agent_is_drained_when_its_tasks_and_operations_are_acknowledged() {
    let mut world = World::new();
    let (agent, (framework, _)) = (world.current_agent(), world.framework());
    let task = world.task(&framework, &agent, "t");
    let effects = world.convert(&agent, reserve(reserved("cpus", 1)));
    let operation = ended(applied(&effects)[0], OperationState::OperationFinished);
    world.offer(&framework, &agent, "cpus:1");
    let call = json!({"agent_id": agent.to_proto(), "max_grace_period": {"seconds": 2}});
    let effects = world.change(Change::DrainAgent(proto(call)));
    let [MasterToAgent::Drain(message)] = to_agents(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(
        message.config.max_grace_period.unwrap().nanoseconds,
        2_000_000_000
    );
    assert_eq!(
        (rescinded(&effects), world.metric("slaves_active")),
        (1, 0.0)
    );
    assert_answer(
        &world.change(Change::ReactivateAgent(agent.clone())),
        400,
        "still",
    );
    world.update(1, &agent, &framework, &task, TaskState::TaskKilled, 1);
    world.acknowledge(&framework, &agent, &task, 1);
    assert_eq!(state(&world, &agent), DrainState::Draining);
    world.agent_says(1, status_of(&agent, &operation));
    assert_eq!(state(&world, &agent), DrainState::Drained);
    assert_answer(
        &world.change(Change::ReactivateAgent(agent.clone())),
        200,
        "",
    );
    world.offer(&framework, &agent, "cpus:1");
    assert!(world.registry.deactivated().is_empty());
}

#[test]
fn a_drain_waits_for_an_unreachable_agent_across_a_failover() {
    let mut world = World::new();
    let agent = world.current_agent();
    world.lose(1, &agent);
    assert_answer(&world.change(drain(&agent, true)), 200, "");
    world.fail_over_from_storage();
    let report = current_report(&agent, &resources_of(AGENT_RESOURCES));
    assert!(is_told_to_drain(
        &world.agent_says(1, AgentToMaster::Reregister(report))
    ));
    assert_eq!(state(&world, &agent), DrainState::Draining);
    world.agent_says(1, listing(&agent, Vec::new()));
    assert!(world.registry.gone().contains_key(&agent));
    assert!(world.registry.deactivated().is_empty());
    assert_eq!(world.metric("slaves_deactivated"), 0.0);
}

#[test]
fn a_deactivated_agent_keeps_its_tasks_and_is_not_offered() {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    assert!(!is_told_to_drain(
        &world.change(Change::DeactivateAgent(agent.clone()))
    ));
    let total = world.total(&agent);
    world.agent_says(1, AgentToMaster::Reregister(current_report(&agent, &total)));
    assert_eq!(world.offer_to_database(&framework, &agent, &total), None);
}

#[test]
fn some_agents_cannot_be_drained() {
    let mut world = World::new();
    let (scheduled, old) = (world.current_agent(), world.agent(2, "cpus:1"));
    world.change(schedule(&[1], 0));
    assert_answer(
        &world.change(drain(&scheduled, false)),
        400,
        "maintenance schedule",
    );
    assert_answer(&world.change(drain(&old, false)), 400, "not capable");
    assert_answer(
        &world.change(drain(&"other".into(), false)),
        400,
        "Unknown agent",
    );
    assert_answer(
        &world.change(Change::ReactivateAgent(old)),
        400,
        "not deactivated",
    );
}

#[test]
fn a_drained_agent_that_returns_with_an_ended_task_drains_again() {
    let (world, agent) = return_after_drain(TaskState::TaskKilled);
    assert_eq!(state(&world, &agent), DrainState::Draining);
}

#[test]
fn a_drain_from_a_backup_is_dropped_if_the_agent_runs_tasks() {
    let (mut world, agent) = return_after_drain(TaskState::TaskRunning);
    assert!(
        !world
            .master
            .agents
            .view()
            .deactivated()
            .contains_key(&agent)
    );
    world.fail_over_from_storage();
    assert!(
        !world
            .master
            .agents
            .view()
            .deactivated()
            .contains_key(&agent)
    );
}

/// Lets a drained agent return to a new master with a task in this state.
fn return_after_drain(task_state: TaskState) -> (World, AgentId) {
    let mut world = World::new();
    let (agent, (framework, _)) = (world.current_agent(), world.framework());
    world.change(drain(&agent, false));
    assert_eq!(state(&world, &agent), DrainState::Drained);
    world.fail_over_from_storage();
    let mut report = current_report(&agent, &resources_of(AGENT_RESOURCES));
    let task = reported_task("t", &agent, &framework, task_state);
    report.tasks.push(task);
    report.frameworks.push(FrameworkInfo {
        id: Some(framework.to_proto()),
        ..FrameworkInfo::default()
    });
    world.agent_says(1, AgentToMaster::Reregister(report));
    (world, agent)
}

#[test]
fn only_a_batch_need_not_acknowledge_and_it_learns_the_end_without_the_agent() {
    for is_batch in [false, true] {
        let mut world = World::new();
        let agent = world.current_agent();
        let labels = vec![Progress::default().label()];
        let (framework, _) = world.framework_with(FrameworkInfo {
            labels: is_batch.then_some(Labels { labels }),
            ..framework_info()
        });
        let task = world.task(&framework, &agent, "t");
        world.change(drain(&agent, false));
        assert_eq!(state(&world, &agent), DrainState::Draining);
        world.update(1, &agent, &framework, &task, TaskState::TaskFinished, 1);
        assert_eq!(state(&world, &agent) == DrainState::Drained, is_batch);

        world.lose(1, &agent);
        let tasks = json!([{"task_id": task.to_proto(), "agent_id": agent.to_proto()}]);
        let call = json!({"type": "RECONCILE", "reconcile": {"tasks": tasks}});
        let effects = world.call(&framework, proto(call));
        let end = &statuses(&effects)[0];
        assert_eq!((end.state(), &end.uuid), (TaskState::TaskFinished, &None));
        assert_eq!(end.reason() != Reason::Reconciliation, is_batch);
    }
}
