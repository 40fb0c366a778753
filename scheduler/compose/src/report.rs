//! Collects the mistakes and warnings of a project, and counts its size.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use crate::node::Place;

/// Maximum number of mistakes, and of warnings, that are reported.
const MAX_MESSAGES: usize = 100;

/// Maximum number of further keys that one warning names.
const MAX_FURTHER_KEYS: usize = 20;

/// Maximum memory of a project, with all that variables, `extends`, `include` and `env_file` repeat.
pub(crate) const MAX_PROJECT_BYTES: usize = 32 << 20;

#[derive(Debug, Clone, Default)]
pub(crate) struct Report {
    mistakes: RefCell<BTreeSet<(Place, String)>>,
    /// The places of each warning.
    warnings: RefCell<BTreeMap<String, BTreeSet<Place>>>,
    /// The variables without a value, with the places that use them.
    unset: RefCell<BTreeMap<Place, BTreeSet<String>>>,
    spent_bytes: Cell<usize>,
}

impl Report {
    pub(crate) fn refuse(&self, place: &Place, message: &str) {
        let mut mistakes = self.mistakes.borrow_mut();
        if mistakes.len() < MAX_MESSAGES {
            mistakes.insert((place.clone(), message.to_owned()));
        }
    }

    pub(crate) fn warn(&self, place: &Place, message: &str) {
        let mut warnings = self.warnings.borrow_mut();
        if warnings.len() < MAX_MESSAGES || warnings.contains_key(message) {
            let places = warnings.entry(message.to_owned()).or_default();
            places.insert(place.clone());
        }
    }

    pub(crate) fn note_unset(&self, place: &Place, names: BTreeSet<String>) {
        if !names.is_empty() {
            self.unset.borrow_mut().insert(place.clone(), names);
        }
    }

    /// Gives one warning for all variables without a value, at the first key that `matters`.
    pub(crate) fn warn_of_unset(&self, matters: impl Fn(&str) -> bool) {
        let mut unset = self.unset.take();
        unset.retain(|place, _| matters(&place.key));
        let names: BTreeSet<_> = unset.values().flatten().map(String::as_str).collect();
        if let Some(first) = unset.keys().next() {
            let names = names.into_iter().collect::<Vec<_>>().join(", ");
            let message = format!(
                "uses a variable that is not set. Is .env missing? These become empty: {names}"
            );
            self.warn(first, &message);
        }
    }

    /// Counts memory that is about to be taken. Returns the rest of a sentence if that is too much.
    pub(crate) fn spend(&self, bytes: usize) -> Result<(), String> {
        self.spent_bytes.update(|it| it.saturating_add(bytes));
        if self.spent_bytes.get() <= MAX_PROJECT_BYTES {
            return Ok(());
        }
        Err(format!(
            "makes the project larger than {} MB, with all that its variables and files repeat",
            MAX_PROJECT_BYTES >> 20
        ))
    }

    /// Returns the mistakes so far, in the order of their lines.
    pub(crate) fn check(&self) -> Result<(), Vec<String>> {
        let mut mistakes: Vec<_> = self.mistakes.borrow().iter().cloned().collect();
        // An anchor repeats its mistake in each service that uses it.
        mistakes.dedup_by(|a, b| {
            (&a.0.file, a.0.line, &a.1) == (&b.0.file, b.0.line, &b.1)
                && a.0.last_key() == b.0.last_key()
        });
        if mistakes.is_empty() {
            return Ok(());
        }
        Err(mistakes
            .iter()
            .map(|(place, message)| format!("{place} {message}"))
            .collect())
    }

    /// Returns a line for each warning, in the order of the files. It names all keys with that consequence.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let warnings = self.warnings.borrow();
        let lines = warnings.iter().filter_map(|(message, places)| {
            let first = places.first()?;
            let further = places
                .iter()
                .skip(1)
                .map(|it| it.key.trim_start_matches("services."));
            let mut further: Vec<_> = further.take(MAX_FURTHER_KEYS + 1).collect();
            if let Some(last) = further.get_mut(MAX_FURTHER_KEYS) {
                *last = "and more";
            }
            let line = if further.is_empty() {
                format!("{first} {message}")
            } else {
                format!("{first} {message}. Likewise {}", further.join(", "))
            };
            Some((first, line))
        });
        let sorted: BTreeSet<_> = lines.collect();
        sorted.into_iter().map(|it| it.1).collect()
    }
}

impl Place {
    fn last_key(&self) -> Option<&str> {
        self.key.rsplit('.').next()
    }
}
