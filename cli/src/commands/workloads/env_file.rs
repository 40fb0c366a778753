//! Puts the variables of the files that a definition names in `env_file` into its `env`.

use std::collections::BTreeMap;
use std::path::Path;

use daemon::text_file::{Line, LineError, TextFile};
use scheduler_formats::Finding;
use serde_json::{Value, json};

use super::local_files;

/// Replaces `env_file`. A later file overrides an earlier one, and `env` all of them. Takes their size from
/// `room`, and returns the mistakes.
pub(super) fn embed(definition: &mut Value, folder: &Path, room: &mut usize) -> Vec<Finding> {
    let Some(keys) = definition.as_object_mut() else {
        return Vec::new();
    };
    let items = match keys.remove("env_file") {
        None | Some(Value::Null) => return Vec::new(),
        Some(Value::Array(items)) => items,
        Some(only) => vec![only],
    };
    let (mut variables, mut mistakes) = (BTreeMap::new(), Vec::new());
    for (index, item) in items.iter().enumerate() {
        match read(item, folder, room) {
            Ok(found) => variables.extend(found),
            Err(message) => mistakes.push(Finding {
                path: format!("/env_file({index})"),
                message,
            }),
        }
    }
    let env = keys.entry("env").or_insert(Value::Null);
    if env.is_null() {
        *env = json!({});
    }
    // The reader refuses any other `env`.
    if let Some(env) = env.as_object_mut() {
        for (name, value) in variables {
            env.entry(name).or_insert(value.into());
        }
    }
    mistakes
}

fn read(item: &Value, folder: &Path, room: &mut usize) -> Result<BTreeMap<String, String>, String> {
    let path = folder.join(item.as_str().ok_or("must be the path of a file")?);
    let unusable = |reason: String| format!("can't use {}: {reason}", path.display());
    let (bytes, _) = local_files::read(&path).map_err(|it| unusable(it.to_string()))?;
    local_files::take_room(room, bytes.len())?;
    parse(&TextFile::decode(&bytes)).map_err(|it| unusable(it.to_string()))
}

/// Parses lines of `NAME=VALUE`, with the quotes and comments of Docker Compose.
fn parse(file: &TextFile) -> Result<BTreeMap<String, String>, LineError> {
    let (mut variables, mut lines) = (BTreeMap::new(), file.untrimmed_lines());
    while let Some(line) = lines.next() {
        let text = line.text.trim_start();
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        line.check_encoding()?;
        let text = text
            .strip_prefix("export")
            .filter(|it| it.starts_with([' ', '\t']))
            .unwrap_or(text);
        let (name, written) = text.split_once('=').unwrap_or(("", ""));
        let (name, is_in_name) = (name.trim(), |it: char| {
            it.is_ascii_alphanumeric() || "_.-".contains(it)
        });
        if name.is_empty() || !name.chars().all(is_in_name) {
            return Err(line.error("write NAME=VALUE, or begin a comment with '#'"));
        }
        let value = match written.trim_start().split_at_checked(1) {
            Some(("'", rest)) => quoted('\'', Line { text: rest, ..line }, &mut lines)?,
            Some(("\"", rest)) => quoted('"', Line { text: rest, ..line }, &mut lines)?,
            _ => unquoted(Line {
                text: written,
                ..line
            })?,
        };
        if variables.insert(name.to_owned(), value).is_some() {
            return Err(line.error(format!("{name} is set twice: remove one of the lines")));
        }
    }
    Ok(variables)
}

fn unquoted(value: Line<'_>) -> Result<String, LineError> {
    let comment = [" #", "\t#"]
        .into_iter()
        .filter_map(|it| value.text.find(it))
        .min();
    let text = value
        .text
        .split_at(comment.unwrap_or(value.text.len()))
        .0
        .trim();
    let is_invisible = |it: char| matches!(it, '\u{a0}' | '\u{200b}' | '\u{feff}');
    if text.starts_with(['“', '‘', '„']) || text.contains(is_invisible) {
        return Err(value.error("it has a curly quote or an invisible character: type the line again, or put the value in quotes"));
    }
    for (start, _) in text.match_indices('$') {
        check_dollar(text.split_at(start + 1).1, value)?;
    }
    Ok(text.to_owned())
}

/// Refuses a `$` that Compose would replace, except in `${NAME}`, of which the reader warns. `rest` follows it.
fn check_dollar(rest: &str, line: Line<'_>) -> Result<(), LineError> {
    let is_in_name = |it: char| it.is_ascii_alphanumeric() || it == '_';
    let is_plain = rest
        .strip_prefix('{')
        .is_some_and(|it| it.trim_start_matches(is_in_name).starts_with('}'));
    match !is_plain && rest.starts_with(|it: char| it.is_ascii_alphabetic() || "_${".contains(it)) {
        true => Err(line
            .error("'$' is not replaced here: write the value itself, or put it in single quotes")),
        false => Ok(()),
    }
}

/// Returns a value up to its closing quote, which may be on a later line. `first` begins after the opening one.
fn quoted<'a>(
    quote: char,
    first: Line<'a>,
    later: &mut impl Iterator<Item = Line<'a>>,
) -> Result<String, LineError> {
    let mut value = String::new();
    for line in [first].into_iter().chain(later) {
        line.check_encoding()?;
        let mut characters = line.text.chars();
        while let Some(next) = characters.next() {
            let rest = characters.as_str();
            if next == quote {
                return match rest.trim_start().chars().next() {
                    None | Some('#') => Ok(value),
                    Some(_) => {
                        Err(line
                            .error("text follows the closing quote: put the whole value in quotes"))
                    }
                };
            }
            if (next, quote) == ('$', '"') {
                check_dollar(rest, line)?;
            }
            let escaped = match (next, quote, rest.chars().next()) {
                ('\\', '"', Some('n')) => Some('\n'),
                ('\\', '"', Some('r')) => Some('\r'),
                ('\\', '"', Some('t')) => Some('\t'),
                ('\\', '"', Some(it @ ('\\' | '"' | '$'))) | ('\\', '\'', Some(it @ '\'')) => {
                    Some(it)
                }
                _ => None,
            };
            value.push(escaped.inspect(|_| _ = characters.next()).unwrap_or(next));
        }
        value.push('\n');
    }
    Err(first.error("its quote is not closed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<String, String> {
        let variables = parse(&TextFile::decode(text.as_bytes())).map_err(|it| it.to_string())?;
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
            (
                "A=b#c=d # note\nB= # note\nC=it's \\n",
                "A<b#c=d>B<>C<it's \\n>",
            ),
            (r#"A="a # \"b\"\n\\ \d" # note"#, "A<a # \"b\"\n\\ \\d>"),
            (
                "A=' $B \\n \\' '\nB=\"one\n# two\n\"",
                "A< $B \\n ' >B<one\n# two\n>",
            ),
        ] {
            assert_eq!(parsed(text).unwrap(), expected);
        }
    }

    #[test]
    fn a_doubtful_line_is_refused_with_its_number() {
        for line in [
            "B",
            "B: c",
            "set B=c",
            "=c",
            "B='c",
            "B=\"c\"d",
            "A=2",
            "B=“c”",
            "B=c\0",
            "B=$A",
            "B=\"${A:-c}\"",
            "B=c$$",
        ] {
            let error = parsed(&format!("A=1\n{line}\n")).unwrap_err();
            assert!(error.starts_with("line 2: "), "{line}: {error}");
        }
    }
}
