//! The description of an image.

use std::collections::BTreeMap;

use extensions::images::HealthCheck;
use serde::{Deserialize, Serialize};

use crate::{Digest, Name};

/// An image for this machine's platform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The digest of its configuration, which Docker shows as the image's ID.
    pub id: Digest,
    /// The digests of its layers as uncompressed tar archives, lowest first. A layer may occur several times.
    pub layers: Vec<Digest>,
    /// The defaults for its containers.
    pub config: Config,
    /// The digest under which its registry has it. `None` if it comes from a file, or from a record of release 1.13.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Digest>,
}

/// The defaults for the containers of an image. Settings that the image lacks are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Config {
    /// The program and its first arguments.
    pub entrypoint: Vec<String>,
    /// Further arguments, or the whole command if there is no entry point.
    pub cmd: Vec<String>,
    /// Variables, as `NAME=VALUE`.
    pub env: Vec<String>,
    /// A user's name or number, optionally with `:` and a group.
    pub user: String,
    /// The folder in which the command starts.
    pub working_dir: String,
    /// The signal that asks the command to end, such as `SIGQUIT`.
    pub stop_signal: String,
    /// The paths of `VOLUME`.
    pub volumes: Vec<String>,
    /// The ports of `EXPOSE`, such as `80/tcp`.
    pub exposed_ports: Vec<String>,
    /// The image's labels.
    pub labels: BTreeMap<String, String>,
    /// Its `HEALTHCHECK`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health_check: Option<HealthCheck>,
}

impl Image {
    /// Returns whether a digest in a name stands for this image.
    pub fn has_digest(&self, digest: &Digest) -> bool {
        self.id == *digest || self.digest.as_ref() == Some(digest)
    }

    /// Returns the name that always stands for this image, which `name` stands for now.
    pub fn pinned_name(&self, name: &Name) -> Name {
        name.pinned(self.digest.as_ref().unwrap_or(&self.id))
    }
}
