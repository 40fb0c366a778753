//! The commands in `mesos --help`, and their full list in `mesos help all`.

use std::fmt::Write as _;

use clap::Command;

use crate::table::wrap;
use crate::terminal;

/// Width of the help if the output is no terminal.
const DEFAULT_COLUMNS: usize = 80;

/// Width of a command's name, with the gap after it.
const NAME_WIDTH: usize = 13;

/// Minimum width of a command's description.
const MIN_TEXT_WIDTH: usize = 20;

/// The commands that are separate programs, with their descriptions.
pub(super) const PROGRAMS: [(&str, &str); 3] = [
    (
        "run",
        "Runs one command or thousands, and prints their output",
    ),
    ("submit", "Sends a script to run later, and prints its ID"),
    (
        "execute",
        "Runs a task or a group of tasks, as in Apache Mesos",
    ),
];

/// The titles of the groups, and the names of their commands.
pub(super) const GROUPS: [(&str, &str); 9] = [
    (
        "Run services and jobs",
        "deploy scale stop start restart promote rollback trigger remove secrets",
    ),
    (
        "See what runs",
        "status ps top logs addresses show history ui",
    ),
    (
        "Find and fix a problem",
        "why doctor inspect exec attach kill abandon trace actors",
    ),
    ("Run commands until they end", "run submit wait execute"),
    (
        "Operate machines",
        "agents masters drain deactivate reactivate rebalance maintenance",
    ),
    (
        "Share the cluster",
        "teams frameworks teardown roles quota reservations volumes access",
    ),
    (
        "Set a cluster up",
        "init join leave login tokens machines logins defaults",
    ),
    ("Back up and restore", "backup state registry authority"),
    ("Set up your tools", "completions schema relay"),
];

/// The commands that `mesos --help` describes, each in one line. It only names the others.
const DAILY: [(&str, &str); 10] = [
    (
        "deploy",
        "Creates or changes the services and jobs in a file",
    ),
    ("status", "Lists services, jobs and batches, or shows one"),
    ("logs", "Prints their output"),
    ("why", "Explains why one fails or waits"),
    ("exec", "Runs a command or a shell in its container"),
    ("rollback", "Returns it to an earlier version"),
    ("remove", "Removes it, and kills its tasks"),
    (
        "run",
        "Runs one command or thousands, and prints their output",
    ),
    ("ui", "Opens the web UI under your login"),
    (
        "doctor",
        "Checks the cluster, and says what to do about its faults",
    ),
];

/// The heading of each of the [`GROUPS`] in `mesos --help`. The old way has none.
const HEADINGS: [&str; 9] = [
    "Change", "Look", "Repair", "Batches", "Machines", "Sharing", "Set-up", "Backups", "Tools",
];

/// An example for each command whose own help has none, without the word `mesos`.
const EXAMPLES: &str = "\
abandon shop/db
access
actors
addresses shop/web
agents
attach shop/web
authority show
completions bash
deactivate node1
deploy shop.yaml --var version=2 --timeout=5m
doctor
drain node1 --grace-period=30s
exec shop/web ls
frameworks
history shop/web
inspect node1
kill shop/web@1a2b --grace-period=10s
logins show reader
logs shop/web --follow
machines remove 10.0.0.4
maintenance
masters
promote shop/web
ps shop
quota set eng --limit=cpus:8
reactivate node1
rebalance shop/web
registry export /var/lib/mesos --output=registry.json
remove shop/web
reservations add node1 db disk:1024
restart shop/web
roles weight eng 2
rollback shop/web
scale shop/web 3
schema
secrets set shop/password
show shop/web
state export /var/lib/mesos/scheduler --output=state.json
start shop
status shop/web
stop shop
teardown spark
top --sort=cpu
trace
trigger shop/report -- --month=12
ui
volumes create node1 db orders --size=1GB
wait sim
why shop/web";

/// Returns the command with a help that lists its subcommands in groups, and gives each an example.
pub(super) fn with_groups(mut mesos: Command) -> Command {
    for example in EXAMPLES.lines() {
        mesos =
            mesos.mut_subcommands(
                |it| match example.split(' ').next() == Some(it.get_name()) {
                    true => {
                        let own = it
                            .get_after_help()
                            .map(|it| format!("\n\n{it}"))
                            .unwrap_or_default();
                        it.after_help(format!("Example: mesos {example}{own}"))
                    }
                    false => it,
                },
            );
    }
    let list = overview(columns());
    with_list(mesos, &list)
}

fn columns() -> usize {
    terminal::size().map_or(DEFAULT_COLUMNS, |it| it.columns)
}

fn with_list(mesos: Command, list: &str) -> Command {
    mesos.term_width(columns()).help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{list}Options:\n{{options}}{{after-help}}"
    ))
}

/// Returns the text of `mesos help all`.
pub(super) fn all(mesos: Command) -> String {
    let list = groups(&mesos, columns());
    with_list(mesos, &list).render_help().to_string()
}

fn overview(columns: usize) -> String {
    let width = columns.saturating_sub(2 + NAME_WIDTH).max(MIN_TEXT_WIDTH);
    let row = |mut name: &str, description: &str| {
        let lines = wrap(description, width).into_iter();
        let lines =
            lines.map(|line| format!("  {:NAME_WIDTH$}{line}\n", std::mem::take(&mut name)));
        lines.collect::<String>()
    };
    let mut text = "Daily work:\n".to_owned();
    text.extend(DAILY.map(|(name, description)| row(name, description)));
    text.push_str("\nMore, which `mesos help all` describes:\n");
    for (heading, (_, names)) in HEADINGS.into_iter().zip(GROUPS) {
        let others = names
            .split(' ')
            .filter(|name| DAILY.iter().all(|it| it.0 != *name));
        text += &row(heading, &others.collect::<Vec<_>>().join(" "));
    }
    text + "\n"
}

fn groups(mesos: &Command, columns: usize) -> String {
    let width = columns.saturating_sub(2 + NAME_WIDTH).max(MIN_TEXT_WIDTH);
    let mut text = String::new();
    for (title, names) in GROUPS {
        let _ = writeln!(text, "{title}:");
        for mut name in names.split(' ') {
            let description = description(mesos, name).unwrap_or_default();
            for line in wrap(&description, width) {
                let _ = writeln!(text, "  {name:NAME_WIDTH$}{line}");
                name = "";
            }
        }
        text.push('\n');
    }
    text
}

fn description(mesos: &Command, name: &str) -> Option<String> {
    match PROGRAMS.iter().find(|it| it.0 == name) {
        Some((_, description)) => Some((*description).to_owned()),
        None => Some(mesos.find_subcommand(name)?.get_about()?.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::commands::Arguments;

    #[test]
    fn each_command_is_in_one_group() {
        let mesos = Arguments::command();
        let visible = mesos.get_subcommands().filter(|it| !it.is_hide_set());
        let mut all = Vec::from_iter(visible.map(Command::get_name));
        all.extend(PROGRAMS.map(|it| it.0));
        all.sort_unstable();
        let mut grouped = Vec::from_iter(GROUPS.iter().flat_map(|it| it.1.split(' ')));
        grouped.sort_unstable();
        assert_eq!(grouped, all);
    }

    #[test]
    fn each_command_has_an_example_that_parses() {
        let mesos = with_groups(Arguments::command());
        for command in mesos.get_subcommands().filter(|it| !it.is_hide_set()) {
            let help = command.get_after_help().map(ToString::to_string);
            assert!(
                help.is_some_and(|it| it.starts_with("Example: ")),
                "{command}"
            );
        }
        let parse = |it: &str| {
            mesos
                .clone()
                .try_get_matches_from(["mesos"].into_iter().chain(it.split(' ')))
        };
        let errors = Vec::from_iter(
            EXAMPLES
                .lines()
                .filter_map(|it| Some(parse(it).err()?.to_string())),
        );
        assert!(errors.is_empty(), "{}", errors.concat());
    }

    /// Returns a command with all those below it that the help shows.
    fn with_descendants(command: &Command) -> Vec<&Command> {
        let visible = command.get_subcommands().filter(|it| !it.is_hide_set());
        visible
            .flat_map(with_descendants)
            .chain([command])
            .collect()
    }

    #[test]
    fn flags_have_hyphens_and_all_that_lists_or_shows_has_json() {
        let mesos = Arguments::command();
        for command in with_descendants(&mesos) {
            let flags: Vec<_> = command
                .get_arguments()
                .filter_map(clap::Arg::get_long)
                .collect();
            assert!(flags.iter().all(|it| !it.contains('_')), "{command}");
            let about = command
                .get_about()
                .map(ToString::to_string)
                .unwrap_or_default();
            let reads = ["Lists", "Shows", "Summarizes"]
                .iter()
                .any(|it| about.starts_with(it));
            assert!(
                !reads || command.is_subcommand_required_set() || flags.contains(&"json"),
                "{command}"
            );
        }
    }

    #[test]
    fn the_help_fits_one_screen() {
        let help = with_groups(Arguments::command())
            .term_width(DEFAULT_COLUMNS)
            .render_help();
        assert!(help.to_string().lines().count() <= 40, "{help}");
    }

    #[test]
    fn the_list_fits_a_narrow_terminal() {
        let text = groups(&Arguments::command(), 50) + &overview(50);
        assert!(text.lines().all(|it| it.len() <= 50), "{text}");
    }
}
