//! Builds a document from YAML.

use std::collections::HashMap;
use std::ops::Range;

use saphyr_parser::{Event, ScalarStyle};
use serde_json::{Map, Value};

use super::events::{self, Events, Leniency, MAX_DEPTH};
use super::{Document, Lines, OBJECT_BYTES, Size, SyntaxError, VALUE_BYTES, error};
use crate::Finding;
use crate::field::MAX_FINDINGS;
use crate::hints::syntax;

/// Parses a text. Several documents give a list.
pub(super) fn parse(text: &str) -> Result<Document, SyntaxError> {
    events::parse(text, Leniency::ClosingBrackets, build, |list| list)
}

fn build(text: &str, events: Events<'_, '_>) -> Result<Document, SyntaxError> {
    let continued = (1..).zip(text.lines());
    let continued = continued.filter(|it| it.1.trim_end().ends_with('\\'));
    let mut yaml = Yaml {
        events,
        lines: Lines::default(),
        anchors: HashMap::new(),
        size: Size::default(),
        continued: continued.map(|it| it.0).collect(),
        last_lines: 0..0,
        warnings: Vec::new(),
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
    for warning in &mut yaml.warnings {
        if let Some(path) = warning.path.strip_prefix(root) {
            warning.path = path.to_owned();
        }
    }
    Ok(Document {
        value,
        warnings: yaml.warnings,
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

/// Builds values from the events of the YAML parser.
struct Yaml<'a, 'text> {
    events: Events<'a, 'text>,
    lines: Lines,
    /// The value and memory of each anchor.
    anchors: HashMap<usize, (Value, usize)>,
    size: Size,
    /// The numbers of the lines that end with a backslash.
    continued: Vec<usize>,
    /// The lines of the latest event.
    last_lines: Range<usize>,
    warnings: Vec<Finding>,
}

impl<'text> Yaml<'_, 'text> {
    /// Returns the next event with its first line.
    fn next(&mut self) -> Result<(Event<'text>, usize), SyntaxError> {
        let (event, lines) = self.events.next().unwrap_or(Ok((Event::StreamEnd, 1..1)))?;
        self.last_lines = lines;
        Ok((event, self.last_lines.start))
    }

    /// Warns if the latest scalar was continued as in a shell. YAML joins its lines with a space, which
    /// the backslash then makes part of a word.
    fn check_backslashes(&mut self, text: &str, style: ScalarStyle, path: &str) {
        let Range { start, end } = self.last_lines;
        let next = self.continued.partition_point(|it| *it < start);
        let is_kept = match (self.continued.get(next), style) {
            (None, _) | (_, ScalarStyle::Literal | ScalarStyle::DoubleQuoted) => false,
            (Some(line), _) if *line < end => text.contains("\\ "),
            (Some(line), _) => *line == end && text.ends_with(" \\"),
        };
        if is_kept {
            self.warn(path, format!("keeps its backslash: {}", syntax::BACKSLASH));
        }
    }

    fn warn(&mut self, path: &str, message: impl Into<String>) {
        if self.warnings.len() < MAX_FINDINGS {
            let (path, message) = (path.to_owned(), message.into());
            self.warnings.push(Finding { path, message });
        }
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
                self.check_backslashes(&text, style, path);
                if style == ScalarStyle::Plain
                    && let Some(doubt) = syntax::doubt(&text, anchor != 0)
                {
                    self.warn(path, doubt);
                }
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
                _ if map.contains_key(&key) => {
                    let advice = match key.as_str() {
                        "service" | "job" => ": write a line `---` between two definitions",
                        _ => "",
                    };
                    return error(line, format!("'{key}' is set twice{advice}"));
                }
                Value::Null if key.contains(':') => {
                    self.warn(
                        &path,
                        "is a key without a value: write a space after the ':'",
                    );
                    map.insert(key, Value::Null);
                }
                value => _ = map.insert(key, value),
            }
            self.lines.insert(&path, line);
        }
        merged.extend(map);
        Ok(Value::Object(merged))
    }
}
