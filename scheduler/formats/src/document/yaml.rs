//! Builds a document from YAML.

use std::cell::Cell;
use std::collections::HashMap;

use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::{Map, Value};

use super::{Document, Lines, OBJECT_BYTES, Size, SyntaxError, VALUE_BYTES, error};

/// Maximum nesting.
const MAX_DEPTH: usize = 32;

/// The characters that start or separate tokens between brackets.
const INDICATORS: &str = ",:?-[]{}&*!#%\"'";

/// Maximum number of [`INDICATORS`] that the parser may read for one event. It keeps all tokens
/// between two brackets until it knows whether they are a key.
const MAX_INDICATORS_AHEAD: usize = 400_000;

/// Explains an error between brackets on a line with a variable, whose braces YAML takes for its own.
fn advice_on_variables(text: &str, line: usize, cause: &str) -> &'static str {
    let written = text.lines().nth(line.saturating_sub(1));
    match cause.contains("flow") && written.is_some_and(|it| it.contains("${{")) {
        true => ". Between { } or [ ], a value with a variable needs quotes: \"${{ name }}\"",
        false => "",
    }
}

pub(super) fn parse(text: &str) -> Result<Document, SyntaxError> {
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
            Ok((event, _)) => Ok((event, line)),
            Err(cause) => {
                let advice = advice_on_variables(text, line, cause.info());
                error(line, format!("invalid YAML: {}{advice}", cause.info()))
            }
        }
    });
    let mut yaml = Yaml {
        events: Box::new(events),
        lines: Lines::default(),
        anchors: HashMap::new(),
        size: Size::default(),
    };
    let mut documents = Vec::new();
    loop {
        match yaml.next()? {
            (Event::StreamEnd, _) => break,
            (Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd, _) => {}
            (event, line) => {
                let path = format!("({})", documents.len());
                let value = yaml.value(event, line, &path, 0)?;
                if !value.is_null() {
                    yaml.lines.insert(&path, line);
                    documents.push(value);
                }
            }
        }
    }
    let (value, root) = match <[Value; 1]>::try_from(documents) {
        Ok([only]) => (only, "(0)"),
        Err(all) => (Value::Array(all), ""),
    };
    Ok(Document {
        value,
        warnings: Vec::new(),
        lines: yaml.lines,
        root,
    })
}

/// Returns the number of levels below a value.
fn height(value: &Value) -> usize {
    let items = value.as_array().into_iter().flatten();
    let entries = value.as_object().into_iter().flat_map(Map::values);
    let highest = items.chain(entries).map(height).max();
    highest.map_or(0, |it| it + 1)
}

/// An event of the YAML parser, with its line.
type Next<'a> = Result<(Event<'a>, usize), SyntaxError>;

/// Builds values from the events of the YAML parser.
struct Yaml<'a, 'text> {
    events: Box<dyn Iterator<Item = Next<'text>> + 'a>,
    lines: Lines,
    /// The value and memory of each anchor.
    anchors: HashMap<usize, (Value, usize)>,
    size: Size,
}

impl<'text> Yaml<'_, 'text> {
    fn next(&mut self) -> Next<'text> {
        self.events.next().unwrap_or(Ok((Event::StreamEnd, 1)))
    }

    fn value(
        &mut self,
        event: Event<'text>,
        line: usize,
        path: &str,
        depth: usize,
    ) -> Result<Value, SyntaxError> {
        if depth > MAX_DEPTH {
            return error(line, "is nested too deeply");
        }
        let before = self.size.memory_bytes;
        self.size.path_bytes += path.len();
        self.size.add(VALUE_BYTES, line)?;
        let (value, anchor) = match event {
            Event::Scalar(text, style, anchor, None) => {
                self.size.add(text.len(), line)?;
                let is_null = style == ScalarStyle::Plain && matches!(&*text, "" | "~" | "null");
                // A copy, since the parser's text has spare capacity.
                (Value::from((!is_null).then_some(&*text)), anchor)
            }
            Event::SequenceStart(anchor, None) => (self.list(path, depth)?, anchor),
            Event::MappingStart(anchor, None) => {
                self.size.add(OBJECT_BYTES, line)?;
                (self.map(path, depth)?, anchor)
            }
            Event::Alias(anchor) => {
                let Some((value, bytes)) = self.anchors.get(&anchor) else {
                    return error(line, "an alias can't be inside its own anchor");
                };
                if depth + height(value) > MAX_DEPTH {
                    return error(line, "is nested too deeply");
                }
                self.size.add(*bytes, line)?;
                (value.clone(), 0)
            }
            _ => return error(line, "YAML's tags are not supported: quote a leading '!'"),
        };
        if anchor != 0 {
            let bytes = self.size.memory_bytes - before;
            self.size.add(bytes, line)?;
            self.anchors.insert(anchor, (value.clone(), bytes));
        }
        Ok(value)
    }

    fn list(&mut self, path: &str, depth: usize) -> Result<Value, SyntaxError> {
        let mut items = Vec::new();
        loop {
            let (event, line) = self.next()?;
            if matches!(event, Event::SequenceEnd) {
                items.shrink_to_fit();
                return Ok(Value::Array(items));
            }
            let path = format!("{path}({})", items.len());
            items.push(self.value(event, line, &path, depth + 1)?);
            self.lines.insert(&path, line);
        }
    }

    fn map(&mut self, path: &str, depth: usize) -> Result<Value, SyntaxError> {
        let (mut map, mut merged) = (Map::new(), Map::new());
        loop {
            let (key, line) = match self.next()? {
                (Event::MappingEnd, _) => break,
                (Event::Scalar(key, ..), line) => (String::from(&*key), line),
                (_, line) => return error(line, "expected a key, or quotes around the value"),
            };
            self.size.add(key.len(), line)?;
            let (path, (event, start)) = (format!("{path}/{key}"), self.next()?);
            match self.value(event, start, &path, depth + 1)? {
                Value::Object(inherited) if key == "<<" => merged.extend(inherited),
                _ if map.contains_key(&key) => return error(line, format!("'{key}' is set twice")),
                value => _ = map.insert(key, value),
            }
            self.lines.insert(&path, line);
        }
        merged.extend(map);
        Ok(Value::Object(merged))
    }
}
