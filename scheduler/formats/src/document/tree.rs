//! YAML as a tree that keeps lines, tags and quotes, for formats in which these have a meaning.

use std::collections::{BTreeMap, HashMap};

use saphyr_parser::{Event, ScalarStyle};

use super::events::{self, Events, MAX_DEPTH};
use super::{MAX_DOCUMENT_BYTES, SyntaxError, decode, error};

/// Maximum number of values in a file, with all that its aliases repeat.
const MAX_VALUES: usize = 100_000;

/// A value in a file. Aliases and `<<` are resolved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tree {
    /// The line of its key, or else of its start. The values inside an alias have the lines of the anchor.
    pub line: usize,
    /// Its tag without the `!`, unless that is one of YAML's own.
    pub tag: Option<String>,
    /// The value.
    pub content: Content,
}

/// The value of a [`Tree`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// A scalar without quotes, which may stand for a number, a boolean or null.
    Plain(String),
    /// A scalar that is a text.
    Quoted(String),
    /// A sequence.
    List(Vec<Tree>),
    /// A mapping.
    Map(BTreeMap<String, Tree>),
}

/// Parses the documents of a file.
///
/// # Errors
///
/// Returns the first syntax error, or the place at which the values become too many.
pub fn parse(bytes: &[u8]) -> Result<Vec<Tree>, SyntaxError> {
    events::parse(&decode(bytes)?, events::Leniency::AllLines, build, items)
}

/// Returns the items of the list that stands for a file's documents.
fn items(lists: Vec<Tree>) -> Vec<Tree> {
    lists
        .into_iter()
        .flat_map(|tree| match tree.content {
            Content::List(items) => items,
            _ => vec![tree],
        })
        .collect()
}

fn build(_: &str, events: Events<'_, '_>) -> Result<Vec<Tree>, SyntaxError> {
    let mut builder = Builder {
        events,
        anchors: HashMap::new(),
        values: 0,
        text_bytes: 0,
    };
    let mut documents = Vec::new();
    loop {
        match builder.next()? {
            (Event::StreamEnd, _) => return Ok(documents),
            (Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd, _) => {}
            (event, line) => documents.push(builder.value(event, line, 0)?),
        }
    }
}

struct Builder<'a, 'text> {
    events: Events<'a, 'text>,
    anchors: HashMap<usize, Tree>,
    values: usize,
    text_bytes: usize,
}

impl<'text> Builder<'_, 'text> {
    fn next(&mut self) -> Result<(Event<'text>, usize), SyntaxError> {
        let (event, lines) = self.events.next().unwrap_or(Ok((Event::StreamEnd, 1..1)))?;
        Ok((event, lines.start))
    }

    /// Counts one value, and checks the limits.
    fn count(&mut self, text_bytes: usize, line: usize, depth: usize) -> Result<(), SyntaxError> {
        self.values += 1;
        self.text_bytes += text_bytes;
        if depth > MAX_DEPTH {
            error(line, format!("is nested deeper than {MAX_DEPTH} levels"))
        } else if self.values > MAX_VALUES || self.text_bytes > MAX_DOCUMENT_BYTES {
            let limits = format!("{MAX_VALUES} values or {} MB", MAX_DOCUMENT_BYTES >> 20);
            error(
                line,
                format!("has more than {limits}, with all that its anchors and aliases repeat"),
            )
        } else {
            Ok(())
        }
    }

    /// Counts the values in a copy.
    fn count_copy(&mut self, tree: &Tree, line: usize, depth: usize) -> Result<(), SyntaxError> {
        self.text_bytes += tree.tag.as_ref().map_or(0, String::len);
        match &tree.content {
            Content::Plain(text) | Content::Quoted(text) => {
                return self.count(text.len(), line, depth);
            }
            Content::List(items) => {
                for item in items {
                    self.count_copy(item, line, depth + 1)?;
                }
            }
            Content::Map(entries) => {
                for (key, value) in entries {
                    self.text_bytes += key.len();
                    self.count_copy(value, line, depth + 1)?;
                }
            }
        }
        self.count(0, line, depth)
    }

    fn value(
        &mut self,
        event: Event<'text>,
        line: usize,
        depth: usize,
    ) -> Result<Tree, SyntaxError> {
        self.count(0, line, depth)?;
        let (content, anchor, tag) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let is_text = tag.as_ref().is_some_and(|it| it.suffix == "str");
                let text = String::from(&*text);
                if style == ScalarStyle::Plain && !is_text {
                    (Content::Plain(text), anchor, tag)
                } else {
                    (Content::Quoted(text), anchor, tag)
                }
            }
            Event::SequenceStart(anchor, tag) => (self.list(depth)?, anchor, tag),
            Event::MappingStart(anchor, tag) => (self.map(depth)?, anchor, tag),
            Event::Alias(anchor) => {
                let Some(copy) = self.anchors.get(&anchor).cloned() else {
                    return error(line, "an alias can't be inside its own anchor");
                };
                self.count_copy(&copy, line, depth)?;
                return Ok(Tree { line, ..copy });
            }
            _ => return error(line, "expected a value"),
        };
        let tag = tag.filter(|it| !it.is_yaml_core_schema());
        let tag = tag.map(|it| it.suffix.clone());
        let tree = Tree { line, tag, content };
        if anchor != 0 {
            self.count_copy(&tree, line, depth)?;
            self.anchors.insert(anchor, tree.clone());
        }
        Ok(tree)
    }

    fn list(&mut self, depth: usize) -> Result<Content, SyntaxError> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(Content::List(items)),
                (event, line) => items.push(self.value(event, line, depth + 1)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Content, SyntaxError> {
        let mut entries = BTreeMap::new();
        loop {
            let (key, line) = match self.next()? {
                (Event::MappingEnd, _) => break,
                (Event::Scalar(key, ..), line) => (String::from(&*key), line),
                (_, line) => return error(line, "expected a key, or quotes around the value"),
            };
            if entries.contains_key(&key) {
                return error(line, format!("'{key}' is set twice"));
            }
            let event = self.next()?.0;
            entries.insert(key, self.value(event, line, depth + 1)?);
        }
        let inherited = match entries.remove("<<") {
            Some(Tree {
                content: Content::List(items),
                ..
            }) => items,
            only => only.into_iter().collect(),
        };
        // The mapping's own keys win, and then those of the earlier anchor.
        for Tree { line, content, .. } in inherited {
            let Content::Map(more) = content else {
                return error(line, "'<<' needs the alias of a mapping, or a list of them");
            };
            for (key, value) in more {
                entries.entry(key).or_insert(value);
            }
        }
        Ok(Content::Map(entries))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn documents_share_their_anchors() {
        let shared = super::parse(b"a: &x\n  b\n---\nc: *x\n").unwrap();
        let written_out = super::parse(b"a:\n  b\n---\nc: b\n").unwrap();
        assert_eq!(shared.len(), 2);
        assert_eq!(shared, written_out);
    }
}
