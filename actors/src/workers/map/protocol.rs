//! The messages between a map's coordinator and its workers. Both are the same program, so they need no versions.

use runtime::Request;
use runtime_core::message::decode_message_pack;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::payload::binary;

/// Maximum size of an encoded input or output.
const MAX_VALUE_BYTES: usize = 16 << 20;

/// An input or output of a map: any serde type that owns its data.
pub trait Transferable: Serialize + DeserializeOwned + Send + 'static {}

impl<T: Serialize + DeserializeOwned + Send + 'static> Transferable for T {}

/// An encoded input or output. Each is encoded apart from its message, so a bad one fails only itself.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Encoded(#[serde(with = "binary")] Vec<u8>);

impl Encoded {
    /// Encodes a value. Errors call it `name`.
    pub(super) fn new(name: &str, value: &impl Serialize) -> Result<Self, String> {
        match rmp_serde::to_vec_named(value) {
            Ok(bytes) if bytes.len() <= MAX_VALUE_BYTES => Ok(Self(bytes)),
            Ok(bytes) => Err(format!(
                "the {name} has {} bytes, and the limit is {} MB. Split the work further, or pass the names of files. \
                 A Vec<u8> takes up to twice its length, unless it is wrapped in serde_bytes::ByteBuf",
                bytes.len(),
                MAX_VALUE_BYTES >> 20
            )),
            Err(error) => Err(format!("the {name} can't be encoded: {error}")),
        }
    }

    pub(super) fn decode<T: DeserializeOwned>(&self, name: &str) -> Result<T, String> {
        decode_message_pack(&self.0)
            .map_err(|error| format!("the {name} can't be decoded: {error}"))
    }
}

/// A new worker's request for inputs.
#[derive(Serialize, Deserialize)]
pub(super) struct Ready;

/// The request to apply the function to an input.
#[derive(Serialize, Deserialize)]
pub(super) struct Apply(pub(super) Encoded);

runtime::message!(Ready = "mesos.map.Ready", Apply = "mesos.map.Apply");

impl Request for Apply {
    /// The output, or the reason why there is none.
    type Response = Result<Encoded, String>;
}
