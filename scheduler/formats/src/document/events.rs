//! Runs the YAML parser, and explains its errors.

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::Range;

use saphyr_parser::{Event, Parser};

use super::{SyntaxError, error};
use crate::hints::syntax;

/// Maximum nesting.
pub(super) const MAX_DEPTH: usize = 32;

/// The characters that start or separate tokens between brackets.
const INDICATORS: &str = ",:?-[]{}&*!#%\"'";

/// Maximum number of [`INDICATORS`] that the parser may read for one event. It keeps all tokens
/// between two brackets until it knows whether they are a key.
const MAX_INDICATORS_AHEAD: usize = 400_000;

/// Maximum number of bytes that are parsed again because of lines with too little indentation.
const MAX_REPEATED_BYTES: usize = 32 << 20;

/// An event of the YAML parser, with its lines: from the first up to the last, which is left out.
type Next<'text> = Result<(Event<'text>, Range<usize>), SyntaxError>;

pub(super) type Events<'a, 'text> = Box<dyn Iterator<Item = Next<'text>> + 'a>;

/// Builds a result from a text and its events.
type Build<T> = fn(&str, Events<'_, '_>) -> Result<T, SyntaxError>;

/// The lines between quotes or brackets that may have less indentation than the standard demands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Leniency {
    /// Any other such line is more likely a forgotten quote or bracket.
    ClosingBrackets,
    /// As in libyaml, with which Compose reads its files.
    AllLines,
}

/// A place with too little indentation.
#[derive(Clone, Copy)]
enum Shallow {
    Line(usize),
    /// Some line of the quoted text that starts at this line and column.
    InQuotes(usize, usize),
}

/// Parses a text whose documents may share their anchors. `from_list` makes documents of the items of one list.
pub(super) fn parse<T>(
    text: &str,
    leniency: Leniency,
    build: Build<T>,
    from_list: fn(T) -> T,
) -> Result<T, SyntaxError> {
    let parse = |text: &str| parse_leniently(text, leniency, build);
    parse(text).or_else(|first| match as_list(text).map(|list| parse(&list)) {
        Some(Ok(list)) => Ok(from_list(list)),
        Some(Err(later)) if later.line > first.line => Err(later),
        _ => Err(first),
    })
}

/// Writes several documents as the items of one, with the same lines. The parser forgets anchors between documents.
fn as_list(text: &str) -> Option<String> {
    let mut list = String::new();
    let mut items = 0;
    let mut is_between = true;
    for line in text.lines() {
        let is_blank = |text: &str| {
            text.trim_start()
                .chars()
                .next()
                .is_none_or(|first| first == '#')
        };
        let prefix = if line.strip_prefix("---").is_some_and(is_blank) {
            is_between = true;
            "#"
        } else if is_between && !is_blank(line) {
            is_between = false;
            items += 1;
            "- "
        } else {
            "  "
        };
        list.extend([prefix, line, "\n"]);
    }
    (items > 1 && text.contains('&')).then_some(list)
}

/// Parses a text, and indents its shallow lines where that is allowed.
fn parse_leniently<T>(text: &str, leniency: Leniency, build: Build<T>) -> Result<T, SyntaxError> {
    let (mut text, mut repeated, mut first_error) = (Cow::Borrowed(text), 0, None);
    loop {
        let shallow = Cell::new(None);
        let parsed = parse_strictly(&text, &shallow, build);
        repeated += text.len();
        let shallow = shallow.get().filter(|_| repeated <= MAX_REPEATED_BYTES);
        let Some(indented) = shallow.and_then(|it| indent(&text, it, leniency)) else {
            return parsed.map_err(|error| first_error.unwrap_or(error));
        };
        // If the text is wrong after all, a forgotten quote is the likely mistake.
        first_error = first_error.or(parsed
            .err()
            .filter(|_| matches!(shallow, Some(Shallow::InQuotes(..)))));
        text = indented.into();
    }
}

/// Returns the text with one more space before the shallow lines, if that is allowed. It changes no value.
fn indent(text: &str, shallow: Shallow, leniency: Leniency) -> Option<String> {
    let (Shallow::Line(line) | Shallow::InQuotes(line, _)) = shallow;
    let earlier = text.split_inclusive('\n').take(line.checked_sub(1)?);
    let (before, rest) = text.split_at(earlier.map(str::len).sum());
    let is_lenient = leniency == Leniency::AllLines;
    match shallow {
        Shallow::Line(_) => (is_lenient || rest.trim_start().starts_with([']', '}']))
            .then(|| format!("{before} {rest}")),
        Shallow::InQuotes(_, column) => {
            let (key, rest) =
                rest.split_at(rest.char_indices().nth(column).filter(|_| is_lenient)?.0);
            let (quoted, after) = rest.split_at(quoted_length(rest)?);
            Some([before, key, &quoted.replace('\n', "\n "), after].concat())
        }
    }
}

/// Returns the number of bytes before the quote that closes the one at the start of a text.
fn quoted_length(text: &str) -> Option<usize> {
    let mut characters = text.char_indices().peekable();
    let (_, quote) = characters.next()?;
    loop {
        match (characters.next()?, quote) {
            ((_, '\\'), '"') => _ = characters.next(),
            ((_, '\''), '\'') if characters.next_if(|it| it.1 == '\'').is_some() => {}
            ((index, character), _) if character == quote => return Some(index),
            _ => {}
        }
    }
}

/// Sets `shallow` to the place at which it fails for too little indentation.
fn parse_strictly<T>(
    text: &str,
    shallow: &Cell<Option<Shallow>>,
    build: Build<T>,
) -> Result<T, SyntaxError> {
    let ahead = Cell::new(0);
    let characters = text.chars().take_while(|it| {
        ahead.set(ahead.get() + usize::from(INDICATORS.contains(*it)));
        ahead.get() <= MAX_INDICATORS_AHEAD
    });
    let events = Parser::new_from_iter(characters).map(|next| {
        let line = match &next {
            Ok((_, span)) => span.start.line(),
            Err(cause) => cause.marker().line(),
        };
        if ahead.take() > MAX_INDICATORS_AHEAD {
            let advice = "write them on lines of their own, or the whole file as JSON";
            return error(line, format!("has too many values in brackets: {advice}"));
        }
        match next {
            Ok((event, span)) => Ok((event, line..span.end.line())),
            Err(cause) => {
                shallow.set(match cause.info() {
                    "invalid indentation" | "invalid indentation in flow construct" => {
                        Some(Shallow::Line(line))
                    }
                    "invalid indentation in quoted scalar" => {
                        Some(Shallow::InQuotes(line, cause.marker().col()))
                    }
                    _ => None,
                });
                let (line, advice) = syntax::advice(text, line, cause.info());
                error(line, advice)
            }
        }
    });
    build(text, Box::new(events))
}
