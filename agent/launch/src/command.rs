//! Execution of the command.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use crate::{LaunchError, LaunchInfo, failed};

const SHELL: &str = "/bin/sh";

/// Replaces this process by the command. Only returns if that fails.
pub(crate) fn execute(info: &LaunchInfo) -> LaunchError {
    let name = info.arguments.first().map_or("the command", String::as_str);
    let mut reason = io::Error::from_raw_os_error(libc::ENOENT);
    for program in &info.programs {
        let error = command(info, program).exec();
        match error.raw_os_error() {
            Some(libc::ENOENT | libc::ENOTDIR | libc::ESTALE | libc::ENODEV | libc::ETIMEDOUT) => {}
            // Like execvp(3), take a script without `#!` for one of the shell.
            Some(libc::ENOEXEC) => {
                reason = script(info, program).exec();
                break;
            }
            // A later folder may have a file that can be executed.
            Some(libc::EACCES) => reason = error,
            _ => {
                reason = error;
                break;
            }
        }
    }
    failed(format!("execute '{name}'"))(reason)
}

fn command(info: &LaunchInfo, program: &Path) -> Command {
    let mut command = Command::new(program);
    if let [name, arguments @ ..] = &info.arguments[..] {
        command.arg0(name).args(arguments);
    }
    command.env_clear().envs(info.environment.iter().cloned());
    command
}

fn script(info: &LaunchInfo, program: &Path) -> Command {
    let mut command = Command::new(SHELL);
    command.arg(program).args(info.arguments.iter().skip(1));
    command.env_clear().envs(info.environment.iter().cloned());
    command
}
