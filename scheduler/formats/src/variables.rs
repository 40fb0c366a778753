//! The variables of files: `${{ name }}` in a value, and a document `vars` with their defaults.
//!
//! They are replaced in the parsed values, so no value can change the structure of a file.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::field::{MAX_FINDINGS, is_extension};
use crate::{Finding, MAX_DOCUMENT_BYTES};

const OPEN: &str = "${{";
const CLOSE: &str = "}}";

/// The key of the document with the defaults.
const DEFAULTS_KEY: &str = "vars";

/// The values of the variables, for all files of one deployment.
#[derive(Debug, Clone, Default)]
pub struct Variables {
    given: BTreeMap<String, String>,
    defaults: BTreeMap<String, String>,
    used: BTreeSet<String>,
    /// Whether a variable was given or declared.
    is_in_use: bool,
    /// Size of all values that were inserted.
    inserted_bytes: usize,
}

/// A file whose variables are replaced.
#[derive(Debug, Default)]
pub struct Expanded {
    /// Its definitions, each with its path in the file.
    pub definitions: Vec<(String, Value)>,
    /// The places that look like variables, and stay as they are.
    pub warnings: Vec<Finding>,
}

impl Variables {
    /// Sets a variable, and overrides its default and an earlier value.
    ///
    /// # Errors
    ///
    /// Returns why the name is not valid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        check_name(name)?;
        self.given.insert(name.to_owned(), value.to_owned());
        self.is_in_use = true;
        Ok(())
    }

    /// Sets the variables of a file with a value for each name.
    ///
    /// # Errors
    ///
    /// Returns the first mistake.
    pub fn set_all(&mut self, file: &Value) -> Result<(), Finding> {
        self.is_in_use = true;
        if file
            .as_array()
            .is_none_or(|documents| !documents.is_empty())
        {
            for (name, value) in entries("", file)? {
                let missing = || {
                    finding(
                        format!("/{name}"),
                        "has no value: write \"\" for an empty one",
                    )
                };
                let value = value.ok_or_else(missing)?;
                self.given.insert(name, value);
            }
        }
        Ok(())
    }

    /// Takes the defaults from a file of definitions. A name without a value has none.
    ///
    /// # Errors
    ///
    /// Returns the first mistake.
    pub fn add_defaults(&mut self, file: &Value) -> Result<(), Finding> {
        for (path, document) in documents(file) {
            if is_short_form(document) && document.get(DEFAULTS_KEY).is_some() {
                return Err(finding(
                    format!("{path}/{DEFAULTS_KEY}"),
                    "must be a document of its own: put a line `---` between it and the definition",
                ));
            }
            let Some(defaults) = document.get(DEFAULTS_KEY).filter(|_| is_preamble(document))
            else {
                continue;
            };
            self.is_in_use = true;
            let path = format!("{path}/{DEFAULTS_KEY}");
            for (name, value) in entries(&path, defaults)? {
                let Some(value) = value else { continue };
                if *self.defaults.entry(name.clone()).or_insert(value.clone()) != value {
                    return Err(finding(
                        format!("{path}/{name}"),
                        "has two different defaults",
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns a file's definitions with the values of their variables.
    ///
    /// # Errors
    ///
    /// Returns the variables that have no value.
    pub fn expand(&mut self, file: &Value) -> Result<Expanded, Vec<Finding>> {
        let (mut expanded, mut mistakes) = (Expanded::default(), Vec::new());
        for (path, document) in documents(file).filter(|(_, it)| !is_preamble(it)) {
            let mut definition = document.clone();
            let is_short = is_short_form(document);
            if let Some(keys) = definition.as_object_mut().filter(|_| is_short) {
                keys.retain(|key, _| !is_extension(key));
            }
            for_each_text(&path, &mut definition, &mut |at, text| {
                let (findings, result) = match self.is_in_use || is_short {
                    true => (&mut mistakes, self.replace(text)),
                    false => (&mut expanded.warnings, Err(not_replaced())),
                };
                match result {
                    Ok(replaced) => *text = replaced,
                    Err(_) if findings.len() >= MAX_FINDINGS => {}
                    Err(message) => findings.push(finding(at.to_owned(), &message)),
                }
            });
            expanded.definitions.push((path, definition));
        }
        match mistakes.is_empty() {
            true => Ok(expanded),
            false => Err(mistakes),
        }
    }

    /// Iterates over the variables that were set, and that no file uses.
    pub fn unused(&self) -> impl Iterator<Item = &str> {
        let unused = self.given.keys().filter(|it| !self.used.contains(*it));
        unused.map(String::as_str)
    }

    fn replace(&mut self, mut text: &str) -> Result<String, String> {
        let mut replaced = String::new();
        while let Some((before, rest)) = text.split_once(OPEN) {
            text = rest;
            if let Some(before) = before.strip_suffix('$') {
                replaced.extend([before, OPEN]);
                continue;
            }
            let inside = rest
                .split_once(CLOSE)
                .map(|(name, rest)| (name.trim(), rest));
            let Some((name, rest)) = inside.filter(|(name, _)| check_name(name).is_ok()) else {
                return Err(format!(
                    "has {OPEN} without a name and {CLOSE}: write ${OPEN} for these characters"
                ));
            };
            let value = self.given.get(name).or(self.defaults.get(name));
            let value = value.ok_or_else(|| {
                format!(
                    "needs the variable '{name}': add --var {name}=VALUE, or a default in 'vars'"
                )
            })?;
            self.inserted_bytes += value.len();
            if self.inserted_bytes > MAX_DOCUMENT_BYTES {
                return Err(format!(
                    "grows the files by more than {MAX_DOCUMENT_BYTES} bytes"
                ));
            }
            replaced.extend([before, value]);
            self.used.insert(name.to_owned());
            text = rest;
        }
        Ok(replaced + text)
    }
}

/// Returns a file's documents, written so that they have no variables.
pub(crate) fn escaped(mut definition: Value) -> Vec<Value> {
    let mut preamble = None;
    for_each_text("", &mut definition, &mut |_, text| {
        *text = text.replace(OPEN, &format!("${OPEN}"));
        preamble = Some(Value::from_iter([(DEFAULTS_KEY, Map::new())]));
    });
    preamble.into_iter().chain([definition]).collect()
}

/// Returns whether a document only has defaults and anchors for the others.
pub(crate) fn is_preamble(document: &Value) -> bool {
    let keys = document.as_object().filter(|it| !it.is_empty());
    keys.is_some_and(|it| {
        it.keys()
            .all(|key| key == DEFAULTS_KEY || is_extension(key))
    })
}

fn is_short_form(document: &Value) -> bool {
    document.get("service").or(document.get("job")).is_some()
}

fn documents(file: &Value) -> impl Iterator<Item = (String, &Value)> {
    let listed = file.as_array().into_iter().flatten().enumerate();
    let listed = listed.map(|(index, document)| (format!("({index})"), document));
    listed.chain((!file.is_array()).then(|| (String::new(), file)))
}

/// Reads names with their values.
fn entries(path: &str, object: &Value) -> Result<Vec<(String, Option<String>)>, Finding> {
    let wrong = || {
        finding(
            path.to_owned(),
            "must have a line `NAME: VALUE` for each variable",
        )
    };
    let read = |(name, value): (&String, &Value)| {
        let wrong = |message: &str| finding(format!("{path}/{name}"), message);
        check_name(name).map_err(|message| wrong(&message))?;
        let text = match value {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
            Value::Array(_) | Value::Object(_) => return Err(wrong("must be a text or a number")),
        };
        Ok((name.clone(), text))
    };
    match object {
        Value::Null => Ok(Vec::new()),
        _ => object
            .as_object()
            .ok_or_else(wrong)?
            .iter()
            .map(read)
            .collect(),
    }
}

fn check_name(name: &str) -> Result<(), String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    match !name.is_empty() && name.bytes().all(is_plain) {
        true => Ok(()),
        false => Err("needs a name of letters, digits, '-' and '_'".to_owned()),
    }
}

/// Calls `visit` with each text that has `${{`, and with its path.
fn for_each_text(path: &str, value: &mut Value, visit: &mut impl FnMut(&str, &mut String)) {
    match value {
        Value::String(text) if text.contains(OPEN) => visit(path, text),
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                for_each_text(&format!("{path}({index})"), item, visit);
            }
        }
        Value::Object(entries) => {
            for (key, value) in entries {
                for_each_text(&format!("{path}/{key}"), value, visit);
            }
        }
        _ => {}
    }
}

fn not_replaced() -> String {
    format!(
        "keeps its {OPEN}: variables are replaced only with --var, --var-file or a document 'vars'"
    )
}

fn finding(path: String, message: &str) -> Finding {
    let message = message.to_owned();
    Finding { path, message }
}
