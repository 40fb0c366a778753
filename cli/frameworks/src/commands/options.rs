//! The flags of `mesos run`, and the commands that they describe.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{self, Path, PathBuf};
use std::time::Duration;
use std::{env, io};

use daemon::flags::{Flag, Flags, Secret};
use daemon::text_file::{self, LineError, TextFile};
use nix::unistd::{Uid, User};
use scheduler_core::spec::units::megabytes;

use super::job::Job;
use super::report::Hints;
use super::template::{INPUT_VARIABLE, PLACEHOLDER, Template, check_placeholders};
use super::{Commands, default_prefix, doubts};
use crate::flags::duration;
use crate::program::caution;
use crate::shell;

/// Number of commands above which they share executors by default.
const LARGE_BATCH: usize = 100;

/// Maximum number of commands of `--array`.
const MAX_NUMBERS: usize = 1_000_000;

/// Maximum size of a line of `--each_line`. Linux takes 128 kB for a variable with its name.
const MAX_INPUT_BYTES: usize = 100_000;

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
        "only_output",
        "Print nothing but the output of the one command, byte for byte.",
    ),
    Flag::bool(
        "preemptible",
        "Let the master kill a command when a service or job needs its room. The command\n\
         then runs again, which costs no attempt.",
    )
    .default("true"),
    Flag::bool(
        "share_executors",
        "Run many commands in one container, which is much faster for short ones. By\n\
         default, for more than 100 commands, or with --file.",
    ),
];

impl Commands {
    /// Applies the flags that may change while the batch runs.
    pub(super) fn read_settings(&mut self, flags: &Flags) -> Result<(), Box<dyn Error>> {
        self.needs = resources(flags)?.try_into()?;
        self.attempts = flags.get("attempts")?;
        self.at_most = flags.get("at_most")?;
        self.max_failures = flags.get("max_failures")?;
        self.launch.timeout = duration(flags, "timeout")?;
        self.launch.forbids_preemption = !flags.get::<bool>("preemptible")?;
        self.launch.shell = flags.get("shell")?;
        self.shows_only_output = flags.get::<Option<bool>>("only_output")?.unwrap_or(false);
        for (name, is_zero) in [
            ("at_most", self.at_most == Some(0)),
            ("max_failures", self.max_failures == Some(0)),
            ("timeout", self.launch.timeout == Some(Duration::ZERO)),
        ] {
            if is_zero {
                let advice = "give 1 or more, or leave it out";
                return Err(format!("--{name}=0 would run nothing: {advice}").into());
            }
        }
        self.launch.image = flags.get("image")?;
        self.launch.env.clear();
        // An image has its own home.
        if let (None, Some(home)) = (&self.launch.image, home(flags.get("user")?)) {
            self.launch.env.insert("HOME".to_owned(), home);
        }
        self.launch.env.extend(given_env(flags)?);
        self.launch.has_files = flags.is_given("file") || self.setup.upload.is_some();
        self.launch.uses_sandbox =
            self.launch.has_files || flags.is_given("collect") || self.setup.collects;
        let workdir: Option<PathBuf> = flags.get("workdir")?;
        if workdir.is_some() && self.launch.image.is_some() {
            return Err("--workdir can't be used with --image, which has its own files".into());
        }
        self.workdir = workdir.as_deref().map(absolute).transpose()?;
        let mut shown = flags.shown();
        // The hints of a detached batch are read on other computers.
        shown.retain(|_, _| !self.is_detached());
        self.hints = Hints {
            master: shown.remove("master"),
            log: shown.remove("log"),
        };
        Ok(())
    }

    /// Reads the commands, and compares them with the stored ones.
    pub(super) fn read_commands(&mut self, flags: &Flags) -> Result<(), Box<dyn Error>> {
        let last_run = std::mem::replace(&mut self.job_run, self.setup.job_run);
        let is_triggered = last_run
            .zip(self.job_run)
            .is_some_and(|(last, this)| last != this);
        let retries_failed = is_triggered || flags.get("retry_failed")?;
        if retries_failed && !flags.is_given("state") {
            return Err("--retry_failed needs the --state of the earlier run".into());
        }
        let name: Option<String> = flags.get("name")?;
        // A task's ID can't have the slash of a group.
        let own_name = name.as_ref().and_then(|it| it.rsplit('/').next());
        let prefix = own_name.map_or_else(default_prefix, str::to_owned);
        if prefix != self.prefix && !self.inherited.is_empty() {
            let name = &self.prefix;
            return Err(format!("--state has running commands: give their --name={name}").into());
        }
        self.prefix = prefix;
        let jobs = self.read_jobs(flags)?;
        if self.shows_only_output && jobs.len() > 1 {
            return Err("--only_output is for one command. Collect the output of many by --output=DIR --keep_order".into());
        }
        if retries_failed && self.jobs.is_empty() {
            caution("--state is new, so --retry_failed runs all commands");
        }
        let pairs = self.jobs.iter().zip(&jobs);
        let outdated = pairs.filter(|(job, new)| job.has_finished() && job.command != new.command);
        let outdated = outdated.count();
        let shares: Option<bool> = flags.get("share_executors")?;
        let is_worth_sharing = jobs.len() > LARGE_BATCH || self.setup.upload.is_some();
        self.launch.shares_executors = jobs.len() > 1 && shares.unwrap_or(is_worth_sharing);
        self.set_jobs(jobs, retries_failed)?;
        if outdated > 0 {
            caution(&format!(
                "{outdated} commands have finished with another template, and don't run again"
            ));
        }
        Ok(())
    }

    fn read_jobs(&mut self, flags: &Flags) -> Result<Vec<Job>, Box<dyn Error>> {
        const USAGE: &str =
            "Give either a command, or a file of --commands. See `mesos run --help`";
        let sources = ["commands", "each_line", "array"];
        if sources.iter().filter(|it| flags.is_given(it)).count() > 1 {
            return Err("Give only one of --commands, --each_line and --array".into());
        }
        let words = flags.rest();
        if let Some(path) = flags.get::<Option<PathBuf>>("commands")? {
            if !words.is_empty() {
                return Err(USAGE.into());
            }
            let on_doubt = |doubt| caution(&format!("'{}': {doubt}", path.display()));
            let commands = read(&path, self.setup.input.as_deref(), |file| {
                shell::parse(file, on_doubt)
            })?;
            self.warn_of_scripts(&commands);
            return Ok(commands.into_iter().map(Job::new).collect());
        }
        if self.launch.image.is_some() && (words.is_empty() || flags.is_rest_verbatim()) {
            self.launch.arguments = Some(words.to_vec());
        } else if words.is_empty() {
            return Err(USAGE.into());
        }
        let has_inputs = flags.is_given("each_line") || flags.is_given("array");
        doubts::check_words(words, flags.within_rest(), has_inputs)?;
        if let Some(doubt) =
            doubts::about_words(words, flags.within_rest()).filter(|_| !flags.is_rest_verbatim())
        {
            caution(&doubt);
        }
        let command = self.command_of(words, flags);
        match (&self.launch.arguments, &self.launch.shell) {
            (None, _) => self.warn_of_scripts(std::slice::from_ref(&command)),
            (Some(_), Some(_)) => {
                return Err(
                    "--shell needs a shell command, and not the image's or one after --".into(),
                );
            }
            (Some(_), None) if self.launch.uses_sandbox => caution(
                "the image's program starts in the image's own folder. The files of --file and --collect are in /mnt/mesos/sandbox",
            ),
            (Some(_), None) => {}
        }
        let (lines, array): (Option<PathBuf>, Option<String>) =
            (flags.get("each_line")?, flags.get("array")?);
        let template = Template::parse(&command);
        if lines.is_some() || array.is_some() {
            check_placeholders(&command)?;
            if let Some(doubt) = doubts::about_template(&command) {
                caution(&doubt);
            }
        }
        let inputs = match (lines, array) {
            (None, None) => return Ok(vec![Job::new(command.clone())]),
            _ if !template.uses_input() => {
                return Err(format!(
                    "The command has no {PLACEHOLDER}, so all its runs would be the same. Put \
                     {PLACEHOLDER} or ${INPUT_VARIABLE} where the line or number belongs"
                )
                .into());
            }
            (Some(path), _) => read(&path, self.setup.input.as_deref(), |file| {
                input_lines(file, template.needs_number())
            })?,
            (None, Some(array)) => numbers(&array)?,
        };
        if template.may_be_in_here_document() {
            caution(&format!(
                "in a here-document, {PLACEHOLDER} gets quotes. Write ${INPUT_VARIABLE} there"
            ));
        }
        self.launch.template = Some(template.script());
        let job = |input: String| Job::new(template.shown(&input)).with_input(input);
        Ok(inputs.into_iter().map(job).collect())
    }

    /// Warns of the first command that would hardly do what was meant.
    fn warn_of_scripts(&self, scripts: &[String]) {
        let is_in_empty_folder =
            self.workdir.is_none() && self.launch.image.is_none() && !self.launch.has_files;
        let of_program = scripts
            .first()
            .filter(|_| is_in_empty_folder)
            .and_then(|it| doubts::about_program(it));
        let of_syntax = scripts.iter().find_map(|it| {
            doubts::about_script(
                it,
                matches!(self.launch.shell.as_deref(), None | Some("sh" | "/bin/sh")),
            )
        });
        for doubt in [of_program, of_syntax].into_iter().flatten() {
            caution(&doubt);
        }
    }

    /// Returns the command in the arguments: a program with its arguments if several words follow `--`, and
    /// otherwise the words of a shell command.
    fn command_of(&self, words: &[String], flags: &Flags) -> String {
        let (joined, quoted) = (words.join(" "), shell::quote(words));
        match self.jobs.first().map(|job| &job.command) {
            // The state of an earlier version must still match its command line.
            Some(stored) if [&joined, &quoted].contains(&stored) => stored.clone(),
            _ if flags.is_rest_verbatim() && words.len() > 1 => quoted,
            _ => joined,
        }
    }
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

/// Parses a file, or the standard input for `-`. Prefers its `copy`.
fn read(
    path: &Path,
    copy: Option<&Path>,
    parse: impl FnOnce(&TextFile) -> Result<Vec<String>, LineError>,
) -> Result<Vec<String>, String> {
    let file = match copy {
        None if path == Path::new("-") => text_file::read_from(io::stdin()),
        _ => text_file::read(copy.unwrap_or(path)),
    };
    let parsed = file.and_then(|file| Ok(parse(&file)?));
    parsed.map_err(|error| format!("Can't read '{}': {error}", path.display()))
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

/// Returns the numbers of ranges such as `1-100` or `0-90:10,95`. `001-100` keeps its zeros.
fn numbers(text: &str) -> Result<Vec<String>, String> {
    let range = |part: &str| {
        let (range, step) = part.split_once(':').unwrap_or((part, "1"));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let width = if first.starts_with('0') {
            first.len()
        } else {
            0
        };
        let (first, last) = (first.parse::<u64>().ok()?, last.parse().ok()?);
        let step = step.parse().ok().filter(|step| *step > 0)?;
        let all = (first..=last).step_by(step);
        (first <= last && width <= 20).then(|| all.map(move |it| format!("{it:0width$}")))
    };
    let ranges: Option<Vec<_>> = text.split(',').map(str::trim).map(range).collect();
    let ranges = ranges.ok_or_else(|| {
        format!("Invalid --array '{text}': write rising ranges, such as 1-100 or 0-90:10,95")
    })?;
    let all: Vec<_> = ranges.into_iter().flatten().take(MAX_NUMBERS + 1).collect();
    match all.len() > MAX_NUMBERS {
        true => Err(format!("--array has more than {MAX_NUMBERS} numbers")),
        false => Ok(all),
    }
}

/// Returns the variables of `--env`.
pub(crate) fn given_env(flags: &Flags) -> Result<BTreeMap<String, String>, Box<dyn Error>> {
    let mut all = BTreeMap::new();
    for text in flags.get_all::<String>("env")? {
        all.extend(parse_env(&text)?);
    }
    Ok(all)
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
    fn an_array_has_ranges_steps_and_zeros() {
        assert_eq!(
            numbers("0-20:10, 7,08-10").unwrap().join(" "),
            "0 10 20 7 08 09 10"
        );
        for wrong in [
            "",
            "3-1",
            "1-",
            "-1",
            "1..3",
            "1-3:0",
            "1-9%2",
            "0-99999999999",
        ] {
            assert!(numbers(wrong).is_err(), "{wrong}");
        }
    }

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
