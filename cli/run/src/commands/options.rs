//! The flags of `mesos run`, and the commands that they describe.

use std::collections::BTreeMap;
use std::env;
use std::error::Error;
use std::path::{self, Path, PathBuf};
use std::time::Duration;

use daemon::flags::{Flag, Flags, Secret};
use daemon::text_file::{LineError, TextFile};
use nix::unistd::{Uid, User};
use scheduler_batch::commands::Hints;
use scheduler_batch::definition::{CommandList, Settings, Variables};
use scheduler_batch::template::{INPUT_VARIABLE, PLACEHOLDER, Template, check_placeholders};
use scheduler_core::spec::units::megabytes;

use super::list_file::{ListFile, check_memory};
use super::{Commands, scripts, words};
use crate::flags::duration;
use crate::program::caution;
use crate::shell;

/// Maximum size of a line of `--each-line`. Linux takes 128 kB for a variable with its name.
const MAX_INPUT_BYTES: usize = 100_000;

/// The flags that give a list of commands.
const LIST_FLAGS: [&str; 3] = ["commands", "each_line", "array"];

pub(super) const FLAGS: &[Flag] = &[
    Flag::path(
        "commands",
        "File with one shell command per line, to run instead of the arguments, or '-'\n\
         for the standard input. Empty lines and lines that start with '#' are ignored.\n\
         A backslash at the end continues a line.",
    ),
    Flag::path(
        "each_line",
        "Run the command for each line of this file, or '-' for the standard input. {}\n\
         in the command stands for the line, as one argument.",
    ),
    Flag::text(
        "array",
        "Run the command for each of these numbers, such as 1-100 or 0-90:10,95. {} in\n\
         the command stands for the number.",
    ),
    Flag::path(
        "file",
        "File or folder of this computer to put into each command's folder. Can be\n\
         repeated. Up to 256 MB together.",
    )
    .repeatable(),
    Flag::text(
        "collect",
        "File or folder of each command to copy to NAME.files in --output. Can be\n\
         repeated, and can have *, as in 'plots/*.png'.",
    )
    .repeatable(),
    Flag::bool(
        "detach",
        "Hand the batch to the cluster, and return. Needs --name, by which `mesos status`,\n\
         `logs`, `trigger`, `kill` and `remove` find it.",
    )
    .default("false"),
    Flag::text(
        "keep",
        "Time for which a detached batch and its results are kept after its end, or after\n\
         the files of --collect were collected. By default 7d.",
    ),
    Flag::text(
        "max_outage",
        "Time for which a detached batch is submitted again while the cluster doesn't\n\
         answer, such as 1h.",
    ),
    Flag::bool(
        "script",
        "Be `mesos submit`: copy the script that the first word names, detach, and print\n\
         only the batch's name.",
    )
    .default("false"),
    Flag::text(
        "image",
        "Image in which to run the commands, with Docker if the agent has it. As with\n\
         docker run, the words after -- replace the image's command. A shell command\n\
         needs /bin/sh in the image.",
    ),
    Flag::text(
        "env",
        "Variable for the commands, as NAME=VALUE, or NAME for its value here, or several\n\
         as a JSON object. Can be repeated. HOME and MESOS_COMMAND_NUMBER are set anyway.",
    )
    .repeatable()
    .secret(Secret::All),
    Flag::path(
        "workdir",
        "Directory in which to run the commands, on a file system that the agents share.\n\
         By default, each has an empty sandbox.",
    ),
    Flag::text(
        "shell",
        "Shell that runs the commands, such as bash. By default /bin/sh.",
    ),
    Flag::text("cpus", "Number of CPUs. By default 0.1."),
    Flag::text("mem", "Memory, in megabytes or such as 2GB. By default 32."),
    Flag::text(
        "resources",
        "All resources in place of these two, such as 'cpus:1;mem:512;gpus:1'.",
    ),
    Flag::text(
        "timeout",
        "Time after which an attempt is killed and fails, such as 10m.",
    ),
    Flag::integer(
        "attempts",
        "Maximum number of attempts for each command. A fault of the cluster costs none,\n\
         up to 10 times.",
    )
    .default("1"),
    Flag::integer(
        "max_failures",
        "Start no further commands once this many have failed.",
    ),
    Flag::bool(
        "retry_failed",
        "Run the commands that have failed in --state again. They may have been corrected.",
    )
    .default("false"),
    Flag::integer(
        "at_most",
        "Maximum number of commands to run at the same time. By default, as many as the\n\
         cluster can hold.",
    ),
    Flag::path(
        "log",
        "File for a table with each command's result, host and time. `mesos logs` and\n\
         `mesos why` take it, too.",
    ),
    Flag::path(
        "output",
        "Folder in which to collect the output of each command, as NAME.stdout and\n\
         NAME.stderr.",
    ),
    Flag::bool(
        "keep_order",
        "Give the numbers in --output leading zeros, so that the files sort in the order\n\
         of the commands.",
    ),
    Flag::bool(
        "follow",
        "Print the output of the one command as it comes. That is the default, unless a\n\
         file or pipe gets the output of a command with --attempts or --preemptible.",
    ),
    Flag::bool(
        "only_output",
        "Leave out the report if the one command succeeds.",
    ),
    Flag::bool(
        "preemptible",
        "Let the master kill a command when a service or job needs its room. The command\n\
         then runs again, which costs no attempt. By default, all but a single attached\n\
         command are preemptible.",
    ),
    Flag::text(
        "grace",
        "Time from SIGTERM to SIGKILL when a command is preempted or killed, such as 30s.\n\
         By default 3s. The cluster may limit it for preemptions.",
    ),
    Flag::bool(
        "share_executors",
        "Run many commands in one container, which is much faster for short ones. By\n\
         default, for more than 100 commands, or with --file.",
    ),
];

/// Returns whether the flags ask for a single attached command. A list is a batch whatever its length, so that scripts can
/// rely on its report and exit status.
pub(crate) fn is_single(flags: &Flags) -> bool {
    let has_list = LIST_FLAGS.iter().any(|name| flags.is_given(name));
    let is_detached = is_set(flags, "detach") || is_set(flags, "script");
    !is_detached && (!has_list || is_set(flags, "follow") || is_set(flags, "only_output"))
}

fn is_set(flags: &Flags, name: &str) -> bool {
    matches!(flags.get(name), Ok(Some(true)))
}

/// Applies the flags to a plan. Its commands are read only once, since they may come from a pipe.
pub(crate) fn apply(plan: &mut Commands, flags: &Flags) -> Result<(), Box<dyn Error>> {
    let mut settings = read_settings(flags, plan.settings())?;
    let mut shown = flags.shown();
    plan.hints = Hints {
        master: shown.remove("master"),
        log: shown.remove("log"),
    };
    if plan.has_list() {
        plan.configure(settings);
        return Ok(());
    }
    let retries_failed: bool = flags.get("retry_failed")?;
    if retries_failed && !flags.is_given("state") {
        return Err("--retry-failed needs the --state of the earlier run".into());
    }
    let list = read_list(flags, &mut settings, plan.first_command())?;
    let size = list.size()?;
    // A batch that has begun goes on.
    if plan.count() == 0 {
        check_memory(size, flags.is_given("state"))?;
    }
    if is_set(flags, "only_output") && size.commands > 1 {
        return Err("--only-output is for one command. Collect the output of many by --output=DIR --keep-order".into());
    }
    if is_set(flags, "follow") && size.commands > 1 {
        return Err(
            "--follow is for one command. For many, run `mesos logs NAME --follow` beside them"
                .into(),
        );
    }
    if retries_failed && plan.count() == 0 {
        caution("--state is new, so --retry-failed runs all commands");
    }
    plan.configure(settings);
    let name: Option<String> = flags.get("name")?;
    let outdated = plan.set_list(name.as_deref(), &list, retries_failed)?;
    if outdated > 0 {
        caution(&format!(
            "{outdated} commands have finished with another template, and don't run again"
        ));
    }
    Ok(())
}

/// Reads the flags that may change while a batch runs. `base` has the settings that none of them gives.
pub(crate) fn read_settings(flags: &Flags, base: &Settings) -> Result<Settings, Box<dyn Error>> {
    let (image, workdir): (Option<String>, Option<PathBuf>) =
        (flags.get("image")?, flags.get("workdir")?);
    if workdir.is_some() && image.is_some() {
        return Err("--workdir can't be used with --image, which has its own files".into());
    }
    let settings = Settings {
        needs: resources(flags)?.try_into()?,
        attempts: flags.get("attempts")?,
        at_most: flags.get("at_most")?,
        max_failures: flags.get("max_failures")?,
        timeout: duration(flags, "timeout")?,
        forbids_preemption: !flags
            .get::<Option<bool>>("preemptible")?
            .unwrap_or(!is_single(flags)),
        grace: duration(flags, "grace")?,
        shell: flags.get("shell")?,
        shares_executors: flags.get("share_executors")?,
        // An image has its own home.
        home: home(flags.get("user")?).filter(|_| image.is_none() && base.user.is_none()),
        image,
        env: given_env(flags)?,
        workdir: workdir.as_deref().map(absolute).transpose()?,
        collect: if flags.is_given("collect") {
            flags.get_all("collect")?
        } else {
            base.collect.clone()
        },
        ..base.clone()
    };
    for (name, is_zero) in [
        ("at-most", settings.at_most == Some(0)),
        ("max-failures", settings.max_failures == Some(0)),
        ("timeout", settings.timeout == Some(Duration::ZERO)),
    ] {
        if is_zero {
            let advice = "give 1 or more, or leave it out";
            return Err(format!("--{name}=0 would run nothing: {advice}").into());
        }
    }
    Ok(settings)
}

/// Reads the commands, and an image's arguments. `stored` is the first of a `--state`.
pub(crate) fn read_list(
    flags: &Flags,
    settings: &mut Settings,
    stored: Option<&str>,
) -> Result<CommandList, Box<dyn Error>> {
    const USAGE: &str = "Give either a command, or a file of --commands. See `mesos run --help`";
    if LIST_FLAGS
        .iter()
        .filter(|name| flags.is_given(name))
        .count()
        > 1
    {
        return Err("Give only one of --commands, --each-line and --array".into());
    }
    let words = flags.rest();
    if let Some(path) = flags.get::<Option<PathBuf>>("commands")? {
        if !words.is_empty() {
            return Err(USAGE.into());
        }
        let on_doubt = |doubt| caution(&format!("'{}': {doubt}", path.display()));
        let commands =
            ListFile::new(flags, &path)?.read_commands(|file| shell::parse(file, on_doubt))?;
        (commands.iter()).try_for_each(|command| scripts::check_command(command, settings))?;
        return Ok(CommandList::Lines(commands.join("\n")));
    }
    if settings.image.is_some() && (words.is_empty() || flags.is_rest_verbatim()) {
        settings.arguments = Some(words.to_vec());
    } else if words.is_empty() {
        return Err(USAGE.into());
    }
    let has_inputs = flags.is_given("each_line") || flags.is_given("array");
    let command = words::command(flags, stored)?;
    match (&settings.arguments, &settings.shell) {
        (None, _) => scripts::check_command(&command, settings)?,
        (Some(_), Some(_)) => {
            return Err(
                "--shell needs a shell command, and not the image's or one after --".into(),
            );
        }
        (Some(_), None) if settings.uses_sandbox() || flags.is_given("file") => caution(
            "the image's program starts in the image's own folder. The files of --file and --collect are in /mnt/mesos/sandbox",
        ),
        (Some(_), None) => {}
    }
    if has_inputs {
        read_inputs(flags, command)
    } else {
        Ok(CommandList::One(command))
    }
}

/// Checks a template, and reads `--each-line` or `--array` for it.
fn read_inputs(flags: &Flags, template: String) -> Result<CommandList, Box<dyn Error>> {
    check_placeholders(&template)?;
    let parsed = Template::parse(&template);
    if !parsed.uses_input() {
        return Err(format!(
            "The command has no {PLACEHOLDER}, so all its runs would be the same. Put \
             {PLACEHOLDER} or ${INPUT_VARIABLE} where the line or number belongs"
        )
        .into());
    }
    if parsed.may_be_in_here_document() {
        caution(&format!(
            "in a here-document, {PLACEHOLDER} gets quotes. Write ${INPUT_VARIABLE} there"
        ));
    }
    let Some(path) = flags.get::<Option<PathBuf>>("each_line")? else {
        let ranges = flags.get("array")?;
        return Ok(CommandList::Array { template, ranges });
    };
    let lines = ListFile::new(flags, &path)?
        .read_inputs(|file| input_lines(file, parsed.needs_number()))?
        .join("\n");
    Ok(CommandList::EachLine { template, lines })
}

/// Returns the resources of each command, in the form of `--resources`.
fn resources(flags: &Flags) -> Result<String, Box<dyn Error>> {
    if let Some(all) = flags.get::<Option<String>>("resources")? {
        return match flags.is_given("cpus") || flags.is_given("mem") {
            true => Err("Give either --resources, or --cpus and --mem".into()),
            false => Ok(all),
        };
    }
    let amount = |name: &str, default, wanted: &str, parse: fn(&str) -> Option<f64>| {
        let Some(text) = flags.get::<Option<String>>(name)? else {
            return Ok::<_, Box<dyn Error>>(default);
        };
        let amount = parse(&text).filter(|it| it.is_finite() && *it > 0.0);
        Ok(amount.ok_or_else(|| format!("Invalid --{name} '{text}': write {wanted}"))?)
    };
    let cpus = amount("cpus", 0.1, "a number such as 0.5", |it| it.parse().ok())?;
    let mem = amount("mem", 32.0, "megabytes, or a size such as 2GB", megabytes)?;
    Ok(format!("cpus:{cpus};mem:{mem}"))
}

/// Returns the lines that are not blank, exactly as they are.
fn input_lines(file: &TextFile, needs_number: bool) -> Result<Vec<String>, LineError> {
    let lines = file.untrimmed_lines();
    let lines = lines.filter(|line| !line.text.trim().is_empty());
    let checked = lines.map(|line| {
        if line.check_encoding().is_err() {
            return Err(line.error(
                "this is not UTF-8, or has a zero byte. Give one input on each line, as `find` \
                 does without -print0",
            ));
        }
        if line.text.len() > MAX_INPUT_BYTES {
            return Err(line.error(format!("it has more than {MAX_INPUT_BYTES} bytes")));
        }
        if needs_number && line.text.trim().parse::<i64>().is_err() {
            return Err(line.error("the command calculates with it, but it is no whole number"));
        }
        Ok(line.text.to_owned())
    });
    let inputs: Vec<String> = checked.collect::<Result<_, _>>()?;
    if let Some(padded) = inputs.iter().find(|input| input.trim() != input.as_str()) {
        caution(&format!(
            "the spaces around a line are part of its argument, as in {padded:?}"
        ));
    }
    Ok(inputs)
}

/// Returns the variables of `--env`.
fn given_env(flags: &Flags) -> Result<Variables, Box<dyn Error>> {
    let mut all = BTreeMap::new();
    for text in flags.get_all::<String>("env")? {
        all.extend(parse_env(&text)?);
    }
    Ok(Variables(all))
}

/// Parses `NAME=VALUE`, the `NAME` of a variable of this process, or a JSON object of names and values.
fn parse_env(text: &str) -> Result<BTreeMap<String, String>, &'static str> {
    let one = |name: &str, value| BTreeMap::from([(name.to_owned(), value)]);
    let env = match text.split_once('=') {
        _ if text.trim_start().starts_with('{') => serde_json::from_str(text).ok(),
        Some((name, value)) => Some(one(name, value.to_owned())),
        None => env::var(text).ok().map(|value| one(text, value)),
    };
    env.filter(|env| !env.contains_key("")).ok_or(
        r#"Invalid --env: write NAME=VALUE, the NAME of an exported variable, or {"A": "1", "B": "2"}"#,
    )
}

/// Returns the home of the commands' user on this machine.
fn home(user: Option<String>) -> Option<String> {
    let user = match (user, env::var("HOME")) {
        (Some(name), _) => User::from_name(&name),
        // The commands run as the cluster's user, and their agent gives them a home.
        (None, _) if client::settings::selected().is_some() => return None,
        (None, Ok(home)) => return Some(home),
        (None, Err(_)) => User::from_uid(Uid::current()),
    };
    user.ok()??.dir.into_os_string().into_string().ok()
}

/// Resolves `--workdir`. An absolute one need only exist on the agents.
fn absolute(workdir: &Path) -> Result<String, String> {
    let invalid = |reason: &str| format!("Invalid --workdir '{}': {reason}", workdir.display());
    if workdir.is_relative() && !workdir.is_dir() {
        return Err(invalid("there is no such directory here"));
    }
    let path = path::absolute(workdir).map_err(|error| invalid(&error.to_string()))?;
    let text = path.into_os_string().into_string();
    text.map_err(|_| invalid("its path is not UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_input_stay_as_they_are() {
        let file = TextFile::decode("\u{feff} a \r\n\r\n# 'b\\\n".as_bytes());
        assert_eq!(input_lines(&file, false).unwrap(), [" a ", "# 'b\\"]);
        let error = input_lines(&TextFile::decode(b"1\na[$(b)]"), true).unwrap_err();
        assert!(error.to_string().starts_with("line 2: "), "{error}");
        let error = input_lines(&TextFile::decode(b"a\0b\0"), false).unwrap_err();
        assert!(error.to_string().contains("-print0"), "{error}");
    }
}
