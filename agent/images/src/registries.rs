//! The ways to reach registries: mirrors, plain HTTP, certificates and retries.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::name::{is_address, is_component};
use crate::{InvalidInput, Name, Registry};

/// The name of Docker Hub in the settings of mirrors, and in requests to them.
const HUB: &str = "docker.io";

/// The settings for all registries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Registries {
    /// Asked in this order, before the registry itself: `--docker_registry_mirrors`.
    pub mirrors: Vec<Mirror>,
    /// Registries without TLS: `--docker_http_registries`.
    pub plain: Vec<PlainRegistry>,
    /// A folder like Docker's `certs.d`: `--docker_certs_dir`.
    pub certs_dir: Option<PathBuf>,
    /// The time for which a request is repeated while it makes no progress: `--docker_pull_retry_timeout`.
    pub retry_timeout: Duration,
}

/// A server that has the images of a registry. Written as `[REGISTRY=]URL`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    /// The registry, as [`short_name`] writes it.
    mirrored: String,
    server: Registry,
    /// The path before those of the images. Empty, or ends with a slash.
    prefix: String,
}

/// The host and port of a registry that speaks plain HTTP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlainRegistry(String);

/// The place of an image's repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// The server.
    pub registry: Registry,
    /// The repository's path there, such as `library/busybox`.
    pub path: String,
    /// If the server is a mirror, the registry that it stands for.
    pub mirrored: Option<String>,
}

impl Default for Registries {
    fn default() -> Self {
        Self {
            mirrors: Vec::new(),
            plain: Vec::new(),
            certs_dir: None,
            retry_timeout: Duration::from_secs(60),
        }
    }
}

impl Registries {
    /// Returns the place of an image in its own registry. `default` has the images whose names have no host.
    pub fn locate(&self, default: &Registry, name: &Name) -> Location {
        let (mut registry, path) = default.locate(name);
        if registry != *default {
            registry.has_tls = !self.is_plain(&registry.address);
        }
        Location {
            registry,
            path,
            mirrored: None,
        }
    }

    /// Returns the places of the same repository in the mirrors of its registry.
    pub fn mirrors_of(&self, location: &Location) -> impl Iterator<Item = Location> {
        let name = short_name(&location.registry.address);
        let mirrors = self.mirrors.iter().filter(move |it| it.mirrored == name);
        mirrors.map(|mirror| Location {
            registry: mirror.server.clone(),
            path: format!("{}{}", mirror.prefix, location.path),
            mirrored: Some(mirror.mirrored.clone()),
        })
    }

    /// Returns whether the registry at an address speaks plain HTTP. A local one that has certificates doesn't.
    pub fn is_plain(&self, address: &str) -> bool {
        let is_listed = |it: &PlainRegistry| it.0.eq_ignore_ascii_case(address);
        self.plain.iter().any(is_listed)
            || !Registry::at(address).has_tls && self.certs_folder(address).is_none()
    }

    /// Returns the folder with the certificates for an address, if there is one.
    pub fn certs_folder(&self, address: &str) -> Option<PathBuf> {
        let root = self.certs_dir.as_ref().filter(|_| is_address(address))?;
        let names = [address.to_owned(), format!("{address}:443")];
        let mut folders = names.into_iter().map(|name| root.join(name));
        folders.find(|folder| folder.is_dir())
    }
}

/// Returns one text for all spellings of a registry's address.
fn short_name(address: &str) -> String {
    match Registry::at(address).is_docker_hub() {
        true => HUB.to_owned(),
        false => address.trim_end_matches(":443").to_ascii_lowercase(),
    }
}

impl FromStr for Mirror {
    type Err = InvalidInput;

    fn from_str(text: &str) -> Result<Self, InvalidInput> {
        // The text isn't quoted, since it may have a password.
        let invalid = || {
            InvalidInput(
                "expected [REGISTRY=]URL, such as https://mirror.example.com or \
                 quay.io=http://cache:5000/quay, with any password in --docker_config"
                    .to_owned(),
            )
        };
        let (mirrored, url) = text.split_once('=').unwrap_or((HUB, text));
        let (mirrored, url) = (mirrored.trim(), url.trim());
        let (scheme, rest) = url.split_once("://").ok_or_else(invalid)?;
        let (address, path) = rest.split_once('/').unwrap_or((rest, ""));
        let mut parts = path.split('/').filter(|it| !it.is_empty()).peekable();
        parts.next_if_eq(&"v2");
        let is_valid = matches!(scheme, "http" | "https")
            && is_address(mirrored)
            && is_address(address)
            && parts.clone().all(is_component);
        let mirror = Self {
            mirrored: short_name(mirrored),
            server: Registry {
                address: address.to_owned(),
                has_tls: scheme == "https",
            },
            prefix: parts.flat_map(|part| [part, "/"]).collect(),
        };
        is_valid.then_some(mirror).ok_or_else(invalid)
    }
}

impl FromStr for PlainRegistry {
    type Err = InvalidInput;

    fn from_str(text: &str) -> Result<Self, InvalidInput> {
        let address = text.trim_start_matches("http://").trim_end_matches('/');
        match is_address(address) {
            true => Ok(Self(address.to_owned())),
            false => Err(InvalidInput(
                "expected HOST or HOST:PORT, as in the names of images".to_owned(),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_at_its_registrys_mirrors_and_then_at_the_registry() {
        let mirrors = [
            "https://m.io/",
            "index.docker.io=http://n:81/v2/hub",
            "Quay.io:443=https://m.io/a/b/",
        ];
        let registries = Registries {
            mirrors: mirrors.map(|it| it.parse().unwrap()).into(),
            plain: ["a:5000", "http://b.io/"]
                .map(|it| it.parse().unwrap())
                .into(),
            ..Registries::default()
        };
        let places = |name: &str| {
            let default = Registry::at("registry-1.docker.io");
            let own = registries.locate(&default, &name.parse().unwrap());
            let all = registries.mirrors_of(&own).chain([own.clone()]);
            Vec::from_iter(all.map(|it| format!("{}/{}", it.registry, it.path))).join(" ")
        };
        assert_eq!(
            places("app"),
            "https://m.io/library/app http://n:81/hub/library/app https://registry-1.docker.io/library/app"
        );
        assert_eq!(places("quay.io/c"), "https://m.io/a/b/c https://quay.io/c");
        assert_eq!(places("a:5000/c"), "http://a:5000/c");
        assert_eq!(places("b.io/c"), "http://b.io/c");
        assert_eq!(places("a:5001/c"), "https://a:5001/c");
    }

    #[test]
    fn invalid_settings_are_refused() {
        for text in [
            "m.io",
            "ftp://m.io",
            "https://u:p@m.io",
            "=http://m",
            "http://m/../a",
        ] {
            assert!(text.parse::<Mirror>().is_err(), "{text}");
        }
        for text in ["https://a.io", "10.0.0.0/8", "a.io/b"] {
            assert!(text.parse::<PlainRegistry>().is_err(), "{text}");
        }
    }
}
