//! Converts a page of the documentation to a shell script, which runs its commands one after another.
//!
//! Blocks of the language `console` also show output, in which numbers and IDs may differ and `…` stands
//! for any text. Comments in the page tell what a reader does besides:
//!
//! - `<!-- stays open until: TEXT -->`: the next block, which must be `sh`, runs in another terminal.
//!   Waits until it has printed the text.
//! - `<!-- wait until: COMMAND -->`: waits until the command succeeds.
//! - `<!-- meanwhile: COMMAND -->`: runs the command.
//! - `<!-- saved as: FILE -->`: writes the next block to a file.
//! - `<!-- not run: REASON -->`: skips the next block.
//! - `<!-- needs: FILE -->`: names a file that `tests/install-tools manual` must install.
//! - `<!-- login: administrator -->`, `<!-- login: own -->`: on a cluster from `mesos init`, an administrator runs the
//!   commands between these. Her login is in `ADMIN_LOGIN`.
//! - `<!-- runs in: PLACE -->`: the rest of the page is for another machine than that of the tests.
//! - `<!-- on: ADDRESS… -->`: the rest of the section is for several machines. [`crate::guide`] runs it.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::Duration;

use regex::Regex;

use crate::Part;
use crate::machines::Machine;

/// Maximum time for all commands of a page on a machine.
const PAGE_TIMEOUT: Duration = Duration::from_secs(300);

/// Begins each script.
pub const PRELUDE: &str = r#"
folder=$PWD
wait_until() {
  for _ in {1..300}; do
    if (eval "$1") > /dev/null 2>&1; then return; fi
    sleep 0.1
  done
  echo "this never succeeded: $1"
  exit 1
}
"#;

/// A page of the documentation.
pub struct Page {
    /// Runs the commands in `bash -euo pipefail`. Writes the output of the shown command number `i` to the file `output.i`.
    pub script: String,
    shown: Vec<Shown>,
}

/// A command of a `console` block with its output.
struct Shown {
    command: String,
    output: Vec<String>,
}

impl Page {
    /// Reads a page. Returns `None` if it has no commands.
    pub fn read(path: &Path) -> Option<Self> {
        Self::parse(&fs::read_to_string(path).unwrap())
    }

    /// Does the same as [`read`](Self::read) with the text of a page.
    pub fn parse(page: &str) -> Option<Self> {
        let mut script = PRELUDE.to_owned();
        let mut shown = Vec::new();
        let mut stays_open = None;
        let mut terminals = 0;
        let mut file = None;
        let mut is_skipped = false;
        let mut lines = page.lines();
        while let Some(line) = lines.next() {
            match comment(line) {
                Some(("stays open until", text)) => stays_open = Some(text),
                Some(("wait until", command)) => {
                    writeln!(script, "wait_until '{command}'").unwrap()
                }
                Some(("meanwhile", command)) => writeln!(script, "{command}").unwrap(),
                Some(("login", "administrator")) => {
                    script += "export MESOS_LOGIN=${ADMIN_LOGIN:-}\n"
                }
                Some(("login", "own")) => script += "unset MESOS_LOGIN\n",
                Some(("saved as", name)) => file = Some(name),
                Some(("not run", _)) => is_skipped = true,
                Some(("needs", file)) => Part::Manual.require_file(file),
                Some(("runs in", _)) => break,
                Some(("on", _)) => _ = lines.find(|line| is_heading(line)),
                Some((other, _)) => panic!("unknown comment '{other}'"),
                None => {}
            }
            let Some(language) = line.strip_prefix("```") else {
                continue;
            };
            let block: Vec<_> = lines.by_ref().take_while(|line| *line != "```").collect();
            if std::mem::take(&mut is_skipped) {
                continue;
            }
            if let Some(file) = file.take() {
                let block = block.join("\n");
                writeln!(script, "cat > {file} <<'END OF FILE'\n{block}\nEND OF FILE").unwrap();
                continue;
            }
            match (language, stays_open.take()) {
                ("sh", None) => writeln!(script, "{}", block.join("\n")).unwrap(),
                ("sh", Some(text)) => {
                    let block = block.join("\n");
                    writeln!(
                        script,
                        "{{\n{block}\n}} > $folder/terminal.{terminals} 2>&1 &"
                    )
                    .unwrap();
                    writeln!(
                        script,
                        "wait_until 'grep -q \"{text}\" $folder/terminal.{terminals}'"
                    )
                    .unwrap();
                    terminals += 1;
                }
                ("console", None) => {
                    for line in block {
                        match line.strip_prefix("$ ") {
                            Some(command) => shown.push(Shown {
                                command: command.to_owned(),
                                output: Vec::new(),
                            }),
                            None => shown.last_mut().unwrap().output.push(line.to_owned()),
                        }
                        if let (true, Some(Shown { command, .. })) =
                            (line.starts_with("$ "), shown.last())
                        {
                            let number = shown.len() - 1;
                            writeln!(
                                script,
                                "{{ {command}\n}} > $folder/output.{number} 2>&1 || true"
                            )
                            .unwrap();
                        }
                    }
                }
                (_, Some(_)) => {
                    panic!("'stays open until' needs a block of 'sh', not of '{language}'")
                }
                (_, None) => {}
            }
        }
        (script != PRELUDE).then_some(Self { script, shown })
    }

    /// Runs the page on a machine, after some other commands. Panics if one fails, or prints something else than shown.
    pub fn follow(&self, before: &str, machine: &Machine) {
        let shell = machine.spawn_as(
            "root",
            &format!("{before}{}\necho the page has ended", self.script),
        );
        shell.wait_for_lines_within(PAGE_TIMEOUT, 1, &["the page has ended"]);
        if let Err(difference) = self.check_output(&machine.path("/root")) {
            panic!("{difference}");
        }
    }

    /// Returns the output of the shown commands, which is in a folder.
    pub(crate) fn outputs(&self, folder: &Path) -> Vec<String> {
        let read = |number| fs::read_to_string(folder.join(format!("output.{number}"))).unwrap();
        (0..self.shown.len()).map(read).collect()
    }

    /// Compares the output of the commands, which is in a folder, with the page.
    pub fn check_output(&self, folder: &Path) -> Result<(), String> {
        for (shown, printed) in self.shown.iter().zip(self.outputs(folder)) {
            if !matches(shown, &printed) {
                let command = &shown.command;
                return Err(format!("`{command}` printed something else:\n{printed}"));
            }
        }
        Ok(())
    }
}

/// Returns the name and the value of a comment.
pub(crate) fn comment(line: &str) -> Option<(&str, &str)> {
    line.strip_prefix("<!-- ")?
        .strip_suffix(" -->")?
        .split_once(": ")
}

/// Returns whether a line begins a section. A single `#` may begin a comment of the shell.
pub(crate) fn is_heading(line: &str) -> bool {
    line.starts_with("##")
}

/// Returns the output without numbers, IDs and the width of columns.
fn normalized<'a>(lines: impl IntoIterator<Item = &'a str>) -> String {
    let id = Regex::new("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}").unwrap();
    let number = Regex::new(r"\d+(\.\d+)?").unwrap();
    let words = |line: &str| {
        let line = id.replace_all(line, "ID");
        let line = number.replace_all(&line, "0");
        line.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    // Slow machines log this warning.
    let lines = lines
        .into_iter()
        .filter(|line| !line.contains("a handler was slow"));
    let lines: Vec<_> = lines.map(words).collect();
    lines.join("\n").trim().to_owned()
}

fn matches(shown: &Shown, printed: &str) -> bool {
    let expected = normalized(shown.output.iter().map(String::as_str));
    let parts: Vec<_> = expected
        .split('…')
        .map(|part| regex::escape(part.trim()))
        .collect();
    let pattern = format!("(?s)^{}$", parts.join(".*"));
    Regex::new(&pattern)
        .unwrap()
        .is_match(&normalized(printed.lines()))
}
