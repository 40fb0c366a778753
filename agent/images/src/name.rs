//! Names of images, such as `registry.example.com:5000/team/app:1.0`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Digest, InvalidInput};

/// Maximum length of a name without its tag and digest, as in Docker.
const MAX_REPOSITORY_BYTES: usize = 255;
/// Maximum length of a tag.
const MAX_TAG_BYTES: usize = 128;
/// The tag of names that have neither a tag nor a digest.
const DEFAULT_TAG: &str = "latest";

/// A valid name. Its parts are safe in URLs and paths.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Name {
    registry: Option<String>,
    repository: String,
    tag: Option<String>,
    digest: Option<Digest>,
}

impl Name {
    /// Returns the host and port of the registry, if the name has one.
    pub fn registry(&self) -> Option<&str> {
        self.registry.as_deref()
    }

    /// Returns the path in the registry, such as `team/app`.
    pub fn repository(&self) -> &str {
        &self.repository
    }

    /// Returns the tag, which is `latest` by default.
    pub fn tag(&self) -> &str {
        self.tag.as_deref().unwrap_or(DEFAULT_TAG)
    }

    /// Returns the digest of the manifest. It takes precedence over the tag.
    pub fn digest(&self) -> Option<&Digest> {
        self.digest.as_ref()
    }

    /// Returns the name without its digest, if it has both a tag and a digest.
    pub fn unpinned(&self) -> Option<Self> {
        (self.tag.is_some() && self.digest.is_some()).then(|| Self {
            digest: None,
            ..self.clone()
        })
    }

    /// Adds a digest, unless the name has one.
    pub(crate) fn pinned(&self, digest: &Digest) -> Self {
        let mut name = self.clone();
        name.digest.get_or_insert_with(|| digest.clone());
        name
    }
}

impl FromStr for Name {
    type Err = InvalidInput;

    fn from_str(text: &str) -> Result<Self, InvalidInput> {
        let invalid = |reason: &str| {
            let text = text.escape_debug().to_string();
            InvalidInput(format!("the image name '{text:.400}' is invalid: {reason}"))
        };
        if text.contains("://") {
            return Err(invalid("write it without a scheme, as host:port/name:tag"));
        }
        let (rest, digest) = match text.split_once('@') {
            Some((rest, digest)) => (rest, Some(digest.parse::<Digest>())),
            None => (text, None),
        };
        let digest = digest.transpose().map_err(|error| invalid(&error.0))?;
        let (rest, tag) = match rest.rsplit_once(':') {
            Some((rest, tag)) if !tag.contains('/') => (rest, Some(tag)),
            _ => (rest, None),
        };
        let (registry, repository) = match rest.split_once('/') {
            Some((first, path)) if first.contains(['.', ':']) || first == "localhost" => {
                (Some(first), path)
            }
            _ => (None, rest),
        };
        if !registry.is_none_or(is_address) {
            return Err(invalid("its registry must be a host, or host:port"));
        }
        if rest.len() > MAX_REPOSITORY_BYTES || !repository.split('/').all(is_component) {
            return Err(invalid(
                "use at most 255 lower-case letters and digits, with '.', '_', '-' or '/' between them",
            ));
        }
        if !tag.is_none_or(is_tag) {
            return Err(invalid(
                "a tag has 1 to 128 letters, digits, '_', '.' or '-', and starts with neither of the last two",
            ));
        }
        let tag = tag.or(digest.is_none().then_some(DEFAULT_TAG));
        Ok(Self {
            registry: registry.map(str::to_owned),
            repository: repository.to_owned(),
            tag: tag.map(str::to_owned),
            digest,
        })
    }
}

/// Returns whether a text is a host with an optional port.
pub(crate) fn is_address(text: &str) -> bool {
    let host = match text.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => text,
    };
    match host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
        Some(ip) => ip.parse::<std::net::Ipv6Addr>().is_ok(),
        None => host.starts_with(|c: char| c.is_ascii_alphanumeric()) && host.chars().all(is_plain),
    }
}

pub(crate) fn is_component(text: &str) -> bool {
    let is_edge = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    text.starts_with(is_edge)
        && text.ends_with(is_edge)
        && text.chars().all(|c| is_plain(c) && !c.is_ascii_uppercase())
}

fn is_tag(text: &str) -> bool {
    (1..=MAX_TAG_BYTES).contains(&text.len())
        && !text.starts_with(['.', '-'])
        && text.chars().all(is_plain)
}

fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-')
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.registry.iter().try_for_each(|it| write!(f, "{it}/"))?;
        f.write_str(&self.repository)?;
        self.tag.iter().try_for_each(|it| write!(f, ":{it}"))?;
        self.digest.iter().try_for_each(|it| write!(f, "@{it}"))
    }
}

impl TryFrom<String> for Name {
    type Error = InvalidInput;

    fn try_from(text: String) -> Result<Self, InvalidInput> {
        text.parse()
    }
}

impl From<Name> for String {
    fn from(name: Name) -> Self {
        name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_split_as_in_docker() {
        for (text, registry, repository, tag) in [
            ("busybox", None, "busybox", "latest"),
            ("team/app:1.0", None, "team/app", "1.0"),
            ("localhost:5000", None, "localhost", "5000"),
            ("localhost/a__b", Some("localhost"), "a__b", "latest"),
            ("host:5000/a/b:V_1", Some("host:5000"), "a/b", "V_1"),
            ("[::1]:5000/a", Some("[::1]:5000"), "a", "latest"),
        ] {
            let name: Name = text.parse().unwrap();
            let parts = (name.registry(), name.repository(), name.tag());
            assert_eq!(parts, (registry, repository, tag));
            assert_eq!(name.to_string().parse(), Ok(name));
        }
        let pinned = format!("a.io/app@{}", Digest::of(b""));
        assert_eq!(pinned.parse::<Name>().unwrap().to_string(), pinned);
    }

    #[test]
    fn invalid_names_are_refused_with_the_rule() {
        for (text, rule) in [
            ("", "lower-case"),
            ("BusyBox", "lower-case"),
            ("a.io/../b", "lower-case"),
            ("/etc/passwd", "lower-case"),
            ("app?x=1", "lower-case"),
            ("../app", "host"),
            ("a.io:99999/app", "host"),
            ("app:", "a tag"),
            ("app@sha256:12", "digest"),
            ("https://a.io/app", "scheme"),
        ] {
            let error = text.parse::<Name>().unwrap_err().to_string();
            assert!(error.contains(rule), "{error}");
        }
    }
}
