use messages::internal::{
    RegisterSlaveMessage, ReregisterSlaveMessage, StatusUpdate, StatusUpdateMessage,
    UpdateSlaveMessage,
};
use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1::TaskState;

use super::*;
use crate::Config;
use crate::registry::Registry;
use crate::testing::*;

const MEGABYTE: usize = 1 << 20;

/// Returns a master with the lowest limits, for which only `room` bytes are left to a greedy client.
fn world(room: usize) -> World {
    let config = Config {
        max_frameworks: 10,
        max_framework_bytes: MEGABYTE,
        ..Config::default()
    };
    let mut world = World::with(config, Registry::default());
    world.client = Some([10, 0, 0, 1].into());
    let (full, bytes) = (world.agent(99, "cpus:1"), MIN_REPORTED_BYTES / 4 * 3 - room);
    assert!(world.master.try_hold(&full, Held::Description, bytes));
    world
}

/// Returns the report of an unknown agent with one task of this size.
fn large_report(number: u16, bytes: usize) -> ReregisterSlaveMessage {
    let id = AgentId::from(format!("agent-{number}").as_str());
    let info = with_id(with_failover_timeout(framework_info(), 1e6), &"f".into());
    let mut report = report_with_task(number, &id, "cpus:4;mem:512", info);
    report.tasks[0].task_id.value = format!("t{number}");
    report.tasks[0].name = "x".repeat(bytes);
    report
}

fn is_taken(world: &mut World, number: u16, report: ReregisterSlaveMessage) -> bool {
    let effects = world.agent_says(number, AgentToMaster::Reregister(report));
    let sent = to_agents(&effects);
    assert!(
        !sent
            .iter()
            .any(|it| matches!(it, MasterToAgent::Shutdown(_)))
    );
    sent.iter()
        .any(|it| matches!(it, MasterToAgent::Reregistered(_)))
}

#[test]
fn reports_of_tasks_end_at_the_limit_and_leave_room_for_other_clients() {
    let mut world = world(3 * MEGABYTE);
    assert!(is_taken(&mut world, 1, large_report(1, 2 * MEGABYTE)));
    assert!(!is_taken(&mut world, 2, large_report(2, 2 * MEGABYTE)));
    assert_eq!(world.master.metrics.reports_over_limit, 1);
    // The master has all of this report.
    assert!(is_taken(&mut world, 1, large_report(1, 2 * MEGABYTE)));
    world.client = Some([10, 0, 0, 2].into());
    assert!(is_taken(&mut world, 2, large_report(2, 2 * MEGABYTE)));
}

#[test]
fn reports_count_while_they_wait_for_the_registry_and_while_their_agent_is_unreachable() {
    let mut world = world(3 * MEGABYTE);
    world.hold_writes = true;
    for number in [1, 2] {
        is_taken(&mut world, number, large_report(number, 2 * MEGABYTE));
    }
    assert_eq!(world.master.metrics.reports_over_limit, 1);
    world.hold_writes = false;
    world.write();
    world.lose(1, &"agent-1".into());
    assert!(!is_taken(&mut world, 2, large_report(2, 2 * MEGABYTE)));
    assert!(is_taken(&mut world, 1, large_report(1, 2 * MEGABYTE)));
}

#[test]
fn invented_frameworks_are_limited() {
    let mut world = world(100 * MEGABYTE);
    let agent = world.agent(1, "cpus:1");
    let with_frameworks = |numbers: std::ops::Range<usize>| {
        let info = with_failover_timeout(framework_info(), 1e6);
        let named = |number| with_id(info.clone(), &format!("f{number}").as_str().into());
        ReregisterSlaveMessage {
            frameworks: numbers.map(named).collect(),
            ..report(1, &agent, "cpus:1")
        }
    };
    assert!(is_taken(&mut world, 1, with_frameworks(0..20)));
    assert!(!is_taken(
        &mut world,
        1,
        with_frameworks(20..MIN_REPORTED_FRAMEWORKS)
    ));
    assert_eq!(world.master.frameworks.shares().total().frameworks, 20);
}

#[test]
fn descriptions_and_operations_count() {
    let mut world = world(MEGABYTE);
    let message = RegisterSlaveMessage {
        slave: agent_info(1, "cpus:1"),
        version: Some(format!("1.11.0+{}", "x".repeat(2 * MEGABYTE))),
        ..Default::default()
    };
    let effects = world.agent_says(1, AgentToMaster::Register(message));
    assert!(to_agents(&effects).is_empty());

    let agent = world.agent(1, "cpus:1");
    let operation = |number: u128| v1::Operation {
        uuid: crate::operations::uuid_proto(uuid::Uuid::from_u128(number)),
        ..Default::default()
    };
    let mut message = UpdateSlaveMessage {
        slave_id: agent.to_proto(),
        ..Default::default()
    };
    message.operations.get_or_insert_default().operations = (0..2000).map(operation).collect();
    world.agent_says(1, AgentToMaster::Update(message));
    assert_eq!(world.master.operations.on(&agent).count(), 0);
    assert_eq!(world.master.metrics.reports_over_limit, 2);

    let status = v1::OperationStatus {
        message: Some("x".repeat(2 * MEGABYTE)),
        ..Default::default()
    };
    assert_eq!(
        world.master.fit_operation_status(&agent, status).message,
        None
    );
}

#[test]
fn a_status_without_room_is_forwarded_but_not_kept() {
    let mut world = world(3 * MEGABYTE);
    let (agent, (framework, _)) = (world.agent(1, "cpus:4;mem:512"), world.framework());
    let task = world.task(&framework, &agent, "t");
    for (state, kept) in [
        (TaskState::TaskStarting, 2 * MEGABYTE),
        (TaskState::TaskRunning, 0),
    ] {
        let update = StatusUpdate {
            framework_id: framework.to_proto(),
            slave_id: Some(agent.to_proto()),
            status: v1::TaskStatus {
                task_id: task.to_proto(),
                state: state.into(),
                message: Some("x".repeat(2 * MEGABYTE)),
                ..Default::default()
            },
            uuid: Some(uuid_bytes(state as u8)),
            ..Default::default()
        };
        let message = StatusUpdateMessage { update, pid: None };
        let effects = world.agent_says(1, AgentToMaster::StatusUpdate(message));
        assert_eq!(statuses(&effects)[0].message().len(), 2 * MEGABYTE);
        let record = world
            .master
            .frameworks
            .get(&framework)
            .unwrap()
            .task(&task)
            .unwrap();
        let last = record.last_status().unwrap();
        assert_eq!((last.state(), last.message().len()), (state, kept));
        let counted = world.master.frameworks.shares().total().bytes;
        assert_eq!(counted > MEGABYTE, kept > 0);
    }
}
