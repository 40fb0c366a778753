//! The reader of files that people write: flags, credentials, rules, lists of commands.
//!
//! A byte order mark, any line ends, comments and empty lines give the same result as a clean file.
//! Anything ambiguous is an error that names the line. Errors never quote a line, which may be a
//! secret.
//!
//! ```
//! use runtime_core::text_file::TextFile;
//!
//! let file = TextFile::decode(b"\xef\xbb\xbf# Racks\r\n\r\n\"r1\"  # the old one\r\nr2");
//! let values = file.values().unwrap();
//! assert_eq!(values.iter().map(|line| line.text).collect::<Vec<_>>(), ["r1", "r2"]);
//! assert_eq!(values[1].number, 4);
//! ```

mod json;

use std::borrow::Cow;
use std::io;

use encoding_rs::UTF_8;
use thiserror::Error;

pub use json::check_json;

const BYTE_ORDER_MARK: char = '\u{feff}';
/// Ends some files from Windows.
const END_OF_FILE: char = '\u{1a}';
/// Stands for bytes that can't be decoded.
const NOT_TEXT: &str = "\0";

/// The text of a file, with `\n` as its line ends.
#[derive(Clone, PartialEq, Eq)]
pub struct TextFile(String);

/// A line of a file, usually without white space around it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Line<'a> {
    /// Position in the file, from 1.
    pub number: usize,
    /// The content. Only a quoted value can be empty.
    pub text: &'a str,
    /// Whether white space came before the content.
    pub is_indented: bool,
}

/// The reason why a line can't be used. The caller adds the name of the file.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {number}: {cause}")]
pub struct LineError {
    number: usize,
    cause: String,
}

impl LineError {
    /// Returns the number of the line, from 1.
    pub const fn number(&self) -> usize {
        self.number
    }
}

impl From<LineError> for io::Error {
    fn from(error: LineError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Turns the bytes of a file into text: UTF-8, or UTF-16 with a byte order mark. A zero stands for other bytes.
pub fn decode(bytes: &[u8]) -> Cow<'_, str> {
    match UTF_8.decode(bytes) {
        (text, _, false) => text,
        (text, _, true) => text.replace(char::REPLACEMENT_CHARACTER, NOT_TEXT).into(),
    }
}

// === impl TextFile ===

impl TextFile {
    /// [Decodes](decode) a file with any line ends. Bytes that are no text are only an error outside of
    /// comments, so the methods that return content report them.
    pub fn decode(bytes: &[u8]) -> Self {
        let text = decode(bytes);
        let text = text.trim_end_matches(END_OF_FILE);
        // A file that was converted twice has both of the first two.
        let text = text.replace("\r\r\n", "\n").replace("\r\n", "\n");
        // Files that were joined have a mark at the start of each part.
        let mut joined = String::with_capacity(text.len() + 1);
        for line in text.split(['\n', '\r']) {
            joined.push_str(line.trim_start_matches(BYTE_ORDER_MARK));
            joined.push('\n');
        }
        joined.pop();
        Self(joined)
    }

    /// Returns the whole text.
    ///
    /// # Errors
    ///
    /// Fails if the file is not text.
    pub fn into_text(self) -> Result<String, LineError> {
        self.verbatim()?;
        Ok(self.0)
    }

    /// Returns the text without the white space around it, for a secret that may contain any character.
    ///
    /// # Errors
    ///
    /// Fails if the file is not text.
    pub fn verbatim(&self) -> Result<&str, LineError> {
        if self.0.contains(NOT_TEXT) {
            numbered(&self.0).try_for_each(|line| line.check_encoding())?;
        }
        Ok(self.0.trim())
    }

    /// Returns the lines that are not empty and don't begin with `#`.
    ///
    /// # Errors
    ///
    /// Fails if one of them is not text.
    pub fn lines(&self) -> Result<Vec<Line<'_>>, LineError> {
        let checked = self
            .content()
            .map(|line| line.check_encoding().map(|()| line));
        checked.collect()
    }

    /// Returns a value for each of the [lines](Self::lines), without quotes around it and a comment
    /// after it.
    ///
    /// # Errors
    ///
    /// Fails if a quote is not closed, or a value has a character that its author can't see.
    pub fn values(&self) -> Result<Vec<Line<'_>>, LineError> {
        self.content().map(Line::value).collect()
    }

    /// Returns whether the content begins like a list or an object of JSON.
    pub fn is_json(&self) -> bool {
        let text = json::without_comments(&self.0).unwrap_or_default();
        text.trim_start().starts_with(['{', '['])
    }

    /// Returns valid JSON in which everything has the line and column that it has in the file.
    /// Comments begin with `#` or `//`, or stand between `/*` and `*/`.
    ///
    /// # Errors
    ///
    /// Fails if the file is not JSON. [`check_json`] also finds a name that an object has twice.
    pub fn json(&self) -> Result<String, LineError> {
        let text = json::without_comments(&self.0)?;
        numbered(&text).try_for_each(|line| line.check_encoding())?;
        json::check_syntax(&text)?;
        Ok(text)
    }

    /// Returns the lines that are not empty, including comments. They may not be text.
    pub fn raw_lines(&self) -> impl Iterator<Item = Line<'_>> {
        numbered(&self.0).filter(|line| !line.text.is_empty())
    }

    /// Returns every line with the white space around it, for a file in which that is data.
    pub fn untrimmed_lines(&self) -> impl Iterator<Item = Line<'_>> {
        let lines = numbered(&self.0).zip(self.0.lines());
        lines.map(|(line, text)| Line { text, ..line })
    }

    fn content(&self) -> impl Iterator<Item = Line<'_>> {
        self.raw_lines().filter(|line| !line.text.starts_with('#'))
    }
}

fn numbered(text: &str) -> impl Iterator<Item = Line<'_>> {
    text.lines().zip(1..).map(|(text, number)| Line {
        number,
        text: text.trim(),
        is_indented: text.starts_with(char::is_whitespace),
    })
}

// === impl Line ===

impl<'a> Line<'a> {
    /// Returns an error about this line.
    pub fn error(&self, cause: impl Into<String>) -> LineError {
        LineError {
            number: self.number,
            cause: cause.into(),
        }
    }

    /// Checks that the line is text.
    ///
    /// # Errors
    ///
    /// Fails if it has bytes of another encoding.
    pub fn check_encoding(&self) -> Result<(), LineError> {
        match self.text.contains(NOT_TEXT) {
            true => Err(self.error("this is not UTF-8; save the file in that encoding")),
            false => Ok(()),
        }
    }

    /// Returns the line without the comment at its end.
    #[must_use]
    pub fn without_comment(self) -> Self {
        let text = before_comment(self.text);
        Self { text, ..self }
    }

    /// Returns the line without quotes around it and a comment after it.
    ///
    /// # Errors
    ///
    /// Fails if a quote is not closed, or the value has a character that its author can't see.
    pub fn value(self) -> Result<Self, LineError> {
        let text = match self.quoted()? {
            Some(text) => text,
            None => before_comment(self.text),
        };
        let value = Self { text, ..self };
        value.check_encoding()?;
        match text.chars().find(|&it| is_invisible(it)) {
            Some(found) => {
                let code = u32::from(found);
                Err(self.error(format!("remove the invisible character U+{code:04X}")))
            }
            None => Ok(value),
        }
    }

    /// Returns the text between quotes, if they enclose the whole value.
    fn quoted(self) -> Result<Option<&'a str>, LineError> {
        let mut characters = self.text.chars();
        let closing = match characters.next() {
            Some(quote @ ('"' | '\'')) => quote,
            Some('“') => '”',
            Some('‘') => '’',
            _ if before_comment(self.text).matches('"').count() % 2 == 1 => {
                return Err(self.error("a quote has no partner"));
            }
            _ => return Ok(None),
        };
        let Some((inside, after)) = characters.as_str().split_once(closing) else {
            return Err(self.error("a quote is not closed"));
        };
        let after = after.trim_start();
        Ok((after.is_empty() || after.starts_with('#')).then_some(inside))
    }
}

/// Returns a text without the comment at its end: `#` after white space, unless only a number follows,
/// as in `Cluster #1`.
fn before_comment(text: &str) -> &str {
    let mut parts = text.match_indices('#').filter_map(|(at, _)| {
        let (before, after) = text.split_at_checked(at)?;
        let is_number = after.strip_prefix('#')?.parse::<u32>().is_ok();
        (before.ends_with(char::is_whitespace) && !is_number).then_some(before)
    });
    parts.next().unwrap_or(text).trim_end()
}

fn is_invisible(character: char) -> bool {
    matches!(character, '\u{200b}' | '\u{2060}' | BYTE_ORDER_MARK)
        || (character.is_control() && character != '\t')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn values(bytes: impl AsRef<[u8]>) -> Result<Vec<String>, String> {
        let file = TextFile::decode(bytes.as_ref());
        let lines = file.values().map_err(|error| error.to_string())?;
        Ok(lines.iter().map(|line| line.text.to_owned()).collect())
    }

    #[test]
    fn files_as_people_save_them_give_the_same_values() {
        let wide = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            "\u{feff}a\r\nb\r\n"
                .encode_utf16()
                .flat_map(bytes)
                .collect()
        };
        for bytes in [
            &b"a\nb\n"[..],
            b"\xef\xbb\xbfa\r\nb",
            b"a\n\xef\xbb\xbfb\n\x1a",
            b"a\rb\r",
            b"# caf\xe9\n\n  a \t\n\t# more\nb # caf\xe9\n\n",
            b"\"a\"\n'b'  #comment",
            "“a”\u{a0}\nb".as_bytes(),
            &wide(u16::to_le_bytes),
            &wide(u16::to_be_bytes),
        ] {
            assert_eq!(values(bytes).unwrap(), ["a", "b"], "{bytes:?}");
        }
    }

    #[test]
    fn signs_and_quotes_inside_a_value_stay() {
        for text in ["zk://u:p#w@a/m", "Cluster #1", "Ann's", "\"a b\" | c"] {
            assert_eq!(values(text).unwrap(), [text]);
        }
        assert_eq!(values("/a #2nd disk").unwrap(), ["/a"]);
        assert_eq!(values("'a # b'").unwrap(), ["a # b"]);
    }

    #[test]
    fn errors_name_the_line_and_the_cause() {
        for (bytes, error) in [
            (&b"# a\r\n\"b"[..], "line 2: a quote is not closed"),
            (b"b\"", "line 1: a quote has no partner"),
            (b"a\rcaf\xe9", "line 2: this is not UTF-8"),
            (b"a\0\n\0", "line 1: this is not UTF-8"),
            (
                "a\u{200b}".as_bytes(),
                "line 1: remove the invisible character U+200B",
            ),
        ] {
            let text = values(bytes).unwrap_err();
            assert!(text.starts_with(error), "{text}");
        }
    }

    #[test]
    fn a_secret_keeps_every_character() {
        let file = TextFile::decode("\u{feff}#\"a # b\r\n".as_bytes());
        assert_eq!(file.verbatim(), Ok("#\"a # b"));
    }

    proptest! {
        #[test]
        fn any_file_is_read_or_refused(text in "[\"'#/*\\\\ \r\na1{}:é\u{feff}]*") {
            let file = TextFile::decode(text.as_bytes());
            let _ = (file.values(), file.json(), file.lines(), file.is_json());
        }
    }
}
