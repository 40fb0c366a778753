//! Refuses shell commands and scripts that would succeed without doing what they say.

use scheduler_batch::definition::Settings;
use scheduler_batch::template::INPUT_VARIABLE;

use crate::shell;

/// Syntax of bash that dash, the `/bin/sh` of Debian and Ubuntu, misreads without failing, and the result there.
const BASH_ONLY: [(&str, &str); 4] = [
    (
        "&>",
        "starts the program in the background, and the command ends without it",
    ),
    ("[[ ", "is always false"),
    ("(( ", "calculates nothing"),
    ("source ", "reads nothing"),
];

/// Slurm's variable with the number of an array's task.
const SLURM_NUMBER: &str = "SLURM_ARRAY_TASK_ID";

/// The options of `sbatch` without which a script has the same result, or fails.
const HARMLESS_SBATCH_OPTIONS: &str = "-A --account -c --cpus-per-task --comment -e --error -J --job-name --mail-type \
    --mail-user --mem --mem-per-cpu -o --output -p --partition -q --qos -t --time";

/// Its options that change nothing with the value 1.
const SBATCH_COUNTS: &str = "-N --nodes -n --ntasks --ntasks-per-node";

/// Checks a shell command of `mesos run`.
pub(super) fn check_command(command: &str, settings: &Settings) -> Result<(), String> {
    shell::check_spaces(command)?;
    check_slurm_number(command, settings)?;
    let syntax = shell::unquoted(command);
    if settings.shell.is_none() {
        // The text of a here-document is data.
        check_bash_syntax(syntax.split("<<").next().unwrap_or_default())?;
    }
    if syntax
        .trim_end()
        .strip_suffix('&')
        .is_some_and(|before| !before.ends_with('&'))
    {
        return Err("The program before the last '&' would be killed at once. Remove the '&', or add `wait`".to_owned());
    }
    Ok(())
}

/// Checks a script of `mesos submit`. `is_array` is whether it has `--array`.
pub(crate) fn check_script(
    script: &str,
    settings: &Settings,
    is_array: bool,
) -> Result<(), String> {
    for line in script.lines() {
        check_sbatch(line, is_array)?;
    }
    let first_line = script.lines().next().unwrap_or_default();
    let mut words = first_line
        .strip_prefix("#!")
        .unwrap_or("sh")
        .split_whitespace();
    let interpreter = words.find(|word| !word.ends_with("/env"));
    if interpreter.and_then(|path| path.rsplit('/').next()) == Some("sh") {
        return check_command(script, settings);
    }
    check_slurm_number(script, settings)
}

fn check_bash_syntax(syntax: &str) -> Result<(), String> {
    let has = |words: &str| {
        let mut befores = syntax
            .match_indices(words)
            .filter_map(|(start, _)| syntax.get(..start));
        befores.any(|before| words == "&>" || begins_command(before))
    };
    let is_list = |rest: &str| {
        let inner = rest.split_once('}').map_or("", |(inner, _)| inner);
        (inner.contains(',') || inner.contains("..")) && !inner.contains([' ', '\n', ':'])
    };
    let mut braces = syntax.split("${").flat_map(|part| part.split('{').skip(1));
    let list = braces
        .any(is_list)
        .then_some(("{a,b} or {1..3}", "stays as it is"));
    match BASH_ONLY.into_iter().find(|(words, _)| has(words)).or(list) {
        Some((words, result)) => Err(format!(
            "Commands run in /bin/sh. On Debian and Ubuntu, '{}' there {result}. Give --shell=bash, or --shell=sh if that is meant",
            words.trim()
        )),
        None => Ok(()),
    }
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

/// Refuses a script that reads Slurm's number, unless it sets that variable itself or `--env` does.
fn check_slurm_number(script: &str, settings: &Settings) -> Result<(), String> {
    let mut lines = script
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let is_set =
        settings.env.0.contains_key(SLURM_NUMBER) || script.contains(&format!("{SLURM_NUMBER}="));
    if !is_set && lines.any(|line| line.contains(SLURM_NUMBER)) {
        return Err(format!(
            "${SLURM_NUMBER} would be empty, since this is not Slurm. With --array, the number is in ${INPUT_VARIABLE}"
        ));
    }
    Ok(())
}

/// Refuses an `#SBATCH` line that would change the result.
fn check_sbatch(line: &str, is_array: bool) -> Result<(), String> {
    let Some(options) = line.strip_prefix("#SBATCH") else {
        return Ok(());
    };
    let mut words = options
        .split_whitespace()
        .take_while(|word| !word.starts_with('#'))
        .peekable();
    while let Some(word) = words.next() {
        let (name, attached) = match word.strip_prefix("--") {
            Some(_) => word.split_once('=').unwrap_or((word, "")),
            None if word.starts_with('-') => word.split_at_checked(2).unwrap_or((word, "")),
            None => continue,
        };
        let value = if attached.is_empty() {
            words.peek().copied().unwrap_or_default()
        } else {
            attached
        };
        let is_in = |list: &str| list.split_whitespace().any(|known| known == name);
        let is_harmless = is_in(HARMLESS_SBATCH_OPTIONS) || (is_in(SBATCH_COUNTS) && value == "1");
        if !(is_harmless || (is_array && is_in("-a --array"))) {
            return Err(format!(
                "'{line:.60}' would have no effect, since this is not Slurm. Remove it, and give a flag such as --array, --resources or --workdir"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_syntax_of_bash_needs_a_shell_by_name() {
        let bash = Settings {
            shell: Some("bash".to_owned()),
            ..Settings::default()
        };
        for command in [
            "work &> log",
            "if [[ -e a ]]; then b; fi",
            "cd a && source b; c",
            "echo {1..3}",
            "mkdir -p out/{a,b}",
            "if (( 4 > 3 )); then a; fi",
        ] {
            let refusal = check_command(command, &Settings::default()).unwrap_err();
            assert!(refusal.contains("--shell=bash"), "{command}");
            assert_eq!(check_command(command, &bash), Ok(()));
        }
        assert!(
            check_command("work & ", &bash)
                .unwrap_err()
                .contains("Remove")
        );
        for command in [
            "bash -c 'work &> log'",
            "a > log 2>&1 && b",
            "cp source target",
            "cat <<E\nsource a\nE",
            "echo ${A:-a,b} $(( 1 + 2 )) {}",
            r"echo \&",
            "a & wait # &",
        ] {
            assert_eq!(
                check_command(command, &Settings::default()),
                Ok(()),
                "{command}"
            );
        }
    }

    #[test]
    fn a_script_is_refused_only_if_its_result_would_change() {
        let check = |script| check_script(script, &Settings::default(), false);
        for (script, cause) in [
            ("[[ -e a ]]", "always false"),
            ("#!/usr/bin/env sh\nsource a", "reads nothing"),
            (
                "#!/bin/bash\ncat ${SLURM_ARRAY_TASK_ID}.in",
                "$MESOS_COMMAND_INPUT",
            ),
            ("#!/bin/bash\n#SBATCH --array=1-3", "--array=1-3"),
            ("#SBATCH -J a -N 2", "-N 2"),
            ("#SBATCH --gres=gpu:1", "--resources"),
        ] {
            assert!(check(script).unwrap_err().contains(cause), "{script}");
        }
        for script in [
            "echo a",
            "#!/bin/bash\n# $SLURM_ARRAY_TASK_ID\n[[ $SLURM_JOB_ID ]]",
            "#SBATCH --job-name=a -t 1:00 -N1 --ntasks 1 # --array",
        ] {
            assert_eq!(check(script), Ok(()), "{script}");
        }
        assert_eq!(
            check_script("#SBATCH -a 1-3", &Settings::default(), true),
            Ok(())
        );
    }
}
