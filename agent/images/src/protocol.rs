//! The messages between the store and `mesos-fetcher --image`.
//!
//! The fetcher's standard input is a socket, on which each message is a line of JSON. The fetcher exits when the
//! store closes it, so it never outlives its agent.
//!
//! ```text
//! store                      fetcher
//! Order::Pull           →
//!                       ←    Report::Resolved
//! Order::Layers         →
//!                       ←    Report::Unpacked, for each of these layers
//!                       ←    Report::Done
//! ```

use std::fmt;
use std::io::{self, BufRead, Write};
use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::whiteouts::Format;
use crate::{Digest, Image, Name, Registries, Source};

/// The argument that makes `mesos-fetcher` speak this protocol. A change that an older agent doesn't understand needs
/// a new one, because an upgrade replaces the program under a running agent.
pub const ARGUMENT: &str = "--image";
/// Maximum size of a message.
const MAX_MESSAGE_BYTES: u64 = 32 << 20;

/// A message from the store.
#[derive(Serialize, Deserialize)]
pub enum Order {
    /// Finds an image.
    Pull(Box<PullOrder>),
    /// Unpacks the layers that the store lacks.
    Layers(Vec<Digest>),
    /// Merges layers into a folder.
    Copy {
        /// The folders of the layers, lowest first.
        layers: Vec<PathBuf>,
        /// The folder to fill.
        target: PathBuf,
    },
}

/// The parameters of a pull.
#[derive(Serialize, Deserialize)]
pub struct PullOrder {
    /// The image.
    pub name: Name,
    /// Its origin.
    pub source: Source,
    /// The ways to reach registries.
    #[serde(default)]
    pub registries: Registries,
    /// The ID of a stored image with this name. If the registry still has its configuration, only that is read.
    #[serde(default)]
    pub stored: Option<Digest>,
    /// The image that the name stood for last time, if no layers are needed. It is the answer if the registry confirms it.
    #[serde(default)]
    pub known: Option<Image>,
    /// The agent's configuration of Docker's client, as JSON.
    pub docker_config: Option<String>,
    /// The task's own configuration, which takes precedence.
    pub secret: Option<String>,
    /// The time after which a transfer without progress fails. Zero is no limit.
    pub stall_timeout: Duration,
    /// An empty folder. Each layer is unpacked into it, under the digits of its digest.
    pub staging: PathBuf,
    /// The form of whiteouts.
    pub format: Format,
}

/// A message from the fetcher.
#[derive(Serialize, Deserialize)]
pub enum Report {
    /// Sent every second during a pull, at any point of the exchange.
    Progress(Progress),
    /// The image was found.
    Resolved(Box<Image>),
    /// A layer is complete, verified and on the disk.
    Unpacked(Digest),
    /// Something is not as the image or the configuration asks, but the work goes on.
    Warning(String),
    /// The last message after a success.
    Done,
    /// The last message after a failure, with its reason.
    Failed(String),
}

/// The progress of a pull. It counts only the layers that the store lacks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Layers that are complete.
    pub layers: usize,
    /// Layers to get. Zero until the manifest has arrived.
    pub total_layers: usize,
    /// Bytes that were received.
    pub bytes: u64,
    /// Bytes to get.
    pub total_bytes: u64,
    /// Set while a request waits for its next attempt.
    #[serde(default)]
    pub wait: Option<WaitCause>,
}

/// The failure after which a pull waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitCause {
    /// The status 429.
    RateLimit,
    /// A status such as 503.
    ServerError,
    /// A connection broke, or was refused.
    Connection,
}

impl fmt::Display for WaitCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::RateLimit => "the registry limits the rate of pulls",
            Self::ServerError => "the registry has a failure",
            Self::Connection => "a connection has failed",
        })
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MEGABYTE: u64 = 1 << 20;
        let (layers, total_layers) = (self.layers, self.total_layers);
        let (done, total) = (self.bytes / MEGABYTE, self.total_bytes.div_ceil(MEGABYTE));
        match total_layers {
            0 => f.write_str("waiting for the manifest")?,
            _ => write!(f, "{layers} of {total_layers} layers, {done} of {total} MB")?,
        }
        match self.wait {
            Some(cause) => write!(f, "; {cause}, trying again soon"),
            None => Ok(()),
        }
    }
}

/// Writes a message.
pub fn send(mut socket: impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    socket.write_all(&line)
}

/// Reads a message. Returns `None` if the other side has closed the socket.
pub fn receive<T: DeserializeOwned>(socket: impl BufRead) -> io::Result<Option<T>> {
    let mut line = Vec::new();
    match socket.take(MAX_MESSAGE_BYTES).read_until(b'\n', &mut line) {
        Ok(0) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::ConnectionReset => Ok(None),
        Err(error) => Err(error),
        Ok(_) => Ok(Some(serde_json::from_slice(&line)?)),
    }
}
