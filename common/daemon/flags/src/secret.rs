//! Hides secrets in the values of flags.

/// Shown in place of a secret.
pub(super) const HIDDEN: &str = "****";

/// The secret part of a flag's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secret {
    /// The value contains no secret.
    No,
    /// The credentials of a URL are secret, as in `zk://user:password@host/path`.
    Credentials,
    /// The whole value is secret. If it was read from a file, the file's path is shown.
    All,
}

impl Secret {
    /// Returns `value` without its secret. `given` is the text from the command line.
    pub(super) fn hide(self, value: &str, given: Option<&str>) -> String {
        match self {
            Self::No => value.to_owned(),
            Self::Credentials => hide_credentials(value),
            Self::All => given
                .filter(|given| given.starts_with("file://"))
                .unwrap_or(HIDDEN)
                .to_owned(),
        }
    }
}

/// Replaces the credentials in a URL by `****`, even if the URL is malformed.
pub fn hide_credentials(url: &str) -> String {
    let Some((credentials, rest)) = url.rsplit_once('@').filter(|(it, _)| it.contains(':')) else {
        return url.to_owned();
    };
    match credentials.split_once("://") {
        Some((scheme, _)) => format!("{scheme}://{HIDDEN}@{rest}"),
        None => format!("{HIDDEN}@{rest}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_hidden() {
        for (url, shown) in [
            ("zk://user:p@ss@a:1,b:2/mesos", "zk://****@a:1,b:2/mesos"),
            ("zk://user:pass/word@a:1/mesos", "zk://****@a:1/mesos"),
            ("zk:/user:password@a:1/mesos", "****@a:1/mesos"),
            ("master@host:5050", "master@host:5050"),
        ] {
            assert_eq!(Secret::Credentials.hide(url, None), shown);
        }
        assert_eq!(Secret::All.hide("secret", Some("secret")), "****");
        assert_eq!(
            Secret::All.hide("secret", Some("file:///etc/s")),
            "file:///etc/s"
        );
        assert_eq!(Secret::No.hide("x", None), "x");
    }
}
