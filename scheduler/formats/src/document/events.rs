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

/// Maximum number of bytes that are parsed again because of closing brackets.
const MAX_REPEATED_BYTES: usize = 32 << 20;

/// An event of the YAML parser, with its lines: from the first up to the last, which is left out.
type Next<'text> = Result<(Event<'text>, Range<usize>), SyntaxError>;

pub(super) type Events<'a, 'text> = Box<dyn Iterator<Item = Next<'text>> + 'a>;

/// Builds a result from a text and its events.
type Build<T> = fn(&str, Events<'_, '_>) -> Result<T, SyntaxError>;

/// Parses a text. Like libyaml, and unlike the standard, accepts a closing bracket right below its key.
pub(super) fn parse<T>(text: &str, build: Build<T>) -> Result<T, SyntaxError> {
    let (mut text, mut repeated) = (Cow::Borrowed(text), 0);
    loop {
        let shallow_line = Cell::new(0);
        let parsed = parse_strictly(&text, &shallow_line, build);
        let lines = text.split_inclusive('\n').take(shallow_line.get());
        let (start, line) = lines.fold((0, ""), |(start, before), line| {
            (start + before.len(), line)
        });
        repeated += text.len();
        if !line.trim_start().starts_with([']', '}']) || repeated > MAX_REPEATED_BYTES {
            return parsed;
        }
        text.to_mut().insert(start, ' ');
    }
}

/// Sets `shallow_line` to the number of a line that fails for too little indentation.
fn parse_strictly<T>(
    text: &str,
    shallow_line: &Cell<usize>,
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
                if cause.info() == "invalid indentation" {
                    shallow_line.set(line);
                }
                let (line, advice) = syntax::advice(text, line, cause.info());
                error(line, advice)
            }
        }
    });
    build(text, Box::new(events))
}
