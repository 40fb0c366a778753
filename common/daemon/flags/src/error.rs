//! Errors of loading and reading flags.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

use super::ValueError;

/// Error returned when a program's flags can't be loaded or read.
#[derive(Debug, Error)]
pub enum FlagError {
    /// The program has no flag of this name.
    #[error("Failed to load unknown flag '{0}'")]
    Unknown(String),
    /// The program has no flag of this name, but one of a similar name.
    #[error("Failed to load unknown flag '{0}', did you mean '{1}'?")]
    Misspelled(String, &'static str),
    /// A file in a configuration folder is wrong.
    #[error("'{}': {}", .0.display(), .1)]
    InFile(PathBuf, #[source] Box<FlagError>),
    /// A configuration folder, or a file in it, can't be read.
    #[error("Cannot read '{}': {}", .0.display(), .1)]
    Configuration(PathBuf, #[source] io::Error),
    /// Two files in configuration folders set the same flag.
    #[error("Flag '{}' is set twice, in '{}' and '{}'", .0, .1.display(), .2.display())]
    TwoFiles(&'static str, PathBuf, PathBuf),
    /// A flag is given twice, perhaps by different names.
    #[error("Flag '{0}' is already loaded via name '{1}'")]
    Duplicate(String, String),
    /// A flag that isn't boolean is given without a value.
    #[error("Failed to load non-boolean flag '{0}': Missing value")]
    MissingValue(String),
    /// A flag that isn't boolean is negated.
    #[error("Failed to load non-boolean flag '{0}' via 'no-{0}'")]
    NegatedNonBoolean(String),
    /// A negated flag is given with a value.
    #[error("Failed to load boolean flag '{0}' via 'no-{0}' with value '{1}'")]
    NegatedWithValue(String, String),
    /// A value is not of its flag's kind.
    #[error("Failed to load flag '{name}': Failed to load value '{shown}': {error}")]
    InvalidValue {
        /// The flag.
        name: String,
        /// The value without its secrets.
        shown: String,
        /// The cause.
        error: ValueError,
    },
    /// The JSON of a flag has the wrong content.
    #[error("--{name}{}: {error}", .file.as_ref().map(|file| format!("={file}")).unwrap_or_default())]
    Json {
        /// The flag.
        name: &'static str,
        /// The file, if the JSON is in one.
        file: Option<String>,
        /// The cause, with the line.
        error: serde_json::Error,
    },
    /// A file that contains a flag's value can't be read.
    #[error("Failed to load flag '{name}': Error reading file '{path}': {error}")]
    Unreadable {
        /// The flag.
        name: String,
        /// The file.
        path: String,
        /// The cause.
        error: io::Error,
    },
    /// A required flag is missing.
    #[error("Flag '{0}' is required, but it was not provided")]
    Required(&'static str),
    /// A value doesn't fit the type that the program reads it as.
    #[error("Flag '{name}' with value '{shown}' is not {expected}")]
    WrongType {
        /// The flag.
        name: &'static str,
        /// The value without its secrets.
        shown: String,
        /// Description of the expected values.
        expected: &'static str,
    },
    /// The program needs the value of a flag that has none.
    #[error("Flag '{0}' has no value")]
    Unset(&'static str),
    /// The program reads a flag that is not in its table.
    #[error("Flag '{0}' is not declared")]
    Undeclared(String),
}
