//! The user of a command that `mesos exec` runs in an image.

use messages::v1::CommandInfo;
use messages::v1::environment::Variable;

/// The variable of a session's command that names a user of the image. `CommandInfo.user` names one of the host.
pub const USER_VARIABLE: &str = "MESOS_IMAGE_USER";

/// Asks for a user of the image, as `docker exec --user` takes it.
pub fn set_user(command: &mut CommandInfo, user: &str) {
    command
        .environment
        .get_or_insert_default()
        .variables
        .push(Variable {
            name: USER_VARIABLE.to_owned(),
            value: Some(user.to_owned()),
            ..Variable::default()
        });
}

/// Returns the user that a session asks for.
pub fn user(command: &CommandInfo) -> Option<&str> {
    let variables = &command.environment.as_ref()?.variables;
    Some(
        variables
            .iter()
            .rfind(|it| it.name == USER_VARIABLE)?
            .value(),
    )
}
