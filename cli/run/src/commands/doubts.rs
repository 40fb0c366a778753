//! Finds command lines that would seem to succeed without doing what the user meant.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use scheduler_batch::definition::{Settings, Variables};
use scheduler_batch::template::{INPUT_VARIABLE, PLACEHOLDER};

use crate::shell;

/// Syntax of bash that dash, the `/bin/sh` of Debian and Ubuntu, misreads without failing, and the result there.
const BASH_ONLY: [(&str, &str); 3] = [
    (
        "&>",
        "starts the program in the background, and the command ends without it",
    ),
    ("[[ ", "is always false"),
    ("source ", "reads nothing"),
];

/// The endings of the files of `mesos deploy`.
const DEFINITION_ENDINGS: [&str; 3] = [".yaml", ".yml", ".json"];

/// Refuses a command line that can't have been meant. `late_flags` follow the command's first word.
pub(super) fn check_words(
    words: &[String],
    late_flags: &[String],
    has_inputs: bool,
) -> Result<(), String> {
    if let [only] = words
        && DEFINITION_ENDINGS.iter().any(|it| only.ends_with(it))
        && Path::new(only)
            .metadata()
            .is_ok_and(|it| it.permissions().mode() & 0o111 == 0)
    {
        return Err(format!(
            "{only} is no command. `mesos deploy {only}` runs the services and jobs in it"
        ));
    }
    let mut lost = late_flags
        .iter()
        .filter(|_| has_inputs && !is_quoted(words));
    match lost.find(|it| it.contains(PLACEHOLDER)) {
        Some(flag) => Err(format!(
            "{flag} is a flag of `mesos run`, which replaces {PLACEHOLDER} only in the command. To give it to the command, \
             write -- before the command"
        )),
        None => Ok(()),
    }
}

/// Refuses a first word that was meant as a flag. No shell would run it.
pub(super) fn check_first_word(words: &[String]) -> Result<(), String> {
    let Some(first) = words.first().filter(|it| it.starts_with('-')) else {
        return Ok(());
    };
    let advice = match first.get(..2) {
        Some("-d") => {
            "For a container that keeps running, use `mesos deploy`. To leave commands to the cluster, give --detach"
        }
        Some("-e") => "For a variable, give --env=NAME=VALUE",
        Some("-j" | "-P") => "For a limit, give --at-most=N",
        _ => "Flags begin with two dashes; see --help",
    };
    Err(format!("There is no flag {first}. {advice}"))
}

/// Returns whether the user has put the whole command in quotes.
fn is_quoted(words: &[String]) -> bool {
    matches!(words, [only] if only.contains(' '))
}

/// Returns a warning if the words of a shell command have the syntax of GNU parallel or xargs, or have lost a flag or quotes.
pub(super) fn about_words(words: &[String], late_flags: &[String]) -> Option<String> {
    let first = words.first()?;
    if let Some(flag) = late_flags.first().filter(|_| !is_quoted(words)) {
        let name = flag.split('=').next().unwrap_or(flag);
        Some(format!(
            "{name} is taken as a flag of `mesos run`, and {first} doesn't get it. Write it before the command, or write -- \
             before the command to pass it on"
        ))
    } else if let Some(word) = words.iter().find(|word| word.contains(' '))
        && !first.contains(' ')
    {
        Some(format!(
            "the words become one shell command, so {word:?} is no longer one argument. Write -- before the command to keep it whole"
        ))
    } else {
        let text = "::: is taken as a part of the command. For inputs, give --each-line or --array";
        words.iter().any(|it| it == ":::").then(|| text.to_owned())
    }
}

/// Returns a warning if a shell would end a command early, or would misread it.
pub(super) fn about_script(script: &str, is_default_shell: bool) -> Option<String> {
    let syntax = shell::unquoted(script);
    let has = |words: &str| {
        let mut befores = syntax
            .match_indices(words)
            .filter_map(|it| syntax.get(..it.0));
        befores.any(|it| words == "&>" || begins_command(it))
    };
    if let Some((words, result)) = BASH_ONLY
        .into_iter()
        .find(|it| is_default_shell && has(it.0))
    {
        let words = words.trim();
        return Some(format!(
            "commands run in /bin/sh. On Debian and Ubuntu, '{words}' there {result}. Give --shell=bash"
        ));
    }
    let is_range = |it: &str| {
        it.split_once("..")
            .is_some_and(|it| it.0.parse::<u32>().is_ok())
    };
    if is_default_shell && syntax.split('{').skip(1).any(is_range) {
        return Some("commands run in /bin/sh. On Debian and Ubuntu, {1..3} there stays as it is. Give --shell=bash".to_owned());
    }
    let others = ["&&", "&>", ">&", "<&", "|&"].into_iter();
    let rest = others.fold(syntax.clone(), |text, it| text.replace(it, " "));
    let is_left_behind = rest.rsplit_once('&').is_some_and(|(_, after)| {
        let words = Vec::from_iter(after.split_whitespace());
        matches!(words[..], [] | ["echo" | "done", ..]) && !after.contains("wait")
    });
    let text = "the command doesn't wait for the program before its '&', which is killed at the end. Remove the '&', or add `wait`";
    is_left_behind.then(|| text.to_owned())
}

/// Returns the warnings about a script of `mesos submit`.
pub(crate) fn about_submitted(script: &str, settings: &Settings) -> impl Iterator<Item = String> {
    let first_line = script.lines().next().unwrap_or_default();
    let interpreter = first_line.strip_prefix("#!").and_then(|words| {
        words
            .split_whitespace()
            .find(|word| !word.ends_with("/env"))
    });
    let shell = settings.shell.as_deref().or(interpreter);
    let of_start = "the script has no #! line, so it runs in /bin/sh, which on Debian and Ubuntu is not bash. Begin it with #!/bin/bash, or give --shell";
    let program = shell.unwrap_or("sh").rsplit('/').next().unwrap_or_default();
    let of_syntax = about_script(script, program == "sh").filter(|_| program.ends_with("sh"));
    [
        shell.is_none().then(|| of_start.to_owned()),
        of_syntax,
        about_slurm(script, &settings.env),
    ]
    .into_iter()
    .flatten()
}

/// Returns a warning if a script uses a variable of Slurm that neither it nor `--env` sets.
pub(super) fn about_slurm(script: &str, env: &Variables) -> Option<String> {
    let lines = script
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let is_in_name = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let mut words = lines.flat_map(|line| line.split(move |character| !is_in_name(character)));
    let name = words.find(|word| {
        word.starts_with("SLURM_")
            && !env.0.contains_key(*word)
            && !script.contains(&format!("{word}="))
    })?;
    let advice = match name {
        "SLURM_ARRAY_TASK_ID" => format!("With --array, the number is in ${INPUT_VARIABLE}"),
        _ => format!("Give --env={name}=VALUE"),
    };
    Some(format!(
        "${name} is empty here, since this is not Slurm. {advice}"
    ))
}

/// Returns whether the next word after this text names a program.
fn begins_command(before: &str) -> bool {
    let last = before
        .rsplit([';', '&', '|', '(', '\n'])
        .next()
        .unwrap_or(before);
    matches!(
        last.trim(),
        "" | "!" | "do" | "elif" | "else" | "if" | "then" | "until" | "while"
    )
}

/// Returns a warning if a template has a numbered placeholder of GNU parallel. After other text, it may be a regular expression.
pub(super) fn about_template(template: &str) -> Option<String> {
    template.match_indices('{').find_map(|(start, _)| {
        let (before, rest) = template.split_at_checked(start)?;
        let (inner, _) = rest.strip_prefix('{')?.split_once('}')?;
        let number = inner.trim_end_matches(['.', '/']);
        let is_foreign = number == "%" || number.parse::<u8>().is_ok();
        let begins_word =
            before.is_empty() || before.ends_with([' ', '"', '\'', '/', '=', '_', '-', '>']);
        (is_foreign && begins_word).then(|| {
            format!("{{{inner}}} stays as it is. Only {PLACEHOLDER} stands for the line or number")
        })
    })
}

/// Returns a warning if a command in an empty sandbox starts a program of the current folder.
pub(super) fn about_program(script: &str) -> Option<String> {
    let program = script
        .split(' ')
        .next()
        .filter(|it| it.starts_with("./") && Path::new(it).is_file())?;
    Some(format!(
        "{program} is in this folder, but commands start in an empty one. Give --file={program}, or if the agents share this folder, --workdir=."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn the_habits_of_gnu_parallel_get_a_warning() {
        let doubt = |text, flags| about_words(&words(text), &words(flags));
        let refusal = |text| check_first_word(&words(text)).unwrap_err();
        assert!(refusal("-j4 gzip {}").contains("--at-most"));
        assert!(refusal("-k gzip {}").contains("--help"));
        assert!(doubt("gzip ::: a b", "").unwrap().contains("--each-line"));
        assert!(
            doubt("./work {}", "--log=a")
                .unwrap()
                .starts_with("--log is taken")
        );
        assert_eq!(doubt("make -j4", ""), None);
        assert_eq!(
            about_words(&["make all".to_owned()], &words("--log=a")),
            None
        );
        assert!(check_words(&words("./work"), &words("--output={}.json"), true).is_err());
        assert!(about_template("cp {} {1}.bak").unwrap().starts_with("{1}"));
        assert_eq!(
            about_template("grep -E 'a{1}' ${1} {} | awk '{print}'"),
            None
        );
    }

    #[test]
    fn an_argument_that_loses_its_quotes_gets_a_warning() {
        let doubt = |words: [&str; 3]| about_words(&words.map(str::to_owned), &[]);
        let warning = doubt(["sh", "-c", "echo a; echo b"]).unwrap();
        assert!(warning.contains(r#""echo a; echo b" is no longer one argument"#));
        assert_eq!(doubt(["cd src", "&&", "make all"]), None);
    }

    #[test]
    fn a_submitted_script_gets_a_warning_for_each_doubt() {
        for (script, expected) in [
            ("echo a", &["no #! line"][..]),
            ("[[ -e a ]]", &["no #! line", "always false"]),
            ("#!/bin/sh\nsource a", &["reads nothing"]),
            (
                "#!/bin/bash\ncat ${SLURM_ARRAY_TASK_ID}.in",
                &["$MESOS_COMMAND_INPUT"],
            ),
            (
                "#!/usr/bin/env python3\nos.getenv('SLURM_JOB_ID') &",
                &["--env=SLURM_JOB_ID="],
            ),
            (
                "#!/usr/bin/env bash\n# $SLURM_JOB_ID\nSLURM_A=1; [[ $SLURM_A ]]",
                &[],
            ),
        ] {
            let found: Vec<_> = about_submitted(script, &Settings::default()).collect();
            assert_eq!(found.len(), expected.len(), "{script}: {found:?}");
            for (text, words) in found.iter().zip(expected) {
                assert!(text.contains(words), "{text}");
            }
        }
    }

    #[test]
    fn syntax_that_ends_a_command_early_gets_a_warning() {
        for script in [
            "work &> log",
            "if [[ -e a ]]; then b; fi",
            "cd a && source b; c",
            "echo {1..3}",
        ] {
            assert!(
                about_script(script, true).unwrap().contains("--shell=bash"),
                "{script}"
            );
            assert_eq!(about_script(script, false), None);
        }
        assert!(about_script("work & ", false).unwrap().contains("Remove"));
        for script in [
            "bash -c 'work &> log'",
            "a > log 2>&1 && b",
            "cp source target",
            r"echo \&",
            "a & wait # &",
        ] {
            assert_eq!(about_script(script, true), None, "{script}");
        }
    }
}
