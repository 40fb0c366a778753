use extensions::ends::{Limit, TaskEnd};
use messages::v1::TaskState;
use messages::v1::TaskState::{TaskFailed, TaskFinished};
use model::ids::ContainerId;

use crate::effect::Effect;
use crate::input::Input;
use crate::testing::{World, command_task, config, uuid};

const BOOT: &str = "this-boot";

/// Returns an agent that runs these commands of a batch, with their containers.
fn running(tasks: &[&str]) -> (World, Vec<ContainerId>) {
    let mut world = World::registered_with(crate::Config {
        boot_id: Some(BOOT.to_owned()),
        ..config()
    });
    let start = |id: &&str| {
        let mut task = command_task(id, "true");
        extensions::results::mark_command(&mut task.labels);
        world.run(task);
        let container = world.launched(id);
        world.subscribe(id);
        container
    };
    let containers = tasks.iter().map(start).collect();
    world.take();
    (world, containers)
}

/// Returns the number of syncs and the states of the updates since the last call.
fn outcome(world: &mut World) -> (usize, Vec<TaskState>) {
    let syncs = world
        .effects
        .iter()
        .filter(|effect| matches!(effect, Effect::SyncResults))
        .count();
    let states = world
        .updates()
        .iter()
        .map(|update| update.status.state())
        .collect();
    world.take();
    (syncs, states)
}

#[test]
fn a_success_waits_for_a_sync_that_begins_after_it() {
    let (mut world, _) = running(&["a", "b", "c"]);
    for task in ["a", "b", "c", "b"] {
        world.update(task, task, TaskFinished, uuid(1));
    }
    assert!(
        world.event_types().is_empty(),
        "no executor is acknowledged"
    );
    assert!(world.executor("a").terminated.is_empty());
    assert_eq!(outcome(&mut world), (1, vec![]));
    world.input(Input::ResultsSynced(Ok(())));
    assert_eq!(outcome(&mut world), (1, vec![TaskFinished]));
    world.input(Input::ResultsSynced(Ok(())));
    assert_eq!(outcome(&mut world), (0, vec![TaskFinished; 2]));
}

#[test]
fn failures_and_other_tasks_wait_for_no_sync() {
    let (mut world, _) = running(&["a"]);
    world.running_command_task("plain");
    world.take();
    world.update("a", "a", TaskFailed, uuid(1));
    world.update("plain", "plain", TaskFinished, uuid(2));
    assert_eq!(outcome(&mut world), (0, vec![TaskFailed, TaskFinished]));
}

#[test]
fn a_failed_sync_fails_the_commands_that_were_running_and_blames_the_disk() {
    let (mut world, _) = running(&["a", "b"]);
    for (task, synced) in [("a", Err("Input/output error".to_owned())), ("b", Ok(()))] {
        world.update(task, task, TaskFinished, uuid(1));
        world.input(Input::ResultsSynced(synced));
        let status = world.only_update().status;
        assert_eq!(status.state(), TaskFailed);
        assert!(status.message().ends_with("Input/output error"));
        assert_eq!(TaskEnd::of(&status).details.limit, Some(Limit::AgentDisk));
        world.take();
    }
}

#[test]
fn a_success_outlives_its_container() {
    let (mut world, containers) = running(&["a"]);
    world.update("a", "a", TaskFinished, uuid(1));
    world.exited(containers[0].clone(), Default::default());
    assert_eq!(outcome(&mut world), (1, vec![]));
    world.input(Input::ResultsSynced(Ok(())));
    assert_eq!(outcome(&mut world), (0, vec![TaskFinished]));
    assert!(world.agent.containers.is_empty());
}

#[test]
fn a_noted_success_counts_only_in_its_own_boot() {
    for (boot, state) in [(BOOT, TaskFinished), ("earlier-boot", TaskFailed)] {
        let (mut world, containers) = running(&["a"]);
        world.input(Input::SuccessesNoted {
            container_id: containers[0].clone(),
            notes: format!("{boot} other\n{boot} a\n"),
        });
        world.exited(containers[0].clone(), Default::default());
        world.input(Input::ResultsSynced(Ok(())));
        assert_eq!(outcome(&mut world).1, [state]);
    }
}
