//! Decides which calls of `/api/v1` a principal may make.

use agent_core::Snapshot;
use agent_core::rights::Owner;
use messages::v1::agent::Call;
use messages::v1::agent::call::{Type, read_log::Source};
use messages::v1::{CommandInfo, ContainerId as ContainerIdProto};
use model::acls::{Acls, Action, Unauthorized};
use model::ids::ContainerId;

/// Decides about a call. Reads of files and of the state are decided where they happen.
pub(super) fn authorize(
    acls: &Acls,
    snapshot: &Snapshot,
    principal: Option<&str>,
    call: &Call,
) -> Result<(), Unauthorized> {
    let may = |action, object: Option<&str>| acls.authorize(principal, action, object);
    let may_use = |action, id: &ContainerIdProto| may(action, user_of(snapshot, id).as_deref());
    let may_launch =
        |id: &ContainerIdProto, command: Option<&CommandInfo>, [under, own]: [_; 2]| {
            let owner = user_of(snapshot, id);
            may(under, owner.as_deref())?;
            let user = command.and_then(|command| command.user.as_deref());
            may(own, user.or(owner.as_deref()))
        };
    const CONTAINER: [Action; 2] = [
        Action::LaunchNestedContainersUnderParentWithUser,
        Action::LaunchNestedContainersAsUser,
    ];
    const SESSION: [Action; 2] = [
        Action::LaunchNestedContainerSessionsUnderParentWithUser,
        Action::LaunchNestedContainerSessionsAsUser,
    ];
    match call.r#type() {
        Type::LaunchContainer => call.launch_container.as_ref().map_or(Ok(()), |it| {
            may_launch(&it.container_id, it.command.as_ref(), CONTAINER)
        }),
        Type::LaunchNestedContainer => call.launch_nested_container.as_ref().map_or(Ok(()), |it| {
            may_launch(&it.container_id, it.command.as_ref(), CONTAINER)
        }),
        Type::LaunchNestedContainerSession => {
            let session = call.launch_nested_container_session.as_ref();
            session.map_or(Ok(()), |it| {
                may_launch(&it.container_id, it.command.as_ref(), SESSION)
            })
        }
        Type::GetFlags => may(Action::ViewFlags, None),
        Type::GetMetrics => may(Action::GetEndpoints, Some("/metrics/snapshot")),
        Type::PruneImages => may(Action::PruneImages, None),
        Type::SetLoggingLevel => may(Action::SetLogLevel, None),
        Type::ReadLog => {
            call.read_log
                .as_ref()
                .map_or(Ok(()), |it| match (it.source(), &it.container_id) {
                    (Source::Agent, _) | (_, None) => may(Action::AccessMesosLogs, None),
                    (_, Some(id)) => may_use(Action::AccessSandboxes, id),
                })
        }
        _ => use_of(call).map_or(Ok(()), |(action, id)| may_use(action, id)),
    }
}

/// Decides about input for a container.
pub(super) fn authorize_input(
    acls: &Acls,
    snapshot: &Snapshot,
    principal: Option<&str>,
    container: &ContainerIdProto,
) -> Result<(), Unauthorized> {
    let user = user_of(snapshot, container);
    acls.authorize(principal, Action::AttachContainersInput, user.as_deref())
}

/// Returns whether calls of a type change something.
pub(super) const fn is_change(kind: Type) -> bool {
    matches!(
        kind,
        Type::LaunchContainer
            | Type::LaunchNestedContainer
            | Type::LaunchNestedContainerSession
            | Type::KillContainer
            | Type::KillNestedContainer
            | Type::RemoveContainer
            | Type::RemoveNestedContainer
            | Type::UpdateContainerMemoryLimit
            | Type::PruneImages
            | Type::SetLoggingLevel
    )
}

/// Returns the command that a call launches.
pub(super) fn launched_command(call: &Call) -> Option<&CommandInfo> {
    match call.r#type() {
        Type::LaunchContainer => call.launch_container.as_ref()?.command.as_ref(),
        Type::LaunchNestedContainer => call.launch_nested_container.as_ref()?.command.as_ref(),
        Type::LaunchNestedContainerSession => {
            let session = call.launch_nested_container_session.as_ref()?;
            session.command.as_ref()
        }
        _ => None,
    }
}

/// Returns the container that a call is about.
pub(super) fn container(call: &Call) -> Option<&ContainerIdProto> {
    let launched = match call.r#type() {
        Type::LaunchContainer => &call.launch_container.as_ref()?.container_id,
        Type::LaunchNestedContainer => &call.launch_nested_container.as_ref()?.container_id,
        Type::LaunchNestedContainerSession => {
            let session = call.launch_nested_container_session.as_ref()?;
            &session.container_id
        }
        _ => return use_of(call).map(|(_, id)| id),
    };
    Some(launched)
}

/// Returns the container that a call uses, with the action.
fn use_of(call: &Call) -> Option<(Action, &ContainerIdProto)> {
    let wait = Action::WaitNestedContainers;
    let kill = Action::KillNestedContainers;
    let remove = Action::RemoveNestedContainers;
    Some(match call.r#type() {
        Type::WaitContainer => (wait, &call.wait_container.as_ref()?.container_id),
        Type::WaitNestedContainer => (wait, &call.wait_nested_container.as_ref()?.container_id),
        Type::KillContainer => (kill, &call.kill_container.as_ref()?.container_id),
        Type::KillNestedContainer => (kill, &call.kill_nested_container.as_ref()?.container_id),
        // A container that gets too little memory ends.
        Type::UpdateContainerMemoryLimit => {
            let update = call.update_container_memory_limit.as_ref()?;
            (kill, &update.container_id)
        }
        Type::RemoveContainer => (remove, &call.remove_container.as_ref()?.container_id),
        Type::RemoveNestedContainer => {
            (remove, &call.remove_nested_container.as_ref()?.container_id)
        }
        Type::AttachContainerOutput => {
            let attach = call.attach_container_output.as_ref()?;
            (Action::AttachContainersOutput, &attach.container_id)
        }
        _ => return None,
    })
}

/// Returns the user of the task or executor whose container is or contains this one.
fn user_of(snapshot: &Snapshot, id: &ContainerIdProto) -> Option<String> {
    let id = ContainerId::from(id);
    Some(Owner::of(snapshot, &id)?.user_of(&id).to_owned())
}
