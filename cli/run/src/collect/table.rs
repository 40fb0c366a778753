//! The table in a folder of results, which leads from each command's input to its files.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::path::PathBuf;

use scheduler_batch::api::CommandStatus;

use super::Folder;

pub(super) const FILE: &str = "commands.tsv";
const HEAD: &str = "number\tname\tinput\tstate\texit_code\tfiles\n";

/// Stands for a value that is missing.
const NONE: &str = "-";

/// A table that is being written. It replaces the earlier one once it is complete.
pub struct Table<'a> {
    folder: &'a Folder,
    part: PathBuf,
    file: BufWriter<File>,
}

impl Folder {
    /// Starts to write the table of the commands `NAME-1`, `NAME-2` … The lines of other batches stay.
    ///
    /// # Errors
    ///
    /// If the file can't be written.
    pub fn table(&self, name: &str) -> Result<Table<'_>, String> {
        let part = self
            .path
            .join(format!(".{FILE}.{}.part", std::process::id()));
        let mut file = BufWriter::new(File::create(&part).map_err(|it| unwritable(self, &it))?);
        file.write_all(HEAD.as_bytes())
            .map_err(|it| unwritable(self, &it))?;
        let earlier = File::open(self.path.join(FILE)).map(BufReader::new);
        let lines = earlier
            .into_iter()
            .flat_map(|it| it.lines().map_while(Result::ok).skip(1));
        let is_own = |line: &str| {
            line.split('\t')
                .nth(1)
                .is_none_or(|command| is_command_of(name, command.trim_start_matches('\'')))
        };
        for line in lines.filter(|it| !is_own(it)) {
            writeln!(file, "{line}").map_err(|it| unwritable(self, &it))?;
        }
        Ok(Table {
            folder: self,
            part,
            file,
        })
    }
}

impl Table<'_> {
    /// Adds the line of a command. One without an input has its own text there.
    ///
    /// # Errors
    ///
    /// If the file can't be written.
    pub fn add(&mut self, command: &CommandStatus) -> Result<(), String> {
        let input = command.input.as_ref().unwrap_or(&command.command);
        let input = cell(input);
        let exit_code = command.exit_code.map(|it| it.to_string());
        let files = self.folder.main_copy(&command.name).map(|name| cell(&name));
        let [exit_code, files] = [&exit_code, &files].map(|it| it.as_deref().unwrap_or(NONE));
        let number = command.number;
        let name = cell(&command.name);
        let state = command.state.word();
        writeln!(
            self.file,
            "{number}\t{name}\t{input}\t{state}\t{exit_code}\t{files}"
        )
        .map_err(|it| unwritable(self.folder, &it))
    }

    /// Gives the table its name.
    ///
    /// # Errors
    ///
    /// If the file can't be written.
    pub fn finish(mut self) -> Result<(), String> {
        let renamed = self
            .file
            .flush()
            .and_then(|()| fs::rename(&self.part, self.folder.path.join(FILE)));
        renamed.map_err(|it| unwritable(self.folder, &it))
    }
}

impl Drop for Table<'_> {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.part);
    }
}

/// Writes a text so that Python, R and spreadsheets read it as one cell, and as no formula.
fn cell(text: &str) -> String {
    let mut cell = text
        .replace('\t', r"\t")
        .replace('\n', r"\n")
        .replace('\r', r"\r");
    let start = cell.trim();
    let is_number = start.parse::<f64>().is_ok_and(f64::is_finite);
    if start.starts_with(['=', '+', '-', '@']) && !is_number && start != NONE {
        cell.insert(0, '\'');
    }
    if cell.contains('"') {
        cell = format!("\"{}\"", cell.replace('"', "\"\""));
    }
    cell
}

/// Returns whether a name such as `build-7` is that of a command of this batch.
pub(super) fn is_command_of(batch: &str, command: &str) -> bool {
    let parts = command.rsplit_once('-');
    parts.is_some_and(|(name, number)| name == batch && number.parse::<usize>().is_ok())
}

fn unwritable(folder: &Folder, error: &io::Error) -> String {
    format!(
        "Can't write '{}': {error}",
        folder.path.join(FILE).display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quotes_and_formulas_change_a_cell() {
        for ordinary in ["a b.txt", "it's #1", "-5", "+1.5e3", "-", "a=b", r"C:\new"] {
            assert_eq!(cell(ordinary), ordinary);
        }
        for (text, written) in [
            ("\"open", r#""""open""#),
            ("5\" disk", r#""5"" disk""#),
            ("=1+1", "'=1+1"),
            (" @a", "' @a"),
            ("-inf", "'-inf"),
            ("=A(\"b\")", r#""'=A(""b"")""#),
            ("a\tb", r"a\tb"),
        ] {
            assert_eq!(cell(text), written);
        }
    }
}
