//! Compares the reference of commands with their help. `UPDATE_DOCS=1` writes it again.

use std::fs;

use clap::{Command, CommandFactory as _};

use super::{Arguments, help};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/commands.md");

/// The line of the page after which all is generated.
const MARK: &str = "<!-- The rest is generated from `--help`. -->\n";

/// Returns the help of a command, and of those below it.
fn describe(command: &Command, path: &str) -> String {
    let path = format!("{path} {}", command.get_name());
    let own = command.clone().bin_name(&path).term_width(120);
    let mut own = own.disable_help_flag(true).disable_help_subcommand(true);
    let below = command.get_subcommands().filter(|it| !it.is_hide_set());
    section(&path, &own.render_help().to_string())
        + &below.map(|it| describe(it, &path)).collect::<String>()
}

fn section(title: &str, help: &str) -> String {
    let lines: Vec<_> = help.trim_end().lines().map(str::trim_end).collect();
    format!("\n### {title}\n\n```text\n{}\n```\n", lines.join("\n"))
}

#[test]
fn the_page_has_the_help_of_all_commands() {
    let (mesos, page) = (
        help::with_groups(Arguments::command()),
        fs::read_to_string(PAGE).unwrap(),
    );
    let mut expected = page.split(MARK).next().unwrap().to_owned() + MARK;
    for (title, names) in help::GROUPS {
        expected += &format!("\n## {title}\n");
        for name in names.split(' ') {
            let program = help::PROGRAMS.iter().find(|it| it.0 == name);
            expected += &match (run::commands::help_of(name), program) {
                (Some(text), _) => section(&format!("mesos {name}"), &text),
                (None, Some((_, about))) => format!(
                    "\n### mesos {name}\n\n{about}. It has Apache Mesos' style of flags: see its `--help`.\n"
                ),
                (None, None) => describe(mesos.find_subcommand(name).unwrap(), "mesos"),
            };
        }
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return fs::write(PAGE, expected).unwrap();
    }
    assert!(
        page == expected,
        "docs/reference/commands.md is old: run `UPDATE_DOCS=1 cargo test -p cli --lib reference`"
    );
}
