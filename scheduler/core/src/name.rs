//! Names of services, jobs, groups and secrets.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Maximum length of a name. A task ID adds up to 55 bytes to it, and must fit into a file name.
pub(crate) const MAX_NAME_BYTES: usize = 200;

/// A path such as `web` or `shop/web`, without a leading slash. Services and jobs share one
/// namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Name(Arc<str>);

/// The error that a text is not a valid name.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "'{0}' is not a valid name: use up to {MAX_NAME_BYTES} letters, digits, '-', '_' and '.', \
     with '/' after a group"
)]
pub struct BadName(String);

impl Name {
    /// Creates a name that is known to be valid.
    pub(crate) fn fixed(name: &'static str) -> Self {
        Self(name.into())
    }

    /// Returns the name without a leading slash.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether it has no space and no `#`. Only jobs may have them, as in Chronos 2.
    pub fn is_plain(&self) -> bool {
        !self.0.contains([' ', '#'])
    }

    /// Returns whether this is `group` itself or a name below it.
    pub fn is_within(&self, group: &Self) -> bool {
        let rest = self.0.strip_prefix(group.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Returns its first part: the outermost group, or the whole of a name that is in no group.
    pub fn top_group(&self) -> &str {
        self.0.split('/').next().unwrap_or_default()
    }

    /// Iterates over the groups above it, from the outermost.
    pub fn groups(&self) -> impl Iterator<Item = Self> {
        let ends = self.0.match_indices('/').map(|(index, _)| index);
        ends.filter_map(|end| Some(Self(self.0.get(..end)?.into())))
    }

    /// Iterates over all names that it [is within](Self::is_within).
    pub(crate) fn with_groups(&self) -> impl Iterator<Item = Self> {
        self.groups().chain([self.clone()])
    }

    /// Returns the name of its tasks, as Marathon forms it: `web.shop` for `shop/web`.
    pub fn task_name(&self) -> String {
        self.0.rsplit('/').collect::<Vec<_>>().join(".")
    }
}

impl FromStr for Name {
    type Err = BadName;

    /// Parses a name. Leading and trailing slashes are ignored.
    fn from_str(text: &str) -> Result<Self, BadName> {
        let path = text.trim_matches('/');
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_. #".contains(&byte);
        let is_valid = |part: &str| {
            !matches!(part, "" | "." | "..") && part.trim() == part && part.bytes().all(is_plain)
        };
        match path.len() <= MAX_NAME_BYTES && path.split('/').all(is_valid) {
            true => Ok(Self(path.into())),
            false => Err(BadName(text.to_owned())),
        }
    }
}

impl TryFrom<String> for Name {
    type Error = BadName;

    fn try_from(text: String) -> Result<Self, BadName> {
        text.parse()
    }
}

impl From<Name> for String {
    fn from(name: Name) -> Self {
        name.as_str().to_owned()
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}
