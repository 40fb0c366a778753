//! All reasons why a program's flags can't be used.

use std::fmt;

use super::FlagError;

/// The advice for an unknown flag of a program that runs a command.
const SEPARATE: &str = "If it belongs to the command, write -- before the command";

/// Error returned by [`Program::load_all`](super::Program::load_all). It names each offending setting
/// in a line of its own.
#[derive(Debug)]
pub struct Refusal {
    pub(super) first: Box<Problem>,
    pub(super) others: Vec<Problem>,
}

/// One offending setting.
#[derive(Debug)]
pub(super) struct Problem {
    pub(super) error: FlagError,
    /// The reason why the program doesn't take a value that has the right form.
    pub(super) reason: Option<String>,
}

impl From<FlagError> for Problem {
    fn from(error: FlagError) -> Self {
        Self {
            error,
            reason: None,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.reason {
            Some(reason) => write!(f, "{}: {reason}", self.error),
            None => self.error.fmt(f),
        }
    }
}

impl Refusal {
    /// Returns the errors in plain words. Those of [`fmt::Display`] are Apache Mesos'.
    pub fn in_plain_words(&self) -> String {
        let all = [&*self.first].into_iter().chain(&self.others);
        let flag = |name: &str| format!("--{}", name.replace('_', "-"));
        let lines = all.map(|problem| match &problem.error {
            FlagError::Unknown(name) => format!("There is no flag {}. {SEPARATE}", flag(name)),
            FlagError::Misspelled(name, similar) => {
                format!(
                    "There is no flag {}: did you mean {}? {SEPARATE}",
                    flag(name),
                    flag(similar)
                )
            }
            FlagError::Duplicate(name, _) => format!("{} is given twice", flag(name)),
            FlagError::MissingValue(name) | FlagError::NegatedNonBoolean(name) => {
                format!("{0} needs a value: write {0}=VALUE", flag(name))
            }
            FlagError::InvalidValue { name, shown, error } => {
                format!("Invalid {} '{shown}': {error}", flag(name))
            }
            _ => problem.to_string(),
        });
        Vec::from_iter(lines).join("\n")
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.first.fmt(f)?;
        let mut others = self.others.iter();
        others.try_for_each(|problem| write!(f, "\n{problem}"))
    }
}

impl std::error::Error for Refusal {}
