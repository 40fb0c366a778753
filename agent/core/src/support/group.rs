//! The fields that tasks of a group can't have, because they are processes in their executor's container.

use messages::v1::{self, linux_info::IpcMode};

use super::{Unsupported, check_commands, refuse};
use crate::config::Config;

const SHARED: &str =
    "the tasks of a group share the container of their executor; set it there, for all of them";

/// Checks a task against the container of its executor. The executor checks its volumes and its user.
pub(super) fn check_task(
    config: &Config,
    task: &v1::TaskInfo,
    shared: Option<&v1::ContainerInfo>,
) -> Result<(), Unsupported> {
    let user = task.command.as_ref().and_then(|it| it.user.as_ref());
    for (field, command) in check_commands(task) {
        let own = command.and_then(|it| it.user.as_ref());
        if config.switch_user && own.is_some() && own != user {
            return refuse(field, "a check runs as its task's user; remove its 'user'");
        }
    }
    let Some(own) = &task.container else {
        return Ok(());
    };
    let rlimits = own.rlimit_info.as_ref().filter(|it| !it.rlimits.is_empty());
    if differs(rlimits, shared.and_then(|it| it.rlimit_info.as_ref())) {
        return refuse("container.rlimit_info", SHARED);
    }
    let none = v1::LinuxInfo::default();
    let shared = shared.and_then(|it| it.linux_info.as_ref());
    let own = own.linux_info.as_ref();
    match own.and_then(|own| own_linux_field(config, own, shared.unwrap_or(&none))) {
        Some(field) => refuse(field, SHARED),
        None => Ok(()),
    }
}

/// Returns whether a task has a setting that it doesn't inherit from its executor.
fn differs<T: PartialEq>(own: Option<T>, shared: Option<T>) -> bool {
    own.is_some() && own != shared
}

/// Returns the first field for which a task would need a container of its own. `share_cgroups` is not among them: the
/// limits of all tasks add up to that of the executor's container.
fn own_linux_field(
    config: &Config,
    own: &v1::LinuxInfo,
    shared: &v1::LinuxInfo,
) -> Option<&'static str> {
    // Marathon sends `unconfined: false`, which asks for nothing.
    let seccomp = own.seccomp.as_ref().filter(|it| {
        it.profile_name.is_some() || (it.unconfined() && config.names_isolator("linux/seccomp"))
    });
    let fields = [
        (
            "container.linux_info.capability_info",
            differs(
                own.capability_info.as_ref(),
                shared.capability_info.as_ref(),
            ),
        ),
        (
            "container.linux_info.effective_capabilities",
            differs(
                own.effective_capabilities.as_ref(),
                shared.effective_capabilities.as_ref(),
            ),
        ),
        (
            "container.linux_info.bounding_capabilities",
            differs(
                own.bounding_capabilities.as_ref(),
                shared.bounding_capabilities.as_ref(),
            ),
        ),
        (
            "container.linux_info.seccomp",
            differs(seccomp, shared.seccomp.as_ref()),
        ),
        (
            "container.linux_info.share_pid_namespace",
            own.share_pid_namespace == Some(false) && config.names_isolator("namespaces/pid"),
        ),
        (
            "container.linux_info.ipc_mode",
            own.ipc_mode() == IpcMode::Private,
        ),
        ("container.linux_info.shm_size", own.shm_size.is_some()),
    ];
    let mut fields = fields.into_iter();
    fields.find_map(|(field, is_own)| is_own.then_some(field))
}
