//! Gives each value of a YAML document its place, and replaces its variables.

use std::collections::BTreeMap;
use std::rc::Rc;

use scheduler_formats::tree::{Content, Tree};

use crate::interpolate::{Variables, interpolate};
use crate::node::{File, NODE_BYTES, Node, Place, Tag, Value};
use crate::report::Report;
use crate::scalars;

/// Fails if the project becomes too large. Other mistakes go into the report.
pub(super) fn document(
    file: &Rc<File>,
    tree: Tree,
    variables: &Variables,
    report: &Report,
) -> Result<Node, String> {
    Converter {
        file,
        variables,
        report,
    }
    .node(tree, "")
}

struct Converter<'a> {
    file: &'a Rc<File>,
    variables: &'a Variables,
    report: &'a Report,
}

impl Converter<'_> {
    fn node(&self, tree: Tree, key: &str) -> Result<Node, String> {
        let mut place = Place {
            file: Rc::clone(self.file),
            line: tree.line,
            key: key.into(),
            inserted: Rc::default(),
        };
        let value = match tree.content {
            Content::Plain(text) => match scalars::plain(&text) {
                Value::Text(text) => self.text(&text, &mut place),
                other => other,
            },
            Content::Quoted(text) => self.text(&text, &mut place),
            Content::List(items) => {
                let items = items.into_iter().enumerate();
                let items = items.map(|(index, it)| self.node(it, &format!("{key}[{index}]")));
                Value::List(items.collect::<Result<_, _>>()?)
            }
            Content::Map(entries) => {
                let mut converted = BTreeMap::new();
                for (name, value) in entries {
                    let node = self.node(value, format!("{key}.{name}").trim_start_matches('.'))?;
                    converted.insert(name, node);
                }
                Value::Map(converted)
            }
        };
        let tag = match tree.tag.as_deref() {
            None => None,
            Some("reset") => Some(Tag::Reset),
            Some("override") => Some(Tag::Override),
            Some(_) => {
                self.report.refuse(
                    &place,
                    "has a tag other than !reset and !override: quote a leading '!'",
                );
                None
            }
        };
        let mut node = Node { place, tag, value };
        if node.text().is_none() {
            node.place.inserted = node
                .children()
                .flat_map(|it| it.place.inserted.iter().cloned())
                .collect();
        }
        let spent = self
            .report
            .spend(NODE_BYTES + key.len() + node.text().map_or(0, str::len));
        spent.map_err(|it| format!("{} {it}", node.place))?;
        Ok(node)
    }

    fn text(&self, text: &str, place: &mut Place) -> Value {
        let result = interpolate(text, &[self.variables], self.report);
        let result = result
            .inspect_err(|it| self.report.refuse(place, it))
            .unwrap_or_default();
        place.inserted = result.inserted.into_iter().map(Rc::from).collect();
        self.report.note_unset(place, result.unset);
        Value::Text(result.text)
    }
}
