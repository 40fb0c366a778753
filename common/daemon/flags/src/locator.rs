//! Address of the leading master.

use std::path::Path;
use std::str::FromStr;
use std::{fmt, io};

use runtime_core::libprocess::Peer;
use thiserror::Error;

use super::{ZkUrl, ZkUrlError, hide_credentials, read_value};

/// The value of `--master`: `host:port`, `master@host:port`, a comma-separated list of these, or `zk://…`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MasterLocator {
    /// A fixed master.
    Fixed(Peer),
    /// Several masters, which are asked for their leader.
    List(Vec<Peer>),
    /// The master elected by ZooKeeper under a path, which is not `/`.
    ZooKeeper(ZkUrl),
}

/// Error returned when a text doesn't locate a master.
#[derive(Debug, Error)]
pub enum LocatorError {
    /// The text is not an address.
    #[error(
        "Failed to parse master '{0}': expecting host:port, a comma-separated list of these, zk://host:port/path or file:///path"
    )]
    Address(String),
    /// The URL of ZooKeeper is invalid.
    #[error(transparent)]
    ZooKeeper(#[from] ZkUrlError),
    /// The URL of ZooKeeper has no path.
    #[error("Expecting a (chroot) path for ZooKeeper ('/' is not supported)")]
    RootPath,
    /// The file of a `file://` can't be read.
    #[error("Failed to read the master from '{0}': {1}")]
    File(String, io::Error),
}

impl MasterLocator {
    /// Parses a text, or the content of the file if it is `file://PATH`.
    ///
    /// # Errors
    ///
    /// If the file can't be read, or the text locates no master.
    pub fn read(text: &str) -> Result<Self, LocatorError> {
        let read = |path: &str| {
            read_value(Path::new(path)).map_err(|error| LocatorError::File(path.to_owned(), error))
        };
        match text.trim().strip_prefix("file://") {
            Some(path) => {
                let content = read(path)?;
                // Sites keep ZooKeeper's password in a second file, which /etc/mesos/zk names.
                match content.strip_prefix("file://") {
                    Some(path) => read(path)?.parse(),
                    None => content.parse(),
                }
            }
            None => text.parse(),
        }
    }
}

impl fmt::Display for MasterLocator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(master) => master.fmt(f),
            Self::List(masters) => {
                f.write_str(&Vec::from_iter(masters.iter().map(Peer::authority)).join(","))
            }
            Self::ZooKeeper(url) => url.fmt(f),
        }
    }
}

impl FromStr for MasterLocator {
    type Err = LocatorError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        if text.starts_with("zk://") {
            let url: ZkUrl = text.parse()?;
            return match url.path.as_str() {
                "/" => Err(LocatorError::RootPath),
                _ => Ok(Self::ZooKeeper(url)),
            };
        }
        let parse = |address: &str| {
            Peer::at("master", address.strip_prefix("master@").unwrap_or(address))
                .map_err(|_| LocatorError::Address(hide_credentials(text)))
        };
        if !text.contains(',') {
            return parse(text).map(Self::Fixed);
        }
        let masters = text.split(',').map(str::trim).map(parse);
        masters.collect::<Result<_, _>>().map(Self::List)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_urls_are_parsed() {
        for (text, expected) in [
            ("10.0.0.1:5050", "master@10.0.0.1:5050"),
            (" master@10.0.0.1:5050\n", "master@10.0.0.1:5050"),
            ("node1:5050", "master@node1:5050"),
        ] {
            let Ok(MasterLocator::Fixed(peer)) = text.parse() else {
                panic!("{text}")
            };
            assert_eq!(peer.to_string(), expected);
        }
        let text = "zk://a:1/mesos";
        let url = text.parse().unwrap();
        assert_eq!(
            text.parse::<MasterLocator>().unwrap(),
            MasterLocator::ZooKeeper(url)
        );
    }

    #[test]
    fn a_list_is_read_from_a_text_or_a_file() {
        let text = "10.0.0.1:5050, master@b:1,[::1]:2\n";
        let list = MasterLocator::read(text).unwrap();
        assert_eq!(list.to_string(), "10.0.0.1:5050,b:1,[::1]:2");
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("masters");
        let url = format!("file://{}", path.display());
        let error = MasterLocator::read(&url).unwrap_err();
        assert!(matches!(error, LocatorError::File(..)), "{error}");
        std::fs::write(path, text).unwrap();
        assert_eq!(MasterLocator::read(&url).unwrap(), list);
    }

    #[test]
    fn other_texts_are_refused() {
        for (text, message) in [
            ("node1", "Failed to parse master 'node1': "),
            ("a:1,b", "Failed to parse master 'a:1,b': "),
            ("a:1,", "Failed to parse master"),
            ("other@1.2.3.4:5", "Failed to parse master"),
            ("zk://a:1/", "Expecting a (chroot) path"),
            ("zk://a:1", "Expecting a (chroot) path"),
            ("zk:///m", "Expecting servers"),
        ] {
            let error = text.parse::<MasterLocator>().unwrap_err().to_string();
            assert!(error.starts_with(message), "{error}");
        }
    }
}
