//! The program, arguments and environment of a container.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

pub use agent_processes::programs::DEFAULT_PATH;
use messages::v1::CommandInfo;
use model::secrets::{self, UnresolvedSecret};
use task::library_path;

/// The reason why a command can't be run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The command is empty.
    #[error("the command has no value: there is nothing to run")]
    Empty,
    /// A variable refers to a secret.
    #[error(transparent)]
    Secret(#[from] UnresolvedSecret),
    /// The secret of a variable is binary.
    #[error(
        "the secret in the environment variable '{0}' is not UTF-8; encode it, such as in base64"
    )]
    NotText(String),
}

/// The program and its arguments.
pub(crate) struct Program {
    /// Paths at which the program may be, in the order in which they are tried.
    pub(crate) files: Vec<PathBuf>,
    /// Arguments, starting with the program's own name.
    pub(crate) arguments: Vec<String>,
}

/// Returns the program that a command runs: the shell, or a program that is searched for in the sandbox and
/// then in `PATH`.
pub(crate) fn program(
    command: &CommandInfo,
    sandbox: &Path,
    environment: &[(String, String)],
) -> Result<Program, CommandError> {
    let value = command.value.as_deref().filter(|value| !value.is_empty());
    let value = value.ok_or(CommandError::Empty)?;
    if command.shell() {
        return Ok(Program {
            files: vec!["/bin/sh".into()],
            arguments: ["sh", "-c", value].map(str::to_owned).into(),
        });
    }
    let path = environment
        .iter()
        .find(|(name, _)| name == "PATH")
        .map(|(_, value)| value);
    let path = path.map_or(DEFAULT_PATH, String::as_str);
    let arguments = if command.arguments.is_empty() {
        vec![value.into()]
    } else {
        command.arguments.clone()
    };
    Ok(Program {
        files: candidates(value, sandbox, path),
        arguments,
    })
}

/// Returns the paths at which a program may be, like execvp(3). The sandbox comes before `PATH`.
fn candidates(program: &str, sandbox: &Path, path: &str) -> Vec<PathBuf> {
    if program.contains('/') {
        return vec![program.into()];
    }
    // An empty entry stands for the working directory.
    let folders = path.split(':').map(|folder| match folder {
        "" => Path::new("."),
        folder => Path::new(folder),
    });
    [sandbox]
        .into_iter()
        .chain(folders)
        .map(|it| it.join(program))
        .collect()
}

/// Returns the container's environment: `given`, with the command's own variables, which take precedence.
pub(crate) fn environment(
    given: &[(String, String)],
    command: &CommandInfo,
) -> Result<Vec<(String, String)>, CommandError> {
    let mut environment: Vec<(String, String)> = Vec::with_capacity(given.len() + 1);
    let mut set =
        |name: &str, value: &str| match environment.iter_mut().find(|(known, _)| known == name) {
            Some((_, old)) => *old = value.into(),
            None => environment.push((name.into(), value.into())),
        };
    set("PATH", DEFAULT_PATH);
    for (name, value) in given {
        set(name, value);
    }
    for variable in command
        .environment
        .iter()
        .flat_map(|environment| &environment.variables)
    {
        let value = str::from_utf8(secrets::value_of(variable)?);
        let value = value.map_err(|_| CommandError::NotText(variable.name.clone()))?;
        set(&variable.name, value);
    }
    add_library_prefix(&mut environment);
    Ok(environment)
}

/// Puts the folders of a driver's libraries in front of the container's own.
fn add_library_prefix(environment: &mut Vec<(String, String)>) {
    let get = |name: &str| {
        let found = environment.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| OsStr::new(value))
    };
    if let Some(prefix) = get(library_path::PREFIX_VARIABLE) {
        let path = library_path::with_prefix(prefix, get(library_path::VARIABLE));
        environment.retain(|(name, _)| name != library_path::VARIABLE);
        environment.push((library_path::VARIABLE.into(), path.display().to_string()));
    }
}

#[cfg(test)]
mod tests {
    use messages::v1::environment::{Variable, variable};
    use messages::v1::{Environment, Secret, secret};

    use super::*;

    fn variable(name: &str, value: &str) -> Variable {
        Variable {
            name: name.into(),
            value: Some(value.into()),
            ..Variable::default()
        }
    }

    #[test]
    fn a_shell_line_goes_to_the_shell() {
        let command = CommandInfo {
            value: Some("echo a".into()),
            ..CommandInfo::default()
        };
        let program = program(&command, Path::new("/box"), &[]).unwrap();
        assert_eq!(program.files, [PathBuf::from("/bin/sh")]);
        assert_eq!(program.arguments, ["sh", "-c", "echo a"]);
    }

    #[test]
    fn a_program_is_sought_and_given_its_arguments_as_they_are() {
        let mut command = CommandInfo {
            shell: Some(false),
            value: Some("tool".into()),
            arguments: vec!["zeroth".into(), "first".into()],
            ..CommandInfo::default()
        };
        let path = [("PATH".into(), "/x".into())];
        let found = program(&command, Path::new("/box"), &path).unwrap();
        assert_eq!(found.files, ["/box/tool", "/x/tool"].map(PathBuf::from));
        assert_eq!(found.arguments, ["zeroth", "first"]);
        command.arguments.clear();
        let found = program(&command, Path::new("/box"), &[]).unwrap();
        assert_eq!(found.arguments, ["tool"]);
    }

    #[test]
    fn nothing_to_run_is_an_error() {
        let empty = CommandInfo {
            value: Some(String::new()),
            ..CommandInfo::default()
        };
        for command in [CommandInfo::default(), empty] {
            let error = program(&command, Path::new("/box"), &[]).err();
            assert_eq!(error, Some(CommandError::Empty));
        }
    }

    #[test]
    fn the_commands_variables_win_and_path_is_always_set() {
        let command = CommandInfo {
            environment: Some(Environment {
                variables: vec![variable("A", "2"), variable("B", "3")],
            }),
            ..CommandInfo::default()
        };
        let given = [("A".to_owned(), "1".to_owned())];
        let expected = [("PATH", DEFAULT_PATH), ("A", "2"), ("B", "3")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(environment(&given, &command).unwrap(), expected);
    }

    #[test]
    fn a_secret_needs_a_value_that_is_text() {
        let with = |data: Option<&'static [u8]>| {
            let secret = Variable {
                name: "KEY".into(),
                r#type: Some(variable::Type::Secret.into()),
                secret: Some(Secret {
                    value: data.map(|data| secret::Value { data: data.into() }),
                    ..Secret::default()
                }),
                value: None,
            };
            let command = CommandInfo {
                environment: Some(Environment {
                    variables: vec![secret],
                }),
                ..CommandInfo::default()
            };
            environment(&[], &command)
        };
        assert_eq!(with(Some(b"a b")).unwrap()[1], ("KEY".into(), "a b".into()));
        assert_eq!(with(None), Err(UnresolvedSecret("KEY".into()).into()));
        assert_eq!(
            with(Some(b"\xff")),
            Err(CommandError::NotText("KEY".into()))
        );
    }
}
