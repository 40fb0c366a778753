use messages::internal::RegisterSlaveMessage;
use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1;

use crate::allocator::messages::Input as ToAllocator;
use crate::effect::Effect;
use crate::input::{Input, Timer};
use crate::registry::Operation;
use crate::testing::*;

fn register(number: u16) -> RegisterSlaveMessage {
    RegisterSlaveMessage {
        slave: agent_info(number, "cpus:2;mem:512"),
        version: Some("1.11.0".to_owned()),
        ..Default::default()
    }
}

fn send(world: &mut World, number: u16, message: RegisterSlaveMessage) -> Vec<Effect> {
    world.agent_says(number, AgentToMaster::Register(message))
}

#[test]
fn an_agent_is_stored_in_the_registry_before_it_is_registered() {
    let mut world = World::new();
    world.hold_writes = true;
    let effects = send(&mut world, 1, register(1));
    let [
        Effect::Write {
            operation: Operation::AdmitAgent { info },
            ..
        },
    ] = &effects[..]
    else {
        panic!("{effects:?}");
    };
    assert_eq!(info.id.as_ref().unwrap().value, "m-S0");
    // The agent repeats its request during the write.
    assert_eq!(send(&mut world, 1, register(1)), []);
    let effects = world.write();
    assert!(matches!(&effects[0], Effect::Link { to, .. } if *to == agent_pid(1)));
    assert!(matches!(
        to_allocator(&effects)[..],
        [ToAllocator::AddAgent(_)]
    ));
    let [
        MasterToAgent::Ping(ping),
        MasterToAgent::Registered(welcome),
    ] = &to_agents(&effects)[..]
    else {
        panic!("{effects:?}");
    };
    assert!(ping.connected);
    assert_eq!(welcome.slave_id.value, "m-S0");
    let connection = welcome.connection.as_ref().unwrap();
    assert_eq!(connection.total_ping_timeout_seconds, Some(75.0));
    assert!(matches!(timers(&effects)[..], [(_, Timer::Pings)]));
    // It repeats the request again because the response was lost.
    let effects = send(&mut world, 1, register(1));
    assert_eq!(effects.len(), 1);
    assert!(matches!(
        to_agents(&effects)[..],
        [MasterToAgent::Registered(again)] if again == welcome
    ));
}

#[test]
fn an_agent_that_lost_its_id_replaces_its_old_record() {
    let mut world = World::new();
    let old = world.agent(1, "cpus:2;mem:512");
    world.handle(Input::Exited(agent_pid(1)));
    let effects = send(&mut world, 1, register(1));
    assert!(
        to_allocator(&effects)
            .iter()
            .any(|input| matches!(input, ToAllocator::RemoveAgent(it) if it.agent_id == old))
    );
    let snapshot = world.master.snapshot();
    assert_eq!(snapshot.agents.registered().len(), 1);
    assert_eq!(snapshot.metrics.slave_removals_reason_registered, 1);
    assert_eq!(snapshot.agents.connected(), 1);
    world.check_books();
    // The new agent has the address of the old one.
    assert_eq!(send(&mut world, 1, register(1)).len(), 1);
}

#[test]
fn outdated_and_invalid_agents_are_ignored() {
    let mut world = World::new();
    let old = RegisterSlaveMessage {
        version: Some("0.28.0".to_owned()),
        ..register(1)
    };
    let none = RegisterSlaveMessage {
        version: None,
        ..register(1)
    };
    let mut negative = register(1);
    negative.slave.resources[0].scalar = Some(v1::value::Scalar { value: -1.0 });
    let mut elsewhere = register(1);
    elsewhere.slave.domain = Some(v1::DomainInfo::default());
    for message in [old, none, negative, elsewhere] {
        assert_eq!(send(&mut world, 1, message), []);
    }
}

#[test]
fn agents_are_ignored_before_recovery() {
    let mut world = World::unrecovered(Default::default(), Default::default());
    assert_eq!(send(&mut world, 1, register(1)), []);
    assert_eq!(world.master.snapshot().metrics.dropped_messages, 1);
}

#[test]
fn operators_are_not_told_of_the_reservations_of_hidden_roles() {
    let acls = r#"{"view_roles": [{"principals": {"type": "NONE"}, "roles": {"values": ["db"]}}]}"#;
    let mut world = World::with_acls(acls);
    world.operate(0, crate::OperatorCall::Subscribe);
    let (_, effects) = world.register(1, "cpus(db):1;cpus(web):2");
    let added = effects.iter().find_map(|effect| match effect {
        crate::Effect::Operator { event, .. } => event.agent_added.as_ref(),
        _ => None,
    });
    let resources = added.unwrap().agent.total_resources.iter();
    assert_eq!(Vec::from_iter(resources.map(|it| it.role())), ["web"]);
}
