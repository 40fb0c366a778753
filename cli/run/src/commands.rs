//! The flags and the help of `mesos run`. `options` reads what the user wants, `words` makes the command, and `scripts` checks it.

mod help;
mod list_file;
mod options;
pub(crate) mod scripts;
#[cfg(test)]
mod tests;
mod words;

use daemon::flags::Program;
pub use scheduler_batch::commands::{AT_MOST_LABEL, Commands, MAINTENANCE_LABEL};

pub(crate) use self::options::{apply, is_single, read_list, read_settings};
use crate::flags::COMMON;

/// The flags of `mesos-run`.
pub const PROGRAM: Program = Program {
    name: "mesos-run",
    version: concat!("mesos ", env!("CARGO_PKG_VERSION")),
    environment_prefix: "FRAMEWORK_",
    arguments: "[SHELL_COMMAND | [--] PROGRAM [ARGUMENT...]]",
    flags: &[options::FLAGS, COMMON],
};

/// Returns the help of `mesos run` or `mesos submit`, and `None` for any other name.
pub fn help_of(command: &str) -> Option<String> {
    match command {
        "run" => Some(help::text(&PROGRAM)),
        "submit" => Some(help::of_submit(&PROGRAM)),
        _ => None,
    }
}
