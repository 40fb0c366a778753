//! URLs of ZooKeeper.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

use super::secret::HIDDEN;

/// A URL such as `zk://user:password@host1:port1,host2:port2/path`.
#[derive(Clone, PartialEq, Eq)]
pub struct ZkUrl {
    /// `user:password` for the digest authentication scheme.
    pub credentials: Option<String>,
    /// Addresses as `host:port`, at least one.
    pub servers: Vec<String>,
    /// The path, by default `/`.
    pub path: String,
}

/// Error returned when a text is not a URL of ZooKeeper.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ZkUrlError {
    /// The text doesn't begin with `zk://`.
    #[error("Expecting 'zk://' at the beginning of the URL")]
    Scheme,
    /// An `@` follows the first `/`.
    #[error("The ZooKeeper URL has an '@' after the first '/'. A password can't contain '/'")]
    Slash,
    /// The credentials were hidden.
    #[error("Replace '****' in the ZooKeeper URL by the user and password, as user:password")]
    Hidden,
    /// A server's address is missing.
    #[error("Expecting servers as 'host1:port1,host2:port2' in the ZooKeeper URL")]
    Servers,
}

impl FromStr for ZkUrl {
    type Err = ZkUrlError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let rest = text
            .trim()
            .strip_prefix("zk://")
            .ok_or(ZkUrlError::Scheme)?;
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (credentials, servers) = match authority.rsplit_once('@') {
            Some((credentials, servers)) => (Some(credentials.to_owned()), servers),
            None => (None, authority),
        };
        if path.contains('@') {
            return Err(ZkUrlError::Slash);
        }
        if credentials.as_deref() == Some(HIDDEN) {
            return Err(ZkUrlError::Hidden);
        }
        let servers: Vec<_> = servers.split(',').map(str::to_owned).collect();
        if servers.iter().any(String::is_empty) {
            return Err(ZkUrlError::Servers);
        }
        let path = if path.is_empty() { "/" } else { path };
        Ok(Self {
            credentials,
            servers,
            path: path.to_owned(),
        })
    }
}

/// Hides the credentials.
impl fmt::Display for ZkUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("zk://")?;
        if self.credentials.is_some() {
            write!(f, "{HIDDEN}@")?;
        }
        write!(f, "{}{}", self.servers.join(","), self.path)
    }
}

impl fmt::Debug for ZkUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(text: &str) -> (Option<String>, Vec<String>, String) {
        let url: ZkUrl = text.parse().unwrap();
        (url.credentials, url.servers, url.path)
    }

    #[test]
    fn urls_are_parsed() {
        let servers = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        for (text, credentials, list, path) in [
            ("zk://a:1,b:2/mesos", None, "a:1 b:2", "/mesos"),
            (" zk://a:1/x/y\n", None, "a:1", "/x/y"),
            ("zk://a:1", None, "a:1", "/"),
            ("zk://user:p@ss@a:1/m", Some("user:p@ss"), "a:1", "/m"),
        ] {
            let expected = (
                credentials.map(str::to_owned),
                servers(list),
                path.to_owned(),
            );
            assert_eq!(parts(text), expected, "{text}");
        }
    }

    #[test]
    fn invalid_urls_are_refused() {
        for (text, error) in [
            ("a:1/m", ZkUrlError::Scheme),
            ("zk://user:pass/word@a:1/m", ZkUrlError::Slash),
            ("zk://****@a:1/m", ZkUrlError::Hidden),
        ] {
            assert_eq!(text.parse::<ZkUrl>(), Err(error));
        }
        for text in ["zk://", "zk:///m", "zk://a:1,/m", "zk://u:p@/m"] {
            assert_eq!(text.parse::<ZkUrl>(), Err(ZkUrlError::Servers), "{text}");
        }
    }

    #[test]
    fn credentials_are_hidden() {
        let url: ZkUrl = "zk://user:password@a:1/m".parse().unwrap();
        assert_eq!(format!("{url} {url:?}"), "zk://****@a:1/m zk://****@a:1/m");
        assert_eq!(
            "zk://a:1".parse::<ZkUrl>().unwrap().to_string(),
            "zk://a:1/"
        );
    }
}
