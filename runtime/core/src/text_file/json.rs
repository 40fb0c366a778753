//! JSON as people write it: with comments, and sometimes with a name twice.

use std::collections::BTreeSet;
use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeOwned, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::LineError;

/// Maximum memory of the values of a file once they are parsed.
const MAX_MEMORY_BYTES: usize = 256 << 20;

/// Approximate memory of a parsed value or name, without its text.
const VALUE_BYTES: usize = 64;

/// Approximate further memory of a parsed object.
const OBJECT_BYTES: usize = 768;

/// Replaces comments by spaces, so that errors have the right line and column.
pub(super) fn without_comments(text: &str) -> Result<String, LineError> {
    let mut kept = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let (bytes, is_comment) = match first {
            '"' => (string_bytes(rest), false),
            _ if first == '#' || rest.starts_with("//") => {
                (rest.find('\n').unwrap_or(rest.len()), true)
            }
            _ if rest.starts_with("/*") => match rest.find("*/") {
                Some(end) => (end + "*/".len(), true),
                None => {
                    return Err(LineError {
                        number: kept.matches('\n').count() + 1,
                        cause: "a comment is not closed".to_owned(),
                    });
                }
            },
            // Text from web pages is often indented by these.
            '\u{a0}' => (first.len_utf8(), true),
            _ => (first.len_utf8(), false),
        };
        let (part, after) = rest.split_at(bytes);
        match is_comment {
            true => kept.extend(part.chars().map(|it| if it == '\n' { it } else { ' ' })),
            false => kept.push_str(part),
        }
        rest = after;
    }
    Ok(kept)
}

/// Returns the length of the string with which `text` begins. One that isn't closed ends with its line.
fn string_bytes(text: &str) -> usize {
    let mut is_escaped = false;
    for (at, character) in text.char_indices().skip(1) {
        if character == '\n' || (character == '"' && !is_escaped) {
            return at + 1;
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    text.len()
}

/// Checks that a text is JSON in which no object has a name twice.
///
/// # Errors
///
/// Returns the first mistake.
pub fn check_json(text: &str) -> Result<(), LineError> {
    check::<UniqueNames>(text)
}

/// Checks that a text is JSON, and that its values fit into memory.
pub(super) fn check_syntax(text: &str) -> Result<(), LineError> {
    check_memory(text)?;
    check::<serde_json::Value>(text)
}

/// Estimates the memory of the values without parsing them. They can take a hundred times as much as the text.
fn check_memory(text: &str) -> Result<(), LineError> {
    let mut bytes = 0;
    for (index, mut rest) in text.lines().enumerate() {
        while let Some(start) = rest.find(['"', '{', '[', ',', ':']) {
            rest = rest.split_at(start).1;
            let (length, memory) = match rest.as_bytes().first() {
                Some(b'"') => (string_bytes(rest), 0),
                Some(b'{') => (1, VALUE_BYTES + OBJECT_BYTES),
                // A list starts with room for four values.
                Some(b'[') => (1, 2 * VALUE_BYTES),
                _ => (1, VALUE_BYTES),
            };
            (rest, bytes) = (rest.split_at(length).1, bytes + memory);
            if bytes > MAX_MEMORY_BYTES {
                let megabytes = MAX_MEMORY_BYTES >> 20;
                return Err(LineError {
                    number: index + 1,
                    cause: format!("the values up to here take more than {megabytes} MB of memory"),
                });
            }
        }
    }
    Ok(())
}

fn check<T: DeserializeOwned>(text: &str) -> Result<(), LineError> {
    let Err(error) = serde_json::from_str::<T>(text) else {
        return Ok(());
    };
    let (line, column) = (error.line(), error.column());
    let message = error.to_string();
    let cause = message.rsplit_once(" at line ").map_or("", |it| it.0);
    // The parser has just read a line end, and already counts the next line.
    if column == 0 && cause.starts_with("control character") {
        return Err(LineError {
            number: line.saturating_sub(1),
            cause: "a quote is not closed".to_owned(),
        });
    }
    Err(LineError {
        number: line,
        cause: format!("{cause} at column {column}"),
    })
}

/// Any JSON value whose objects have each name once.
struct UniqueNames;

impl<'de> Deserialize<'de> for UniqueNames {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

macro_rules! accept {
    ($($method:ident($($type:ty)?)),+) => {$(
        fn $method<E>(self $(, _: $type)?) -> Result<Self, E> {
            Ok(self)
        }
    )+};
}

impl<'de> Visitor<'de> for UniqueNames {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    accept!(visit_unit(), visit_bool(bool), visit_str(&str));
    accept!(visit_i64(i64), visit_u64(u64), visit_f64(f64));

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self, A::Error> {
        let mut names = BTreeSet::new();
        while let Some(name) = object.next_key::<String>()? {
            if let Some(name) = names.replace(name) {
                return Err(A::Error::custom(format!("'{name}' is there twice")));
            }
            object.next_value::<Self>()?;
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::text_file::TextFile;

    fn read(text: &str) -> Result<Value, String> {
        let text = TextFile::decode(text.as_bytes()).json();
        Ok(serde_json::from_str(&text.map_err(|error| error.to_string())?).unwrap())
    }

    #[test]
    fn comments_are_left_out_but_not_from_strings() {
        let text = "\u{feff}# a\r\n{ // b\r\n\u{a0}\"u\": /* \"c\n */ \"http://x/#\\\"/*\" # d\n}";
        assert_eq!(read(text), Ok(json!({"u": "http://x/#\"/*"})));
        assert!(TextFile::decode(text.as_bytes()).is_json());
    }

    #[test]
    fn a_name_twice_is_found_but_no_error() {
        let text = "[{\"a\": 1,\n\"a\": 2}]";
        assert_eq!(read(text), Ok(json!([{"a": 2}])));
        let found = super::check_json(text).unwrap_err().to_string();
        assert!(found.starts_with("line 2: 'a' is there twice"), "{found}");
    }

    #[test]
    fn values_that_would_take_too_much_memory_are_refused_unparsed() {
        let objects = "{},".repeat(310_000);
        let error = read(&format!("[\n{objects}0]")).unwrap_err();
        assert_eq!(
            error,
            "line 2: the values up to here take more than 256 MB of memory"
        );
        assert_eq!(read(&format!("[\"{objects}\"]")), Ok(json!([objects])));
    }

    #[test]
    fn errors_name_the_line_and_the_cause() {
        for (text, error) in [
            ("[1,\n]", "line 2: trailing comma"),
            ("[\"a,\n\"b\"]", "line 1: a quote is not closed"),
            ("\n[/* a ]", "line 2: a comment is not closed"),
        ] {
            let text = read(text).unwrap_err();
            assert!(text.starts_with(error), "{text}");
        }
    }
}
