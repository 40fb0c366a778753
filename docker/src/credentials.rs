//! Credentials for image registries, from a configuration file of Docker's client.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rustix::fs::{Mode, OFlags};
use serde::Deserialize;
use serde_json::Value;
use tracing::warn;

use crate::DockerCredentials;

/// The registry of images that name none.
pub const DEFAULT_REGISTRY: &str = "docker.io";
/// Its address in configuration files.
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

/// Credentials of a registry.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    /// `user:password` in base64.
    auth: Option<String>,
    username: Option<String>,
    password: Option<String>,
    identitytoken: Option<String>,
    registrytoken: Option<String>,
}

/// Reads a configuration file, and warns if it exists but can't be used.
pub fn read(path: &Path) -> Option<Value> {
    let parse = || -> io::Result<Value> {
        // The file can be a pipe from a task's archive.
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
        let text = io::read_to_string(file.take(MAX_FILE_BYTES))?;
        Ok(serde_json::from_str(text.trim_start_matches('\u{feff}'))?)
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
    let helper = config
        .get("credHelpers")
        .and_then(|it| look_up(it, registry));
    let helper = helper.map(|(_, name)| name).or(config.get("credsStore"));
    let helper = helper.and_then(Value::as_str).filter(|it| !it.is_empty());
    let helper = helper.map(|name| Helper {
        name: name.to_owned(),
        home: home.map(str::to_owned),
    });
    // The older format has no `auths`.
    let entry = look_up(config.get("auths").unwrap_or(config), registry);
    let credentials = entry.and_then(|(address, entry)| credentials(address, entry));
    (helper.is_some() || credentials.is_some()).then_some(Login {
        helper,
        credentials,
    })
}

/// Returns the address and value of a registry in an object whose keys are addresses.
fn look_up<'a>(object: &'a Value, registry: &str) -> Option<(&'a String, &'a Value)> {
    let entries = object.as_object()?;
    let similar = || entries.iter().find(|(key, _)| host(key) == registry);
    entries.get_key_value(registry).or_else(similar)
}

/// Returns `None` for an empty entry, which `docker login` leaves when a helper has the credentials.
fn credentials(address: &str, entry: &Value) -> Option<DockerCredentials> {
    let mut entry = Entry::deserialize(entry).ok()?;
    if let Some(auth) = entry.auth.filter(|auth| !auth.is_empty()) {
        // The program `base64` breaks long lines, and Docker accepts that.
        let decoded = BASE64_STANDARD.decode(auth.replace(['\r', '\n'], ""));
        let decoded = decoded.unwrap_or_default();
        match String::from_utf8_lossy(&decoded).split_once(':') {
            Some((user, password)) => {
                (entry.username, entry.password) = (Some(user.into()), Some(password.into()));
            }
            None => warn!("'auth' of the registry {address} is not user:password in base64"),
        }
    }
    let known = [&entry.username, &entry.identitytoken, &entry.registrytoken];
    known
        .iter()
        .any(|it| it.is_some())
        .then(|| DockerCredentials {
            username: entry.username,
            password: entry.password,
            identitytoken: entry.identitytoken,
            registrytoken: entry.registrytoken,
            serveraddress: Some(address.to_owned()),
            ..DockerCredentials::default()
        })
}

/// Returns the host in an address such as `https://index.docker.io/v1/`.
fn host(address: &str) -> &str {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    match address.split('/').next().unwrap_or(address) {
        DEFAULT_ADDRESS => DEFAULT_REGISTRY,
        host => host,
    }
}
