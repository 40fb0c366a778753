//! Explains a syntax error of YAML by the lines at which it occurs.

use super::MAX_REPEATED_BYTES;

/// The advice for lines that are continued as in a shell.
pub(crate) const BACKSLASH: &str = "YAML does not continue a line after '\\'. Write `|` after the \
    key, and the lines indented below it";

/// The characters with which a value without quotes can't start, or means something else.
const RESERVED_STARTS: [char; 9] = ['*', '@', '`', '%', '&', '|', '>', ',', '?'];

/// A line of a file, split as a person would read it.
#[derive(Clone, Copy)]
struct Line<'a> {
    number: usize,
    text: &'a str,
    indent: &'a str,
    /// All between the indentation and the value, such as `- key: `.
    head: &'a str,
    /// The rest, without a comment.
    value: &'a str,
}

/// Returns the line of a mistake and the advice for it. `cause` is the parser's own message.
pub(crate) fn advice(text: &str, number: usize, cause: &str) -> (usize, String) {
    // The parser may notice a mistake only in the next line that has content.
    let numbered = text.lines().zip(1..=number);
    let content = numbered.filter(|it| !it.0.trim().is_empty() && !it.0.trim().starts_with('#'));
    let (earlier, last) = content.fold((None, None), |(_, last), it| (last, Some(it)));
    let [earlier, last] = [earlier, last].map(|it| it.map(Line::new));
    let of_characters = || [last, earlier].into_iter().flatten().find_map(Line::spaces);
    let of_backslash = || {
        let line = earlier.filter(|it| it.value.ends_with('\\'))?;
        Some((line.number, BACKSLASH.to_owned()))
    };
    let of_line = |line: Option<Line<'_>>| Some((line?.number, line?.mistake(cause)?));
    let of_key = || earlier.filter(|it| it.head.is_empty())?.missing_colon();
    let found = of_characters().or_else(of_backslash);
    let found = found.or_else(|| of_line(last)).or_else(of_key);
    let found = found.or_else(|| of_line(earlier));
    found.unwrap_or_else(|| (last.map_or(number, |it| it.number), reworded(cause)))
}

/// Returns the usual reason for a message of the parser.
fn reworded(cause: &str) -> String {
    let has = |words: &[&str]| words.iter().any(|it| cause.contains(it));
    let reason = if has(&["quoted scalar"]) {
        "a quote is not closed, here or above"
    } else if has(&["flow"]) {
        "a bracket is not closed, here or above, or a value between brackets needs quotes"
    } else if has(&["block sequence entries"]) {
        "a list starts on the line below its key, with '- ' before each item"
    } else if has(&["simple key"]) {
        "a line needs the form `key: value`, or more indentation to continue the one above"
    } else if has(&[
        "block mapping",
        "block collection",
        "mapping values",
        "indent",
    ]) {
        "the indentation is wrong: keys and items of one level start in the same column, and only a \
         key without a value has lines below it"
    } else if has(&["anchor"]) {
        "a value that starts with '*' or '&' needs quotes, unless an anchor above has that name"
    } else if has(&["tab"]) {
        "YAML allows no tab here: use spaces"
    } else {
        return format!("invalid YAML: {cause}");
    };
    reason.to_owned()
}

impl<'a> Line<'a> {
    fn new((text, number): (&'a str, usize)) -> Self {
        let (indent, content) = text.split_at(text.len() - text.trim_start().len());
        let item = content.strip_prefix("- ").unwrap_or(content).trim_start();
        let after_key = item.trim_start_matches(is_of_key).strip_prefix(':');
        let value = after_key.filter(|it| it.is_empty() || it.starts_with([' ', '\t']));
        let value = value.unwrap_or(item).trim_start();
        let (head, _) = content.split_at(content.len() - value.len());
        let value = value.split_once(" #").map_or(value, |it| it.0).trim_end();
        Self {
            number,
            text,
            indent,
            head,
            value,
        }
    }

    /// Finds white space that YAML doesn't take for indentation.
    fn spaces(self) -> Option<(usize, String)> {
        let advice = match self.indent.chars().find(|it| *it != ' ')? {
            '\t' => "is indented with a tab: YAML needs spaces",
            _ => "is indented with no-break spaces, as web pages have them: type ordinary ones",
        };
        Some((self.number, advice.to_owned()))
    }

    /// Finds `key:value` and `key = value`.
    fn missing_colon(self) -> Option<(usize, String)> {
        let rest = self.value.trim_start_matches(is_of_key);
        let key = self.value.strip_suffix(rest)?;
        let is_assignment = rest.trim_start().starts_with([':', '=']) && !rest.starts_with("://");
        (is_assignment && (1..=MAX_REPEATED_BYTES).contains(&key.len())).then(|| {
            let advice = format!("write a colon and a space after '{key}'");
            (self.number, advice)
        })
    }

    /// Returns the advice for a mistake that this line shows by itself.
    fn mistake(self, cause: &str) -> Option<String> {
        let value = self.value;
        if cause.contains("flow") && self.text.contains("${{") {
            let advice = "between { } or [ ], a value with a variable needs quotes";
            return Some(format!("{advice}: \"${{{{ name }}}}\""));
        }
        if self.head.is_empty() {
            return Some(self.missing_colon()?.1);
        }
        let first = value.chars().next()?;
        let is_block_header = matches!(first, '|' | '>') && value.len() <= 3;
        let reason = match first {
            '"' if cause.contains("escape") || cause.contains("hexadecimal") => {
                "'\\' starts an escape between double quotes".to_owned()
            }
            '"' | '\'' if value.matches(first).count() == 1 => {
                return Some(format!("the quote {first} is not closed"));
            }
            '"' | '\'' if !value.ends_with(first) || cause.contains("trailing") => {
                "YAML's quotes must enclose the whole value".to_owned()
            }
            '[' | '{' if self.head.contains("command") && !value.ends_with([']', ',', '[']) => {
                format!("YAML reads '{first}' at the start of a value as its own bracket")
            }
            '"' | '\'' | '[' | '{' => return None,
            // An alias or an anchor is one word.
            '*' | '&' if !cause.contains("anchor") && !value.contains(' ') => return None,
            _ if RESERVED_STARTS.contains(&first) && !is_block_header => {
                format!("a value can't start with '{first}'")
            }
            _ if value.contains(": ") || value.ends_with(':') => {
                "YAML takes ': ' in a value for another key".to_owned()
            }
            _ => return None,
        };
        Some(format!("{reason}. {}", self.quoted()))
    }

    /// Returns the advice to put the value in quotes.
    fn quoted(self) -> String {
        let Self { head, value, .. } = self;
        match head.len() + value.len() <= MAX_REPEATED_BYTES {
            true if value.contains('\'') && !value.contains(['"', '\\']) => {
                format!("Write {head}\"{value}\"")
            }
            true if !value.contains('\'') => format!("Write {head}'{value}'"),
            _ => "Write `|` in its place, and the value indented on the next line".to_owned(),
        }
    }
}

fn is_of_key(character: char) -> bool {
    character.is_alphanumeric() || "_-.".contains(character)
}
