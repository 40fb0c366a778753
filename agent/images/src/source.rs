//! The origin of images: `--docker_registry`.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::name::is_address;
use crate::{InvalidInput, Name};

/// The default of `--docker_registry`, which is Docker Hub.
pub const DEFAULT_REGISTRY: &str = "https://registry-1.docker.io";
/// The names of Docker Hub. The first one serves its API.
const HUB_HOSTS: [&str; 4] = [
    "registry-1.docker.io",
    "docker.io",
    "index.docker.io",
    "registry.docker.io",
];

/// The origin of images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// Registries. This one has the images whose names don't start with a host.
    Registry(Registry),
    /// A folder with the output of `docker save` for each image, as `NAME.tar`.
    Folder(PathBuf),
    /// The URI of such a folder in HDFS.
    Hdfs(String),
}

/// The address of a registry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registry {
    /// The host, with an optional port.
    pub address: String,
    /// Whether it speaks HTTPS.
    pub has_tls: bool,
}

impl Registry {
    /// Returns the registry that has an image, and the image's path there. `self` is the default registry.
    pub fn locate(&self, name: &Name) -> (Self, String) {
        let mut registry = match name.registry().filter(|it| *it != self.address) {
            Some(address) => Self::at(address),
            None => self.clone(),
        };
        let mut repository = name.repository().to_owned();
        if registry.is_docker_hub() {
            let [api, ..] = HUB_HOSTS;
            api.clone_into(&mut registry.address);
            if !repository.contains('/') {
                repository.insert_str(0, "library/");
            }
        }
        (registry, repository)
    }

    /// Returns whether this is Docker Hub.
    pub fn is_docker_hub(&self) -> bool {
        HUB_HOSTS.contains(&self.address.trim_end_matches(":443"))
    }

    /// Selects the protocol as Apache Mesos does: plain HTTP for port 80, and for ports of this machine.
    pub(crate) fn at(address: &str) -> Self {
        let has_tls = !matches!(
            address.rsplit_once(':').filter(|(_, port)| *port != "443"),
            Some((_, "80") | ("localhost" | "127.0.0.1" | "[::1]", _))
        );
        let address = address.to_owned();
        Self { address, has_tls }
    }
}

impl fmt::Display for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.has_tls { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.address)
    }
}

impl FromStr for Source {
    type Err = InvalidInput;

    fn from_str(text: &str) -> Result<Self, InvalidInput> {
        let invalid = |reason: &str| Err(InvalidInput(reason.to_owned()));
        match text.split_once("://") {
            _ if text.starts_with('/') => Ok(Self::Folder(text.into())),
            Some(("hdfs", _)) => Ok(Self::Hdfs(text.trim_end_matches('/').to_owned())),
            Some((scheme @ ("http" | "https"), rest)) => {
                let address = rest.trim_end_matches('/').trim_end_matches("/v2");
                if !is_address(address) {
                    return invalid(
                        "the URL of a registry has only a host and a port: put a path into the images' names, \
                         and a password into --docker_config",
                    );
                }
                Ok(Self::Registry(Registry {
                    address: address.to_owned(),
                    has_tls: scheme == "https",
                }))
            }
            _ => invalid(
                "expected https://HOST[:PORT], http://HOST[:PORT], an absolute path or an hdfs:// URI",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(default: &str, name: &str) -> String {
        let Ok(Source::Registry(default)) = default.parse() else {
            panic!("{default} is no registry");
        };
        let (registry, repository) = default.locate(&name.parse().unwrap());
        format!("{registry}/{repository}")
    }

    #[test]
    fn the_name_selects_the_registry_and_its_protocol() {
        let hub = "https://registry-1.docker.io/library/app";
        assert_eq!(url(DEFAULT_REGISTRY, "app"), hub);
        for (name, expected) in [
            ("docker.io/app", hub),
            ("app", "http://own:5000/app"),
            ("own:5000/app", "http://own:5000/app"),
            ("other:5000/app", "https://other:5000/app"),
            ("other:80/app", "http://other:80/app"),
            ("localhost:5000/app", "http://localhost:5000/app"),
            ("localhost:443/app", "https://localhost:443/app"),
            ("localhost/app", "https://localhost/app"),
        ] {
            assert_eq!(url("http://own:5000/", name), expected);
        }
    }

    #[test]
    fn a_source_is_a_url_or_an_absolute_path() {
        assert_eq!("/images".parse(), Ok(Source::Folder("/images".into())));
        assert_eq!("hdfs://a/b/".parse(), Ok(Source::Hdfs("hdfs://a/b".into())));
        for text in ["", "images", "a.io:5000", "https://a.io/b", "https://u:p@a"] {
            assert!(text.parse::<Source>().is_err(), "{text}");
        }
    }
}
