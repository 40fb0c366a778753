//! Flags as they are given, before their values are parsed.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::{Flag, FlagError, Kind};

/// Flags by all their names.
pub(super) type Names = BTreeMap<&'static str, &'static Flag>;

/// A flag as given on the command line, in a configuration folder or in the environment.
pub(super) struct Given {
    /// The name without `no-`, and with `_` for each `-`.
    pub(super) name: String,
    pub(super) negated: bool,
    pub(super) value: Option<String>,
    /// The file in a configuration folder.
    pub(super) file: Option<PathBuf>,
    /// Earlier uses of a repeatable flag.
    pub(super) earlier: Vec<Self>,
}

impl Given {
    pub(super) fn new(name: &str, value: Option<String>) -> Self {
        let name = name.to_ascii_lowercase();
        let positive = name.strip_prefix("no-");
        Self {
            name: positive.unwrap_or(&name).replace('-', "_"),
            negated: positive.is_some(),
            value,
            file: None,
            earlier: Vec::new(),
        }
    }

    pub(super) fn in_file(self, file: PathBuf, value: String) -> Self {
        Self {
            value: Some(value),
            file: Some(file),
            ..self
        }
    }

    /// Adds the file that caused an error to it.
    pub(super) fn locate(&self, error: FlagError) -> FlagError {
        match self.file.clone() {
            Some(file) => FlagError::InFile(file, Box::new(error)),
            None => error,
        }
    }

    /// Parses `--name=value` or `--name`.
    pub(super) fn parse(argument: &str) -> Self {
        let argument = argument.strip_prefix("--").unwrap_or(argument);
        match argument.split_once('=') {
            Some((name, value)) => Self::new(name, Some(value.to_owned())),
            None => Self::new(argument, None),
        }
    }

    /// Returns the value as text. Booleans need none.
    pub(super) fn text(&self, kind: Kind) -> Result<String, FlagError> {
        let name = self.name.clone();
        match (kind, self.negated, self.value.as_deref()) {
            (Kind::Bool, negated, None | Some("")) => Ok((!negated).to_string()),
            (Kind::Bool, true, Some(value)) => {
                Err(FlagError::NegatedWithValue(name, value.to_owned()))
            }
            (_, false, Some(value)) => Ok(value.to_owned()),
            (_, true, _) => Err(FlagError::NegatedNonBoolean(name)),
            (_, false, None) => Err(FlagError::MissingValue(name)),
        }
    }

    /// Returns whether both are files that say the same.
    pub(super) fn is_copy_of(&self, other: &Self) -> bool {
        self.file.is_some() && self.negated == other.negated && self.value == other.value
    }

    pub(super) fn needs_value(&self, names: &Names) -> bool {
        let is_other = |flag: &&Flag| flag.kind != Kind::Bool;
        self.value.is_none() && !self.negated && names.get(self.name.as_str()).is_some_and(is_other)
    }

    pub(super) fn turns_on(&self, name: &str) -> bool {
        let is_false = matches!(self.value.as_deref(), Some("false" | "0"));
        self.name == name && !self.negated && !is_false
    }
}
