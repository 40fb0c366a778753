use std::time::Duration;

use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1;
use messages::v1::scheduler::call::Type;
use model::Role;
use model::ids::{AgentId, FrameworkId};

use crate::allocator::messages::Input as ToAllocator;
use crate::config::Config;
use crate::effect::Effect;
use crate::input::{HostAnswer, Input, Timer};
use crate::registry::{Operation, Registry};
use crate::testing::*;

fn registry(agents: &[&str]) -> Registry {
    let mut registry = Registry::default();
    for (number, id) in (1..).zip(agents) {
        let info = report(number, &AgentId::from(*id), "cpus:4").slave;
        registry
            .apply(&Operation::AdmitAgent {
                info: Box::new(info),
            })
            .unwrap();
    }
    registry
}

#[test]
fn recovered_agents_have_time_to_return() {
    let mut world = World::unrecovered(Config::default(), registry(&["a", "b"]));
    let registry = world.registry.clone();
    let effects = world.handle(Input::Recovered(Box::new(registry)));
    assert_eq!(
        timers(&effects),
        [
            (Duration::from_secs(15), Timer::Pings),
            (Duration::from_secs(900), Timer::RegistryGc),
            (Duration::from_secs(600), Timer::RecoveredAgents),
        ]
    );
    assert_eq!(world.master.snapshot().agents.recovered().len(), 2);
    let message = report(1, &"a".into(), "cpus:4");
    world.agent_says(1, AgentToMaster::Reregister(message));
    world.timer(Timer::RecoveredAgents);
    let snapshot = world.master.snapshot();
    assert!(snapshot.agents.recovered().is_empty());
    assert!(snapshot.agents.get(&"a".into()).is_some());
    assert!(
        snapshot
            .agents
            .unreachable()
            .contains_key(&AgentId::from("b"))
    );
    assert_eq!(snapshot.metrics.recovery_slave_removals, 1);
    assert_eq!(world.registry.unreachable().len(), 1);
}

/// Lets the agent "a" return to a new master, while the host of "b" gives `answer` to each probe. Returns the number of
/// pings after which "b" is unreachable, with the effects, or `None` after 30 pings.
fn pings_until_unreachable(
    config: Config,
    answer: Option<HostAnswer>,
) -> Option<(u32, Vec<Effect>)> {
    let mut world = World::with(config, registry(&["a", "b"]));
    let message = report(1, &"a".into(), "cpus:4");
    world.agent_says(1, AgentToMaster::Reregister(message));
    (1..=30).find_map(|round| {
        world.agent_says(1, AgentToMaster::Pong(Default::default()));
        let effects = world.ping_with_hosts(answer);
        (!world.registry.unreachable().is_empty()).then_some((round, effects))
    })
}

#[test]
fn a_host_that_dies_with_the_leader_is_unreachable_as_soon_as_any_other() {
    let (rounds, effects) = pings_until_unreachable(Config::default(), None).unwrap();
    assert_eq!(rounds, 5);
    // With quota, offers would otherwise wait for the dead host.
    let resumes = |it: &&ToAllocator| matches!(it, ToAllocator::AwaitAgents(it) if it.count == 0);
    assert!(to_allocator(&effects).iter().any(resumes));
}

#[test]
fn a_running_agent_keeps_its_time_to_return() {
    assert_eq!(
        pings_until_unreachable(Config::default(), Some(HostAnswer::Accepts)),
        None
    );
}

#[test]
fn an_agent_that_restarts_during_a_failover_has_the_restart_timeout() {
    let rounds = |agent_restart_timeout| {
        let config = Config {
            agent_restart_timeout,
            ..Default::default()
        };
        pings_until_unreachable(config, Some(HostAnswer::Refuses))
            .unwrap()
            .0
    };
    assert_eq!(rounds(None), 5);
    assert!(rounds(Some(Duration::from_secs(150))) > 10);
}

#[test]
fn no_agent_is_removed_early_beyond_the_removal_limit() {
    let config = Config {
        recovery_agent_removal_limit: 0.4,
        ..Default::default()
    };
    assert_eq!(pings_until_unreachable(config, None), None);
}

const AGENT: &str = "cpus:4;mem:1024";

/// Replaces the master, and lets the agent report a task of this framework.
fn fail_over(world: &mut World, agent: &AgentId, framework: &v1::FrameworkInfo) -> Vec<Effect> {
    world.fail_over();
    let message = report_with_task(1, agent, AGENT, framework.clone());
    world.agent_says(1, AgentToMaster::Reregister(message))
}

/// Subscribes a framework with a task. Returns its description, with its ID.
fn framework_with_task(
    world: &mut World,
    agent: &AgentId,
    failover_timeout: f64,
) -> (v1::FrameworkInfo, crate::StreamId) {
    let info = with_failover_timeout(framework_info(), failover_timeout);
    let (id, stream) = world.framework_with(info.clone());
    world.task(&id, agent, "t");
    (with_id(info, &id), stream)
}

/// Returns the time that a framework has to subscribe, and its timer.
fn time_to_return(effects: &[Effect]) -> (u64, Timer) {
    let (after, timer) = timers(effects)
        .into_iter()
        .find(|(_, timer)| matches!(timer, Timer::FrameworkFailover { .. }))
        .unwrap();
    (after.as_secs(), timer)
}

#[test]
fn a_removed_framework_stays_removed_after_a_failover() {
    let mut world = World::new();
    let agent = world.agent(1, AGENT);
    let (info, _) = framework_with_task(&mut world, &agent, 100.0);
    let id = FrameworkId::from(info.id.as_ref().unwrap());
    world.handle(Input::Exited(agent_pid(1)));
    world.call(&id, call(Type::Teardown));
    let effects = fail_over(&mut world, &agent, &info);
    assert!(to_agents(&effects).iter().any(|message| matches!(
        message,
        MasterToAgent::ShutdownFramework(it) if it.framework_id.value == id.as_str()
    )));
    let (_, effects) = world.subscribe_with(info);
    let error = events(&effects).find_map(|event| event.error.as_ref());
    assert_eq!(error.unwrap().message, "Framework has been removed");
    let snapshot = world.master.snapshot();
    assert!(snapshot.frameworks.registered().is_empty());
    assert!(snapshot.agents.get(&agent).unwrap().tasks().is_empty());
}

#[test]
fn a_failover_timeout_continues_after_a_failover() {
    for (passed, rest) in [(40, 60), (99, 30), (5000, 30)] {
        let mut world = World::new();
        let agent = world.agent(1, AGENT);
        let (info, stream) = framework_with_task(&mut world, &agent, 100.0);
        world.handle(Input::StreamClosed(stream));
        world.now += Duration::from_secs(passed);
        let effects = fail_over(&mut world, &agent, &info);
        let (after, timer) = time_to_return(&effects);
        assert_eq!(after, rest);
        world.timer(timer);
        assert!(world.master.snapshot().frameworks.registered().is_empty());
        assert_eq!(world.registry.removed_frameworks().len(), 1);
    }
}

#[test]
fn a_connected_framework_has_as_long_as_an_agent_to_find_the_new_master() {
    let mut world = World::new();
    let agent = world.agent(1, AGENT);
    let (info, _) = framework_with_task(&mut world, &agent, 0.0);
    let (after, timer) = time_to_return(&fail_over(&mut world, &agent, &info));
    assert_eq!(after, 600);
    world.subscribe_with(info.clone());
    assert_eq!(world.timer(timer), []);
    let (_, timer) = time_to_return(&fail_over(&mut world, &agent, &info));
    world.now += Duration::from_secs(600);
    world.timer(timer);
    assert!(world.master.snapshot().frameworks.registered().is_empty());
}

#[test]
fn a_connected_framework_has_its_failover_timeout_from_the_election() {
    let mut world = World::new();
    let agent = world.agent(1, AGENT);
    let (info, _) = framework_with_task(&mut world, &agent, 1000.0);
    let (_, timer) = time_to_return(&fail_over(&mut world, &agent, &info));
    world.now += Duration::from_secs(600);
    let (after, _) = time_to_return(&world.timer(timer));
    assert_eq!(after, 400);
    // Another failover doesn't start it again.
    world.now += Duration::from_secs(100);
    let (after, timer) = time_to_return(&fail_over(&mut world, &agent, &info));
    assert_eq!(after, 300);
    world.timer(timer);
    assert!(world.master.snapshot().frameworks.registered().is_empty());
}

#[test]
fn the_master_exits_if_too_many_agents_are_missing() {
    let config = Config {
        recovery_agent_removal_limit: 0.4,
        ..Default::default()
    };
    let mut world = World::with(config, registry(&["a", "b"]));
    let message = report(1, &"a".into(), "cpus:4");
    world.agent_says(1, AgentToMaster::Reregister(message));
    let effects = world.timer(Timer::RecoveredAgents);
    let [Effect::Exit(why)] = &effects[..] else {
        panic!("{effects:?}")
    };
    assert!(why.contains("1 (50%) agents"), "{why}");
    assert!(why.contains("10mins"), "{why}");
}

#[test]
fn stored_weights_override_the_flags() {
    let role = |name: &str| Role::parse(name).unwrap();
    let config = Config {
        weights: vec![(role("a"), 2.0)],
        ..Default::default()
    };
    let mut world = World::unrecovered(config.clone(), Registry::default());
    let effects = world.handle(Input::Recovered(Box::default()));
    assert!(matches!(
        to_allocator(&effects)[..],
        [ToAllocator::UpdateWeights(it)] if it.weights[&role("a")] == 2.0
    ));
    assert_eq!(world.registry.weights().len(), 1);
    let mut other = world.registry.clone();
    other
        .apply(&Operation::SetWeights {
            weights: vec![(role("b"), 3.0)],
        })
        .unwrap();
    let world = World::with(config, other);
    let weights: Vec<_> = world.master.snapshot().weights.into_iter().collect();
    assert_eq!(weights, [(role("b"), 3.0)]);
}

#[test]
fn the_master_exits_if_the_registry_cannot_be_stored() {
    let mut world = World::new();
    world.hold_writes = true;
    let message = messages::internal::RegisterSlaveMessage {
        slave: v1::AgentInfo {
            hostname: "h".to_owned(),
            ..Default::default()
        },
        version: Some("1.0.0".to_owned()),
        ..Default::default()
    };
    let effects = world.agent_says(1, AgentToMaster::Register(message));
    let [Effect::Write { ticket, .. }] = effects[..] else {
        panic!("{effects:?}")
    };
    let result = Err("disk full".to_owned());
    let effects = world.handle(Input::Written { ticket, result });
    assert_eq!(
        effects,
        [Effect::Exit(
            "Failed to store the registry: disk full".to_owned()
        )]
    );
}

#[test]
fn the_master_exits_if_it_lacks_a_minimum_capability() {
    let newer = messages::registry::Registry {
        minimum_capabilities: vec![messages::registry::MinimumCapability {
            capability: "FUTURE".to_owned(),
        }],
        ..Default::default()
    };
    let registry = Registry::from_proto(newer);
    let mut world = World::unrecovered(Config::default(), registry.clone());
    let effects = world.handle(Input::Recovered(Box::new(registry)));
    let [Effect::Exit(why)] = &effects[..] else {
        panic!("{effects:?}")
    };
    assert!(why.contains("FUTURE"), "{why}");
    assert_eq!(world.master.snapshot().elected, None);
}
