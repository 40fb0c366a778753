//! The value of a flag in a file.
//!
//! Apache Mesos takes a file as it is. So does this reader wherever that gives a valid value, and it warns of what
//! looks like a mistake. Only where it doesn't, a ` #` begins a comment.

use std::io;
use std::path::Path;

use super::{Flag, Kind, MasterLocator, Secret};
use crate::text_file::{self, Line, LineError, TextFile};

const SIGN_IN_VALUE: &str = "'#' is part of the value; give a comment a line of its own";

/// The file of a flag, or of one part of its value.
struct Reader<'a> {
    flag: &'a Flag,
    /// The start of the value, which is not in the file: the name of a part, with its colon.
    prefix: &'a str,
    doubts: Vec<LineError>,
}

/// Reads the value of a flag. It is empty if the file has nothing but comments.
pub(super) fn read(flag: &Flag, path: &Path, warnings: &mut Vec<String>) -> io::Result<String> {
    let (file, mut reader) = (text_file::read(path)?, Reader::new(flag, ""));
    let value = match flag.kind {
        Kind::Text if flag.secret == Secret::All => file.verbatim()?.to_owned(),
        Kind::Json if file.is_json() => file.json()?,
        Kind::Json if file.lines()?.is_empty() => {
            return Err(io::Error::other("it is empty; expected JSON"));
        }
        _ if flag.folder && file.is_json() => file.json()?,
        _ if flag.folder => reader.pairs(&file)?,
        _ => reader.only_value(&file)?,
    };
    reader.warn(path, warnings);
    Ok(value)
}

/// Reads the value of the part `name` of a flag, such as `attributes/rack`.
pub(super) fn read_part(
    flag: &Flag,
    name: &str,
    path: &Path,
    warnings: &mut Vec<String>,
) -> io::Result<String> {
    let prefix = format!("{name}:");
    let mut reader = Reader::new(flag, &prefix);
    let value = reader.only_value(&text_file::read(path)?)?;
    reader.warn(path, warnings);
    Ok(value)
}

/// Reads a file with one value, such as `/etc/mesos/zk`. The value is empty if there is none.
///
/// # Errors
///
/// Fails if the file can't be read, or has several values.
pub fn read_value(path: &Path) -> io::Result<String> {
    const MASTER: Flag = Flag::text("master", "").secret(Secret::Credentials);
    read(&MASTER, path, &mut Vec::new())
}

impl<'a> Reader<'a> {
    const fn new(flag: &'a Flag, prefix: &'a str) -> Self {
        let doubts = Vec::new();
        Self {
            flag,
            prefix,
            doubts,
        }
    }

    fn warn(self, path: &Path, warnings: &mut Vec<String>) {
        let path = path.display();
        warnings.extend(self.doubts.iter().map(|doubt| format!("'{path}': {doubt}")));
    }

    /// Returns whether `whole` is a valid value. `shorter` is the other way to read the file.
    fn accepts(&self, whole: &str, shorter: &str) -> bool {
        let is_master = |text: &str| text.parse::<MasterLocator>().is_ok();
        match (self.flag.check, self.flag.kind) {
            (Some(check), _) => check(&format!("{}{whole}", self.prefix)).is_ok(),
            // A daemon must find the folder that it has used so far.
            (None, Kind::Path) => Path::new(whole).exists() || !Path::new(shorter).exists(),
            // The sign is in a password.
            _ => self.flag.secret == Secret::Credentials && is_master(whole) && !is_master(shorter),
        }
    }

    fn only_value(&mut self, file: &TextFile) -> Result<String, LineError> {
        let values = self.values(file, true)?;
        let texts: Vec<_> = values.iter().map(|(_, value)| value.as_str()).collect();
        let whole = texts.join("\n");
        match values.as_slice() {
            [] => Ok(self.value_with_sign(file).unwrap_or_default()),
            [_] => Ok(whole),
            [(_, first), (line, _), ..] => {
                let error = line.error(
                    "expected one value; separate the parts of a list by commas, and begin comments with '#'",
                );
                if !self.accepts(&whole, first) {
                    return Err(error);
                }
                self.doubts.push(error);
                Ok(whole)
            }
        }
    }

    /// Returns the only line of a file if it is a value such as `#ff0000`, and not a comment.
    fn value_with_sign(&mut self, file: &TextFile) -> Option<String> {
        let mut lines = file.raw_lines();
        let line = lines.next().filter(|_| lines.next().is_none())?;
        let rest = line.text.trim_start_matches('#');
        let is_word = rest.starts_with(|it: char| !it.is_whitespace());
        let is_valid = self.flag.check.is_some() && self.accepts(line.text, "");
        (is_word && is_valid && line.check_encoding().is_ok()).then(|| {
            self.doubts.push(line.error(SIGN_IN_VALUE));
            line.text.to_owned()
        })
    }

    /// Joins lines of `name:value;…`.
    fn pairs(&mut self, file: &TextFile) -> Result<String, LineError> {
        let values = self.values(file, false)?;
        if let [(_, value)] = values.as_slice()
            && value.starts_with("file://")
        {
            return Ok(value.clone());
        }
        for (line, value) in &values {
            let comma = || line.error("remove the comma at its end; pairs are separated by ';'");
            let comma = value.ends_with(',').then(comma);
            match self.flag.check.and_then(|check| check(value).err()) {
                Some(cause) => return Err(comma.unwrap_or_else(|| line.error(cause))),
                None => self.doubts.extend(comma),
            }
        }
        let values = values.iter().map(|(_, value)| value.trim_end_matches(';'));
        Ok(values.collect::<Vec<_>>().join(";"))
    }

    /// Returns the values with their first lines. A value goes on after a backslash, within brackets, and
    /// after a comma if it `is_list`.
    fn values<'f>(
        &mut self,
        file: &'f TextFile,
        is_list: bool,
    ) -> Result<Vec<(Line<'f>, String)>, LineError> {
        let mut values: Vec<(Line<'_>, String)> = Vec::new();
        let (mut open_brackets, mut goes_on) = (0usize, false);
        let lines = file.raw_lines().filter(|it| !it.text.starts_with('#'));
        let mut lines = lines.peekable();
        while let Some(line) = lines.next() {
            let line = self.value(line)?;
            let text = line.text.strip_suffix('\\').map(str::trim_end);
            // In the last line, only one that stands alone is no part of the value.
            let text = text.filter(|it| lines.peek().is_some() || it.len() + 1 < line.text.len());
            match values.last_mut().filter(|_| goes_on) {
                Some((_, value)) => value.push_str(text.unwrap_or(line.text)),
                None => values.push((line, text.unwrap_or(line.text).to_owned())),
            }
            open_brackets += line.text.matches(['[', '{']).count();
            open_brackets = open_brackets.saturating_sub(line.text.matches([']', '}']).count());
            goes_on = text.is_some() || open_brackets > 0 || (is_list && line.text.ends_with(','));
        }
        if let Some((line, _)) = values.last().filter(|_| open_brackets > 0) {
            let error = line.error("a bracket is not closed");
            match is_list {
                true => self.doubts.push(error),
                false => return Err(error),
            }
        }
        Ok(values)
    }

    /// Returns the value in a line.
    fn value<'f>(&mut self, line: Line<'f>) -> Result<Line<'f>, LineError> {
        let mut kept = line.without_comment();
        match line.value() {
            // It is between quotes.
            Ok(value) if value.text != kept.text => return Ok(value),
            Ok(_) => {}
            Err(error) if !matches!(self.flag.kind, Kind::Text | Kind::Path) => return Err(error),
            Err(error) => self.doubts.push(error),
        }
        if kept != line && line.check_encoding().is_ok() && self.accepts(line.text, kept.text) {
            self.doubts.push(line.error(SIGN_IN_VALUE));
            kept = line;
        }
        kept.check_encoding().map(|()| kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: Flag = Flag::text("text", "");
    const PAIRS: Flag =
        TEXT.folder()
            .checked(|text| match text.contains(':') && !text.contains('/') {
                true => Ok(()),
                false => Err("no pair".to_owned()),
            });

    /// Returns the value, and the warnings.
    fn value(flag: Flag, content: &str) -> Result<(String, String), String> {
        let (file, mut warnings) = (tempfile::NamedTempFile::new().unwrap(), Vec::new());
        std::fs::write(file.path(), content).unwrap();
        let value = read(&flag, file.path(), &mut warnings).map_err(|error| error.to_string())?;
        Ok((value, warnings.join("\n")))
    }

    #[test]
    fn values_are_those_of_clean_files() {
        let master = TEXT.secret(Secret::Credentials);
        for (flag, content, expected) in [
            (TEXT, "\u{feff}# Where\r\n\"/var/x\" # ok\r\n\r\n", "/var/x"),
            (TEXT, "a,\n  # b,\n  c,\\\nd\n", "a,c,d"),
            (TEXT, "[::1]:5050", "[::1]:5050"),
            (TEXT.free_text(), "# nothing\n", ""),
            (TEXT.secret(Secret::All), "\u{feff}#\"a\r\n", "#\"a"),
            (Flag::integer("port", ""), "5050 # usual", "5050"),
            (Flag::path("path", ""), "/ # it exists", "/"),
            (master, "zk://a:1/m # ask ann@a", "zk://a:1/m"),
            (
                PAIRS,
                "a:1;\r\nb:[1-2,\n 4-5\n]\nc:3",
                "a:1;b:[1-2,4-5];c:3",
            ),
            (PAIRS, "a:1\nb:2;a:3", "a:1;b:2;a:3"),
            (PAIRS, "a:1 # and/or", "a:1"),
            (PAIRS, "a:C:\\", "a:C:\\"),
            (PAIRS, "file:///a\n", "file:///a"),
            (PAIRS, "#\n[1]", " \n[1]"),
            (Flag::json("json", ""), "# Rules\nfile:///a\n", "file:///a"),
        ] {
            let expected = (expected.to_owned(), String::new());
            assert_eq!(value(flag, content).unwrap(), expected, "{content}");
        }
    }

    #[test]
    fn a_valid_value_stays_as_it_is_written_with_a_warning() {
        for (flag, content, warning) in [
            (PAIRS, "note:row #A;zone:b", "'#' is part of the value"),
            (TEXT.free_text(), "Prod # east", "'#' is part of the value"),
            (TEXT.free_text(), "#1", "'#' is part of the value"),
            (Flag::path("path", ""), "/none/disk #b", "'#' is part"),
            (
                TEXT.secret(Secret::Credentials),
                "zk://u:p #w@a:1/m",
                "'#' is part",
            ),
            (PAIRS, "screen:15\"", "a quote has no partner"),
            (PAIRS, "a:1,", "remove the comma"),
            (TEXT, "'90s", "a quote is not closed"),
            (TEXT, "a\u{200b}b", "U+200B"),
            (TEXT, "a [b", "a bracket is not closed"),
            (TEXT.free_text(), "a\nb", "line 2: expected one value"),
        ] {
            let (found, warnings) = value(flag, content).unwrap();
            assert_eq!(found, content);
            assert!(warnings.contains(warning), "{content}: {warnings}");
        }
    }

    #[test]
    fn ambiguous_files_are_refused_with_the_line() {
        for (flag, content, error) in [
            (TEXT, "/a\n\n/b", "line 3: expected one value"),
            (
                Flag::integer("port", ""),
                "\"1",
                "line 1: a quote is not closed",
            ),
            (PAIRS, "a,\nb:2", "line 1: remove the comma"),
            (PAIRS, "a:[1-2\nb:2", "line 1: a bracket is not closed"),
            (Flag::json("json", ""), "# a\n", "it is empty"),
            (PAIRS, "a:1\nb", "line 2: no pair"),
            (PAIRS, "[1,\n]", "line 2: trailing comma"),
        ] {
            let text = value(flag, content).unwrap_err();
            assert!(text.starts_with(error), "{text}");
        }
    }
}
