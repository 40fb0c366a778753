//! Debian's `docker-registry`, on the loopback address or on a machine.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;

use super::{TestImage, digest, index};
use crate::Part;
use crate::hosts::Host;
use crate::machines::Machine;
use crate::process::Process;

const PROGRAM: &str = "docker-registry";

/// The user of a registry with a password.
pub const USER: &str = "alice";
/// That user's password.
pub const PASSWORD: &str = "secret";
/// The password as bcrypt hashes it.
const PASSWORD_HASH: &str = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";

/// The protection of a registry.
#[derive(Default)]
pub struct Access {
    /// The files with its certificate and its key.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// Whether it asks for [`USER`] and [`PASSWORD`].
    pub has_password: bool,
}

/// A running registry. Dropping it ends it.
pub struct Registry {
    /// The program, which logs each request.
    pub process: Process,
    /// Its host and port.
    pub address: String,
    has_tls: bool,
    folder: TempDir,
}

impl Registry {
    /// Starts an open registry.
    pub fn start() -> Self {
        Self::start_with(&Access::default())
    }

    /// Starts a protected registry.
    pub fn start_with(access: &Access) -> Self {
        Part::Containers.require_file(PROGRAM);
        Self::serve(Command::new(PROGRAM), Ipv4Addr::LOCALHOST, access)
    }

    /// Starts an open registry at a machine's address. It is cut off for good when that machine is turned off.
    pub fn start_on(machine: &Machine) -> Self {
        Self::start_on_with(machine, &Access::default())
    }

    /// Starts a protected registry at a machine's address.
    pub fn start_on_with(machine: &Machine, access: &Access) -> Self {
        Part::Machines.require_file(PROGRAM);
        Self::serve(machine.in_network(PROGRAM), machine.ip(), access)
    }

    /// Starts an open registry at a host's loopback address, where Docker accepts plain HTTP.
    pub fn start_in(host: &Host) -> Self {
        Part::Containers.require_file(PROGRAM);
        Self::serve(
            host.command(PROGRAM),
            Ipv4Addr::LOCALHOST,
            &Access::default(),
        )
    }

    fn serve(mut command: Command, ip: Ipv4Addr, access: &Access) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut config = json!({
            "version": 0.1,
            "storage": {"filesystem": {"rootdirectory": folder.path()}},
            "http": {"addr": format!("{ip}:0"), "secret": "none"},
        });
        if let Some((certificate, key)) = &access.tls {
            config["http"]["tls"] = json!({"certificate": certificate, "key": key});
        }
        if access.has_password {
            let path = folder.path().join("htpasswd");
            fs::write(&path, format!("{USER}:{PASSWORD_HASH}\n")).unwrap();
            config["auth"] = json!({"htpasswd": {"realm": "tests", "path": path}});
        }
        let path = folder.path().join("config.yml");
        fs::write(&path, config.to_string()).unwrap();
        let process = Process::start(command.arg("serve").arg(path));
        let line = process.wait_for_line("listening on ");
        let (_, address) = line.split_once("listening on ").unwrap();
        Self {
            address: address.split([',', '"']).next().unwrap().to_owned(),
            process,
            has_tls: access.tls.is_some(),
            folder,
        }
    }

    /// Returns the value for `--docker_registry`.
    pub fn url(&self) -> String {
        let scheme = if self.has_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }

    /// Returns a value for `--docker_config`, or for an image's secret.
    pub fn docker_config(&self, password: &str) -> String {
        json!({"auths": {&self.address: {"username": USER, "password": password}}}).to_string()
    }

    /// Adds an image as `name` or `name:tag`. Returns that with the registry's address before it.
    pub fn push(&self, name: &str, image: &TestImage) -> String {
        self.tag(name, &self.add_image(name, image))
    }

    /// Deletes all tags and digests of a repository.
    pub fn delete(&self, repository: &str) {
        let repositories = self.folder.path().join("docker/registry/v2/repositories");
        fs::remove_dir_all(repositories.join(repository)).unwrap();
    }

    /// Adds an index of images for several platforms.
    pub fn push_index(&self, name: &str, images: &[&TestImage]) -> String {
        for image in images {
            self.add_image(name, image);
        }
        let digest = self.add(name, "_manifests/revisions", &index(images));
        self.tag(name, &digest)
    }

    fn add_image(&self, name: &str, image: &TestImage) -> String {
        let (manifest, blobs) = image.parts();
        for blob in blobs {
            self.add(name, "_layers", &blob);
        }
        self.add(name, "_manifests/revisions", &manifest)
    }

    /// Writes a blob to the registry's storage, which is the same with and without TLS and a password.
    fn add(&self, name: &str, list: &str, blob: &[u8]) -> String {
        let (digest, repository) = (digest(blob), split(name).0);
        let hex = digest.trim_start_matches("sha256:");
        self.write(&format!("blobs/sha256/{}/{hex}/data", &hex[..2]), blob);
        let link = format!("repositories/{repository}/{list}/sha256/{hex}/link");
        self.write(&link, digest.as_bytes());
        digest
    }

    fn tag(&self, name: &str, digest: &str) -> String {
        let (repository, tag) = split(name);
        let link = format!("repositories/{repository}/_manifests/tags/{tag}/current/link");
        self.write(&link, digest.as_bytes());
        format!("{}/{name}", self.address)
    }

    fn write(&self, path: &str, content: &[u8]) {
        let path = self.folder.path().join("docker/registry/v2").join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        // A pull may be reading the former file.
        let new = path.with_extension("new");
        fs::write(&new, content).unwrap();
        fs::rename(new, path).unwrap();
    }
}

fn split(name: &str) -> (&str, &str) {
    name.split_once(':').unwrap_or((name, "latest"))
}
