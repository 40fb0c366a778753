//! The fields that tasks of a group can't have.

use messages::v1::{self, executor_info};

use super::{Ignored, Unsupported, check_commands, refuse};
use crate::config::Config;
use crate::state::Executor;

/// Returns the user of a check, if that is another than its task's.
pub(super) fn ignored_user(config: &Config, task: &v1::TaskInfo) -> Option<Ignored> {
    let commands = check_commands(task).into_iter();
    let mut users = commands.filter_map(|(_, command)| command?.user.as_deref());
    (config.switch_user && users.any(|it| Some(it) != user(task))).then_some(Ignored {
        field: "check.command.user",
        reason: "a check or health check runs as its task's user",
    })
}

/// Checks further tasks for an executor that runs already.
pub(crate) fn check_further_tasks(
    executor: &Executor,
    tasks: &[v1::TaskInfo],
    framework_user: &str,
) -> Result<(), Unsupported> {
    if executor.info.r#type() != executor_info::Type::Default {
        return Ok(());
    }
    let own = executor.user_or(framework_user);
    for task in tasks {
        let checked = if user(task).is_none() && own != framework_user {
            let reason = format!(
                "name one, since its executor runs as '{own}' instead of the framework's user"
            );
            refuse("command.user", reason)
        } else {
            Ok(())
        };
        checked.map_err(|it| it.of_task(task))?;
    }
    Ok(())
}

fn user(task: &v1::TaskInfo) -> Option<&str> {
    task.command.as_ref()?.user.as_deref()
}
