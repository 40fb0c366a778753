//! The response of an agent's `/files/output`: a task's two streams, in the order in which they were written.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The file in a sandbox with the times of its output. Its name has the version of the format.
pub const TIMES_FILE: &str = ".mesos-times-v1";

/// One of the two logs of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stream {
    /// The standard output.
    Stdout,
    /// The standard error.
    Stderr,
}

impl Stream {
    /// Both streams, in the order of their discriminants.
    pub const BOTH: [Self; 2] = [Self::Stdout, Self::Stderr];

    /// Returns the name of its file in a sandbox.
    pub const fn file(self) -> &'static str {
        match self {
            Self::Stdout => "stdout",
            Self::Stderr => "stderr",
        }
    }

    /// Returns the stream with this file.
    pub fn of_file(name: &str) -> Option<Self> {
        Self::BOTH.into_iter().find(|stream| stream.file() == name)
    }
}

/// A part of a task's output.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputPage {
    /// The oldest first.
    pub pieces: Vec<Piece>,
    /// The `cursor` for the output that follows.
    pub next: String,
    /// Whether further output can be read at once.
    pub has_more: bool,
    /// Number of bytes after the requested cursor that rotation has deleted.
    pub dropped_bytes: u64,
}

/// Bytes that were written at one time. They need not end with a line or a character.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// The file that has them.
    pub stream: Stream,
    /// Microseconds since 1970, by the agent's clock. `None` if nobody has noted the time.
    pub micros: Option<u64>,
    /// In JSON, the bytes are in Base64.
    #[serde(serialize_with = "encode", deserialize_with = "decode")]
    pub data: Vec<u8>,
}

fn encode<S: Serializer>(data: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64_STANDARD.encode(data))
}

fn decode<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(deserializer)?;
    BASE64_STANDARD.decode(text).map_err(de::Error::custom)
}
