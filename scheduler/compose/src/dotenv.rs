//! Reads `.env` and the files of `env_file`.

use runtime_core::text_file::TextFile;

use crate::interpolate::{Variables, interpolate, look_up};
use crate::report::Report;

/// Maximum size of a file.
const MAX_FILE_BYTES: usize = 1 << 20;

/// The warning for a file that refers to a variable without a value. The name may be a part of a password.
pub(crate) const UNSET: &str =
    "has a $NAME that is not set, and so becomes empty. Put a value with '$' in single quotes";

const NO_ASSIGNMENT: &str = "write NAME=VALUE, or begin a comment with '#'";

/// The reason why a file can't be used: a line, and a sentence that quotes no value.
pub(crate) type LineError = (usize, String);

/// Adds the variables of a file to `found`. A reference takes its value from `outer`, and else from `found`.
/// Returns whether a reference was in neither.
pub(crate) fn read(
    bytes: &[u8],
    outer: &[&Variables],
    found: &mut Variables,
    report: &Report,
) -> Result<bool, LineError> {
    parse(bytes, Some(outer), found, report)
}

/// Returns the variables of a service file's `env_file`. Its references stay, since the scheduler replaces them.
///
/// # Errors
///
/// The number of the first line that can't be used, and the cause.
pub fn read_env_file(bytes: &[u8]) -> Result<Variables, LineError> {
    let mut found = Variables::new();
    parse(bytes, None, &mut found, &Report::default())?;
    Ok(found)
}

fn parse(
    bytes: &[u8],
    outer: Option<&[&Variables]>,
    found: &mut Variables,
    report: &Report,
) -> Result<bool, LineError> {
    let text = decode(bytes)?;
    let mut parser = Parser {
        rest: &text,
        outer,
        found,
        report,
        has_unset: false,
    };
    loop {
        parser.rest = parser.rest.trim_start();
        let start = text.len() - parser.rest.len();
        if parser.rest.is_empty() {
            return Ok(parser.has_unset);
        }
        if let Err(message) = parser.statement() {
            let earlier_lines = text.bytes().take(start).filter(|it| *it == b'\n').count();
            return Err((earlier_lines + 1, message));
        }
    }
}

/// Adds the variables of a file with `format: raw`, in which quotes and `$` have no meaning.
pub(crate) fn read_raw(
    bytes: &[u8],
    outer: &Variables,
    found: &mut Variables,
) -> Result<(), LineError> {
    for (number, line) in (1..).zip(decode(bytes)?.lines().map(str::trim_start)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, value) = match line.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (line, outer.get(line).map(String::as_str)),
        };
        check(name, value.unwrap_or_default()).map_err(|it| (number, it))?;
        found.extend(value.map(|it| (name.to_owned(), it.to_owned())));
    }
    Ok(())
}

fn decode(bytes: &[u8]) -> Result<String, LineError> {
    if bytes.len() > MAX_FILE_BYTES {
        return Err((
            1,
            format!("the file is larger than {} MB", MAX_FILE_BYTES >> 20),
        ));
    }
    let file = TextFile::decode(bytes);
    Ok(file
        .untrimmed_lines()
        .flat_map(|it| [it.text, "\n"])
        .collect())
}

fn check(name: &str, value: &str) -> Result<(), String> {
    let is_in_name = |it: char| it.is_alphanumeric() || "_.-[]".contains(it);
    if name.is_empty() || !name.chars().all(is_in_name) {
        Err(NO_ASSIGNMENT.to_owned())
    } else if value.contains('\0') {
        Err(format!("{name} is not UTF-8: save the file as UTF-8"))
    } else {
        Ok(())
    }
}

/// Refuses an unquoted value that a word processor has changed.
fn check_typed(value: &str) -> Result<(), String> {
    if value.starts_with(['“', '‘', '„']) || value.contains(['\u{a0}', '\u{200b}', '\u{feff}'])
    {
        return Err(
            "has a curly quote or an invisible character: type it again, or put it in quotes"
                .to_owned(),
        );
    }
    Ok(())
}

/// Turns `$$` into `$`, and leaves `${NAME}`. Refuses any other `$` that Compose would replace.
fn keep_references(written: &str) -> Result<String, String> {
    let is_in_name = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let parts: Vec<&str> = written.split("$$").collect();
    for rest in parts.iter().flat_map(|part| part.split('$').skip(1)) {
        let is_replaced = match rest.strip_prefix('{') {
            Some(name) => !name.trim_start_matches(is_in_name).starts_with('}'),
            None => rest.starts_with(|first: char| is_in_name(first) && !first.is_ascii_digit()),
        };
        if is_replaced {
            return Err("has a '$' that is not replaced here: write the value itself, or put it in single quotes".to_owned());
        }
    }
    Ok(parts.join("$"))
}

struct Parser<'a> {
    rest: &'a str,
    /// The variables around a Compose project. `None` if references stay as they are.
    outer: Option<&'a [&'a Variables]>,
    found: &'a mut Variables,
    report: &'a Report,
    has_unset: bool,
}

impl<'a> Parser<'a> {
    fn rest_of_line(&mut self) -> &'a str {
        let (line, rest) = self.rest.split_once('\n').unwrap_or((self.rest, ""));
        self.rest = rest;
        line
    }

    /// Reads a comment, `NAME`, `NAME=VALUE` or `NAME: VALUE`.
    fn statement(&mut self) -> Result<(), String> {
        if self.rest.starts_with('#') {
            self.rest_of_line();
            return Ok(());
        }
        let exported = self
            .rest
            .strip_prefix("export")
            .filter(|it| it.starts_with([' ', '\t']));
        let text = exported.unwrap_or(self.rest);
        let (name, rest) = text.split_at(text.find(['=', ':', '\n']).unwrap_or(text.len()));
        let name = name.trim();
        check(name, "")?;
        let value = if let Some(rest) = rest.strip_prefix(['=', ':']) {
            self.rest = rest.trim_start_matches([' ', '\t', '\u{a0}']);
            Some(self.value().map_err(|it| format!("the value {it}"))?)
        } else {
            self.rest = rest;
            let outer = self.outer.ok_or(NO_ASSIGNMENT)?;
            let value = look_up(outer, name).cloned();
            self.report.spend(value.as_ref().map_or(0, String::len))?;
            value
        };
        check(name, value.as_deref().unwrap_or_default())?;
        self.found.extend(value.map(|it| (name.to_owned(), it)));
        Ok(())
    }

    fn value(&mut self) -> Result<String, String> {
        let written = if self.rest.starts_with('\'') {
            return self.quoted('\'');
        } else if self.rest.starts_with('"') {
            self.quoted('"')?
        } else {
            let line = self.rest_of_line();
            let value = line.split_once(" #").map_or(line, |(value, _)| value);
            if self.outer.is_none() {
                check_typed(value)?;
            }
            value.trim_end().to_owned()
        };
        let Some(outer) = self.outer else {
            return keep_references(&written);
        };
        let scopes = [outer, &[&*self.found]].concat();
        let result = interpolate(&written, &scopes, self.report)?;
        self.has_unset |= !result.unset.is_empty();
        Ok(result.text)
    }

    /// Reads a value up to its closing quote, which may be on a later line.
    fn quoted(&mut self, quote: char) -> Result<String, String> {
        let (mut value, mut characters) = (String::new(), self.rest.chars());
        characters.next();
        while let Some(next) = characters.next() {
            if next == quote {
                self.rest = characters.as_str();
                return Ok(value);
            }
            if next != '\\' {
                value.push(next);
                continue;
            }
            match (quote, characters.next().unwrap_or(next)) {
                (_, escaped) if escaped == quote => value.push(quote),
                ('"', '$') => value.push_str("$$"),
                ('"', '\\') => value.push('\\'),
                ('"', 'a') => value.push('\x07'),
                ('"', 'b') => value.push('\x08'),
                ('"', 'f') => value.push('\x0c'),
                ('"', 'n') => value.push('\n'),
                ('"', 'r') => value.push('\r'),
                ('"', 't') => value.push('\t'),
                ('"', 'v') => value.push('\x0b'),
                (_, other) => value.extend(['\\', other]),
            }
        }
        Err("has a quote that is not closed".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<String, String> {
        let variables = read_env_file(text.as_bytes())
            .map_err(|(line, cause)| format!("line {line}: {cause}"))?;
        Ok(variables.iter().fold(String::new(), |all, (name, value)| {
            all + name + "<" + value + ">"
        }))
    }

    #[test]
    fn values_are_read_as_compose_reads_them() {
        for (text, expected) in [
            (
                "\u{feff}# note\r\n\r\n  A = b c \r\nexport B=\r\nexported=1",
                "A<b c>B<>exported<1>",
            ),
            ("A=b#c=d # note\nC=it's \\n", "A<b#c=d>C<it's \\n>"),
            (r#"A="a # \"b\"\n\\ \d" # note"#, "A<a # \"b\"\n\\ \\d>"),
            (
                "A=' $B \\n \\' '\nB=\"one\n# two\n\"",
                "A< $B \\n ' >B<one\n# two\n>",
            ),
            ("A=${DB_HOST}:$$1\nB=\"\\$C\"", "A<${DB_HOST}:$1>B<$C>"),
        ] {
            assert_eq!(parsed(text).unwrap(), expected);
        }
    }

    #[test]
    fn a_doubtful_line_is_refused_with_its_number() {
        for line in [
            "B",
            "set B=c",
            "=c",
            "B='c",
            "B=\"c\"d",
            "B=“c”",
            "B=c\0",
            "B=$A",
            "B=\"${A:-c}\"",
        ] {
            let error = parsed(&format!("A=1\n{line}\n")).unwrap_err();
            assert!(error.starts_with("line 2: "), "{line}: {error}");
        }
    }
}
