//! The description of an image.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Digest;

/// An image for this machine's platform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The digest of its configuration, which Docker shows as the image's ID.
    pub id: Digest,
    /// The digests of its layers as uncompressed tar archives, lowest first. A layer may occur several times.
    pub layers: Vec<Digest>,
    /// The defaults for its containers.
    pub config: Config,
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
}
