use messages::internal::ReregisterSlaveMessage;
use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1::scheduler::call::{ReconcileOperations, Type};
use messages::v1::{self, OperationState};
use model::Resources;
use model::ids::{AgentId, FrameworkId};
use uuid::Uuid;

use crate::effect::Effect;
use crate::input::OperatorCall;
use crate::operations::uuid_proto;
use crate::testing::*;

/// Makes a reservation with the ID `op`. Returns the agent's record of it in this state.
fn start(state: OperationState) -> (World, AgentId, FrameworkId, v1::Operation) {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    let operations = vec![with_feedback("op", reserve(reserved("cpus", 1)))];
    let effects = world.accept_all(&framework, &agent, operations);
    let operation = ended(applied(&effects)[0], state);
    (world, agent, framework, operation)
}

fn reconcile(world: &mut World, framework: &FrameworkId) -> Vec<OperationState> {
    let call = v1::scheduler::Call {
        reconcile_operations: Some(ReconcileOperations::default()),
        ..call(Type::ReconcileOperations)
    };
    let effects = world.call(framework, call);
    let statuses = operation_statuses(&effects);
    assert!(statuses.iter().all(|it| it.uuid.is_none()));
    statuses.iter().map(|it| it.state()).collect()
}

fn is_acknowledged(effects: &[Effect]) -> bool {
    let mut messages = to_agents(effects).into_iter();
    messages.any(|it| matches!(it, MasterToAgent::AcknowledgeOperation(_)))
}

fn asks_to_reregister(effects: &[Effect]) -> bool {
    let mut messages = to_agents(effects).into_iter();
    messages.any(|it| matches!(it, MasterToAgent::Ping(ping) if !ping.connected))
}

#[test]
fn an_operation_with_an_id_stays_until_its_framework_acknowledges_it() {
    let (mut world, agent, framework, operation) = start(OperationState::OperationFinished);
    assert_eq!(
        reconcile(&mut world, &framework),
        [OperationState::OperationPending]
    );
    let again = vec![with_feedback("op", reserve(reserved("cpus", 1)))];
    assert!(applied(&world.accept_all(&framework, &agent, again)).is_empty());
    let effects = world.agent_says(1, status_of(&agent, &operation));
    assert!(to_agents(&effects).is_empty());
    assert_eq!(
        reconcile(&mut world, &framework),
        [OperationState::OperationFinished]
    );
    let call = acknowledgement(operation_statuses(&effects)[0]);
    let stranger = world.database();
    assert!(!is_acknowledged(&world.call(&stranger, call.clone())));
    assert!(is_acknowledged(&world.call(&framework, call)));
    // The agent's list crosses with the acknowledgement.
    assert!(is_acknowledged(
        &world.agent_says(1, listing(&agent, vec![operation]))
    ));
    assert_eq!(reconcile(&mut world, &framework), []);
    assert_eq!(world.metric("operations/finished"), 1.0);
    assert_eq!(world.metric("operations/pending"), 0.0);
}

#[test]
fn the_master_acknowledges_other_operations() {
    let mut world = World::new();
    let agent = world.current_agent();
    let effects = world.convert(&agent, reserve(reserved("cpus", 1)));
    let operation = ended(applied(&effects)[0], OperationState::OperationFinished);
    assert_eq!(world.metric("outstanding_operations"), 1.0);
    assert!(is_acknowledged(
        &world.agent_says(1, status_of(&agent, &operation))
    ));
    assert_eq!(world.metric("outstanding_operations"), 0.0);
}

#[test]
fn a_lost_operation_is_undone_and_reported_as_dropped() {
    let (mut world, agent, framework, mut operation) = start(OperationState::OperationDropped);
    let reservation = world.total(&agent).needing_checkpoint();
    world
        .offer_to_database(&framework, &agent, &reservation)
        .unwrap();
    let report = current_report(&agent, &resources_of(AGENT_RESOURCES));
    assert_eq!(
        rescinded(&world.agent_says(1, AgentToMaster::Reregister(report))),
        1
    );
    assert_eq!(world.total(&agent), resources_of(AGENT_RESOURCES));
    let effects = world.agent_says(1, listing(&agent, Vec::new()));
    assert!(matches!(
        to_agents(&effects)[..],
        [MasterToAgent::ReconcileOperations(_)]
    ));
    (
        operation.latest_status.uuid,
        operation.latest_status.operation_id,
    ) = (None, None);
    let effects = world.agent_says(1, status_of(&agent, &operation));
    assert_eq!(
        operation_statuses(&effects)[0].operation_id,
        operation.info.id
    );
    assert!(!asks_to_reregister(&effects));
    assert_eq!(reconcile(&mut world, &framework), []);
}

#[test]
fn an_unexpected_end_makes_the_agent_report_its_resources() {
    let (mut world, agent, _, failed) = start(OperationState::OperationFailed);
    assert!(asks_to_reregister(
        &world.agent_says(1, status_of(&agent, &failed))
    ));

    let (mut world, agent, _, finished) = start(OperationState::OperationFinished);
    let outdated = current_report(&agent, &resources_of(AGENT_RESOURCES));
    world.agent_says(1, AgentToMaster::Reregister(outdated));
    assert!(asks_to_reregister(
        &world.agent_says(1, status_of(&agent, &finished))
    ));
    assert!(!asks_to_reregister(
        &world.agent_says(1, status_of(&agent, &finished))
    ));
}

/// Builds a reregistration with this total and this resource version.
fn report_of_version(agent: &AgentId, total: &Resources, version: u128) -> AgentToMaster {
    AgentToMaster::Reregister(ReregisterSlaveMessage {
        resource_version_uuid: Some(uuid_proto(Uuid::from_u128(version))),
        ..current_report(agent, total)
    })
}

#[test]
fn an_operation_that_a_reregistration_includes_needs_no_other() {
    for (fails_over, has_version) in [(false, true), (false, false), (true, true)] {
        let (mut world, agent, _, finished) = start(OperationState::OperationFinished);
        let total = world.total(&agent);
        if fails_over {
            world.fail_over();
        }
        let report = match has_version {
            true => report_of_version(&agent, &total, 1),
            false => AgentToMaster::Reregister(current_report(&agent, &total)),
        };
        world.agent_says(1, report);
        let mut pending = finished.clone();
        (pending.latest_status).set_state(OperationState::OperationPending);
        world.agent_says(1, listing(&agent, vec![pending]));
        let effects = world.agent_says(1, status_of(&agent, &finished));
        assert!(!asks_to_reregister(&effects));
        assert_eq!(world.metric("operations/finished"), 1.0);
        assert_eq!(world.total(&agent), total);
    }
}

#[test]
fn an_overtaken_reregistration_undoes_nothing() {
    let (mut world, agent, ..) = start(OperationState::OperationFinished);
    let (before, after) = (resources_of(AGENT_RESOURCES), world.total(&agent));
    world.agent_says(1, report_of_version(&agent, &after, 8 << 64));
    let overtaken = report_of_version(&agent, &before, (8 << 64) - 1);
    assert_eq!(world.agent_says(1, overtaken), []);
    assert_eq!(world.total(&agent), after);
    // A restarted agent begins with any version.
    world.agent_says(1, report_of_version(&agent, &before, 7 << 64));
    assert_eq!(world.total(&agent), before);
}

#[test]
fn a_launch_holds_no_volume_that_a_reregistration_has_undone() {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    let operations = vec![
        reserve(reserved("disk", 10)),
        create(volume("v", 10)),
        launch(vec![task_with("t", &agent, volume("v", 10))]),
    ];
    world.accept_all(&framework, &agent, operations);
    let used = |world: &World| world.master.agents.get(&agent).unwrap().total_used();
    assert!(!used(&world).is_empty());
    let report = report_of_version(&agent, &resources_of(AGENT_RESOURCES), 1);
    let effects = world.agent_says(1, report);
    assert!(used(&world).is_empty());
    let asks_for_the_task = |it: &MasterToAgent| matches!(it, MasterToAgent::Reregistered(it) if it.reconciliations.len() == 1);
    assert!(to_agents(&effects).into_iter().any(asks_for_the_task));
    world.check_books();
}

#[test]
fn the_next_master_learns_of_operations_from_the_agent() {
    for framework_returns in [true, false] {
        let (mut world, agent, framework, operation) = start(OperationState::OperationFinished);
        let total = world.total(&agent);
        world.fail_over();
        world.agent_says(1, AgentToMaster::Reregister(current_report(&agent, &total)));
        assert_eq!(world.total(&agent), total);
        assert!(!is_acknowledged(
            &world.agent_says(1, listing(&agent, vec![operation.clone()]))
        ));
        if framework_returns {
            world.subscribe_with(with_id(database_info(), &framework));
            assert_eq!(
                reconcile(&mut world, &framework),
                [OperationState::OperationFinished]
            );
        }
        world.now += world.master.config.agent_reregister_timeout;
        let effects = world.agent_says(1, status_of(&agent, &operation));
        assert_eq!(is_acknowledged(&effects), !framework_returns);
    }
}

#[test]
fn frameworks_hear_of_operations_on_lost_agents() {
    let (mut world, agent, ..) = start(OperationState::OperationFinished);
    let effects = world.lose(1, &agent);
    assert_eq!(
        operation_statuses(&effects)[0].state(),
        OperationState::OperationUnreachable
    );
    assert_eq!(world.metric("operations/pending"), 0.0);

    let (mut world, agent, ..) = start(OperationState::OperationFinished);
    let effects = world.operate(0, OperatorCall::MarkAgentGone(agent));
    assert_eq!(
        operation_statuses(&effects)[0].state(),
        OperationState::OperationGoneByOperator
    );
}

#[test]
fn the_operations_of_a_removed_framework_are_acknowledged() {
    let (mut world, agent, framework, operation) = start(OperationState::OperationFinished);
    world.agent_says(1, status_of(&agent, &operation));
    assert!(is_acknowledged(
        &world.operate(0, OperatorCall::Teardown(framework))
    ));
    assert_eq!(world.total(&agent).needing_checkpoint().len(), 1);
}
