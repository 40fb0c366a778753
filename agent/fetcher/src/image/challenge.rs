//! The header `WWW-Authenticate`, by which a registry says how to log in.

use std::collections::BTreeMap;

/// A way to log in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Challenge {
    /// Send the user and password with each request.
    Basic,
    /// Get a token from the URL in `realm`, for this `service` and `scope`.
    Bearer(BTreeMap<String, String>),
}

impl Challenge {
    /// Parses a header such as `Bearer realm="https://a.io/token",scope="repository:app:pull,push"`.
    pub(super) fn parse(header: &str) -> Option<Self> {
        let header = header.trim();
        let (scheme, mut rest) = header.split_once(' ').unwrap_or((header, ""));
        if !scheme.eq_ignore_ascii_case("bearer") {
            return scheme.eq_ignore_ascii_case("basic").then_some(Self::Basic);
        }
        let mut parameters = BTreeMap::new();
        while let Some((name, after)) = rest.split_once('=') {
            let value;
            (value, rest) = split_value(after.trim_start())?;
            let name = name.trim_matches([' ', ',']).to_ascii_lowercase();
            parameters.entry(name).or_insert(value);
        }
        Some(Self::Bearer(parameters))
    }
}

/// Returns the value with which a text starts, without quotes, and the rest.
fn split_value(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (value, rest) = text.split_once(',').unwrap_or((text, ""));
        return Some((value.trim().to_owned(), rest));
    };
    let (mut chars, mut value) = (quoted.chars(), String::new());
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str())),
            '\\' => value.push(chars.next()?),
            other => value.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_may_be_quoted_and_contain_commas() {
        let header = r#"bearer Realm="http://a/?b=\"", service=c ,scope="d:pull,push""#;
        let expected = [
            ("realm", "http://a/?b=\""),
            ("service", "c"),
            ("scope", "d:pull,push"),
        ];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(
            Challenge::parse(header),
            Some(Challenge::Bearer(expected.into()))
        );
        assert_eq!(Challenge::parse("Basic realm=x"), Some(Challenge::Basic));
        assert_eq!(Challenge::parse("Bearer realm=\"x"), None);
        assert_eq!(Challenge::parse("Negotiate"), None);
    }
}
