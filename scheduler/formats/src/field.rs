//! A cursor into a document that records mistakes, and notices the keys that nobody has read.
//!
//! A getter returns `None` for a field that is missing, `null` or wrong, so reading goes on and
//! finds all mistakes at once. Numbers and booleans may be texts, as in many real files.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use scheduler_core::Name;
use scheduler_core::spec::units;
use serde::Serialize;
use serde_json::{Value, json};

use crate::budget::{Budget, ITEM_BYTES, TEXT_BYTES, json_bytes};
use crate::{Finding, Origins, hints};

/// Maximum number of services and jobs in a document. A scheduler holds no more.
pub(crate) const MAX_DEFINITIONS: usize = 20_000;

/// Maximum number of mistakes, and of warnings, that are reported.
pub(crate) const MAX_FINDINGS: usize = 100;

/// Similarity from which a known key is suggested for an unknown one.
const MIN_SIMILARITY: f64 = 0.8;

/// The notes that are taken while a document is read.
#[derive(Default)]
pub(crate) struct Reader {
    mistakes: RefCell<Vec<Finding>>,
    warnings: RefCell<Vec<Finding>>,
    /// The keys of each visited object in the present definition and around it, by its path.
    objects: RefCell<BTreeMap<String, Keys>>,
    /// The unknown keys that are mistakes, and those that are warnings, each with the path of its object.
    unknown: RefCell<[Vec<(String, Finding)>; 2]>,
    budget: Budget,
    origins: RefCell<Origins>,
    /// The fields of the present workload as they were written, by their paths.
    echoes: RefCell<BTreeMap<String, Value>>,
    has_default_network: bool,
    /// Whether unknown keys are mistakes instead of warnings.
    is_strict: Cell<bool>,
}

struct Keys {
    unread: BTreeSet<String>,
    known: BTreeSet<&'static str>,
    is_strict: bool,
}

impl Keys {
    /// Returns the message for an unknown key.
    fn advice(&self, key: &str) -> String {
        if self.is_strict
            && let Some(advice) = hints::keys::advice(key, &self.known)
        {
            return format!("is not known here: {advice}");
        }
        let key = key.to_lowercase();
        let similarity = |known: &&str| strsim::jaro_winkler(known, &key);
        let known = self.known.iter().copied();
        let best = known.max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
        let advice = match best.filter(|it| similarity(it) >= MIN_SIMILARITY) {
            Some(best) => format!("did you mean '{best}'?"),
            None if self.is_strict => {
                format!("use {}", Vec::from_iter(self.known.clone()).join(", "))
            }
            None => "it has no effect".to_owned(),
        };
        format!("is not known here: {advice}")
    }
}

/// Returns whether a key is the user's own, such as one that holds an anchor.
pub(crate) fn is_extension(key: &str) -> bool {
    key.starts_with("x-")
}

fn record(findings: &RefCell<Vec<Finding>>, path: &str, message: String) {
    let (mut findings, path) = (findings.borrow_mut(), path.to_owned());
    let finding = Finding { path, message };
    if findings.len() < MAX_FINDINGS && !findings.contains(&finding) {
        findings.push(finding);
    }
}

impl Reader {
    pub(crate) fn new(has_default_network: bool) -> Self {
        Self {
            has_default_network,
            ..Self::default()
        }
    }

    pub(crate) fn root<'a>(&'a self, value: &'a Value) -> Field<'a> {
        Field {
            reader: self,
            path: String::new(),
            value,
        }
    }

    /// Notes the unread keys of the objects at and below a path, and forgets these objects.
    fn find_unknown_keys(&self, within: &str) {
        let (mut objects, mut unknown) = (self.objects.borrow_mut(), self.unknown.borrow_mut());
        let later = objects.range(within.to_owned()..).map(|it| it.0);
        let paths = Vec::from_iter(later.take_while(|it| it.starts_with(within)).cloned());
        let [mistakes, warnings] = &mut *unknown;
        for (object, keys) in paths.iter().filter_map(|it| objects.remove_entry(it)) {
            let found = if keys.is_strict {
                &mut *mistakes
            } else {
                &mut *warnings
            };
            for key in keys.unread.iter().take(MAX_FINDINGS - found.len()) {
                let (path, message) = (format!("{object}/{key}"), keys.advice(key));
                found.push((object.clone(), Finding { path, message }));
            }
        }
    }

    /// Returns the mistakes and the warnings.
    pub(crate) fn finish(self) -> (Vec<Finding>, Vec<Finding>) {
        self.find_unknown_keys("");
        let lists = [&self.mistakes, &self.warnings];
        for (findings, mut unknown) in lists.into_iter().zip(self.unknown.take()) {
            unknown.sort_by(|a, b| a.0.cmp(&b.0));
            for (_, Finding { path, message }) in unknown {
                record(findings, &path, message);
            }
        }
        (self.mistakes.take(), self.warnings.take())
    }
}

/// A place in a document, which may have no value.
#[derive(Clone)]
pub(crate) struct Field<'a> {
    reader: &'a Reader,
    pub(crate) path: String,
    pub(crate) value: &'a Value,
}

impl<'a> Field<'a> {
    fn child(&self, path: String, value: &'a Value) -> Self {
        let reader = self.reader;
        Self {
            reader,
            path,
            value,
        }
    }

    /// Returns a field of this object, and marks it as read.
    pub(crate) fn get(&self, key: &'static str) -> Self {
        if let Some(object) = self.expect("an object of keys and values", Value::as_object) {
            let mut objects = self.reader.objects.borrow_mut();
            let keys = objects.entry(self.path.clone()).or_insert_with(|| {
                let is_own = |key: &str| self.reader.is_strict.get() && is_extension(key);
                let set = object
                    .iter()
                    .filter(|(key, it)| !it.is_null() && !is_own(key));
                Keys {
                    unread: set.map(|(key, _)| key.clone()).collect(),
                    known: BTreeSet::new(),
                    is_strict: self.reader.is_strict.get(),
                }
            });
            keys.unread.remove(key);
            keys.known.insert(key);
        }
        let value = self.value.get(key).unwrap_or(&Value::Null);
        self.child(format!("{}/{key}", self.path), value)
    }

    /// Returns this place without its value.
    pub(crate) fn unset(&self) -> Self {
        self.child(self.path.clone(), &Value::Null)
    }

    /// Marks keys as read that only describe a state, such as the `tasks` of an exported app.
    pub(crate) fn skip(&self, keys: &[&'static str]) {
        keys.iter().for_each(|key| _ = self.get(key));
    }

    /// Marks all keys of this object as read.
    pub(crate) fn skip_all(&self) {
        self.reader.objects.borrow_mut().remove(&self.path);
    }

    pub(crate) fn has_default_network(&self) -> bool {
        self.reader.has_default_network
    }

    /// Runs `read`, for which unknown keys are mistakes.
    pub(crate) fn strictly(&self, read: impl FnOnce()) {
        self.reader.is_strict.set(true);
        read();
        self.reader.is_strict.set(false);
    }

    /// Records that this field is the source of a path in the model.
    pub(crate) fn gives(self, model_path: &str) -> Self {
        let mut origins = self.reader.origins.borrow_mut();
        origins.0.insert(model_path.to_owned(), self.path.clone());
        drop(origins);
        self
    }

    /// Counts memory that reading this field takes. Returns `false`, and refuses the first such field, if that is
    /// too much.
    pub(crate) fn spend(&self, bytes: usize) -> bool {
        let budget = &self.reader.budget;
        if budget.exceeded().is_some() {
            return false;
        }
        budget.spend(bytes);
        if let Some(limit) = budget.exceeded() {
            record(&self.reader.mistakes, &self.path, limit.to_string());
            return false;
        }
        true
    }

    /// Ends the reading of the workload or group in this field, and frees the notes about its keys.
    pub(crate) fn end_definition(&self) {
        self.reader.find_unknown_keys(&self.path);
        self.reader.budget.end_definition();
    }

    /// Returns the sources of the workload that was read from this field.
    pub(crate) fn take_origins(&self) -> Origins {
        self.clone().gives("").reader.origins.take()
    }

    /// Has the API return this value for the field. Nothing returns the short form.
    pub(crate) fn echo(&self, value: Option<impl Serialize>) {
        let value = value.filter(|_| !self.reader.is_strict.get());
        if let Some(value) = value.filter(|it| self.spend(json_bytes(it))) {
            let mut echoes = self.reader.echoes.borrow_mut();
            echoes.insert(self.path.clone(), json!(value));
        }
    }

    /// Has the API return this field's text as it is.
    pub(crate) fn echo_text(self) -> Self {
        self.echo(self.value.as_str());
        self
    }

    /// Has the API return this field as it is, or `missing` in its place.
    pub(crate) fn echo_value_or(&self, missing: Value) {
        self.echo(Some(if self.is_set() { self.value } else { &missing }));
    }

    /// Returns the echoes of the workload that was read from this field, by their paths in it.
    pub(crate) fn take_echoes(&self) -> BTreeMap<String, Value> {
        let within =
            |(path, value): (String, _)| Some((path.strip_prefix(&self.path)?.to_owned(), value));
        let echoes = self.reader.echoes.take();
        echoes.into_iter().filter_map(within).collect()
    }

    pub(crate) fn warn(&self, message: impl Into<String>) {
        record(&self.reader.warnings, &self.path, message.into());
    }

    pub(crate) fn refuse(&self, message: impl Into<String>) {
        // Fields beyond a limit read as missing, which could cause misleading mistakes.
        if self.reader.budget.exceeded().is_none() {
            record(&self.reader.mistakes, &self.path, message.into());
        }
    }

    /// Warns that the field has no effect, unless it is blank anyway.
    pub(crate) fn ignore(&self, reason: &str) {
        if !self.is_blank() {
            self.warn(format!("has no effect: {reason}"));
        }
    }

    /// Warns that the field has no effect, and has the API return it as it is.
    pub(crate) fn only_echo(&self, reason: &str) {
        self.ignore(reason);
        self.echo(self.is_set().then_some(self.value));
    }

    /// Warns that a flag has no effect, and has the API return it. Clients insist on its type.
    pub(crate) fn only_echo_flag(&self, reason: &str) {
        self.ignore(reason);
        let text = self.value.as_str().and_then(|it| it.parse().ok());
        self.echo(self.value.as_bool().or(text));
    }

    /// Refuses the field, unless it is blank.
    pub(crate) fn forbid(&self, message: &str) {
        if !self.is_blank() {
            self.refuse(message);
        }
    }

    /// Refuses the field if it is missing.
    pub(crate) fn required(self) -> Self {
        if !self.is_set() {
            self.refuse("is required");
        }
        self
    }

    pub(crate) fn has_mistakes(&self) -> bool {
        !self.reader.mistakes.borrow().is_empty()
    }

    /// Returns whether this object has a key, without marking it as read.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.value.get(key).is_some_and(|it| !it.is_null())
    }

    pub(crate) fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    /// Returns whether it is missing, empty or `false`, as exports show unused settings.
    pub(crate) fn is_blank(&self) -> bool {
        match self.value {
            Value::Null | Value::Bool(false) => true,
            Value::String(text) => text.is_empty(),
            Value::Array(items) => items.is_empty(),
            Value::Object(entries) => entries.is_empty(),
            Value::Bool(true) | Value::Number(_) => false,
        }
    }

    /// Converts the value, or records that it must be `wanted`.
    fn expect<T>(&self, wanted: &str, convert: impl FnOnce(&'a Value) -> Option<T>) -> Option<T> {
        let converted = convert(self.value);
        if converted.is_none() && self.is_set() {
            self.refuse_value(wanted);
        }
        converted
    }

    /// Records that the value must be `wanted`, or for a usual mistake what to write instead.
    pub(crate) fn refuse_value(&self, wanted: &str) {
        let is_short_form = self.reader.is_strict.get();
        let advice = is_short_form.then(|| hints::values::advice(&self.path, self.value));
        self.refuse(
            advice
                .flatten()
                .unwrap_or_else(|| format!("must be {wanted}")),
        );
    }

    /// Converts the text of a scalar, or records that it must be `wanted`.
    pub(crate) fn parse<T>(
        &self,
        wanted: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Option<T> {
        self.expect(wanted, |value| match value {
            Value::String(text) if self.spend(text.len()) => parse(text),
            Value::Number(_) | Value::Bool(_) => parse(&value.to_string()),
            _ => None,
        })
    }

    pub(crate) fn text(&self) -> Option<String> {
        self.parse("a text", |text| Some(text.to_owned()))
    }

    /// Returns a text, unless it is empty.
    pub(crate) fn filled(&self) -> Option<String> {
        self.text().filter(|text| !text.is_empty())
    }

    pub(crate) fn number(&self) -> Option<f64> {
        self.parse("a number such as 0.5", number)
    }

    pub(crate) fn whole<T: TryFrom<u64>>(&self) -> Option<T> {
        let max = u64::MAX >> (64 - 8 * size_of::<T>().min(4));
        self.parse(&format!("a whole number from 0 to {max}"), |text| {
            let number = number(text).filter(|it| *it >= 0.0 && it.fract() == 0.0)?;
            T::try_from(Some(number as u64).filter(|it| *it <= max)?).ok()
        })
    }

    pub(crate) fn flag(&self) -> Option<bool> {
        self.parse("true or false", |text| match &*text.to_lowercase() {
            "true" | "yes" | "on" => Some(true),
            "false" | "no" | "off" => Some(false),
            _ => None,
        })
    }

    /// Returns whether the field is `true`.
    pub(crate) fn is_on(&self) -> bool {
        self.flag().unwrap_or(false)
    }

    /// Reads seconds (`90`), a time with units (`1m 30s`), or one of ISO 8601 (`PT90S`).
    pub(crate) fn duration(&self) -> Option<Duration> {
        self.parse("a number of seconds, or a time such as 5m", units::duration)
    }

    /// Reads one of some words, in any case.
    pub(crate) fn choice<T: Clone>(&self, choices: &[(&str, T)]) -> Option<T> {
        let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
        self.parse(&format!("one of {}", words.join(", ")), |text| {
            let found = choices.iter().find(|it| it.0.eq_ignore_ascii_case(text));
            Some(found?.1.clone())
        })
    }

    pub(crate) fn name(&self) -> Option<Name> {
        self.name_of(&self.text()?)
    }

    /// Parses a name that was derived from this field.
    pub(crate) fn name_of(&self, text: &str) -> Option<Name> {
        let name = text.parse::<Name>();
        name.map_err(|error| self.refuse(error.to_string())).ok()
    }

    pub(crate) fn items(&self) -> impl Iterator<Item = Self> + use<'a> {
        self.items_of(ITEM_BYTES)
    }

    /// Returns the items of a list of workloads or groups. Each counts its own memory.
    pub(crate) fn definitions(&self) -> impl Iterator<Item = Self> + use<'a> {
        self.items_of(0)
    }

    /// Returns the items of a list, each of which takes `item_bytes` once it is read.
    fn items_of(&self, item_bytes: usize) -> impl Iterator<Item = Self> + use<'a> {
        let mut items = self.expect("a list", Value::as_array);
        let objects = |items: &[Value]| items.iter().filter(|it| it.is_object()).count();
        if items
            .take_if(|it| objects(it.as_slice()) > MAX_DEFINITIONS)
            .is_some()
        {
            self.refuse(format!("must have at most {MAX_DEFINITIONS} objects"));
        }
        let items = items.filter(|it| self.spend(it.len() * item_bytes));
        let items = items.into_iter().flatten();
        let list = self.clone();
        let child = move |(index, item)| list.child(format!("{}({index})", list.path), item);
        items.enumerate().map(child).map(Self::required)
    }

    /// Returns the items of a list, or else the value itself as the only one.
    pub(crate) fn one_or_more(&self) -> Vec<Self> {
        match self.value {
            Value::Null | Value::Array(_) => self.items().collect(),
            _ => vec![self.clone()],
        }
    }

    /// Returns the entries of an object whose keys the user chooses.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (String, Self)> {
        let object = self.expect("an object of keys and values", Value::as_object);
        let object =
            object.filter(|it| self.spend(it.keys().map(|key| TEXT_BYTES + key.len()).sum()));
        let child = |key, value| self.child(format!("{}/{key}", self.path), value);
        let entries = object.into_iter().flatten();
        entries.map(move |(key, value)| (key.clone(), child(key, value)))
    }

    pub(crate) fn texts(&self) -> Vec<String> {
        let items = self.items_of(TEXT_BYTES);
        items.filter_map(|item| item.text()).collect()
    }

    pub(crate) fn text_map(&self) -> BTreeMap<String, String> {
        let entries = self.entries();
        entries
            .map(|(key, it)| (key, it.text().unwrap_or_default()))
            .collect()
    }
}

pub(crate) fn number(text: &str) -> Option<f64> {
    text.trim().parse().ok().filter(|it: &f64| it.is_finite())
}
