//! The messages by which a scheduler asks an agent about images, since only agents have the registries' settings.
//!
//! The scheduler repeats each request until it has the final answer. An agent that lacks the actor answers nothing.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The name of the agent's actor that takes [`Resolve`] and [`Release`].
pub const ACTOR: &str = "images";

/// Maximum length of a [`FilesId`].
const MAX_ID_BYTES: usize = 64;

/// A scheduler's request for the image that a name stands for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resolve {
    /// A number that the answer repeats. A request with a known number starts no further work.
    pub id: u64,
    /// The image's name.
    pub image: String,
    /// The work that is wanted.
    pub mode: Mode,
    /// Docker's `config.json` for the registry, if the task has its own.
    pub login: Option<Login>,
    /// Whether an agent with Docker would run the task there.
    pub may_use_docker: bool,
}

/// The work that a [`Resolve`] asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Mode {
    /// Describes the stored image of this name, or else the registry's.
    Find,
    /// Describes the registry's image, even if one is stored.
    Refresh,
    /// Also brings its layers, so that a task can start without the registry.
    Pull,
}

/// The credentials for a registry. `Debug` hides them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login(pub Vec<u8>);

/// An agent's answer to [`Resolve`]. It sends one for each repetition, and one when the work ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resolved {
    /// The number of the request.
    pub id: u64,
    /// The state of the work.
    pub outcome: Outcome,
}

/// The state of the work for a [`Resolve`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The work goes on. The text says how far it is, and may be empty.
    Pending(String),
    /// The image exists.
    Found(Image),
    /// The image can't be found or pulled, for this reason.
    Failed(String),
    /// Release 1.13 has stored it without a digest, and the registry no longer tells that. No other agent could pull it.
    NoDigest,
    /// Docker would run the task, or the agent has no store of images.
    NoStore,
}

/// An image, with what it declares.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Image {
    /// The name that always stands for it, such as `postgres:17@sha256:…`. The digest is that of its manifest. Files of
    /// `docker save` have none, and [`Self::id`] takes its place.
    pub name: String,
    /// The digest of its configuration.
    pub id: String,
    /// The paths of `VOLUME`.
    pub volumes: BTreeSet<String>,
    /// Its `HEALTHCHECK`.
    pub health_check: Option<HealthCheck>,
}

/// The `HEALTHCHECK` of an image. Settings that it leaves to Docker's defaults are `None`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthCheck {
    /// The command.
    pub test: Test,
    /// Its times and its limit.
    pub timing: Timing,
}

/// The command of a [`HealthCheck`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Test {
    /// A script for `sh -c`.
    Shell(String),
    /// A program with its arguments.
    Program(Vec<String>),
}

/// The times and the limit of a [`HealthCheck`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Timing {
    /// Time between checks.
    pub interval: Option<Duration>,
    /// Time after which a check has failed.
    pub timeout: Option<Duration>,
    /// Time after the start in which failures don't count.
    pub grace: Option<Duration>,
    /// Number of consecutive failures at which the container is unhealthy.
    pub failures: Option<u32>,
}

/// The ID of a container's changes to its image, which outlive its task. It is safe in paths.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct FilesId(String);

/// A scheduler's word that no task will get these files again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release(pub BTreeSet<FilesId>);

/// An agent's answer to [`Release`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Released(pub BTreeSet<FilesId>);

runtime_core::message!(
    Resolve = "mesos.images.v1.Resolve",
    Resolved = "mesos.images.v1.Resolved",
    Release = "mesos.images.v1.Release",
    Released = "mesos.images.v1.Released",
);

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login")
    }
}

impl Image {
    /// Returns the digest in its name.
    pub fn digest(&self) -> &str {
        self.name.rsplit('@').next().unwrap_or_default()
    }

    /// Returns whether Docker can pull it by its name.
    pub fn has_manifest_digest(&self) -> bool {
        self.digest() != self.id
    }
}

impl FilesId {
    /// Makes an ID of a random number.
    pub fn new(random: u128) -> Self {
        Self(format!("{random:032x}"))
    }

    /// Returns it as a text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for FilesId {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if (1..=MAX_ID_BYTES).contains(&text.len())
            && text.bytes().all(|it| it.is_ascii_alphanumeric())
        {
            return Ok(Self(text));
        }
        Err(format!("an ID has 1 to {MAX_ID_BYTES} letters and digits"))
    }
}
