//! Makes a command of the words of `mesos run`. One word is a shell command, and several are a program with its arguments.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use daemon::flags::Flags;

use crate::shell;

/// The endings of the files of `mesos deploy`.
const DEFINITION_ENDINGS: [&str; 3] = [".yaml", ".yml", ".json"];

/// Returns the shell command that runs the words. `stored` is the first command of a `--state`.
pub(super) fn command(flags: &Flags, stored: Option<&str>) -> Result<String, String> {
    let words = flags.rest();
    let joined = words.join(" ");
    let quoted = shell::quote(words);
    // A batch goes on as it has begun, whichever release has read its words.
    if let Some(stored) = stored.filter(|stored| *stored == joined || *stored == quoted) {
        return Ok(stored.to_owned());
    }
    if !flags.is_rest_verbatim() {
        check_first_word(words)?;
        check_late_flags(words, flags.within_rest())?;
        check_arguments(words)?;
    }
    match words {
        [only] => check_definition(only).map(|()| joined),
        _ => Ok(quoted),
    }
}

/// Refuses a first word that was meant as a flag. No shell would run it.
fn check_first_word(words: &[String]) -> Result<(), String> {
    let Some(first) = words.first().filter(|word| word.starts_with('-')) else {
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

/// Refuses a flag of `mesos run` among a program's arguments, since both may have a flag of that name.
fn check_late_flags(words: &[String], late_flags: &[String]) -> Result<(), String> {
    let is_shell_command = matches!(words, [only] if only.contains(' '));
    let (Some(program), Some(flag), false) = (words.first(), late_flags.first(), is_shell_command)
    else {
        return Ok(());
    };
    let name = flag.split('=').next().unwrap_or(flag);
    Err(format!(
        "{name} may be meant for `mesos run` or for {program}. Write it before {program}, or write -- before {program} to pass it on"
    ))
}

/// Refuses several words of which one was written for a shell, or for GNU parallel.
fn check_arguments(words: &[String]) -> Result<(), String> {
    let [program, arguments @ ..] = words else {
        return Ok(());
    };
    if arguments.iter().any(|word| word == ":::") {
        return Err(
            "::: is a sign of GNU parallel. For inputs, give --each-line or --array".to_owned(),
        );
    }
    let is_no_program = !arguments.is_empty() && program.contains([' ', '=', '$', '(', ';', '~']);
    let Some(word) = (is_no_program.then_some(program))
        .or_else(|| arguments.iter().find(|word| is_shell_syntax(word)))
    else {
        return Ok(());
    };
    let keep_syntax = |(index, word): (usize, &String)| {
        if (index == 0 && is_no_program) || is_shell_syntax(word) {
            word.clone()
        } else {
            shell::argument(word).to_string()
        }
    };
    let for_shell: Vec<String> = words.iter().enumerate().map(keep_syntax).collect();
    Err(format!(
        "'{word}' may be meant for a shell, or as it is. Give the command in one of these ways:\n  \
         for a shell:  {}\n  \
         as it is:     -- {}",
        shell::quote(&[for_shell.join(" ")]),
        shell::quote(words)
    ))
}

/// Returns whether a word is an operator, a redirection or an expansion. A word with a space is a text, as in `sh -c 'a | b'`.
fn is_shell_syntax(word: &str) -> bool {
    let is_redirection = word
        .trim_start_matches(|digit: char| digit.is_ascii_digit())
        .starts_with(['<', '>']);
    let is_expansion = word.split('$').skip(1).any(|rest| {
        rest.starts_with(|first: char| first.is_ascii_alphabetic() || "_{(".contains(first))
    });
    let is_operator = word.starts_with(['|', '&', '~', '`']) || word.ends_with([';', '&', '|']);
    !word.contains(char::is_whitespace) && (is_redirection || is_expansion || is_operator)
}

/// Refuses the name of a service file.
fn check_definition(word: &str) -> Result<(), String> {
    let is_data = Path::new(word)
        .metadata()
        .is_ok_and(|file| file.permissions().mode() & 0o111 == 0);
    if is_data
        && DEFINITION_ENDINGS
            .iter()
            .any(|ending| word.ends_with(ending))
    {
        return Err(format!(
            "{word} is no command. `mesos deploy {word}` runs the services and jobs in it"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use daemon::flags::Loaded;

    use super::*;
    use crate::commands::PROGRAM;

    fn read(words: &[&str], stored: Option<&str>) -> Result<String, String> {
        let words = words.iter().map(|word| (*word).to_owned());
        let Ok(Loaded::Run(flags)) = PROGRAM.load(words, []) else {
            panic!("invalid flags")
        };
        command(&flags, stored)
    }

    #[test]
    fn several_words_stay_apart() {
        for (words, expected) in [
            (&["a | b"][..], "a | b"),
            (&["make all", "--log=a"], "make all"),
            (&["sh", "-c", "exit $A"], "sh -c 'exit $A'"),
            (&["rm", "old notes.txt"], "rm 'old notes.txt'"),
            (&["find", "-name", "*.tmp"], "find -name '*.tmp'"),
            (&["echo", "x>100", "a$"], "echo 'x>100' 'a$'"),
            (&["rm", "--", "-r", "--log"], "rm -- -r --log"),
            (&["--", "a", "|", "--log=b"], "a '|' --log=b"),
        ] {
            assert_eq!(read(words, None).unwrap(), expected);
        }
    }

    #[test]
    fn words_for_a_shell_are_refused_with_both_spellings() {
        let refusal = read(&["a", "|", "b"], None).unwrap_err();
        assert!(
            refusal.contains("  'a | b'\n") && refusal.ends_with("-- a '|' b"),
            "{refusal}"
        );
        for words in [
            ["A=1", "env"],
            ["cd src", "x"],
            ["echo", "$HOME"],
            ["a", "2>&1"],
            ["a", ">b"],
            ["a", "b;"],
        ] {
            assert!(
                read(&words, None).unwrap_err().contains("for a shell"),
                "{words:?}"
            );
        }
    }

    #[test]
    fn the_spelling_for_a_shell_keeps_each_argument_whole() {
        let refusal = read(&["echo", "a b", ">", "my file"], None).unwrap_err();
        let command = shell::quote(&["echo 'a b' > 'my file'".to_owned()]);
        assert!(refusal.contains(&command), "{refusal}");
    }

    #[test]
    fn a_stored_batch_keeps_its_command() {
        assert_eq!(read(&["a", "|", "b"], Some("a | b")).unwrap(), "a | b");
    }

    #[test]
    fn the_habits_of_other_programs_are_refused() {
        for (words, advice) in [
            (&["-j4", "gzip", "{}"][..], "--at-most"),
            (&["gzip", ":::", "a"], "--each-line"),
            (&["./work", "--output=a"], "write -- before ./work"),
        ] {
            assert!(read(words, None).unwrap_err().contains(advice), "{words:?}");
        }
    }
}
