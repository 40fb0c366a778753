use messages::internal::RegisterSlaveMessage;
use messages::protocol::AgentToMaster;
use messages::v1::framework_info::capability::Type as Capability;
use messages::v1::scheduler::call::{Reconcile, Type, reconcile};
use messages::v1::{self, TaskState};
use model::ids::{AgentId, FrameworkId, TaskId};

use crate::config::Config;
use crate::registry::Registry;
use crate::testing::*;

const RESOURCES: &str = "cpus:4;mem:1024";

fn with_certificates() -> World {
    let config = Config {
        certifies_agents: true,
        ..Config::default()
    };
    World::with(config, Registry::default())
}

fn subscribe(world: &mut World) -> FrameworkId {
    let info = with_capability(framework_info(), Capability::PartitionAware);
    world.framework_with(info).0
}

/// Returns the master's answer about a task on this agent that it has no record of.
fn state_on(world: &mut World, agent: &AgentId) -> Option<TaskState> {
    let framework = subscribe(world);
    let tasks = vec![reconcile::Task {
        task_id: TaskId::from("former").to_proto(),
        agent_id: Some(agent.to_proto()),
    }];
    let question = v1::scheduler::Call {
        reconcile: Some(Reconcile { tasks }),
        ..call(Type::Reconcile)
    };
    let effects = world.call(&framework, question);
    statuses(&effects).first().map(|it| it.state())
}

fn stored(world: &World) -> Vec<AgentId> {
    let registry = &world.registry;
    let ids = registry.admitted().keys();
    ids.chain(registry.unreachable().keys()).cloned().collect()
}

fn registration() -> AgentToMaster {
    AgentToMaster::Register(RegisterSlaveMessage {
        slave: agent_info(1, RESOURCES),
        version: Some("1.11.0".to_owned()),
        ..Default::default()
    })
}

#[test]
fn a_new_agent_ends_a_recovered_one_and_later_masters_agree() {
    let mut world = with_certificates();
    let (former, other) = (world.agent(1, RESOURCES), world.agent(2, RESOURCES));
    world.fail_over();
    assert_eq!(state_on(&mut world, &former), None);

    let new = world.agent(1, RESOURCES);
    assert_eq!(stored(&world), [other.clone(), new.clone()]);
    assert_eq!(state_on(&mut world, &former), Some(TaskState::TaskGone));
    assert_eq!(state_on(&mut world, &other), None);
    world.check_books();

    world.fail_over();
    world.agent_says(1, AgentToMaster::Reregister(report(1, &new, RESOURCES)));
    assert_eq!(state_on(&mut world, &former), Some(TaskState::TaskGone));
}

#[test]
fn a_new_agent_ends_the_tasks_of_an_unreachable_one_without_marking_it_gone() {
    let mut world = with_certificates();
    let former = world.agent(1, RESOURCES);
    let framework = subscribe(&mut world);
    world.task(&framework, &former, "a");
    world.lose(1, &former);

    let (new, effects) = world.register(1, RESOURCES);
    let states: Vec<_> = statuses(&effects).iter().map(|it| it.state()).collect();
    assert_eq!(states, [TaskState::TaskGone]);
    assert_eq!(stored(&world), [new]);
    let agents = world.master.snapshot().agents;
    assert!(agents.unreachable().is_empty() && agents.gone().is_empty());
    world.check_books();
}

#[test]
fn a_new_agent_ends_one_that_an_earlier_master_has_lost() {
    let mut world = with_certificates();
    let former = world.agent(1, RESOURCES);
    world.lose(1, &former);
    world.fail_over();
    let new = world.agent(1, RESOURCES);
    assert_eq!(stored(&world), [new]);
    assert_eq!(state_on(&mut world, &former), Some(TaskState::TaskGone));
}

#[test]
fn an_agent_that_joined_after_a_backup_ends_the_one_in_that_backup() {
    let mut world = with_certificates();
    let former = world.agent(1, RESOURCES);
    let backup = world.registry.clone();
    world.lose(1, &former);
    let new = world.agent(1, RESOURCES);

    world.registry = backup;
    world.fail_over();
    world.agent_says(1, AgentToMaster::Reregister(report(1, &new, RESOURCES)));
    assert_eq!(stored(&world), [new]);
    assert_eq!(state_on(&mut world, &former), Some(TaskState::TaskGone));
}

#[test]
fn a_new_agent_waits_while_the_former_one_is_being_marked_unreachable() {
    let mut world = with_certificates();
    let former = world.agent(1, RESOURCES);
    world.hold_writes = true;
    world.lose(1, &former);
    assert_eq!(world.agent_says(1, registration()), []);
    world.write();
    world.hold_writes = false;
    let new = world.agent(1, RESOURCES);
    assert_eq!(stored(&world), [new]);
}

#[test]
fn an_agent_on_another_port_is_no_successor() {
    let mut world = with_certificates();
    world.agent(1, RESOURCES);
    world.fail_over();
    let pid = "slave(1)@10.0.0.1:5052".parse().unwrap();
    world.handle(agent_input(pid, registration()));
    assert_eq!(stored(&world).len(), 2);
}

#[test]
fn without_certificates_an_address_proves_nothing() {
    let mut world = World::new();
    let former = world.agent(1, RESOURCES);
    world.lose(1, &former);
    world.agent(1, RESOURCES);
    let state = state_on(&mut world, &former);
    assert_eq!(state, Some(TaskState::TaskUnreachable));
}
