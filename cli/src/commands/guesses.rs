//! Translates the command lines that users of Docker, kubectl and Nomad try first. None of them has another meaning here.

use std::env;
use std::ffi::OsString;

use clap::Command;

/// The words by which other programs ask a noun for its list.
const LIST_WORDS: [&str; 2] = ["list", "ls"];

/// Nouns of other programs, with our command for their list.
const NOUNS: [(&str, &str); 9] = [
    ("service", "status"),
    ("services", "status"),
    ("job", "status"),
    ("jobs", "status"),
    ("volume", "volumes"),
    ("node", "agents"),
    ("nodes", "agents"),
    ("task", "ps"),
    ("tasks", "ps"),
];

const SECRET_ADVICE: &str = "`mesos secrets set NAME` reads the value from standard input.";

/// Returns our words for a command line, which begins with the program. The error is advice for the user.
pub(super) fn translate(
    mut words: Vec<OsString>,
    mesos: &Command,
) -> Result<Vec<OsString>, &'static str> {
    let start = match words.get(1).and_then(|it| it.to_str()) {
        Some("--master") => 3,
        Some(flag) if flag.starts_with("--master=") => 2,
        _ => 1,
    };
    let mut own = words.split_off(start.min(words.len()));
    let texts: Vec<_> = own
        .iter()
        .map(|it| it.to_str().unwrap_or_default())
        .collect();
    let is_list = |word: &&str| LIST_WORDS.contains(word);
    let ours = |noun: &str| NOUNS.iter().find(|it| it.0 == noun).map(|it| it.1);
    match texts[..] {
        [
            noun @ ("service" | "job" | "volume" | "node" | "nodes" | "task" | "tasks"),
            ..,
        ] if is_program(noun) => {}
        ["deploy", ref flags @ ..] if flags.contains(&"-dry-run") => {
            return Err("Write --dry-run, with two hyphens.");
        }
        ["deploy", ..] => own.retain(|it| it != "-f" && it != "--file"),
        ["run", ref rest @ ..] if has_long_dash(rest) => {
            return Err(
                "A flag begins with a long dash, as word processors write it. Write two hyphens.",
            );
        }
        ["token", "list" | "ls", ..] => drop(own.splice(..2, ["tokens".into()])),
        ["secret" | "secrets", "create", ..] => {
            return Err(SECRET_ADVICE);
        }
        ["secret" | "secrets", "set", name, value]
            if !name.starts_with('-') && !value.starts_with('-') =>
        {
            return Err(SECRET_ADVICE);
        }
        [
            "service" | "job",
            "logs" | "ps" | "inspect" | "stop" | "restart" | "scale" | "rm",
            ..,
        ] => {
            return Err(
                "Write `mesos logs NAME`, without a noun. The same holds for `ps`, `inspect`, `stop`, `restart`, `scale` and `remove`.",
            );
        }
        ["status", ref flags @ ..] if flags.iter().any(|it| matches!(*it, "--watch" | "-w")) => {
            return Err(
                "`watch mesos status` repeats the list, and `mesos top --watch` the use of resources.",
            );
        }
        [verb @ ("undrain" | "uncordon"), ..] if !is_program(verb) => {
            return Err("`mesos reactivate HOST` lets a drained agent take tasks again.");
        }
        ["job", "run" | "plan", ..] => {
            return Err(
                "`mesos deploy FILE` starts services and jobs, and with --dry-run shows the changes.",
            );
        }
        ["scale", ref rest @ ..] if rest.iter().any(|it| is_count_of_others(it)) => {
            return Err("Write `mesos scale NAME COUNT`.");
        }
        ["status" | "ps", ref flags @ ..] if flags.contains(&"-o") => {
            return Err("`--json` prints JSON.");
        }
        ["services" | "jobs", ref flags @ ..]
            if flags.iter().any(|flag| {
                ["--state", "--services", "--jobs"]
                    .iter()
                    .any(|former| flag.starts_with(former))
            }) =>
        {
            return Err(
                "The scheduler runs services and jobs now. `mesos state convert FILE` turns a --state into a file for `mesos deploy`.",
            );
        }
        [noun, "list" | "ls" | "status", ..] if ours(noun).is_some() => {
            own.splice(..2, ours(noun).map(OsString::from));
        }
        [noun, ref flags @ ..]
            if ours(noun).is_some() && flags.first().is_none_or(|flag| flag.starts_with('-')) =>
        {
            own.splice(..1, ours(noun).map(OsString::from));
        }
        [noun, word, ..]
            if is_list(&word) && mesos.find_subcommand(noun).is_some_and(lists_alone) =>
        {
            own.remove(1);
        }
        _ => {}
    }
    words.extend(own);
    Ok(words)
}

/// Returns whether a site has its own program for a command, which ran before these guesses existed.
fn is_program(command: &str) -> bool {
    let folders = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&folders).any(|folder| folder.join(format!("mesos-{command}")).is_file())
}

/// Returns whether the first word that is no flag looks like one, and would be run as the command.
fn has_long_dash(words: &[&str]) -> bool {
    let first = words.iter().find(|it| !it.starts_with('-'));
    first.is_some_and(|it| it.starts_with(['–', '—']))
}

/// Returns whether a word gives a count as kubectl does, or as Docker does in `web=2`.
fn is_count_of_others(word: &str) -> bool {
    word.starts_with("--replicas") || (word.contains('=') && !word.starts_with('-'))
}

/// Returns whether a command takes no name and needs no verb, as the nouns that list do.
fn lists_alone(command: &Command) -> bool {
    command.get_positionals().next().is_none()
        && !command.is_subcommand_required_set()
        && LIST_WORDS
            .iter()
            .all(|it| command.find_subcommand(it).is_none())
        && (command.has_subcommands() || command.get_arguments().any(|it| it.get_id() == "json"))
}
