//! Tells commands that may change a cluster from those that are known not to.

use clap::ArgMatches;

/// The effect of a command line on the cluster that `--master` selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// It may change the cluster. That holds for every command that isn't listed here.
    Changes,
    /// It shows the cluster.
    Reads,
    /// It works on this machine or on the place that its arguments name, or no person reads its output.
    Elsewhere,
}

/// The commands that only read. A noun stands for itself without a verb.
const READING: &[&str] = &[
    "access",
    "actors",
    "addresses",
    "agents",
    "attach",
    "authority export",
    "authority show",
    "cat",
    "defaults",
    "doctor",
    "frameworks",
    "history",
    "inspect",
    "logins",
    "logins show",
    "logs",
    "machines",
    "maintenance",
    "masters",
    "ps",
    "quota",
    "reservations",
    "roles",
    "secrets",
    "secrets list",
    "show",
    "state export",
    "state unknown",
    "status",
    "tail",
    "teams",
    "tokens",
    "top",
    "trace",
    "ui",
    "volumes",
    "wait",
    "why",
];

/// The commands with [`Effect::Elsewhere`].
const ELSEWHERE: &[&str] = &[
    "backup",
    "complete-names",
    "completions",
    "init",
    "join",
    "leave",
    "login",
    "membership",
    "registry export",
    "registry restore",
    "registry show",
    "resolve",
    "schema",
    "state convert",
    "state show",
];

impl Effect {
    /// Returns the effect of a parsed command line.
    pub(super) fn of(mut matches: &ArgMatches) -> Self {
        let mut words = Vec::new();
        while let Some((word, rest)) = matches.subcommand() {
            words.push(word);
            matches = rest;
        }
        match words.join(" ").as_str() {
            "defaults" if matches.contains_id("adopt") => Self::Changes,
            "trace" if matches.contains_id("command") => Self::Changes,
            command if READING.contains(&command) => Self::Reads,
            command if ELSEWHERE.contains(&command) => Self::Elsewhere,
            _ => Self::Changes,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::commands::Arguments;

    #[test]
    fn the_listed_commands_exist() {
        let mesos = Arguments::command();
        for name in READING.iter().chain(ELSEWHERE) {
            let mut words = name.split(' ');
            let found = words.try_fold(&mesos, |command, word| command.find_subcommand(word));
            assert!(found.is_some(), "{name}");
        }
    }

    #[test]
    fn verbs_and_flags_decide() {
        for (line, expected) in [
            ("quota", Effect::Reads),
            ("quota remove shop", Effect::Changes),
            ("secret ls", Effect::Reads),
            ("deploy shop.yaml", Effect::Changes),
            ("deploy shop.yaml --dry-run", Effect::Changes),
            ("defaults", Effect::Reads),
            ("defaults --adopt=task-homes", Effect::Changes),
            ("trace --task=web", Effect::Reads),
            ("trace true", Effect::Changes),
            ("trace -- true", Effect::Changes),
            ("exec web ls", Effect::Changes),
            // It stops a group's services.
            ("volumes export shop copy", Effect::Changes),
            ("run true", Effect::Changes),
            ("login", Effect::Elsewhere),
        ] {
            let words = ["mesos"].into_iter().chain(line.split(' '));
            let matches = Arguments::command().try_get_matches_from(words).unwrap();
            assert_eq!(Effect::of(&matches), expected, "{line}");
        }
    }
}
