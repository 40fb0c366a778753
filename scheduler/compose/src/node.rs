//! The values of a project, each with the place at which it was written.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::rc::Rc;

use crate::report::Report;

/// Approximate memory of a value without its texts.
pub(crate) const NODE_BYTES: usize = 128;

/// A Compose file.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct File {
    pub(crate) path: PathBuf,
    /// The folder from which its relative paths start.
    pub(crate) folder: PathBuf,
}

/// The place of a value. Shown as `compose.yaml:7: services.web.ports[0]`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) file: Rc<File>,
    pub(crate) line: usize,
    pub(crate) key: Rc<str>,
    /// The names of the variables that were put into it, or into the values below it.
    pub(crate) inserted: Rc<[Rc<str>]>,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = if self.key.is_empty() {
            "the file"
        } else {
            &self.key
        };
        write!(f, "{}:{}: {key}", self.file.path.display(), self.line)
    }
}

/// A typed value with its place.
#[derive(Debug, Clone)]
pub(crate) struct At<T> {
    pub(crate) place: Place,
    pub(crate) value: T,
}

/// A value whose variables are replaced.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub(crate) place: Place,
    pub(crate) tag: Option<Tag>,
    pub(crate) value: Value,
}

/// A tag that changes how a value is merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tag {
    /// Removes the earlier value.
    Reset,
    /// Replaces the earlier value, and takes nothing from it.
    Override,
}

#[derive(Debug, Clone)]
pub(crate) enum Value {
    Null,
    Text(String),
    /// A number without quotes, in decimal digits.
    Number(String),
    List(Vec<Node>),
    Map(BTreeMap<String, Node>),
}

// === impl Node ===

impl Node {
    /// Returns another value at the same place.
    pub(crate) fn with(&self, value: Value) -> Self {
        let place = self.place.clone();
        Self {
            place,
            tag: None,
            value,
        }
    }

    pub(crate) fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) | Value::Number(text) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn map(&self) -> Option<&BTreeMap<String, Self>> {
        match &self.value {
            Value::Map(entries) => Some(entries),
            _ => None,
        }
    }

    pub(crate) fn map_mut(&mut self) -> Option<&mut BTreeMap<String, Self>> {
        match &mut self.value {
            Value::Map(entries) => Some(entries),
            _ => None,
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        self.map()?.get(key)
    }

    /// Iterates over the items of a list, or the values of a mapping.
    pub(crate) fn children(&self) -> impl Iterator<Item = &Self> {
        let items = match &self.value {
            Value::List(items) => &items[..],
            _ => &[],
        };
        let values = self.map().into_iter().flat_map(BTreeMap::values);
        items.iter().chain(values)
    }

    /// Returns whether it is null, empty or `false`, and so asks for nothing.
    pub(crate) fn is_blank(&self) -> bool {
        match self.text() {
            Some(text) => matches!(text, "" | "false"),
            None => self.children().next().is_none(),
        }
    }

    /// Returns the approximate memory of a copy.
    pub(crate) fn bytes(&self) -> usize {
        let own = NODE_BYTES + self.place.key.len() + self.text().map_or(0, str::len);
        own + self.children().map(Self::bytes).sum::<usize>()
    }
}

// === impl Field ===

/// A cursor that reports values of the wrong type. A getter returns nothing for a value that is missing, null or
/// wrong, so reading goes on and finds all mistakes at once.
#[derive(Clone, Copy)]
pub(crate) struct Field<'a> {
    node: Option<&'a Node>,
    /// The place of the value, or else of the nearest one around it.
    pub(crate) place: &'a Place,
    pub(crate) report: &'a Report,
}

impl<'a> Field<'a> {
    pub(crate) fn new(node: &'a Node, report: &'a Report) -> Self {
        Self {
            node: Some(node).filter(|it| !matches!(it.value, Value::Null)),
            place: &node.place,
            report,
        }
    }

    pub(crate) fn value(self) -> &'a Value {
        self.node.map_or(&Value::Null, |it| &it.value)
    }

    pub(crate) fn is_set(self) -> bool {
        self.node.is_some()
    }

    pub(crate) fn is_map(self) -> bool {
        matches!(self.value(), Value::Map(_))
    }

    pub(crate) fn refuse(self, message: &str) {
        self.report.refuse(self.place, message);
    }

    pub(crate) fn warn(self, message: &str) {
        self.report.warn(self.place, message);
    }

    /// Counts memory, or reports that the project is too large.
    pub(crate) fn spend(self, bytes: usize) -> Option<()> {
        self.report
            .spend(bytes)
            .inspect_err(|it| self.refuse(it))
            .ok()
    }

    /// Copies a text that many services may repeat.
    pub(crate) fn copy(self, text: &str) -> Option<String> {
        self.spend(text.len()).map(|()| text.to_owned())
    }

    pub(crate) fn at<T>(self, value: T) -> At<T> {
        let place = self.place.clone();
        At { place, value }
    }

    /// Converts the value, or reports that it must be `wanted`.
    fn expect<T>(self, wanted: &str, convert: impl FnOnce(&'a Node) -> Option<T>) -> Option<T> {
        let converted = convert(self.node?);
        if converted.is_none() {
            self.refuse(&format!("must be {wanted}"));
        }
        converted
    }

    pub(crate) fn get(self, key: &str) -> Self {
        match self
            .expect("a mapping of keys to values", Node::map)
            .and_then(|it| it.get(key))
        {
            Some(node) => Self::new(node, self.report),
            None => Self { node: None, ..self },
        }
    }

    /// Returns a key of this mapping, and reports it if it is missing.
    pub(crate) fn required(self, key: &str) -> Self {
        let field = self.get(key);
        if !field.is_set() {
            self.refuse(&format!("needs the key '{key}'"));
        }
        field
    }

    pub(crate) fn entries(self) -> impl Iterator<Item = (&'a str, Self)> {
        let entries = self
            .expect("a mapping of keys to values", Node::map)
            .into_iter()
            .flatten();
        entries.map(move |(key, it)| (key.as_str(), Self::new(it, self.report)))
    }

    pub(crate) fn items(self) -> impl Iterator<Item = Self> {
        let items = self.expect("a list", |it| match &it.value {
            Value::List(items) => Some(items),
            _ => None,
        });
        items.into_iter().flatten().map(move |it| {
            let item = Self::new(it, self.report);
            if !item.is_set() {
                item.refuse("has no value");
            }
            item
        })
    }

    /// Returns the items of a list, or else the value itself as the only one.
    pub(crate) fn one_or_more(self) -> Vec<Self> {
        match self.value() {
            Value::Null | Value::List(_) => self.items().collect(),
            _ => vec![self],
        }
    }

    /// Converts the text of a scalar, or reports that it must be `wanted`.
    pub(crate) fn parse<T>(
        self,
        wanted: &str,
        parse: impl FnOnce(&'a str) -> Option<T>,
    ) -> Option<T> {
        self.expect(wanted, |it| parse(it.text()?))
    }

    pub(crate) fn text(self) -> Option<&'a str> {
        self.parse("a text. Put it in quotes if it has ': ' or brackets", Some)
    }

    /// Returns a text, unless it is empty.
    pub(crate) fn filled(self) -> Option<&'a str> {
        self.text().filter(|it| !it.is_empty())
    }

    /// Returns a text that is not empty, with its place.
    pub(crate) fn placed(self) -> Option<At<String>> {
        self.filled().map(|it| self.at(it.to_owned()))
    }

    pub(crate) fn whole(self) -> Option<u32> {
        self.parse("a whole number", |it| it.parse().ok())
    }

    pub(crate) fn flag(self) -> Option<bool> {
        self.parse("true or false", |it| match &*it.to_lowercase() {
            "true" | "yes" | "y" | "on" => Some(true),
            "false" | "no" | "n" | "off" => Some(false),
            _ => None,
        })
    }

    pub(crate) fn is_on(self) -> bool {
        self.flag().unwrap_or(false)
    }

    /// Returns the path that this text names, from the folder of its file.
    pub(crate) fn path(self) -> Option<PathBuf> {
        Some(self.place.file.folder.join(self.text()?))
    }
}
