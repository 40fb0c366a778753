use std::collections::BTreeSet;
use std::time::Duration;

use messages::protocol::MasterToAgent;
use model::resources::Resources;
use v1::OperationState::*;

use super::*;
use crate::testing::operations::*;
use crate::testing::{World, config, framework_id, resources, uuid};
use crate::{Effect, Input};

const FOLDER: &str = "/w/volumes/roles/web/v";

/// Returns the folders that the agent wants to create (`+`) or erase (`-`).
fn disk_work(world: &World) -> Vec<String> {
    let work = world.effects.iter().filter_map(|effect| match effect {
        Effect::CreateVolumes(folders) => Some(format!("+{}", folders[0].path.display())),
        Effect::EraseVolumes(folders) => Some(format!("-{}", folders[0].path.display())),
        _ => None,
    });
    work.collect()
}

/// Acknowledges the updates that were sent, and returns their statuses.
fn settle(world: &mut World) -> Vec<v1::OperationStatus> {
    let updates = world.operation_updates();
    updates
        .iter()
        .for_each(|it| world.acknowledge_operation(it));
    updates.into_iter().map(|it| it.status).collect()
}

fn states(world: &mut World) -> Vec<OperationState> {
    settle(world)
        .iter()
        .map(v1::OperationStatus::state)
        .collect()
}

/// Returns an agent that has reserved 100 MB of disk for `web`.
fn with_reservation() -> World {
    let mut world = World::registered();
    world.apply(1, reserve(reserved("disk:100", &["web"])));
    assert_eq!(states(&mut world), [OperationFinished]);
    world
}

/// Returns an agent that also has the volume `v` of 10 MB.
fn with_volume() -> World {
    let mut world = with_reservation();
    world.apply(2, create(volume("v", 10)));
    world.input(Input::VolumesChanged(Ok(())));
    assert_eq!(states(&mut world), [OperationFinished]);
    world
}

fn has(world: &World, resource: v1::Resource) -> bool {
    let wanted = Resources::from_proto(&[resource]).unwrap();
    world.agent.state.total.contains(&wanted)
}

#[test]
fn a_status_is_repeated_until_it_is_acknowledged_even_after_a_restart() {
    let mut world = World::registered();
    world.apply(1, reserve(reserved("cpus:1", &["web"])));
    let first = world.operation_updates();
    assert_eq!(first[0].status.operation_id.as_ref().unwrap().value, "op1");
    world.now += Duration::from_secs(10);
    world.timer(Timer::OperationRetry);
    assert_eq!(world.operation_updates(), first);
    world.restart(&BTreeSet::new());
    world.reregister();
    assert_eq!(world.operation_updates(), first);
    world.acknowledge_operation(&first[0]);
    world.restart(&BTreeSet::new());
    assert!(world.agent.state.operations.is_empty());
    assert!(has(&world, reserved("cpus:1", &["web"])));
}

#[test]
fn reservations_are_refined_and_volumes_resized_without_touching_the_disk() {
    let mut world = with_volume();
    world.apply(3, reserve(reserved("disk:20", &["web", "web/a"])));
    world.apply(4, grow(volume("v", 10), 30));
    world.apply(5, shrink(volume("v", 40), 5));
    assert!(disk_work(&world).is_empty());
    assert_eq!(states(&mut world), [OperationFinished; 3]);
    world.restart(&BTreeSet::new());
    assert!(has(&world, volume("v", 35)));
    assert!(has(&world, reserved("disk:20", &["web", "web/a"])));
    assert!(has(&world, reserved("disk:45", &["web"])));
}

#[test]
fn a_task_waits_for_its_volume_which_clients_can_read_while_it_runs() {
    let mut world = with_reservation();
    world.apply(2, create(volume("v", 10)));
    world.run(task_with("t", volume("v", 10)));
    assert_eq!(disk_work(&world), [format!("+{FOLDER}")]);
    assert!(world.launches().is_empty());
    assert!(world.operation_updates().is_empty());
    world.input(Input::VolumesChanged(Ok(())));
    assert_eq!(world.launches().len(), 1);
    let shown = "/frameworks/m-0001/executors/t/runs/latest/data";
    assert!(world.effects.iter().any(|effect| {
        matches!(effect, Effect::AttachFile { path, virtual_path, .. }
            if path.as_os_str() == FOLDER && virtual_path == shown)
    }));
    world.launched("t");
    world.subscribe("t");
    world.update("t", "t", v1::TaskState::TaskFinished, uuid(1));
    assert!(world.effects.iter().any(|effect| {
        matches!(effect, Effect::DetachFile { virtual_path } if virtual_path == shown)
    }));
}

#[test]
fn a_volume_that_cannot_be_created_fails_with_its_task() {
    let mut world = with_reservation();
    world.apply(2, create(volume("v", 10)));
    world.run(task_with("t", volume("v", 10)));
    world.input(Input::VolumesChanged(Err("disk full".into())));
    assert!(world.launches().is_empty() && !has(&world, volume("v", 10)));
    assert_eq!(world.agent.state.phase, Phase::Disconnected);
    world.reregister();
    let status = world.only_update().status;
    assert_eq!(status.reason(), v1::task_status::Reason::ResourcesUnknown);
    assert!(status.message().contains("it has no disk"), "{status:?}");
    world.reregister();
    let status = settle(&mut world).remove(0);
    assert_eq!(
        (status.state(), status.message()),
        (OperationFailed, "disk full")
    );
}

#[test]
fn a_killed_agent_repeats_the_step_on_the_disk() {
    for (mut world, operation, step, exists) in [
        (with_reservation(), create(volume("v", 10)), '+', true),
        (with_volume(), destroy(volume("v", 10)), '-', false),
    ] {
        world.apply(3, operation);
        world.take();
        world.restart(&BTreeSet::new());
        assert_eq!(disk_work(&world), [format!("{step}{FOLDER}")]);
        assert_eq!(has(&world, volume("v", 10)), exists);
        world.input(match exists {
            true => Input::VolumesChanged(Ok(())),
            false => Input::VolumesErased(Ok(())),
        });
        world.reregister();
        assert_eq!(states(&mut world), [OperationFinished]);
    }
}

#[test]
fn a_volume_that_is_half_erased_never_returns() {
    let mut world = with_volume();
    world.apply(3, destroy(volume("v", 10)));
    for restarts in [false, true] {
        world.input(Input::VolumesErased(Err("busy".into())));
        assert!(world.timer_set(&Timer::ErasureRetry).is_some());
        assert!(world.operation_updates().is_empty());
        let status = &world.agent.state.operations[&uuid(3)].latest_status;
        assert_eq!(
            (status.state(), status.message()),
            (OperationPending, "busy")
        );
        match restarts {
            true => world.restart(&BTreeSet::new()),
            false => world.timer(Timer::ErasureRetry),
        }
        assert_eq!(disk_work(&world), [format!("-{FOLDER}")]);
        assert!(has(&world, reserved("disk:100", &["web"])));
    }
    world.input(Input::VolumesErased(Ok(())));
    world.reregister();
    assert_eq!(states(&mut world), [OperationFinished]);
}

#[test]
fn a_new_volume_does_not_get_the_rest_of_a_destroyed_one() {
    let mut world = with_volume();
    world.apply(3, destroy(volume("v", 10)));
    world.apply(4, create(volume("v", 10)));
    world.take();
    world.input(Input::VolumesErased(Err("busy".into())));
    assert!(disk_work(&world).is_empty() && !has(&world, volume("v", 10)));
    world.reregister();
    let status = settle(&mut world).remove(0);
    assert_eq!(status.state(), OperationFailed);
    assert!(status.message().ends_with("place. busy"), "{status:?}");
}

#[test]
fn a_slow_erasure_holds_up_only_what_needs_its_folder() {
    let mut world = with_volume();
    world.apply(3, destroy(volume("v", 10)));
    world.apply(4, create(volume("v", 5)));
    world.apply(5, grow(volume("v", 5), 1));
    world.take();
    // This one needs a part of the destroyed volume's disk.
    world.apply(6, create(volume("w", 94)));
    assert_eq!(disk_work(&world), ["+/w/volumes/roles/web/w"]);
    world.input(Input::VolumesChanged(Ok(())));
    assert_eq!(states(&mut world), [OperationFinished]);
    world.restart(&BTreeSet::new());
    assert_eq!(disk_work(&world), [format!("-{FOLDER}")]);
    world.input(Input::VolumesErased(Ok(())));
    world.input(Input::VolumesChanged(Ok(())));
    world.reregister();
    assert_eq!(states(&mut world), [OperationFinished; 3]);
    assert!(has(&world, volume("v", 6)) && has(&world, volume("w", 94)));
}

#[test]
fn a_task_does_not_wait_for_its_second_volume_if_the_first_has_failed() {
    let mut world = with_reservation();
    world.apply(2, create(volume("v", 10)));
    world.apply(3, create(volume("w", 10)));
    let mut task = task_with("t", volume("v", 10));
    task.resources.push(volume("w", 10));
    world.run(task);
    assert_eq!(world.framework().pending.len(), 1);
    world.input(Input::VolumesChanged(Err("disk full".into())));
    assert!(world.agent.state.frameworks.is_empty());
}

#[test]
fn a_volume_is_erased_before_one_of_the_same_id_is_created() {
    let mut world = with_volume();
    world.apply(3, destroy(volume("v", 10)));
    world.apply(4, create(volume("v", 10)));
    world.run(task_with("t", volume("v", 10)));
    assert_eq!(disk_work(&world), [format!("-{FOLDER}")]);
    world.input(Input::VolumesErased(Ok(())));
    assert_eq!(disk_work(&world)[1], format!("+{FOLDER}"));
    assert!(world.launches().is_empty());
    world.input(Input::VolumesChanged(Ok(())));
    assert_eq!(world.launches().len(), 1);
}

#[test]
fn a_volume_is_only_erased_when_no_container_has_it() {
    let mut world = with_volume();
    world.run(task_with("t", volume("v", 10)));
    let container = world.launched("t");
    world.apply(3, destroy(volume("v", 10)));
    world.reregister();
    assert_eq!(states(&mut world), [OperationFailed]);

    let framework_id = framework_id().to_proto();
    let shutdown = internal::ShutdownFrameworkMessage { framework_id };
    world.message(MasterToAgent::ShutdownFramework(shutdown));
    world.apply(4, destroy(volume("v", 10)));
    assert!(disk_work(&world).is_empty());
    world.exited(container, Default::default());
    assert_eq!(disk_work(&world), [format!("-{FOLDER}")]);
}

#[test]
fn bad_operations_change_nothing_and_say_why() {
    let at = |path: &str| {
        let mut volume = volume("w", 1);
        let mount = volume.disk.as_mut().unwrap().volume.as_mut().unwrap();
        path.clone_into(&mut mount.container_path);
        volume
    };
    let of_roles = |id: &str, size: u32, roles: &[&str]| v1::Resource {
        reservations: reserved("disk:1", roles).reservations,
        ..volume(id, size)
    };
    let mut from_nothing = reserve(reserved("cpus:9", &["web"]));
    from_nothing.reserve.as_mut().unwrap().source = resources("cpus:1").to_proto();
    for (operation, state, words) in [
        (create(volume("../w", 1)), OperationError, "persistence ID"),
        (create(volume("..", 1)), OperationError, "persistence ID"),
        (create(of_roles("w", 1, &[".."])), OperationError, "Role"),
        (
            create(of_roles("w", 1, &[&"r".repeat(256)])),
            OperationError,
            "255",
        ),
        (create(at("a/../..")), OperationError, "'..'"),
        (create(of_roles("w", 1, &[])), OperationError, "unreserved"),
        (create(volume("w", 91)), OperationFailed, "does not contain"),
        (create(volume("v", 1)), OperationFailed, "not unique"),
        (
            destroy(volume("w", 10)),
            OperationFailed,
            "does not contain",
        ),
        (
            destroy(reserved("disk:1", &["web"])),
            OperationError,
            "Only persistent",
        ),
        (unreserve(volume("v", 10)), OperationError, "unreserved"),
        (
            reserve(of_roles("v", 10, &["web", "web/a"])),
            OperationError,
            "destroy the volume",
        ),
        (from_nothing, OperationError, "--resources"),
        (
            v1::offer::Operation::default(),
            OperationError,
            "not supported",
        ),
    ] {
        let mut world = with_volume();
        let before = world.agent.state.total.clone();
        world.apply(3, operation);
        assert!(disk_work(&world).is_empty());
        assert_eq!(world.agent.state.total, before);
        world.reregister();
        let status = settle(&mut world).remove(0);
        assert_eq!(status.state(), state, "{status:?}");
        assert!(status.message().contains(words), "{words}: {status:?}");
    }
}

#[test]
fn a_shared_volume_is_created_only_once() {
    let mut world = with_reservation();
    let shared = v1::Resource {
        shared: Some(Default::default()),
        ..volume("v", 10)
    };
    world.apply(2, create(shared.clone()));
    world.apply(3, create(shared));
    world.reregister();
    let status = settle(&mut world).remove(0);
    assert_eq!(status.message(), "Persistence ID 'v' is not unique");
}

#[test]
fn an_operation_from_before_the_last_registration_is_dropped() {
    let mut world = with_volume();
    let late = world.request(3, destroy(volume("v", 10)));
    world.reregister();
    world.message(MasterToAgent::ApplyOperation(late));
    assert!(disk_work(&world).is_empty());
    assert!(world.timer_set(&Timer::LastResponse).is_some());
    assert_eq!(states(&mut world), [OperationDropped]);
}

#[test]
fn a_failure_during_the_registration_causes_another() {
    let mut world = with_reservation();
    world.apply(2, create(volume("v", 10)));
    world.input(Input::MasterDetected(crate::testing::master()));
    world.timer(Timer::Registration);
    world.input(Input::VolumesChanged(Err("disk full".into())));
    world.message(MasterToAgent::Reregistered(
        internal::SlaveReregisteredMessage {
            slave_id: world.agent.agent_id(),
            ..Default::default()
        },
    ));
    assert_eq!(world.agent.state.phase, Phase::Disconnected);
}

#[test]
fn reconciliation_reports_known_and_unknown_operations() {
    let mut world = World::registered();
    world.apply(1, reserve(reserved("cpus:1", &["web"])));
    world.take();
    let mut ask = |framework_id: Option<v1::FrameworkId>| {
        let wanted = |number: u8| internal::reconcile_operations_message::Operation {
            operation_uuid: framework_id.is_none().then(|| uuid_message(uuid(number))),
            operation_id: Some(v1::OperationId {
                value: format!("op{number}"),
            }),
            resource_provider_id: None,
        };
        let operations = vec![wanted(1), wanted(2)];
        let message = internal::ReconcileOperationsMessage {
            operations,
            framework_id,
        };
        world.message(MasterToAgent::ReconcileOperations(message));
        let updates = world.operation_updates();
        assert!(updates.iter().all(|it| it.status.uuid.is_none()));
        Vec::from_iter(updates.iter().map(|it| it.status.state()))
    };
    assert_eq!(ask(None), [OperationDropped]);
    let framework = Some(framework_id().to_proto());
    assert_eq!(ask(framework), [OperationFinished, OperationUnknown]);
}

#[test]
fn operations_beyond_the_limit_are_dropped() {
    let mut world = World::registered();
    for number in 0..MAX_OPERATIONS as u128 {
        let operations = &mut world.agent.state.operations;
        operations.insert(Uuid::from_u128(number), Arc::default());
    }
    world.apply(1, reserve(reserved("cpus:1", &["web"])));
    let status = world.operation_updates().remove(0).status;
    assert_eq!((status.state(), &status.uuid), (OperationDropped, &None));
    assert_eq!(world.agent.state.total, config().resources);
}

#[test]
fn volumes_outlive_the_agents_id_and_limit_its_resources() {
    let with = |text: &str| crate::Config {
        resources: resources(text),
        ..config()
    };
    let mut world = with_volume();
    world.apply(3, create(volume("pending", 10)));
    let error = world.restart_with(with("cpus:4;disk:99"), &BTreeSet::new());
    let error = error.unwrap_err().to_string();
    assert!(error.contains("Restore --resources"), "{error}");
    assert!(error.contains("[v:data]:10"), "{error}");
    assert!(error.contains("'/w/meta/resources'"), "{error}");

    world
        .restart_with(with("cpus:1;disk:100"), &BTreeSet::new())
        .unwrap();
    world.input(Input::VolumesChanged(Ok(())));
    assert_eq!(world.agent.state.id, None);
    assert!(world.agent.state.operations.is_empty());
    world.restart(&BTreeSet::new());
    assert!(has(&world, volume("v", 10)) && has(&world, volume("pending", 10)));
}

#[test]
fn a_list_of_resources_creates_volumes_but_erases_none() {
    let mut world = World::registered();
    let mut keep = |resources: Vec<v1::Resource>| {
        world.take();
        let message = internal::CheckpointResourcesMessage { resources };
        world.message(MasterToAgent::CheckpointResources(message));
        let work = disk_work(&world);
        world.input(Input::VolumesChanged(Ok(())));
        assert!(world.operation_updates().is_empty());
        (work, has(&world, volume("v", 10)))
    };
    assert_eq!(
        keep(vec![volume("v", 10)]),
        (vec![format!("+{FOLDER}")], true)
    );
    assert_eq!(keep(vec![volume("v", 10)]), (vec![], true));
    let invalid = v1::Resource {
        scalar: None,
        ..volume("v", 10)
    };
    assert_eq!(keep(vec![invalid]), (vec![], true));
    assert_eq!(keep(vec![]), (vec![], false));
}
