use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1::{self, OperationState};
use model::Resources;
use serde_json::json;

use crate::allocator::messages::Input as ToAllocator;
use crate::input::{Input, OperatorCall};
use crate::limits::MAX_OPERATIONS_PER_AGENT;
use crate::testing::*;

#[test]
fn one_accept_reserves_creates_and_launches() {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    let operations = vec![
        reserve(reserved("disk", 30)),
        create(volume("v", 10)),
        launch(vec![task_with("t", &agent, volume("v", 10))]),
    ];
    let effects = world.accept_all(&framework, &agent, operations);
    assert!(matches!(
        to_agents(&effects)[..],
        [
            MasterToAgent::ApplyOperation(_),
            MasterToAgent::ApplyOperation(_),
            MasterToAgent::RunTask(_)
        ]
    ));
    assert!(matches!(
        to_allocator(&effects)[0],
        ToAllocator::UpdateAllocation(_)
    ));
    // The new reservation is not filtered.
    let [(declined, Some(_)), (result, None)] = &freed(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(declined, "cpus:3; mem:992; disk:70");
    assert!(result.ends_with(":20"), "{result}");
    assert_eq!(world.total(&agent).needing_checkpoint().len(), 2);
    assert_eq!(world.metric("operations/create/pending"), 1.0);
    assert_eq!(world.metric("disk_total"), 100.0);
}

#[test]
fn a_resized_volume_must_be_offered_again() {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    let operations = vec![
        reserve(reserved("disk", 30)),
        create(volume("v", 10)),
        grow(volume("v", 10), 5),
        launch(vec![task_with("t", &agent, volume("v", 15))]),
    ];
    let effects = world.accept_all(&framework, &agent, operations);
    assert_eq!(statuses(&effects)[0].state(), v1::TaskState::TaskError);
    let operations = vec![shrink(volume("v", 15), 14)];
    assert_eq!(
        applied(&world.accept_all(&framework, &agent, operations)).len(),
        1
    );
    let operations = vec![destroy(volume("v", 1)), unreserve(reserved("disk", 30))];
    world.accept_all(&framework, &agent, operations);
    assert_eq!(world.total(&agent), resources_of(AGENT_RESOURCES));
}

#[test]
fn a_shared_volume_serves_several_tasks_and_outlives_them() {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    let volume = shared(volume("v", 10));
    let tasks = ["a", "b"].map(|id| task_with(id, &agent, volume.clone()));
    let operations = vec![
        reserve(reserved("disk", 10)),
        create(volume.clone()),
        launch(tasks.into()),
    ];
    let effects = world.accept_all(&framework, &agent, operations);
    assert!(statuses(&effects).is_empty(), "{effects:?}");
    let ToAllocator::UpdateAllocation(update) = to_allocator(&effects)[0] else {
        panic!("{effects:?}")
    };
    assert!(update.conversions[2].consumed.is_empty());
    assert_answer(
        &world.convert(&agent, destroy(volume.clone())),
        400,
        "in use",
    );
    for task in ["a", "b"] {
        world.update(
            1,
            &agent,
            &framework,
            &task.into(),
            v1::TaskState::TaskFinished,
            1,
        );
    }
    let other = world.database();
    world
        .offer_to_database(&other, &agent, &world.total(&agent).shared())
        .unwrap();
    let effects = world.accept_all(&framework, &agent, vec![destroy(volume)]);
    assert_eq!((rescinded(&effects), applied(&effects).len()), (1, 1));
}

#[test]
fn an_operator_displaces_offers_but_no_tasks() {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    world.accept_all(
        &framework,
        &agent,
        vec![launch(vec![task_info("t", &agent)])],
    );
    for offered in ["cpus:3", "mem:64"] {
        world
            .offer_to_database(&framework, &agent, &resources_of(offered))
            .unwrap();
    }
    let effects = world.convert(&agent, reserve(reserved("cpus", 4)));
    assert_answer(&effects, 409, "does not contain cpus:4");
    assert_eq!(effects.len(), 1);
    let effects = world.convert(&agent, reserve(reserved("cpus", 3)));
    assert_answer(&effects, 202, "");
    assert_eq!((rescinded(&effects), applied(&effects).len()), (1, 1));
    // The allocator had chosen these before it heard of the reservation.
    assert_eq!(
        world.offer_to_database(&framework, &agent, &resources_of("cpus:1")),
        None
    );
    world.handle(Input::Exited(agent_pid(1)));
    assert_answer(
        &world.convert(&agent, reserve(reserved("mem", 1))),
        409,
        "disconnected",
    );
}

#[test]
fn reservations_are_refined_and_moved() {
    let mut world = World::new();
    let agent = world.current_agent();
    let for_roles = |roles: &[&str]| {
        let mut cpus = reserved("cpus", 1);
        let stack = roles
            .iter()
            .map(|role| json!({"type": "DYNAMIC", "role": role}));
        cpus["reservations"] = stack.collect();
        cpus
    };
    let refined = for_roles(&["db", "db/a"]);
    assert_answer(&world.convert(&agent, reserve(refined.clone())), 409, "");
    assert_answer(&world.convert(&agent, reserve(for_roles(&["db"]))), 202, "");
    assert_answer(&world.convert(&agent, reserve(refined.clone())), 202, "");
    let mut moved = reserve(for_roles(&["web"]));
    moved.reserve.as_mut().unwrap().source = vec![proto(refined)];
    assert_answer(&world.convert(&agent, moved), 202, "");
    let roles: Vec<_> = world.total(&agent).reserved().into_keys().collect();
    assert_eq!(roles, ["web".parse().unwrap()]);
}

#[test]
fn bad_operations_change_nothing() {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    let operations = vec![reserve(reserved("disk", 30)), create(volume("v", 10))];
    world.accept_all(&framework, &agent, operations);
    let total = world.total(&agent);
    let with = |mut resource: serde_json::Value, pointer: &str, value| {
        *resource.pointer_mut(pointer).unwrap() = value;
        resource
    };
    let new = |pointer, value| create(with(volume("w", 1), pointer, value));
    let refined = json!([{"type": "DYNAMIC", "role": "db"}, {"type": "DYNAMIC", "role": "db/a"}]);
    for (operation, status, text) in [
        (
            new("/reservations", json!([])),
            400,
            "from unreserved resources",
        ),
        (
            new("/disk/persistence/id", json!("..")),
            400,
            "persistence ID",
        ),
        (
            new("/disk/persistence/id", json!("a/b")),
            400,
            "persistence ID",
        ),
        (new("/disk/persistence/id", json!("v")), 400, "not unique"),
        (
            new("/disk/volume/container_path", json!("a/../..")),
            400,
            "'..'",
        ),
        (new("/disk/volume/mode", json!("RO")), 400, "Read-only"),
        (create(volume("w", 0)), 400, "larger than zero"),
        (create(volume("w", 21)), 409, "does not contain"),
        (create(reserved("disk", 1)), 400, "does not have DiskInfo"),
        (destroy(volume("w", 10)), 400, "not found"),
        (
            unreserve(volume("v", 10)),
            400,
            "destroy the persistent volume first",
        ),
        (shrink(volume("v", 10), 10), 400, "must be smaller"),
        (grow(volume("v", 10), 0), 400, "greater than zero"),
        (reserve(reserved("cpus", 0)), 400, "no resources"),
        (
            reserve(with(reserved("cpus", 1), "/reservations", json!([]))),
            400,
            "not dynamically",
        ),
        (reserve(volume("w", 1)), 409, "does not contain"),
    ] {
        assert_answer(&world.convert(&agent, operation.clone()), status, text);
        let effects = world.accept_all(&framework, &agent, vec![with_feedback("op", operation)]);
        let status = operation_statuses(&effects)[0];
        assert_eq!(status.state(), OperationState::OperationError);
        assert!(status.message().contains(text), "{status:?}");
        assert_eq!(
            (world.total(&agent), to_agents(&effects).len()),
            (total.clone(), 0)
        );
    }
    let moved = reserve(with(volume("v", 10), "/reservations", refined));
    assert_answer(&world.convert(&agent, moved), 409, "data would be lost");
    let effects = world.convert(&"other".into(), reserve(reserved("cpus", 1)));
    assert_answer(&effects, 400, "No agent found");
}

#[test]
fn a_volume_takes_a_whole_mount_disk_or_part_of_a_path_disk() {
    for (kind, status) in [("MOUNT", 409), ("PATH", 202)] {
        let source = json!({"type": kind, kind.to_lowercase(): {"root": "/mnt/a"}});
        let on_disk = |megabytes| {
            let mut volume = volume("v", megabytes);
            volume["reservations"][0]["type"] = json!("STATIC");
            volume["disk"]["source"] = source.clone();
            volume
        };
        let mut disk = on_disk(100);
        disk["disk"] = json!({"source": source});
        let mut world = World::new();
        let (agent, _) = world.register_current(&json!([disk]).to_string());
        assert_answer(&world.convert(&agent, create(on_disk(10))), status, "");
        world.convert(&agent, destroy(on_disk(10)));
        assert_answer(&world.convert(&agent, create(on_disk(100))), 202, "");
    }
}

#[test]
fn the_acls_see_the_true_creator_of_a_volume() {
    let mut world = World::with_acls(
        r#"{
        "reserve_resources": [{"principals": {"type": "NONE"}, "roles": {"values": ["web"]}}],
        "destroy_volumes": [
            {"principals": {"type": "NONE"}, "creator_principals": {"values": ["ann"]}}
        ]}"#,
    );
    let agent = world.current_agent();
    let mut for_web = reserved("cpus", 1);
    for_web["reservations"][0]["role"] = json!("web");
    assert_answer(
        &world.convert(&agent, reserve(for_web)),
        403,
        "reserve_resources",
    );
    world.convert(&agent, reserve(reserved("disk", 10)));
    let mut of_ann = volume("v", 10);
    of_ann["disk"]["persistence"]["principal"] = json!("ann");
    let call = OperatorCall::Operate {
        agent: agent.clone(),
        operation: Box::new(create(of_ann)),
    };
    assert_answer(
        &world.operate_as(Some("bob"), 0, call.clone()),
        400,
        "does not match",
    );
    assert_answer(&world.operate_as(Some("ann"), 0, call), 202, "");
    assert_answer(
        &world.convert(&agent, destroy(volume("v", 10))),
        403,
        "destroy_volumes",
    );
}

#[test]
fn an_older_agent_is_sent_all_reservations_until_it_has_them() {
    let mut world = World::new();
    let agent = world.agent(1, AGENT_RESOURCES);
    let lists = |effects: &[crate::Effect]| -> Vec<Resources> {
        let lists = to_agents(effects).into_iter().filter_map(|it| match it {
            MasterToAgent::CheckpointResources(it) => Resources::from_proto(&it.resources).ok(),
            _ => None,
        });
        lists.collect()
    };
    let sent = lists(&world.convert(&agent, reserve(reserved("cpus", 1))));
    assert_eq!(sent, [world.total(&agent).needing_checkpoint()]);
    let without = AgentToMaster::Reregister(report(1, &agent, AGENT_RESOURCES));
    assert_eq!(lists(&world.agent_says(1, without)), sent);
}

#[test]
fn unfinished_operations_are_limited() {
    let mut world = World::new();
    let (agent, framework) = (world.current_agent(), world.database());
    let pair = [reserve(reserved("cpus", 1)), unreserve(reserved("cpus", 1))];
    let operations = pair
        .iter()
        .cycle()
        .take(MAX_OPERATIONS_PER_AGENT + 1)
        .cloned();
    let effects = world.accept_all(&framework, &agent, operations.collect());
    assert_eq!(applied(&effects).len(), MAX_OPERATIONS_PER_AGENT);
    assert_eq!(world.metric("calls_over_limit"), 1.0);
    assert_answer(
        &world.convert(&agent, reserve(reserved("cpus", 1))),
        202,
        "",
    );
}
