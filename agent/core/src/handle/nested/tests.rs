use messages::protocol::MasterToAgent;
use messages::{internal, v1};

use super::*;
use crate::input::{Input, Termination};
use crate::testing::{World, uuid};
use ContainerRefusal::{Exists, Limit, NotFound, Recovering, Standalone, Volume};
use NestedKind::{Check, Detached, Session};

type Decision = Result<ContainerAction, ContainerRefusal>;

/// Returns an agent with the running task `t`, and the container of its executor.
fn world() -> (World, ContainerId) {
    let mut world = World::registered();
    let root = world.running_command_task("t");
    world.update("t", "t", v1::TaskState::TaskRunning, uuid(1));
    (world, root)
}

fn within(parent: &ContainerId, name: impl std::fmt::Display) -> ContainerId {
    ContainerId::from(format!("{parent}.{name}").as_str())
}

fn ask(world: &mut World, call: ContainerCall) -> Decision {
    world.take();
    let (call_id, call) = (CallId(0), Box::new(call));
    world.input(Input::ContainerCall { call_id, call });
    match <[Effect; 1]>::try_from(world.take()) {
        Ok([Effect::AnswerContainerCall { decision, .. }]) => decision,
        other => panic!("{other:?}"),
    }
}

fn launch_with(
    world: &mut World,
    id: &ContainerId,
    kind: NestedKind,
    container_info: Option<v1::ContainerInfo>,
) -> Decision {
    let call = ContainerCall::Launch {
        container_id: id.clone(),
        kind,
        command: v1::CommandInfo::default(),
        container_info,
    };
    ask(world, call)
}

fn launch(world: &mut World, id: &ContainerId, kind: NestedKind) -> Result<(), ContainerRefusal> {
    launch_with(world, id, kind, None).map(drop)
}

fn kill(world: &mut World, id: &ContainerId, signal: Option<i32>) -> Decision {
    let container_id = id.clone();
    let call = ContainerCall::Kill {
        container_id,
        signal,
    };
    ask(world, call)
}

#[test]
fn a_launch_needs_a_parent_and_a_new_id() {
    let (mut world, root) = world();
    let (child, stray) = (within(&root, "a"), ContainerId::from("stray"));
    assert_eq!(launch(&mut world, &stray, Detached), Err(Standalone));
    for parent in [stray, child.clone()] {
        let refused = launch(&mut world, &within(&parent, "b"), Detached);
        assert_eq!(refused, Err(NotFound(parent)));
    }
    let Ok(ContainerAction::Launch(admitted)) = launch_with(&mut world, &child, Detached, None)
    else {
        panic!("the launch is refused");
    };
    assert_eq!(admitted.user.as_deref(), Some("nobody"));
    assert_eq!(launch(&mut world, &within(&child, "b"), Check), Ok(()));
    assert_eq!(launch(&mut world, &child, Detached), Err(Exists(child)));
}

#[test]
fn a_volume_that_the_framework_has_not_named_is_refused() {
    let (mut world, root) = world();
    let volume = serde_json::json!({"container_path": "v", "host_path": "/srv", "mode": "RW"});
    let info = serde_json::json!({"type": "MESOS", "volumes": [volume]});
    let info = Some(messages::json::from_value(&info).unwrap());
    let refused = launch_with(&mut world, &within(&root, "a"), Detached, info);
    assert!(matches!(refused, Err(Volume(_))), "{refused:?}");
    assert!(world.agent.state.nested.is_empty());
}

#[test]
fn each_kind_has_its_own_limit_until_a_container_has_ended() {
    let (mut world, root) = world();
    for (kind, limit) in [
        (Session, MAX_SESSIONS),
        (Check, MAX_CHECK_SESSIONS),
        (Detached, MAX_NESTED_PER_EXECUTOR),
    ] {
        let id = |number: usize| within(&root, format!("{kind:?}{number}"));
        for number in 1..limit {
            world.agent.add_nested(id(number), kind);
        }
        assert_eq!(launch(&mut world, &id(0), kind), Ok(()));
        kill(&mut world, &id(0), None).unwrap();
        assert_eq!(launch(&mut world, &id(limit), kind), Err(Limit(kind)));
        assert!(Limit(kind).to_string().contains(&limit.to_string()));
        world.input(Input::NestedEnded(id(0)));
        assert_eq!(launch(&mut world, &id(limit), kind), Ok(()));
    }
    assert_eq!(world.agent.state.counters.nested_containers_refused, 3);
    let other = world.running_command_task("other");
    assert_eq!(launch(&mut world, &within(&other, "a"), Detached), Ok(()));
}

#[test]
fn containers_end_with_their_parent() {
    let (mut world, root) = world();
    let (first, second) = (within(&root, "a"), within(&root, "ab"));
    let inner = within(&first, "c");
    for id in [&first, &second, &inner] {
        launch(&mut world, id, Detached).unwrap();
    }
    world.input(Input::NestedEnded(first));
    assert!(world.destroyed(&inner) && !world.destroyed(&second));
    world.take();
    world.exited(root.clone(), Termination::default());
    assert!(world.destroyed(&second) && !world.destroyed(&inner));
    let late = launch(&mut world, &within(&root, "late"), Session);
    assert_eq!(late, Err(NotFound(root)));
    world.input(Input::NestedEnded(inner));
    world.input(Input::NestedEnded(second));
    assert!(world.agent.state.nested.is_empty());
}

#[test]
fn a_kill_that_overtakes_the_launch_is_repeated() {
    let (mut world, root) = world();
    let id = within(&root, "a");
    assert_eq!(kill(&mut world, &id, None), Err(NotFound(id.clone())));
    launch(&mut world, &id, Detached).unwrap();
    let signalled = kill(&mut world, &id, Some(15));
    assert_eq!(signalled, Ok(ContainerAction::Signal(id.clone(), 15)));
    world.input(Input::NestedLaunched(id.clone()));
    assert!(!world.destroyed(&id));
    let killed = kill(&mut world, &id, None);
    assert_eq!(killed, Ok(ContainerAction::Destroy(id.clone())));
    world.input(Input::NestedLaunched(id.clone()));
    assert!(world.destroyed(&id));
    let inner = launch(&mut world, &within(&id, "b"), Session);
    assert_eq!(inner, Err(NotFound(id)));
}

#[test]
fn a_session_is_killed_when_its_client_leaves() {
    let (mut world, root) = world();
    let id = within(&root, "shell");
    launch(&mut world, &id, Session).unwrap();
    world.input(Input::SessionClosed(id.clone()));
    assert!(world.destroyed(&id));
}

#[test]
fn an_executor_that_a_client_kills_is_terminating() {
    let (mut world, root) = world();
    let killed = kill(&mut world, &root, None);
    assert_eq!(killed, Ok(ContainerAction::Destroy(root.clone())));
    assert_eq!(world.executor("t").phase, ExecutorPhase::Terminating);
    world.restart(&[root.clone()].into());
    assert!(world.destroyed(&root));
}

#[test]
fn a_drain_and_a_shutdown_leave_nested_containers_to_their_executor() {
    let (mut world, root) = world();
    let task = within(&root, "task");
    launch(&mut world, &task, Detached).unwrap();
    world.message(MasterToAgent::Drain(internal::DrainSlaveMessage::default()));
    assert!(world.agent.state.drain.is_some() && !world.destroyed(&task));
    assert_eq!(launch(&mut world, &within(&task, "check"), Check), Ok(()));
    world.input(Input::Unregister);
    assert!(!world.destroyed(&task));
    assert_eq!(launch(&mut world, &within(&task, "shell"), Session), Ok(()));
    world.exited(root, Termination::default());
    assert!(world.destroyed(&task) && world.destroyed(&within(&task, "shell")));
    assert_eq!(world.stopped(), Some(0));
}

#[test]
fn a_restarted_agent_knows_the_containers_that_still_run() {
    let (mut world, root) = world();
    let (task, shell) = (within(&root, "task"), within(&root, "shell"));
    launch(&mut world, &task, Detached).unwrap();
    launch(&mut world, &shell, Session).unwrap();
    world.restart(&[root, task.clone()].into());
    assert_eq!(kill(&mut world, &task, None), Err(Recovering));
    world.subscribe("t");
    assert_eq!(kill(&mut world, &shell, None), Err(NotFound(shell)));
    assert_eq!(launch(&mut world, &within(&task, "check"), Check), Ok(()));
    assert_eq!(launch(&mut world, &task, Detached), Err(Exists(task)));
}
