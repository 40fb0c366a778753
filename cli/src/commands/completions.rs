//! `mesos completions`.

use clap::{Arg, ArgAction, Command};
use clap_complete::Shell;
use daemon::flags::{Flag, Kind};
use frameworks::Plan as _;
use frameworks::commands::Commands;

use super::help::PROGRAMS;

/// Returns the script for a shell. It also knows the separate programs, and the flags of those in today's use.
pub(super) fn script(shell: Shell, mut mesos: Command) -> Vec<u8> {
    for (name, description) in PROGRAMS {
        let program = match name {
            "run" | "submit" => Some(Commands::PROGRAM),
            "execute" => Some(crate::execute::PROGRAM),
            _ => None,
        };
        let flags = program.iter().flat_map(|it| it.implemented());
        // All commands inherit `--master`.
        let own = flags.filter(|it| it.name() != "master").map(argument);
        mesos = mesos.subcommand(Command::new(name).about(description).args(own));
    }
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut mesos, "mesos", &mut script);
    script
}

fn argument(flag: &Flag) -> Arg {
    let action = match flag.kind() {
        Kind::Bool => ArgAction::SetTrue,
        _ => ArgAction::Set,
    };
    // `clap` takes only static names, and the process ends after this command.
    let long: &str = flag.name().replace('_', "-").leak();
    Arg::new(flag.name())
        .long(long)
        .help(flag.description().replace('\n', " "))
        .action(action)
}
