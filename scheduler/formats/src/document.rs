//! JSON and YAML texts, and the line of each field in them.

mod events;
mod json;
#[cfg(test)]
mod tests;
pub mod tree;
mod yaml;

use std::hash::{DefaultHasher, Hasher as _};

use runtime_core::text_file::TextFile;
use serde_json::Value;
use thiserror::Error;

use crate::{Finding, hints};

/// Maximum size of a document.
pub const MAX_DOCUMENT_BYTES: usize = 16 << 20;

/// Maximum memory of a document's values, with all that anchors and aliases copy.
const MAX_MEMORY_BYTES: usize = 256 << 20;

/// Maximum length of the paths of all values together. Each repeats the keys around its value.
const MAX_PATH_BYTES: usize = 128 << 20;

/// Approximate memory of a value without its text, here and in the definition that is read from it.
const VALUE_BYTES: usize = 128;

/// Approximate further memory of an object.
const OBJECT_BYTES: usize = 1024;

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
    /// YAML that is a mistake. For YAML, the values that are hardly what was meant, such as
    /// one that keeps a backslash from the end of a line.
    pub warnings: Vec<Finding>,
    lines: Lines,
    /// The start of all paths in `lines`.
    root: &'static str,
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
    /// Returns the first syntax error, or the place at which the values take too much memory.
    pub fn parse(bytes: &[u8]) -> Result<Self, SyntaxError> {
        let text = decode(bytes)?;
        let parsed = if text.trim_start().starts_with(['{', '[', '/']) {
            json::parse(&text).map_err(advise_on_json)
        } else {
            yaml::parse(&text)
        };
        parsed.or_else(|cause| match hints::foreign::of_text(&text) {
            Some(advice) => error(1, advice),
            None => Err(cause),
        })
    }

    /// Returns the line of a field, or that of the nearest one around it if it is missing.
    pub fn line(&self, mut path: &str) -> Option<usize> {
        loop {
            if let Some(line) = self.lines.get(&format!("{}{path}", self.root)) {
                return Some(line);
            }
            path = path.get(..path.rfind(['/', '('])?)?;
        }
    }
}

/// Explains the error of YAML in brackets, which is taken for JSON.
fn advise_on_json(mut error: SyntaxError) -> SyntaxError {
    if error.message.contains("key must be a string") {
        error.message +=
            ". Put keys in double quotes, or for YAML start the file with a line `---`";
    }
    error
}

fn decode(bytes: &[u8]) -> Result<String, SyntaxError> {
    if bytes.len() > MAX_DOCUMENT_BYTES {
        return error(1, format!("is larger than {MAX_DOCUMENT_BYTES} bytes"));
    }
    let text = TextFile::decode(bytes).into_text();
    text.or_else(|cause| error(cause.number(), "is not UTF-8: save the file as UTF-8"))
}

/// The line of each value, by the hash of its path. The paths would take more memory than the values.
#[derive(Debug, Default)]
struct Lines(Vec<(u64, usize)>);

impl Lines {
    fn insert(&mut self, path: &str, line: usize) {
        self.0.push((hash(path), line));
    }

    fn get(&self, path: &str) -> Option<usize> {
        let wanted = hash(path);
        Some(self.0.iter().rfind(|it| it.0 == wanted)?.1)
    }
}

fn hash(path: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(path.as_bytes());
    hasher.finish()
}

/// The size of the values so far.
#[derive(Debug, Default)]
struct Size {
    memory_bytes: usize,
    path_bytes: usize,
}

impl Size {
    /// Counts memory that is about to be taken, and checks both limits.
    fn add(&mut self, bytes: usize, line: usize) -> Result<(), SyntaxError> {
        self.memory_bytes += bytes;
        if self.memory_bytes > MAX_MEMORY_BYTES || self.path_bytes > MAX_PATH_BYTES {
            let problem = "has too many values, or its aliases repeat too much";
            let megabytes = MAX_MEMORY_BYTES >> 20;
            return error(
                line,
                format!("{problem}, for {megabytes} MB of memory: split it"),
            );
        }
        Ok(())
    }
}
