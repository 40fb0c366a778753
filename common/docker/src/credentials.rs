//! Credentials for image registries, from a configuration file of Docker's client.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use runtime_core::text_file;
use rustix::fs::{Mode, OFlags};
use serde_json::Value;
use tracing::warn;

use crate::DockerCredentials;

/// The registry of images that name none.
pub const DEFAULT_REGISTRY: &str = "docker.io";
/// The key under which `docker login` and credential helpers keep its credentials.
pub const HUB_ADDRESS: &str = "https://index.docker.io/v1/";
/// Its host in that key.
const DEFAULT_ADDRESS: &str = "index.docker.io";

/// Maximum size of a configuration file.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The ways to log in to a registry. The helper takes precedence.
#[derive(Default)]
pub struct Login {
    /// The program to ask.
    pub helper: Option<Helper>,
    /// The credentials in the configuration itself.
    pub credentials: Option<DockerCredentials>,
}

/// A program that has the credentials of a registry.
pub struct Helper {
    /// Its name in the configuration, such as `ecr-login`.
    pub name: String,
    /// The sandbox, if the configuration is the task's. The helper finds its own files there.
    pub home: Option<String>,
}

impl Helper {
    /// Returns the file name of the program.
    pub fn program(&self) -> String {
        format!("docker-credential-{}", self.name)
    }
}

/// Reads a configuration file, and warns if it exists but can't be used.
pub fn read(path: &Path) -> Option<Value> {
    let parse = || -> io::Result<Value> {
        // The file can be a pipe from a task's archive.
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
        let mut bytes = Vec::new();
        file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)?;
        Ok(serde_json::from_str(&text_file::decode(&bytes))?)
    };
    let report = |error: &io::Error| {
        if error.kind() != io::ErrorKind::NotFound {
            warn!("ignoring the credentials in '{}': {error}", path.display());
        }
    };
    parse().inspect_err(report).ok()
}

/// Returns the registry of an image, such as `host:5000` for `host:5000/name:tag`.
pub fn registry(image: &str) -> &str {
    match image.split_once('/') {
        Some((first, _)) if first.contains(['.', ':']) || first == "localhost" => host(first),
        _ => DEFAULT_REGISTRY,
    }
}

/// Finds the login for a registry in a configuration.
pub fn select(config: &Value, registry: &str, home: Option<&str>) -> Option<Login> {
    let helper = field(config, "credHelpers").and_then(|it| look_up(it, registry).next());
    let helper = helper.map(|(_, name)| name).or(field(config, "credsStore"));
    let helper = helper.and_then(Value::as_str).filter(|it| !it.is_empty());
    let helper = helper.map(|name| Helper {
        name: name.to_owned(),
        home: home.map(str::to_owned),
    });
    // The older format has no `auths`.
    let mut entries = look_up(field(config, "auths").unwrap_or(config), registry);
    let credentials = entries.find_map(|(address, entry)| match registry {
        // The engine knows Docker Hub by this address only.
        DEFAULT_REGISTRY => credentials(HUB_ADDRESS, entry),
        _ => credentials(address, entry),
    });
    (helper.is_some() || credentials.is_some()).then_some(Login {
        helper,
        credentials,
    })
}

/// Iterates over the registries whose credentials are in a configuration itself, and not with a helper.
pub fn stored_registries(config: &Value) -> impl Iterator<Item = &str> {
    let entries = field(config, "auths")
        .unwrap_or(config)
        .as_object()
        .into_iter()
        .flatten();
    let has_secret = |found: DockerCredentials| {
        found
            .password
            .or(found.identitytoken)
            .or(found.registrytoken)
            .is_some()
    };
    let stored =
        entries.filter(move |(address, entry)| credentials(address, entry).is_some_and(has_secret));
    stored.map(|(address, _)| host(address))
}

/// Returns a field of an object. As in Docker, its key may have any case.
fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let mut entries = object.as_object()?.iter();
    let similar = entries.find(|(key, _)| key.eq_ignore_ascii_case(name));
    object.get(name).or(similar.map(|(_, value)| value))
}

/// Returns the entries for a registry in an object whose keys are addresses, the closest match first.
fn look_up<'a>(object: &'a Value, registry: &str) -> impl Iterator<Item = (&'a String, &'a Value)> {
    let (entries, wanted) = (object.as_object().into_iter().flatten(), identity(registry));
    let mut found: Vec<_> = entries.filter(|(key, _)| identity(key) == wanted).collect();
    found.sort_by_key(|(key, _)| (*key != registry, host(key) != registry, *key != HUB_ADDRESS));
    found.into_iter()
}

/// Returns a text that is the same for all addresses of one registry.
fn identity(address: &str) -> String {
    let host = host(address).trim_end_matches(":443").to_ascii_lowercase();
    // Apache Mesos takes any key that contains `docker.io`, which would give away the password for `mydocker.io`.
    match host.ends_with(".docker.io") || host == "registry.hub.docker.com" {
        true => DEFAULT_REGISTRY.to_owned(),
        false => host,
    }
}

/// Returns `None` for an empty entry, which `docker login` leaves when a helper has the credentials.
fn credentials(address: &str, entry: &Value) -> Option<DockerCredentials> {
    let text = |name| Some(field(entry, name)?.as_str()?.to_owned());
    let mut found = DockerCredentials {
        username: text("username"),
        password: text("password"),
        identitytoken: text("identitytoken"),
        registrytoken: text("registrytoken"),
        serveraddress: Some(address.to_owned()),
        ..DockerCredentials::default()
    };
    if let Some(auth) = text("auth").filter(|auth| !auth.is_empty()) {
        // The program `base64` breaks long lines, and Docker accepts that.
        let decoded = BASE64_STANDARD.decode(auth.replace(['\r', '\n'], ""));
        let decoded = decoded.unwrap_or_default();
        match String::from_utf8_lossy(&decoded).split_once(':') {
            Some((user, password)) => {
                (found.username, found.password) = (Some(user.into()), Some(password.into()));
            }
            None => warn!("'auth' of the registry {address} is not user:password in base64"),
        }
    }
    let known = [&found.username, &found.identitytoken, &found.registrytoken];
    known.iter().any(|it| it.is_some()).then_some(found)
}

/// Returns the host in an address such as `https://index.docker.io/v1/`.
fn host(address: &str) -> &str {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    match address.split('/').next().unwrap_or(address) {
        DEFAULT_ADDRESS => DEFAULT_REGISTRY,
        host => host,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn user(config: &Value, registry: &str) -> Option<String> {
        select(config, registry, None)?.credentials?.username
    }

    #[test]
    fn a_registry_has_several_names_and_gets_only_its_own_credentials() {
        for (key, registry, is_same) in [
            ("docker.io", "docker.io", true),
            ("https://index.docker.io/v2/", "docker.io", true),
            ("registry-1.docker.io:443", "docker.io", true),
            ("https://registry.hub.docker.com", "docker.io", true),
            (HUB_ADDRESS, "registry-1.docker.io", true),
            ("https://A.io:443/v2/", "a.io", true),
            ("a.io", "a.io:443", true),
            ("a.io", "a.io:5000", false),
            ("mydocker.io", "docker.io", false),
            ("docker.io.example.com", "docker.io", false),
            ("https://cache.example.com/docker.io", "docker.io", false),
            (HUB_ADDRESS, "docker.io.example.com", false),
        ] {
            let config = json!({"Auths": {key: {"Username": "a"}}});
            assert_eq!(user(&config, registry).is_some(), is_same, "{key}");
        }
    }

    #[test]
    fn the_closest_entry_that_has_credentials_counts() {
        let config = json!({"auths": {
            "docker.io": {},
            "https://index.docker.io/v1/access-token": {"username": "token"},
            "a.docker.io": {"username": "other"},
            HUB_ADDRESS: {"username": "login"},
        }});
        assert_eq!(user(&config, "docker.io").unwrap(), "login");
    }
}
