//! Explains a syntax error of YAML by the lines at which it occurs.

use super::MAX_REPEATED_BYTES;

/// The advice for lines that are continued as in a shell.
pub(crate) const BACKSLASH: &str = "YAML does not continue a line after '\\'. Write `|` after the \
    key, and the lines indented below it";

/// The advice for text that was copied from a web page.
pub(super) const NO_BREAK_SPACE: &str =
    "has a no-break space, as web pages have them: type an ordinary one";

/// The advice for a value that no quotes can enclose as it is.
const USE_BLOCK: &str =
    "Write `|` after the key, and the value indented below it, without outer quotes";

/// The reason why a value with a colon needs quotes.
const ANOTHER_KEY: &str = "YAML takes ': ' in a value for another key";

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
    let numbered = text.lines().zip(1..=number);
    let content = numbered.filter(|it| !it.0.trim().is_empty() && !it.0.trim().starts_with('#'));
    let latest = content.fold([None; 3], |[_, a, b], it| [a, b, Some(it)]);
    let [before, mut earlier, mut last] = latest.map(|it| it.map(Line::new));
    // The parser notices that a line has no key only in the next one.
    if cause.contains("simple key") && earlier.is_some_and(|it| it.head.is_empty()) {
        (earlier, last) = (before, earlier);
    }
    let of_spaces = || [last, earlier].into_iter().flatten().find_map(Line::spaces);
    let of_backslash = || {
        let line = earlier.filter(|it| it.value.ends_with('\\'))?;
        Some((line.number, BACKSLASH.to_owned()))
    };
    let of_line = |line: Option<Line<'_>>| Some((line?.number, line?.mistake(cause)?));
    let found = of_spaces().or_else(of_backslash);
    let found = found.or_else(|| of_line(last)).or_else(|| of_line(earlier));
    found.unwrap_or_else(|| (last.map_or(number, |it| it.number), reworded(cause)))
}

/// Returns a warning for a value without quotes that YAML accepts, but hardly as it was meant.
pub(crate) fn doubt(value: &str, has_anchor: bool) -> Option<&'static str> {
    if value.is_empty() && has_anchor {
        return Some("is empty, since '&' starts an anchor: put the value in quotes");
    }
    let is_quoted = value.starts_with(['“', '„', '‘']) && value.ends_with(['”', '“', '’']);
    is_quoted.then_some("keeps its typographic quotes: YAML knows only \" and '")
}

/// Returns the usual reason for a message of the parser.
fn reworded(cause: &str) -> String {
    let has = |words: &[&str]| words.iter().any(|it| cause.contains(it));
    let reason = if has(&["quoted scalar"]) {
        "a quote is not closed, here or above"
    } else if has(&["flow", "placement of ':'"]) {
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
    } else if has(&["unexpected character"]) {
        "a value that starts with '@', '%', '`', '>' or '|' needs quotes"
    } else if has(&["unprintable"]) {
        "it has a control character: remove it, or write an escape such as \"\\e\""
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
        let advice = match self.indent.chars().find(|it| *it != ' ') {
            Some('\t') => "is indented with a tab: YAML needs spaces",
            None if !self.text.contains(":\u{a0}") => return None,
            _ => NO_BREAK_SPACE,
        };
        Some((self.number, advice.to_owned()))
    }

    /// Finds `key:value` and `key = value`.
    fn missing_colon(self) -> Option<String> {
        let rest = self.value.trim_start_matches(is_of_key);
        let key = self.value.strip_suffix(rest)?;
        let is_assignment = rest.trim_start().starts_with([':', '=']) && !rest.starts_with("://");
        (is_assignment && (1..=MAX_REPEATED_BYTES).contains(&key.len()))
            .then(|| format!("write a colon and a space after '{key}'"))
    }

    /// Returns the advice for a mistake that this line shows by itself.
    fn mistake(self, cause: &str) -> Option<String> {
        let value = self.value;
        if cause.contains("flow") && self.text.contains("${{") {
            let advice = "between { } or [ ], a value with a variable needs quotes";
            return Some(format!("{advice}: \"${{{{ name }}}}\""));
        }
        if self.head.is_empty() {
            let is_continued = !self.indent.is_empty() && !value.starts_with(['"', '\'']);
            return match is_continued && value.contains(": ") && cause.contains("mapping values") {
                true => Some(format!("{ANOTHER_KEY}. {USE_BLOCK}")),
                false => self.missing_colon(),
            };
        }
        let first = value.chars().next()?;
        let is_block_header = matches!(first, '|' | '>') && value.len() <= 3;
        let reason = match first {
            '"' if cause.contains("escape") || cause.contains("hexadecimal") => {
                let reason = "'\\' starts an escape between double quotes";
                return Some(format!("{reason}: write it twice, or use single quotes"));
            }
            '"' | '\'' if value.matches(first).count() == 1 => {
                return Some(format!(
                    "the quote {first} is not closed, or the next line is not indented"
                ));
            }
            '"' | '\'' if value.ends_with(first) && cause.contains("trailing") => {
                return Some(format!("the second {first} ends the value. {USE_BLOCK}"));
            }
            '"' | '\'' if !value.ends_with(first) => {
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
            _ if value.contains(": ") || value.ends_with(':') => ANOTHER_KEY.to_owned(),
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
            _ => USE_BLOCK.to_owned(),
        }
    }
}

fn is_of_key(character: char) -> bool {
    character.is_alphanumeric() || "_-.".contains(character)
}
