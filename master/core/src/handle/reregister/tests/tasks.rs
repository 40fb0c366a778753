//! Frameworks and tasks that a returning agent does or does not report.

use messages::protocol::MasterToAgent;

use super::*;

#[test]
fn a_new_master_learns_frameworks_and_tasks_from_agents() {
    let mut world = World::new();
    let (agent, framework) = (AgentId::from("old-S1"), FrameworkId::from("old-0000"));
    let message = ReregisterSlaveMessage {
        frameworks: vec![known(&framework, framework_info())],
        tasks: vec![reported_task(
            "t",
            &agent,
            &framework,
            TaskState::TaskRunning,
        )],
        ..report(1, &agent, RESOURCES)
    };
    let effects = send(&mut world, 1, message);
    assert!(welcome(&effects).unwrap().reconciliations.is_empty());
    let added = to_allocator(&effects)
        .into_iter()
        .find_map(|input| match input {
            ToAllocator::AddAgent(added) => Some(added),
            _ => None,
        });
    assert_eq!(
        added.unwrap().used[&framework].unallocated().to_string(),
        "cpus:1; mem:32"
    );
    let snapshot = world.master.snapshot();
    let record = snapshot.frameworks.get(&framework).unwrap();
    assert!(record.is_recovered() && !record.is_active());
    assert_eq!(record.tasks().len(), 1);
    assert!(world.registry.admitted().contains_key(&agent));
    world.check_books();
    // The framework returns and finds its task.
    let (_, effects) = world.subscribe_with(known(&framework, framework_info()));
    assert!(
        to_allocator(&effects)
            .iter()
            .any(|input| matches!(input, ToAllocator::ActivateFramework(_)))
    );
    let snapshot = world.master.snapshot();
    assert!(snapshot.frameworks.get(&framework).unwrap().is_active());
}

#[test]
fn the_agent_is_asked_about_tasks_that_it_did_not_report() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    world.task(&framework, &agent, "lost");
    world.task(&framework, &agent, "kept");
    world.handle(Input::Exited(agent_pid(1)));
    let message = ReregisterSlaveMessage {
        frameworks: vec![known(&framework, framework_info())],
        tasks: vec![reported_task(
            "kept",
            &agent,
            &framework,
            TaskState::TaskRunning,
        )],
        ..report(1, &agent, RESOURCES)
    };
    let effects = send(&mut world, 1, message);
    let [asked] = &welcome(&effects).unwrap().reconciliations[..] else {
        panic!("{effects:?}");
    };
    assert_eq!(asked.framework_id, framework.to_proto());
    let tasks: Vec<_> = asked
        .statuses
        .iter()
        .map(|it| it.task_id.value.as_str())
        .collect();
    assert_eq!(tasks, ["lost"]);
    assert!(
        to_allocator(&effects)
            .iter()
            .any(|input| matches!(input, ToAllocator::ActivateAgent(_)))
    );
    assert!(
        to_agents(&effects)
            .iter()
            .any(|message| matches!(message, MasterToAgent::UpdateFramework(_)))
    );
    assert!(
        world
            .master
            .snapshot()
            .agents
            .get(&agent)
            .unwrap()
            .is_connected()
    );
    world.check_books();
}

#[test]
fn kills_are_repeated_when_the_agent_returns() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    let task = world.task(&framework, &agent, "t");
    world.handle(Input::Exited(agent_pid(1)));
    let kill = Kill {
        task_id: task.to_proto(),
        ..Default::default()
    };
    let effects = world.call(
        &framework,
        v1::scheduler::Call {
            kill: Some(kill),
            ..call(Type::Kill)
        },
    );
    assert_eq!(to_agents(&effects), [] as [&MasterToAgent; 0]);
    let message = ReregisterSlaveMessage {
        frameworks: vec![known(&framework, framework_info())],
        tasks: vec![reported_task(
            "t",
            &agent,
            &framework,
            TaskState::TaskRunning,
        )],
        ..report(1, &agent, RESOURCES)
    };
    let effects = send(&mut world, 1, message);
    assert!(to_agents(&effects).iter().any(
        |message| matches!(message, MasterToAgent::KillTask(kill) if kill.task_id == task.to_proto())
    ));
}

/// The agent answers `TASK_DROPPED`, and repeats that until it is acknowledged.
#[test]
fn a_lost_launch_has_one_end_although_its_agents_answer_is_delayed() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let info = with_capability(framework_info(), Capability::PartitionAware);
    let (framework, _) = world.framework_with(info);
    let lost = world.task(&framework, &agent, "never launched");
    send(&mut world, 1, report(1, &agent, RESOURCES));
    world.lose(1, &agent);

    let effects = send(&mut world, 1, report(1, &agent, RESOURCES));
    let [end] = statuses(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(end.task_id, lost.to_proto());
    assert_eq!(end.state(), TaskState::TaskDropped);
}

#[test]
fn tasks_of_an_unreachable_agent_continue_when_it_returns() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let info = with_capability(framework_info(), Capability::PartitionAware);
    let (framework, _) = world.framework_with(info.clone());
    let task = world.task(&framework, &agent, "t");
    let lost = world.task(&framework, &agent, "never launched");
    world.lose(1, &agent);
    let snapshot = world.master.snapshot();
    assert!(snapshot.agents.unreachable().contains_key(&agent));
    assert!(
        snapshot
            .frameworks
            .get(&framework)
            .unwrap()
            .unreachable_tasks()
            .contains(&task)
    );
    let message = ReregisterSlaveMessage {
        frameworks: vec![known(&framework, info)],
        tasks: vec![reported_task(
            "t",
            &agent,
            &framework,
            TaskState::TaskRunning,
        )],
        ..report(1, &agent, RESOURCES)
    };
    let effects = send(&mut world, 1, message);
    let [status, gone] = statuses(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(gone.task_id, lost.to_proto());
    assert_eq!(gone.state(), TaskState::TaskGone);
    assert_eq!(status.state(), TaskState::TaskRunning);
    assert_eq!(status.reason(), Reason::AgentReregistered);
    assert_eq!(status.uuid, None);
    let snapshot = world.master.snapshot();
    assert!(snapshot.agents.unreachable().is_empty());
    assert!(
        snapshot
            .frameworks
            .get(&framework)
            .unwrap()
            .unreachable_tasks()
            .is_empty()
    );
    assert_eq!(
        world.state_of(&framework, &task),
        Some(TaskState::TaskRunning)
    );
    assert!(world.registry.admitted().contains_key(&agent));
    world.check_books();
}

#[test]
fn completed_frameworks_are_shut_down_on_a_returned_agent() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    world.task(&framework, &agent, "t");
    world.lose(1, &agent);
    world.call(&framework, call(Type::Teardown));
    let message = ReregisterSlaveMessage {
        frameworks: vec![known(&framework, framework_info())],
        tasks: vec![reported_task(
            "t",
            &agent,
            &framework,
            TaskState::TaskRunning,
        )],
        ..report(1, &agent, RESOURCES)
    };
    let effects = send(&mut world, 1, message);
    assert!(
        to_agents(&effects)
            .iter()
            .any(|message| matches!(message, MasterToAgent::ShutdownFramework(_)))
    );
    assert!(
        world
            .master
            .snapshot()
            .agents
            .get(&agent)
            .unwrap()
            .tasks()
            .is_empty()
    );
    world.check_books();
}

#[test]
fn surviving_tasks_without_checkpointing_are_restored() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let info = v1::FrameworkInfo {
        checkpoint: None,
        ..framework_info()
    };
    let (framework, _) = world.framework_with(info.clone());
    let task = world.task(&framework, &agent, "t");
    let effects = world.handle(Input::Exited(agent_pid(1)));
    assert_eq!(statuses(&effects)[0].state(), TaskState::TaskLost);
    let message = ReregisterSlaveMessage {
        frameworks: vec![known(&framework, info)],
        tasks: vec![reported_task(
            "t",
            &agent,
            &framework,
            TaskState::TaskRunning,
        )],
        ..report(1, &agent, RESOURCES)
    };
    let effects = send(&mut world, 1, message);
    let [status] = statuses(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(status.state(), TaskState::TaskRunning);
    assert_eq!(status.reason(), Reason::AgentReregistered);
    assert_eq!(
        world.state_of(&framework, &task),
        Some(TaskState::TaskRunning)
    );
    let added = to_allocator(&effects)
        .into_iter()
        .find_map(|input| match input {
            ToAllocator::AddAgent(added) => Some(added),
            _ => None,
        });
    assert_eq!(
        added.unwrap().used[&framework].unallocated().to_string(),
        "cpus:1; mem:32"
    );
    let snapshot = world.master.snapshot();
    assert!(
        snapshot
            .frameworks
            .get(&framework)
            .unwrap()
            .completed_tasks()
            .is_empty()
    );
    world.check_books();
}

/// Returns a world in which a framework has acknowledged a task's terminal update, and the report
/// that the agent made before it received the acknowledgement.
fn acknowledged_end(
    info: v1::FrameworkInfo,
) -> (World, AgentId, FrameworkId, ReregisterSlaveMessage) {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework_with(info.clone());
    let task = world.task(&framework, &agent, "t");
    world.update(1, &agent, &framework, &task, TaskState::TaskFailed, 1);
    world.acknowledge(&framework, &agent, &task, 1);
    let message = ReregisterSlaveMessage {
        frameworks: vec![known(&framework, info)],
        tasks: vec![v1::Task {
            status_update_state: Some(TaskState::TaskFailed.into()),
            status_update_uuid: Some(uuid_bytes(1)),
            ..reported_task("t", &agent, &framework, TaskState::TaskFailed)
        }],
        ..report(1, &agent, RESOURCES)
    };
    (world, agent, framework, message)
}

fn is_in_history_alone(world: &World, framework: &FrameworkId, agent: &AgentId) -> bool {
    let snapshot = world.master.snapshot();
    let record = snapshot.frameworks.get(framework).unwrap();
    world.check_books();
    record.tasks().is_empty()
        && record.completed_tasks().len() == 1
        && snapshot.agents.get(agent).unwrap().tasks().is_empty()
}

#[test]
fn an_acknowledged_task_is_not_added_again() {
    let (mut world, agent, framework, message) = acknowledged_end(framework_info());
    world.lose(1, &agent);
    let effects = send(&mut world, 1, message.clone());
    assert!(welcome(&effects).is_some());
    assert_eq!(statuses(&effects), [] as [&v1::TaskStatus; 0]);
    assert!(is_in_history_alone(&world, &framework, &agent));
    // If the acknowledgement was lost, the agent repeats the terminal update.
    let effects = world.update(1, &agent, &framework, &"t".into(), TaskState::TaskFailed, 1);
    assert_eq!(statuses(&effects)[0].uuid, Some(uuid_bytes(1)));
    let effects = world.acknowledge(&framework, &agent, &"t".into(), 1);
    assert!(matches!(
        to_agents(&effects)[..],
        [MasterToAgent::Acknowledge(_)]
    ));
    assert!(is_in_history_alone(&world, &framework, &agent));
    // Another update with the same task ID is not acknowledged yet.
    world.lose(1, &agent);
    let mut another = message;
    another.tasks[0].status_update_uuid = Some(uuid_bytes(2));
    send(&mut world, 1, another);
    assert_eq!(
        world.state_of(&framework, &"t".into()),
        Some(TaskState::TaskFailed)
    );
}

#[test]
fn a_late_report_does_not_bring_back_an_acknowledged_task() {
    let (mut world, agent, framework, mut message) = acknowledged_end(framework_info());
    let snapshot = world.master.snapshot();
    let record = snapshot.frameworks.get(&framework).unwrap();
    let end = record.completed_tasks()[0].last_status().unwrap();
    let task = &mut message.tasks[0];
    task.status_update_state = Some(TaskState::TaskRunning.into());
    task.status_update_uuid = Some(uuid_bytes(7));
    task.statuses = vec![end];
    world.lose(1, &agent);
    send(&mut world, 1, message);
    assert!(is_in_history_alone(&world, &framework, &agent));
}

#[test]
fn an_acknowledged_task_without_checkpointing_is_not_added_again() {
    let info = v1::FrameworkInfo {
        checkpoint: None,
        ..framework_info()
    };
    let (mut world, agent, framework, message) = acknowledged_end(info);
    world.handle(Input::Exited(agent_pid(1)));
    let effects = send(&mut world, 1, message);
    assert_eq!(statuses(&effects), [] as [&v1::TaskStatus; 0]);
    assert!(is_in_history_alone(&world, &framework, &agent));
}

#[test]
fn a_task_that_ended_before_its_agent_was_lost_keeps_its_state_if_the_agent_forgets_it() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let info = with_capability(framework_info(), Capability::PartitionAware);
    let (framework, _) = world.framework_with(info);
    let task = world.task(&framework, &agent, "t");
    world.update(1, &agent, &framework, &task, TaskState::TaskFailed, 1);
    world.lose(1, &agent);
    let effects = send(&mut world, 1, report(1, &agent, RESOURCES));
    let states = Vec::from_iter(statuses(&effects).iter().map(|it| it.state()));
    assert_eq!(states, [TaskState::TaskFailed]);
}
