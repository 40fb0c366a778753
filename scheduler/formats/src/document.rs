//! JSON and YAML texts, and the line of each field in them.

use std::collections::HashMap;

use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::{Map, Value};
use thiserror::Error;

use crate::Finding;
use crate::field::MAX_FINDINGS;

/// Maximum size of a document.
pub const MAX_DOCUMENT_BYTES: usize = 16 << 20;

/// Maximum nesting of YAML.
const MAX_DEPTH: usize = 32;

/// Maximum size of all paths and of all that anchors and aliases copy. A few lines could otherwise
/// expand to gigabytes.
const MAX_EXPANDED_BYTES: usize = 64 << 20;

/// Approximate size of a value in memory, without its text.
const VALUE_BYTES: usize = 64;

/// The reason why a text is neither JSON nor YAML.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {line}: {message}")]
pub struct SyntaxError {
    /// The line, from 1.
    pub line: usize,
    /// A description of the mistake.
    pub message: String,
}

/// A parsed file.
#[derive(Debug)]
pub struct Document {
    /// The content. Several YAML documents are a list. YAML's scalars are all texts, so that `1.10`
    /// and `no` stay as they were written; the field that reads one decides its type.
    pub value: Value,
    /// The keys that a JSON object has more than once. The last value counts, as in Marathon. In
    /// YAML that is a mistake.
    pub warnings: Vec<Finding>,
    lines: HashMap<String, usize>,
}

fn error<T>(line: usize, message: impl Into<String>) -> Result<T, SyntaxError> {
    let message = message.into();
    Err(SyntaxError { line, message })
}

impl Document {
    /// Parses JSON if the text starts with a bracket or a slash, and else YAML.
    ///
    /// # Errors
    ///
    /// Returns the first syntax error.
    pub fn parse(bytes: &[u8]) -> Result<Self, SyntaxError> {
        let text = decode(bytes)?;
        if !text.trim_start().starts_with(['{', '[', '/']) {
            return parse_yaml(&text, None);
        }
        let value = serde_json::from_str(&text).or_else(|cause| {
            let message = cause.to_string();
            let message = message.split(" at line ").next().unwrap_or_default();
            error(cause.line(), format!("invalid JSON: {message}"))
        })?;
        // Only the YAML parser tells lines. It reads nearly all JSON.
        let yaml = parse_yaml(&text.replace('\t', " "), Some(Vec::new()));
        let (lines, warnings) = yaml.map(|it| (it.lines, it.warnings)).unwrap_or_default();
        Ok(Self {
            value,
            warnings,
            lines,
        })
    }

    /// Returns the line of a field, or that of the nearest one around it if it is missing.
    pub fn line(&self, mut path: &str) -> Option<usize> {
        loop {
            if let Some(line) = self.lines.get(path) {
                return Some(*line);
            }
            path = path.get(..path.rfind(['/', '('])?)?;
        }
    }
}

fn decode(bytes: &[u8]) -> Result<String, SyntaxError> {
    if bytes.len() > MAX_DOCUMENT_BYTES {
        return error(1, format!("is larger than {MAX_DOCUMENT_BYTES} bytes"));
    }
    if bytes.contains(&0) {
        return error(1, "is UTF-16 or binary: save it as UTF-8");
    }
    match str::from_utf8(bytes) {
        Ok(text) => {
            let text = text.trim_start_matches('\u{feff}');
            Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
        }
        Err(cause) => {
            let valid = bytes.iter().take(cause.valid_up_to());
            let line = valid.filter(|byte| **byte == b'\n').count() + 1;
            error(line, "is not UTF-8: save the file as UTF-8")
        }
    }
}

fn parse_yaml(text: &str, repeated: Option<Vec<String>>) -> Result<Document, SyntaxError> {
    let mut yaml = Yaml {
        events: Box::new(Parser::new_from_str(text).map(|next| match next {
            Ok((event, span)) => Ok((event, span.start.line())),
            Err(cause) => error(
                cause.marker().line(),
                format!("invalid YAML: {}", cause.info()),
            ),
        })),
        lines: HashMap::new(),
        anchors: HashMap::new(),
        bytes: 0,
        repeated,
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
                    yaml.lines.insert(path, line);
                    documents.push(value);
                }
            }
        }
    }
    let mut lines = yaml.lines;
    let value = match <[Value; 1]>::try_from(documents) {
        Ok([only]) => {
            let strip = |(path, line): (String, _)| Some((path.strip_prefix("(0)")?.into(), line));
            lines = lines.into_iter().filter_map(strip).collect();
            only
        }
        Err(all) => Value::Array(all),
    };
    let warning = |path: &String| Finding {
        path: path.strip_prefix("(0)").unwrap_or(path).to_owned(),
        message: "is set twice: the last value counts".to_owned(),
    };
    Ok(Document {
        value,
        warnings: yaml.repeated.iter().flatten().map(warning).collect(),
        lines,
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
struct Yaml<'a> {
    events: Box<dyn Iterator<Item = Next<'a>> + 'a>,
    lines: HashMap<String, usize>,
    /// The value and size of each anchor.
    anchors: HashMap<usize, (Value, usize)>,
    /// Size of all values so far.
    bytes: usize,
    /// The paths of repeated keys. `None` if they are mistakes.
    repeated: Option<Vec<String>>,
}

impl<'a> Yaml<'a> {
    fn next(&mut self) -> Next<'a> {
        self.events.next().unwrap_or(Ok((Event::StreamEnd, 1)))
    }

    fn value(
        &mut self,
        event: Event<'a>,
        line: usize,
        path: &str,
        depth: usize,
    ) -> Result<Value, SyntaxError> {
        let before = self.bytes;
        self.bytes += VALUE_BYTES + path.len();
        if depth > MAX_DEPTH || self.bytes > MAX_EXPANDED_BYTES {
            return error(line, "is nested too deeply, or its aliases repeat too much");
        }
        let (value, anchor) = match event {
            Event::Scalar(text, style, anchor, None) => {
                self.bytes += text.len();
                let is_null = style == ScalarStyle::Plain && matches!(&*text, "" | "~" | "null");
                (Value::from((!is_null).then_some(text)), anchor)
            }
            Event::SequenceStart(anchor, None) => (self.list(path, depth)?, anchor),
            Event::MappingStart(anchor, None) => (self.map(path, depth)?, anchor),
            Event::Alias(anchor) => {
                let Some((value, bytes)) = self.anchors.get(&anchor) else {
                    return error(line, "an alias can't be inside its own anchor");
                };
                if depth + height(value) > MAX_DEPTH {
                    return error(line, "is nested too deeply");
                }
                self.bytes += bytes;
                (value.clone(), 0)
            }
            _ => return error(line, "YAML's tags are not supported: quote a leading '!'"),
        };
        if anchor != 0 {
            let bytes = self.bytes - before;
            self.bytes += bytes;
            self.anchors.insert(anchor, (value.clone(), bytes));
        }
        Ok(value)
    }

    fn list(&mut self, path: &str, depth: usize) -> Result<Value, SyntaxError> {
        let mut items = Vec::new();
        loop {
            let (event, line) = self.next()?;
            if matches!(event, Event::SequenceEnd) {
                return Ok(Value::Array(items));
            }
            let path = format!("{path}({})", items.len());
            items.push(self.value(event, line, &path, depth + 1)?);
            self.lines.insert(path, line);
        }
    }

    fn map(&mut self, path: &str, depth: usize) -> Result<Value, SyntaxError> {
        let (mut map, mut merged) = (Map::new(), Map::new());
        loop {
            let (key, line) = match self.next()? {
                (Event::MappingEnd, _) => break,
                (Event::Scalar(key, ..), line) => (key.into_owned(), line),
                (_, line) => return error(line, "expected a key, or quotes around the value"),
            };
            let (path, (event, start)) = (format!("{path}/{key}"), self.next()?);
            match self.value(event, start, &path, depth + 1)? {
                Value::Object(inherited) if key == "<<" => merged.extend(inherited),
                _ if map.contains_key(&key) => match &mut self.repeated {
                    Some(paths) if paths.len() < MAX_FINDINGS => paths.push(path.clone()),
                    Some(_) => {}
                    None => return error(line, format!("'{key}' is set twice")),
                },
                value => _ = map.insert(key, value),
            }
            self.lines.insert(path, line);
        }
        merged.extend(map);
        Ok(Value::Object(merged))
    }
}
