//! The command that is run for a task.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

use messages::v1::{CommandInfo, Environment, TaskInfo};
use model::secrets::{self, UnresolvedSecret};
use task::library_path;
use thiserror::Error;

/// Shell for commands that need one. An absolute path, so that it doesn't depend on the command's
/// `PATH`.
pub(crate) const SHELL: &str = "/bin/sh";

/// Variable that tells a task the role of its resources.
pub(crate) const ALLOCATION_ROLE: &str = "MESOS_ALLOCATION_ROLE";

/// Environment variables by name.
pub type Variables = BTreeMap<OsString, OsString>;

/// A program with its arguments and its environment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// Path of the program, or a name to look up in `PATH`.
    pub program: String,
    /// Arguments, starting with the program's own name.
    pub arguments: Vec<String>,
    /// Complete environment.
    pub variables: Variables,
}

/// The reason why a task has no valid command.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CommandError {
    /// There is no command: the task needs another executor.
    #[error("The task has no command")]
    Missing,
    /// A shell command is empty.
    #[error("Shell command of the task is not specified in 'command.value'")]
    NoShellCommand,
    /// The program is missing.
    #[error("Executable of the task is not specified in 'command.value'")]
    NoExecutable,
    /// A variable refers to a secret.
    #[error(transparent)]
    Secret(#[from] UnresolvedSecret),
}

/// Settings from the agent.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Setting {
    /// Environment of the executor without its secret token.
    pub variables: Variables,
    /// Additional variables for the task.
    pub task_environment: Option<Environment>,
    /// Command that replaces the task's own.
    pub task_command: Option<CommandInfo>,
}

impl Setting {
    /// Returns the command of a task.
    ///
    /// Its environment consists of the executor's variables, those that the agent adds, and the
    /// command's own. Later ones take precedence.
    ///
    /// # Errors
    ///
    /// [`CommandError`] if the command is missing or incomplete.
    pub fn command_of(&self, task: &TaskInfo) -> Result<Command, CommandError> {
        let info = self
            .task_command
            .as_ref()
            .or(task.command.as_ref())
            .ok_or(CommandError::Missing)?;
        let mut variables = self.variables.clone();
        add(&mut variables, self.task_environment.as_ref())?;
        // A command from the agent is on the command line, so it has none of the task's secrets.
        if info.environment.is_none() {
            let own = task.command.as_ref();
            add(&mut variables, own.and_then(|it| it.environment.as_ref()))?;
        }
        let mut command = Command::new(info, variables)?;
        if let Some(role) = allocation_role(task) {
            command
                .variables
                .insert(ALLOCATION_ROLE.into(), role.into());
        }
        Ok(command)
    }
}

impl Command {
    /// Creates a command with these variables and its own, which take precedence.
    ///
    /// # Errors
    ///
    /// [`CommandError`] if the command is incomplete.
    pub fn new(info: &CommandInfo, mut variables: Variables) -> Result<Self, CommandError> {
        let (program, arguments) = if info.shell() {
            let text = info.value.clone().ok_or(CommandError::NoShellCommand)?;
            (
                SHELL.to_owned(),
                vec!["sh".to_owned(), "-c".to_owned(), text],
            )
        } else {
            let program = info.value.clone().filter(|program| !program.is_empty());
            let program = program.ok_or(CommandError::NoExecutable)?;
            let mut arguments = info.arguments.clone();
            if arguments.is_empty() {
                arguments.push(program.clone());
            }
            (program, arguments)
        };
        add(&mut variables, info.environment.as_ref())?;
        let get = |name| variables.get(OsStr::new(name)).map(OsString::as_os_str);
        if let Some(prefix) = get(library_path::PREFIX_VARIABLE) {
            let path = library_path::with_prefix(prefix, get(library_path::VARIABLE));
            variables.insert(library_path::VARIABLE.into(), path);
        }
        Ok(Self {
            program,
            arguments,
            variables,
        })
    }
}

/// Returns the role to which the resources of a task are allocated.
pub(crate) fn allocation_role(task: &TaskInfo) -> Option<&str> {
    let allocation = task.resources.first()?.allocation_info.as_ref();
    allocation?.role.as_deref()
}

/// Sets the variables of an environment, including its secrets.
fn add(
    variables: &mut Variables,
    environment: Option<&Environment>,
) -> Result<(), UnresolvedSecret> {
    for variable in environment.iter().flat_map(|it| &it.variables) {
        let value = OsStr::from_bytes(secrets::value_of(variable)?);
        variables.insert(variable.name.clone().into(), value.to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use messages::v1::environment::{Variable, variable::Type};
    use messages::v1::{Resource, Secret, resource::AllocationInfo, secret};

    use super::*;

    fn environment(variables: &[(&str, &str)]) -> Environment {
        let variable = |&(name, value): &(&str, &str)| Variable {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            ..Variable::default()
        };
        Environment {
            variables: variables.iter().map(variable).collect(),
        }
    }

    fn task(command: CommandInfo) -> TaskInfo {
        TaskInfo {
            command: Some(command),
            ..TaskInfo::default()
        }
    }

    fn setting() -> Setting {
        let own = [("A", "executor"), ("B", "executor"), ("C", "executor")];
        Setting {
            variables: own
                .into_iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            task_environment: Some(environment(&[("B", "agent"), ("C", "agent")])),
            task_command: None,
        }
    }

    #[test]
    fn variables_of_the_command_take_precedence() {
        let mut task = task(CommandInfo {
            value: Some("echo".to_owned()),
            environment: Some(environment(&[("C", "command")])),
            ..CommandInfo::default()
        });
        task.resources.push(Resource {
            allocation_info: Some(AllocationInfo {
                role: Some("ads".to_owned()),
            }),
            ..Resource::default()
        });
        let command = setting().command_of(&task).unwrap();
        let variable = |name: &str| command.variables.get(&OsString::from(name)).cloned();
        assert_eq!(variable("A"), Some("executor".into()));
        assert_eq!(variable("B"), Some("agent".into()));
        assert_eq!(variable("C"), Some("command".into()));
        assert_eq!(variable(ALLOCATION_ROLE), Some("ads".into()));
    }

    #[test]
    fn a_command_from_the_agent_keeps_the_variables_of_the_task() {
        let task = task(CommandInfo {
            environment: Some(environment(&[("C", "command")])),
            ..CommandInfo::default()
        });
        let mut setting = setting();
        setting.task_command = Some(CommandInfo {
            value: Some("entry".to_owned()),
            ..CommandInfo::default()
        });
        let command = setting.command_of(&task).unwrap();
        assert_eq!(command.arguments[2], "entry");
        assert_eq!(command.variables[OsStr::new("C")], "command");
    }

    #[test]
    fn a_drivers_libraries_come_before_those_of_the_command() {
        let info = CommandInfo {
            value: Some("train".to_owned()),
            environment: Some(environment(&[("LD_LIBRARY_PATH", "/own")])),
            ..CommandInfo::default()
        };
        let given = [(library_path::PREFIX_VARIABLE.into(), "/driver".into())];
        let variables = Command::new(&info, given.into()).unwrap().variables;
        assert_eq!(variables[OsStr::new("LD_LIBRARY_PATH")], "/driver:/own");
    }

    #[test]
    fn a_shell_command_is_one_argument() {
        let info = CommandInfo {
            value: Some("echo 'a b'".to_owned()),
            ..CommandInfo::default()
        };
        let command = setting().command_of(&task(info)).unwrap();
        assert_eq!(command.program, "/bin/sh");
        assert_eq!(command.arguments, ["sh", "-c", "echo 'a b'"]);
    }

    #[test]
    fn arguments_without_a_shell_start_with_the_program() {
        let mut info = CommandInfo {
            shell: Some(false),
            value: Some("/bin/echo".to_owned()),
            arguments: vec!["echo".to_owned(), "a b".to_owned()],
            ..CommandInfo::default()
        };
        let command = setting().command_of(&task(info.clone())).unwrap();
        assert_eq!(command.arguments, ["echo", "a b"]);
        info.arguments.clear();
        assert_eq!(
            setting().command_of(&task(info)).unwrap().arguments,
            ["/bin/echo"]
        );
    }

    #[test]
    fn a_secret_needs_a_value() {
        let command = |data: Option<&'static [u8]>| {
            let mut secret = environment(&[("A", "")]);
            secret.variables[0].r#type = Some(Type::Secret.into());
            secret.variables[0].secret = Some(Secret {
                value: data.map(|data| secret::Value { data: data.into() }),
                ..Secret::default()
            });
            setting().command_of(&task(CommandInfo {
                value: Some("true".to_owned()),
                environment: Some(secret),
                ..CommandInfo::default()
            }))
        };
        let variables = command(Some(b"\xff")).unwrap().variables;
        assert_eq!(variables[OsStr::new("A")].as_bytes(), b"\xff");
        assert_eq!(command(None), Err(UnresolvedSecret("A".to_owned()).into()));
    }

    #[test]
    fn an_incomplete_command_is_an_error() {
        let refused = |info| setting().command_of(&task(info)).unwrap_err();
        assert_eq!(
            setting().command_of(&TaskInfo::default()),
            Err(CommandError::Missing)
        );
        assert_eq!(
            refused(CommandInfo::default()),
            CommandError::NoShellCommand
        );
        let info = CommandInfo {
            shell: Some(false),
            ..CommandInfo::default()
        };
        assert_eq!(refused(info), CommandError::NoExecutable);
    }
}
