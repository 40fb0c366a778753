use messages::internal::{RegisterSlaveMessage, UnregisterSlaveMessage};
use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1::{self, TaskState};
use model::ids::{AgentId, FrameworkId};

use crate::input::Timer;
use crate::limits::{MAX_COMPLETED_BYTES, MAX_UNACKNOWLEDGED_TASKS};
use crate::registry::Registry;
use crate::testing::*;
use crate::{Config, Connection};

/// Size of a large task, which the master still takes.
const LARGE: usize = 900_000;

fn world(max_frameworks: usize, max_framework_bytes: usize) -> World {
    let config = Config {
        max_frameworks,
        max_framework_bytes,
        ..Config::default()
    };
    World::with(config, Registry::default())
}

fn labels(bytes: usize) -> Option<v1::Labels> {
    let label = v1::Label {
        key: "x".repeat(bytes),
        value: None,
    };
    Some(v1::Labels {
        labels: vec![label],
    })
}

/// Subscribes from the address 10.0.0.`host`, and returns the ID or the error.
fn subscribe(world: &mut World, host: u8, info: v1::FrameworkInfo) -> Result<FrameworkId, String> {
    world.client = Some([10, 0, 0, host].into());
    let (stream, effects) = world.subscribe_with(info);
    let event = events_to(&effects, &Connection::Http(stream))[0];
    match &event.subscribed {
        Some(subscribed) => Ok(FrameworkId::from(&subscribed.framework_id)),
        None => Err(event.error.clone().unwrap().message),
    }
}

/// Launches a task with labels of `bytes`, and returns the message of its refusal.
fn refusal(
    world: &mut World,
    (framework, agent): (&FrameworkId, &AgentId),
    id: &str,
    bytes: usize,
) -> Option<String> {
    let offer = world.offer(framework, agent, "cpus:1;mem:32");
    let task = v1::TaskInfo {
        labels: labels(bytes),
        ..task_info(id, agent)
    };
    let effects = world.accept(framework, &[&offer], vec![launch(vec![task])]);
    statuses(&effects).first()?.message.clone()
}

fn world_for_agents(max_agents: usize) -> World {
    let config = Config {
        max_agents,
        ..Config::default()
    };
    World::with(config, Registry::default())
}

/// Registers an agent from the address 10.0.0.`host`. Returns the reason if it is shut down.
fn register(world: &mut World, host: u8, number: u16) -> Option<String> {
    world.client = Some([10, 0, 0, host].into());
    let message = RegisterSlaveMessage {
        slave: agent_info(number, "cpus:1"),
        version: Some("1.11.0".to_owned()),
        ..Default::default()
    };
    let effects = world.agent_says(number, AgentToMaster::Register(message));
    to_agents(&effects).into_iter().find_map(|it| match it {
        MasterToAgent::Shutdown(shutdown) => shutdown.message.clone(),
        _ => None,
    })
}

/// Reregisters an agent, which must not be shut down. Returns whether it is admitted.
fn returns(world: &mut World, number: u16, id: &AgentId) -> bool {
    let message = AgentToMaster::Reregister(report(number, id, "cpus:1"));
    let effects = world.agent_says(number, message);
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
fn a_client_that_adds_agents_without_end_leaves_room_for_others() {
    let mut world = world_for_agents(40);
    // Agents count while the registry is still being written.
    world.hold_writes = true;
    for number in 1..=30 {
        assert_eq!(register(&mut world, 1, number), None);
    }
    let error = register(&mut world, 1, 31).unwrap();
    assert!(error.contains("30 of them from this address"), "{error}");
    world.write();
    world.hold_writes = false;
    assert!(!returns(&mut world, 32, &"invented".into()));

    for host in 101..=110 {
        assert_eq!(register(&mut world, host, host.into()), None);
    }
    assert!(register(&mut world, 111, 111).is_some());
    assert_eq!(world.master.metrics.registrations_over_limit, 3);
    assert_eq!(world.registry.admitted().len(), 40);
    world.check_books();
}

#[test]
fn known_agents_return_to_a_full_master() {
    let mut world = world_for_agents(3);
    let [first, second, _] = [1, 2, 3].map(|number| world.agent(number, "cpus:1"));
    world.lose(2, &second);
    assert!(register(&mut world, 4, 4).is_some());
    assert!(returns(&mut world, 1, &first));
    assert!(returns(&mut world, 2, &second));
    // A machine that has lost its agent's ID takes its own place.
    world.handle(crate::Input::Exited(agent_pid(3)));
    assert_eq!(register(&mut world, 3, 3), None);
    world.check_books();

    world.lose(2, &second);
    world.master.config.max_agents = 1;
    world.fail_over();
    assert!(register(&mut world, 4, 4).is_some());
    assert!(returns(&mut world, 1, &first));
    assert!(returns(&mut world, 2, &second));
    world.check_books();
}

#[test]
fn agents_that_cannot_return_make_room() {
    let mut world = world_for_agents(2);
    let [first, second] = [1, 2].map(|number| world.agent(number, "cpus:1"));
    let slave_id = first.to_proto();
    world.agent_says(
        1,
        AgentToMaster::Unregister(UnregisterSlaveMessage { slave_id }),
    );
    assert_eq!(register(&mut world, 3, 3), None);

    world.lose(2, &second);
    assert!(register(&mut world, 4, 4).is_some());
    world.now += 2 * world.master.config.registry_max_agent_age;
    world.timer(Timer::RegistryGc);
    assert_eq!(register(&mut world, 4, 4), None);
    world.check_books();
}

#[test]
fn a_client_that_adds_frameworks_without_end_leaves_room_for_others() {
    let mut world = world(40, usize::MAX);
    let greedy: Vec<_> = (0..50)
        .map_while(|_| subscribe(&mut world, 1, framework_info()).ok())
        .collect();
    assert_eq!(greedy.len(), 30);
    let invented = with_id(framework_info(), &"invented".into());
    let error = subscribe(&mut world, 1, invented).unwrap_err();
    assert!(error.contains("30 of them from this address"), "{error}");
    // Known frameworks can still return.
    subscribe(&mut world, 1, with_id(framework_info(), &greedy[0])).unwrap();

    let others = (2..50).map_while(|host| subscribe(&mut world, host, framework_info()).ok());
    assert_eq!(others.count(), 10);
    assert_eq!(world.master.metrics.subscriptions_over_limit, 3);

    world.call(&greedy[1], call(v1::scheduler::call::Type::Teardown));
    subscribe(&mut world, 60, framework_info()).unwrap();
    world.check_books();
}

#[test]
fn a_client_that_launches_without_end_leaves_memory_for_others() {
    let mut world = world(100, 8 * LARGE);
    let agent = world.agent(1, "cpus:100;mem:10000");
    let greedy = subscribe(&mut world, 1, framework_info()).unwrap();
    let second = subscribe(&mut world, 1, framework_info()).unwrap();
    let honest = subscribe(&mut world, 2, framework_info()).unwrap();
    for id in ["1", "2", "3", "4", "5", "6"] {
        assert_eq!(refusal(&mut world, (&greedy, &agent), id, LARGE), None);
    }
    for framework in [&greedy, &second] {
        let error = refusal(&mut world, (framework, &agent), "7", 1).unwrap();
        assert!(error.contains("--max_framework_memory"), "{error}");
    }
    assert_eq!(world.master.metrics.launches_refused_no_memory, 2);
    assert_eq!(refusal(&mut world, (&honest, &agent), "1", 1), None);

    let grown = v1::FrameworkInfo {
        labels: labels(1000),
        ..with_id(framework_info(), &second)
    };
    let error = subscribe(&mut world, 1, grown).unwrap_err();
    assert!(error.contains("--max_framework_memory"), "{error}");

    world.call(&greedy, call(v1::scheduler::call::Type::Teardown));
    assert_eq!(refusal(&mut world, (&second, &agent), "7", 1), None);
    world.check_books();
}

#[test]
fn a_framework_that_never_acknowledges_can_launch_again_when_it_does() {
    let mut world = World::new();
    let agent = world.agent(1, "cpus:100;mem:10000");
    let (framework, _) = world.framework();
    let task = world.task(&framework, &agent, "ended");
    world.update(1, &agent, &framework, &task, TaskState::TaskFinished, 1);
    let record = world.master.frameworks.get_mut(&framework).unwrap();
    for _ in 1..MAX_UNACKNOWLEDGED_TASKS {
        record.counts_mut().add(TaskState::TaskFailed);
    }
    let error = refusal(&mut world, (&framework, &agent), "next", 1).unwrap();
    assert!(error.contains("has not acknowledged"), "{error}");
    assert_eq!(world.master.metrics.launches_refused_unacknowledged, 1);
    world.acknowledge(&framework, &agent, &task, 1);
    assert_eq!(refusal(&mut world, (&framework, &agent), "next", 1), None);
}

#[test]
fn the_history_of_large_tasks_is_shorter() {
    let mut world = World::new();
    let agent = world.agent(1, "cpus:100;mem:10000");
    let (framework, _) = world.framework();
    for id in (0..50).map(|number| number.to_string()) {
        assert_eq!(refusal(&mut world, (&framework, &agent), &id, LARGE), None);
        let task = id.as_str().into();
        world.update(1, &agent, &framework, &task, TaskState::TaskFinished, 1);
        world.acknowledge(&framework, &agent, &task, 1);
    }
    let history = world.master.frameworks.get(&framework).unwrap();
    let tasks = history.completed_tasks();
    assert_eq!(tasks.len(), MAX_COMPLETED_BYTES / LARGE);
    assert_eq!(tasks.last().unwrap().id().as_str(), "49");
    world.check_books();
}

#[test]
fn huge_offer_constraints_are_refused() {
    let world = World::new();
    let role = "x".repeat(2 * LARGE);
    let constraints = v1::scheduler::OfferConstraints {
        role_constraints: [(role, Default::default())].into(),
    };
    let checked = world
        .master
        .check_subscription(framework_info(), &[], Some(constraints));
    let error = checked.unwrap_err().to_string();
    assert!(error.contains("shorter constraints"), "{error}");
}
