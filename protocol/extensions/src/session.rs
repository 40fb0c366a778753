//! The user and the entry point of a command that `mesos exec` runs in an image.

use messages::v1::CommandInfo;
use messages::v1::environment::Variable;

/// The variable of a session's command that names a user of the image. `CommandInfo.user` names one of the host.
pub const USER_VARIABLE: &str = "MESOS_IMAGE_USER";

/// The variable of a session's command whose arguments follow the image's entry point.
const ENTRYPOINT_VARIABLE: &str = "MESOS_IMAGE_ENTRYPOINT";

/// Asks for a user of the image, as `docker exec --user` takes it.
pub fn set_user(command: &mut CommandInfo, user: &str) {
    set(command, USER_VARIABLE, user);
}

/// Returns the user that a session asks for.
pub fn user(command: &CommandInfo) -> Option<&str> {
    get(command, USER_VARIABLE)
}

/// Asks for the image's entry point before the command's arguments, as with `docker run`.
pub fn use_entrypoint(command: &mut CommandInfo) {
    set(command, ENTRYPOINT_VARIABLE, "true");
}

/// Returns whether a session asks for the image's entry point.
pub fn uses_entrypoint(command: &CommandInfo) -> bool {
    get(command, ENTRYPOINT_VARIABLE).is_some()
}

fn set(command: &mut CommandInfo, name: &str, value: &str) {
    let variables = &mut command.environment.get_or_insert_default().variables;
    variables.push(Variable {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..Variable::default()
    });
}

fn get<'a>(command: &'a CommandInfo, name: &str) -> Option<&'a str> {
    let variables = &command.environment.as_ref()?.variables;
    Some(
        variables
            .iter()
            .rfind(|variable| variable.name == name)?
            .value(),
    )
}
