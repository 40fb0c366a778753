//! Expands `$NAME`, `${NAME}` and the `:-`, `:+` and `:?` forms.

use std::collections::{BTreeMap, BTreeSet};

use crate::report::Report;

/// Maximum nesting of defaults.
const MAX_DEPTH: usize = 32;

const MALFORMED: &str =
    "has a '${' that starts no variable such as ${NAME} or ${NAME:-default}: write '$$' for a '$'";

pub(crate) type Variables = BTreeMap<String, String>;

/// A text whose variables are replaced.
#[derive(Debug, Default)]
pub(crate) struct Interpolated {
    pub(crate) text: String,
    /// The names of the variables whose values it has got.
    pub(crate) inserted: BTreeSet<String>,
    /// The variables without a value and without a default. They have become empty texts.
    pub(crate) unset: BTreeSet<String>,
}

/// Takes each variable from the first of `scopes` that has it. An error is the rest of a sentence.
pub(crate) fn interpolate(
    text: &str,
    scopes: &[&Variables],
    report: &Report,
) -> Result<Interpolated, String> {
    let mut interpolation = Interpolation {
        scopes,
        report,
        result: Interpolated::default(),
    };
    interpolation.append(text, 0)?;
    Ok(interpolation.result)
}

pub(crate) fn look_up<'a>(scopes: &[&'a Variables], name: &str) -> Option<&'a String> {
    scopes.iter().find_map(|it| it.get(name))
}

struct Interpolation<'a> {
    scopes: &'a [&'a Variables],
    report: &'a Report,
    result: Interpolated,
}

impl Interpolation<'_> {
    fn append(&mut self, mut text: &str, depth: usize) -> Result<(), String> {
        if depth > MAX_DEPTH {
            return Err(format!("nests more than {MAX_DEPTH} defaults"));
        }
        while let Some((before, rest)) = text.split_once('$') {
            self.result.text.push_str(before);
            let (name, after_name) = split_name(rest);
            text = if let Some(braced) = rest.strip_prefix('{') {
                self.append_braced(braced, depth)?
            } else if name.is_empty() {
                self.result.text.push('$');
                rest.strip_prefix('$').unwrap_or(rest)
            } else {
                self.append_value(name)?;
                after_name
            };
        }
        self.result.text.push_str(text);
        Ok(())
    }

    /// Appends the variable that follows a `${`, and returns the text after its `}`.
    fn append_braced<'t>(&mut self, text: &'t str, depth: usize) -> Result<&'t str, String> {
        let (name, rest) = Some(split_name(text))
            .filter(|it| !it.0.is_empty())
            .ok_or(MALFORMED)?;
        if let Some(rest) = rest.strip_prefix('}') {
            return self.append_value(name).map(|()| rest);
        }
        // After a colon, an empty value counts as none.
        let has_value =
            look_up(self.scopes, name).is_some_and(|it| !it.is_empty() || !rest.starts_with(':'));
        let rest = rest.strip_prefix(':').unwrap_or(rest);
        let (operator, rest) = rest.split_at_checked(1).ok_or(MALFORMED)?;
        let (argument, rest) = split_argument(rest).ok_or(MALFORMED)?;
        match (operator, has_value) {
            ("-" | "?", true) => self.append_value(name)?,
            ("-", false) | ("+", true) => self.append(argument, depth + 1)?,
            ("+", false) => {}
            ("?", false) if argument.is_empty() => {
                return Err(format!(
                    "needs the variable {name}: set it, or write it into .env"
                ));
            }
            ("?", false) => return Err(format!("needs the variable {name}: {argument}")),
            _ => return Err(MALFORMED.to_owned()),
        }
        Ok(rest)
    }

    fn append_value(&mut self, name: &str) -> Result<(), String> {
        if let Some(value) = look_up(self.scopes, name) {
            self.report.spend(value.len())?;
            self.result.text.push_str(value);
            self.result.inserted.insert(name.to_owned());
        } else {
            self.result.unset.insert(name.to_owned());
        }
        Ok(())
    }
}

/// Splits a text after the name with which it starts. That may be empty.
fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|it: char| it.is_ascii_digit()) {
        return ("", text);
    }
    let end = text.find(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    text.split_at(end.unwrap_or(text.len()))
}

/// Splits a text at the `}` that closes a variable, or else at the last one of its line.
fn split_argument(text: &str) -> Option<(&str, &str)> {
    let (mut open, mut last, mut previous) = (1, None, ' ');
    for (index, mut next) in text.char_indices().take_while(|it| it.1 != '\n') {
        if next == '}' {
            last = Some(index);
        }
        match next {
            // Compose doesn't count the character after a `{`.
            _ if previous == '{' => next = ' ',
            '{' => open += 1,
            '}' if open == 1 => break,
            '}' => open -= 1,
            _ => {}
        }
        previous = next;
    }
    Some((text.get(..last?)?, text.get(last? + 1..)?))
}
