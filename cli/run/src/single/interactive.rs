//! Runs a shell in the user's terminal.
//!
//! Agents give a terminal only to sessions. So the task just holds the container, and the shell is a session in it.
//! Afterwards, the task ends with the shell's exit status, which it reads from a named pipe.

use std::convert::Infallible;
use std::time::Duration;

use messages::v1::CommandInfo;
use scheduler_batch::Tasks;
use tokio::time::sleep;

use super::{Attempts, CLUSTER_FAILED, SingleError, shell_command};
use crate::commands::Commands;
use crate::framework::ScriptReplacement;
use crate::session::{Container, SessionError};

const SHELLS: [&str; 9] = [
    "sh", "ash", "bash", "dash", "ksh", "zsh", "csh", "tcsh", "fish",
];

/// The named pipe, as a word of a script.
const STATUS_PIPE: &str = r#""$MESOS_SANDBOX/.mesos-status""#;

/// Time for the task to end after the shell has ended or could not start.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// A shell that has not started yet.
pub(super) struct InteractiveShell(CommandInfo);

/// Returns whether the user's words start a shell that reads its commands from its input.
pub(super) fn is_shell(words: &[String]) -> bool {
    let mut words = words.iter().flat_map(|word| word.split_whitespace());
    let name = words.next().and_then(|path| path.rsplit('/').next());
    let is_option =
        |word: &str| word.starts_with("--") || ["-i", "-l", "-il", "-li"].contains(&word);
    name.is_some_and(|name| SHELLS.contains(&name)) && words.all(is_option)
}

/// Returns the script of the task that holds the container.
pub(super) fn holder_script() -> ScriptReplacement {
    Box::new(|_| {
        format!(
            "mkfifo {STATUS_PIPE} && read status <{STATUS_PIPE}; exit ${{status:-{CLUSTER_FAILED}}}"
        )
    })
}

impl InteractiveShell {
    pub(super) fn new(plan: &Commands) -> Self {
        let mut command = match &plan.settings().arguments {
            Some(words) => {
                let mut command = CommandInfo {
                    shell: Some(false),
                    value: words.first().cloned(),
                    arguments: words.clone(),
                    ..CommandInfo::default()
                };
                extensions::session::use_entrypoint(&mut command);
                command
            }
            None => {
                let run = plan.each_wanted(&Tasks::default()).next();
                shell_command(run.map(|run| run.command).unwrap_or_default())
            }
        };
        if let Ok(kind) = std::env::var("TERM") {
            let variables = &mut command.environment.get_or_insert_default().variables;
            variables.push(messages::v1::environment::Variable {
                name: "TERM".to_owned(),
                value: Some(kind),
                ..Default::default()
            });
        }
        Self(command)
    }

    /// Runs the shell, and lets the task end. Returns if the task goes on all the same.
    pub(super) async fn run(&self, mut attempts: Attempts<'_>) -> Result<Infallible, SingleError> {
        let task = attempts.latest().await;
        attempts.commit_to(&task);
        let run = async {
            let container = Container::of(attempts.cluster, &task).await?;
            let status = container.run_in_terminal(self.0.clone()).await?;
            let script =
                format!("until [ -p {STATUS_PIPE} ]; do :; done; echo {status} >{STATUS_PIPE}");
            container.start(shell_command(script), None).await
        };
        // If the task's end is the cause of an error, its report says more.
        let session = run.await;
        sleep(END_TIMEOUT).await;
        let error = session.err().unwrap_or(SessionError::NoStatus);
        Err(SingleError::Terminal(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shell_without_a_script_is_interactive() {
        for (command, expected) in [
            ("bash", true),
            ("/bin/sh -l", true),
            ("bash --norc", true),
            ("bash job.sh", false),
            ("sh -c true", false),
            ("hostname", false),
        ] {
            assert_eq!(is_shell(&[command.to_owned()]), expected, "{command}");
        }
    }
}
