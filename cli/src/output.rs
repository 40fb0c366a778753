//! Prints the results and messages of commands.

pub(crate) mod batch;
pub(crate) mod hints;
pub(crate) mod hosted;
pub(crate) mod status;

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::io::{self, IsTerminal as _, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use messages::json;
use serde::Serialize;

use crate::table::table;

/// Maximum number of items that a message names.
const MAX_NAMED: usize = 10;

/// Whether texts go to standard error, because standard output is for JSON.
static IS_OUTPUT_FOR_JSON: AtomicBool = AtomicBool::new(false);

/// The flag of a command that lists or shows something.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct Format {
    /// Prints JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

impl Format {
    /// Prints a table whose cells are all there is to know. In JSON, each row is an object with the titles as its keys.
    pub(crate) fn print_table<const N: usize>(
        self,
        titles: [&str; N],
        rows: &[[String; N]],
    ) -> Result<(), Box<dyn Error>> {
        if !self.json {
            return print_text(&table(titles, rows));
        }
        let keys = titles.map(str::to_lowercase);
        let objects: Vec<BTreeMap<_, _>> = rows
            .iter()
            .map(|row| keys.iter().zip(row).collect())
            .collect();
        print_pretty(&objects)
    }
}

/// Writes to standard output. A reader that closes its end early, such as `head`, is no error.
pub(crate) fn print(text: &[u8]) -> Result<(), Box<dyn Error>> {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(text).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

/// Writes a text that may contain names and messages of tasks.
pub(crate) fn print_text(text: &str) -> Result<(), Box<dyn Error>> {
    if IS_OUTPUT_FOR_JSON.load(Ordering::Relaxed) {
        return Ok(io::stderr().write_all(printable(text).as_bytes())?);
    }
    print(printable(text).as_bytes())
}

/// Sends all further texts to standard error, for a command that reports its progress and then prints JSON.
pub(crate) fn keep_output_for_json() {
    IS_OUTPUT_FOR_JSON.store(true, Ordering::Relaxed);
}

/// Writes a message that may name a command to run next.
pub(crate) fn print_hint(message: &str) -> Result<(), Box<dyn Error>> {
    print_text(&hints::polish(message))
}

/// Writes a value as a line of JSON.
pub(crate) fn print_json<T: Serialize>(value: &T) -> Result<(), Box<dyn Error>> {
    let mut text = json::to_json(value)?;
    text.push(b'\n');
    print(&text)
}

/// Writes a value as indented JSON.
pub(crate) fn print_pretty(value: &impl Serialize) -> Result<(), Box<dyn Error>> {
    print(printable(&format!("{:#}\n", serde_json::to_value(value)?)).as_bytes())
}

/// Writes a line that is not the command's result to standard error.
pub(crate) fn note(line: &str) {
    let _ = writeln!(io::stderr(), "{}", printable(&hints::polish(line)));
}

/// Joins the first few items by commas.
pub(crate) fn some_of(items: &[String]) -> String {
    let mut text = items.get(..MAX_NAMED).unwrap_or(items).join(", ");
    if items.len() > MAX_NAMED {
        let _ = write!(text, ", … ({} in all)", items.len());
    }
    text
}

/// Replaces control characters, which could change what the terminal shows.
pub(crate) fn printable(text: &str) -> String {
    let is_unsafe = |character: char| character.is_control() && !matches!(character, '\n' | '\t');
    text.replace(is_unsafe, "\u{fffd}")
}

/// Asks the user whether to go on. Returns `None` without a terminal.
pub(crate) fn confirm(warning: &str) -> io::Result<Option<bool>> {
    if !io::stdin().is_terminal() {
        return Ok(None);
    }
    note(&format!("{warning} Go on? [y/N]"));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(Some(matches!(answer.trim(), "y" | "Y" | "yes")))
}

/// Fails unless the user agrees, at the terminal or by a flag.
pub(crate) fn ask_user(warning: &str, has_flag: bool, flag: &str) -> Result<(), Box<dyn Error>> {
    if has_flag || confirm(warning)?.ok_or_else(|| format!("{warning} Add {flag} to confirm."))? {
        return Ok(());
    }
    Err("Nothing has changed.".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_are_cut() {
        let items: Vec<_> = (0..12).map(|number| number.to_string()).collect();
        assert_eq!(some_of(&items[..2]), "0, 1");
        assert!(some_of(&items).ends_with("8, 9, … (12 in all)"));
    }
}
