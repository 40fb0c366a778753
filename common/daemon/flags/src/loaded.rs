//! Loaded flags.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use super::entry::Entry;
use super::{FlagError, FromValue, Support};

/// The flags of a program and their values.
#[derive(Debug, Default)]
pub struct Flags {
    pub(super) entries: BTreeMap<&'static str, Entry>,
    pub(super) warnings: Vec<String>,
    pub(super) rest: Vec<String>,
    /// Whether all of `rest` came after `--`.
    pub(super) is_rest_verbatim: bool,
    pub(super) within_rest: Vec<String>,
}

impl Flags {
    /// Returns the value of a flag. Flags that may be missing are read as an `Option`.
    pub fn get<T: FromValue>(&self, name: &str) -> Result<T, FlagError> {
        self.entry(name)?.get()
    }

    /// Returns the values of a [repeatable](super::Flag::repeatable) flag, in the order in which they were given.
    pub fn get_all<T: FromValue>(&self, name: &str) -> Result<Vec<T>, FlagError> {
        let last = self.entry(name)?;
        let all = last.earlier.iter().chain([last]);
        all.filter_map(|entry| entry.get().transpose()).collect()
    }

    fn entry(&self, name: &str) -> Result<&Entry, FlagError> {
        let entry = self.entries.get(name);
        entry.ok_or_else(|| FlagError::Undeclared(name.to_owned()))
    }

    /// Reads the JSON of a flag as a type. Errors tell the file, the keys and the line.
    pub fn read_json<T: DeserializeOwned>(
        &self,
        name: &'static str,
    ) -> Result<Option<T>, FlagError> {
        let entry = self.entries.get(name);
        let Some((text, file)) = entry.and_then(|entry| entry.json.as_ref()) else {
            return Ok(None);
        };
        let parsed =
            serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(text));
        parsed.map(Some).map_err(|error| FlagError::Json {
            name,
            file: file.clone(),
            error: match error.path().iter().len() {
                0 => error.into_inner(),
                _ => serde::de::Error::custom(error),
            },
        })
    }

    /// Returns whether a flag was given, and doesn't just have its default value.
    pub fn is_given(&self, name: &str) -> bool {
        self.entries
            .get(name)
            .is_some_and(|entry| entry.given.is_some())
    }

    /// Returns all values without their secrets, for `/flags`. Keys are the names by which flags
    /// were given.
    pub fn shown(&self) -> BTreeMap<String, String> {
        self.entries
            .values()
            .filter_map(|entry| {
                let name = entry.loaded_as.as_deref().unwrap_or(entry.flag.name);
                Some((name.to_owned(), entry.shown()?))
            })
            .collect()
    }

    /// Returns warnings for the user, for example about deprecated names.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Returns the arguments that are not flags.
    pub fn rest(&self) -> &[String] {
        &self.rest
    }

    /// Returns whether [`Self::rest`] came after `--`.
    pub const fn is_rest_verbatim(&self) -> bool {
        self.is_rest_verbatim
    }

    /// Returns the flags that follow the first word of [`Self::rest`], each as `--name=value`.
    pub fn within_rest(&self) -> &[String] {
        &self.within_rest
    }

    /// Returns the names of the given flags that are [needless](Support::Needless).
    pub fn needless(&self) -> Vec<&str> {
        let entries = self.entries.values();
        let needless = entries.filter(|entry| entry.flag.support == Support::Needless);
        needless.filter_map(|it| it.loaded_as.as_deref()).collect()
    }

    /// Adds a warning for each missing feature that flags ask for.
    pub(super) fn warn_of_missing_features(&mut self) {
        let mut by_consequence = BTreeMap::<_, Vec<_>>::new();
        for entry in self.entries.values() {
            if entry.flag.support == Support::MissingFeature && entry.is_in_use() {
                let names = by_consequence.entry(entry.flag.help).or_default();
                names.extend(entry.loaded_as.as_ref().map(|name| format!("--{name}")));
            }
        }
        for (consequence, names) in by_consequence {
            let names = names.join(", ");
            self.warnings
                .push(format!("Ignoring {names}: {consequence}"));
        }
    }
}
