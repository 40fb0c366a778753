//! Starts simple shell commands without the shell, as make(1) does. The shell costs more than a short program.
//!
//! The status must be the one that the shell would give. Shells differ in that, so a shared executor tries its own once.

use std::ffi::OsStr;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::process::Stdio;

use rustix::process::Signal;

use crate::children::Children;
use crate::command::{Command, SHELL, Variables};
use crate::exit::Exit;

/// The first bytes of a compiled program.
const ELF_MAGIC: [u8; 4] = *b"\x7fELF";

/// A shell adds this to the number of the signal that has ended its child.
const SIGNAL_STATUS_BASE: i32 = 128;

/// The way in which `sh -c` runs a single program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shell {
    /// It becomes the program, as bash does.
    Executes,
    /// It waits for the program, as Debian's dash does. So the program doesn't lead its process group, which matters to
    /// setsid(1), and its end by a signal becomes an exit status.
    Forks,
}

impl Shell {
    /// Lets this machine's shell run a program that kills itself. Returns `None` if the result is neither kind's.
    pub(crate) async fn detect(children: &Children) -> Option<Self> {
        let mut shell = std::process::Command::new(SHELL);
        shell.args(["-c", &format!("{SHELL} -c 'kill -9 $$'")]);
        let (_, exit) = children.spawn(shell.stderr(Stdio::null())).ok()?;
        let exit = exit.await.ok()?;
        let killed = Exit::Signal {
            number: Signal::KILL.as_raw(),
            core_dumped: false,
        };
        let mut kinds = [Self::Executes, Self::Forks].into_iter();
        kinds.find(|kind| kind.exit_after(killed) == exit)
    }

    /// Returns the end of the shell whose program has ended in this way.
    pub(crate) const fn exit_after(self, program: Exit) -> Exit {
        match (self, program) {
            (Self::Forks, Exit::Signal { number, .. }) => Exit::Status(SIGNAL_STATUS_BASE + number),
            _ => program,
        }
    }
}

/// Returns a shell command without the shell, if that would only split it into words and start a compiled program.
/// Scripts keep the shell, since many signal their parent or their process group. So does a program with an argument
/// that could name a script, as in `/bin/bash job`. `folder` is the working directory. The result has no variables.
pub(crate) fn bypass(command: &Command, folder: &Path) -> Option<Command> {
    let arguments = plain_words(text(command)?, &command.variables)?;
    let (program, rest) = arguments.split_first()?;
    let program = program.clone();
    (rest.iter().all(|it| is_option_or_number(it)) && is_compiled(&folder.join(&program))).then(
        || Command {
            program,
            arguments,
            variables: Variables::new(),
        },
    )
}

/// Returns the program or script that a shell command such as `exec ./run "${INPUT}"` becomes. All shells do the same
/// with it. The result has no variables.
pub(crate) fn executed(command: &Command) -> Option<Command> {
    let arguments = plain_words(text(command)?.strip_prefix("exec ")?, &command.variables)?;
    Some(Command {
        program: arguments.first().filter(|it| !it.starts_with('-'))?.clone(),
        arguments,
        variables: Variables::new(),
    })
}

/// Returns the text of a shell command.
fn text(command: &Command) -> Option<&str> {
    match &command.arguments[..] {
        [_, option, text] if command.program == SHELL && option == "-c" => Some(text),
        _ => None,
    }
}

/// Returns the words of a text that starts with a path, and has no syntax but `"${MESOS_…}"`. A name without a slash could
/// be a built-in command, and a shell sets some other variables itself.
fn plain_words(text: &str, variables: &Variables) -> Option<Vec<String>> {
    let words = text.split(' ').filter(|word| !word.is_empty());
    let words: Option<Vec<_>> = words.map(|word| expand(word, variables)).collect();
    words.filter(|all| {
        all.first()
            .is_some_and(|it| it.contains('/') && !it.contains('='))
    })
}

fn expand(word: &str, variables: &Variables) -> Option<String> {
    let mut parts = word.split("\"${MESOS_");
    let mut expanded = plain(parts.next()?)?.to_owned();
    for part in parts {
        let (name, rest) = part.split_once("}\"")?;
        expanded += variables
            .get(OsStr::new(&format!("MESOS_{name}")))?
            .to_str()?;
        expanded += plain(rest)?;
    }
    Some(expanded)
}

fn plain(text: &str) -> Option<&str> {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "/._-+=,:@%".contains(it);
    text.chars().all(is_plain).then_some(text)
}

fn is_option_or_number(word: &str) -> bool {
    (word.starts_with('-') && !word.contains('/')) || word.parse::<f64>().is_ok()
}

fn is_compiled(program: &Path) -> bool {
    // Opening anything but a regular file can block, or have effects.
    if !program.is_file() {
        return false;
    }
    let mut start = [0; ELF_MAGIC.len()];
    let read = File::open(program).and_then(|mut file| file.read_exact(&mut start));
    read.is_ok() && start == ELF_MAGIC
}

#[cfg(test)]
mod tests {
    use messages::v1::CommandInfo;

    use super::*;

    fn command(text: &str) -> Command {
        let info = CommandInfo {
            value: Some(text.to_owned()),
            ..CommandInfo::default()
        };
        Command::new(&info, Variables::new()).unwrap()
    }

    #[test]
    fn exec_with_plain_words_and_quoted_variables_needs_no_shell() {
        let words = |text| {
            let mut command = command(text);
            command.variables.insert("MESOS_A".into(), "x *".into());
            executed(&command).map(|it| it.arguments.join("|"))
        };
        let plain = words(r#"exec ./run in/"${MESOS_A}".txt b"#);
        assert_eq!(plain.unwrap(), "./run|in/x *.txt|b");
        for text in [
            "./run",
            "exec run",
            "exec ./run > a",
            "exec ./run ${MESOS_A}",
            r#"exec ./run "${MESOS_A}"*"#,
            r#"exec ./run "${MESOS_A:-b}""#,
            r#"exec ./run "${MESOS_A} ${MESOS_A}""#,
        ] {
            assert_eq!(words(text), None, "{text}");
        }
    }

    #[test]
    fn only_a_compiled_program_with_plain_words_needs_no_shell() {
        let folder = tempfile::tempdir().unwrap();
        for (name, content) in [("run", &ELF_MAGIC), ("script", b"#!/b")] {
            std::fs::write(folder.path().join(name), content).unwrap();
        }
        let words = |text| bypass(&command(text), folder.path()).map(|it| it.arguments.join("|"));
        let plain = words(" ./run  --seed=5 0.5");
        assert_eq!(plain.unwrap(), "./run|--seed=5|0.5");
        for text in [
            "",
            "run a/b",
            "./script",
            "./run script",
            "./run --file=/script",
            "./missing",
            "A=/b ./run",
            "./run $A",
            "./run *",
            "./run ~",
            "./run 'a b'",
            "./run > a",
            "./run # a",
            "./run\n./other",
        ] {
            assert_eq!(words(text), None, "{text}");
        }
    }
}
