//! Encodes and decodes libprocess messages with the runtime's three codecs.

use crate::table::Described;
use crate::{binary, json, read};
use runtime_core::{Codec, DecodeError, EncodeError, Message};
use serde::Serialize;

/// Appends `message` to `out`.
pub(crate) fn encode<T: Described + Message + Serialize>(
    message: &T,
    codec: Codec,
    out: &mut Vec<u8>,
) -> Result<(), EncodeError> {
    match codec {
        Codec::Protobuf => {
            out.reserve(binary::encoded_size(message));
            binary::append(message, out);
            Ok(())
        }
        Codec::MessagePack | Codec::Json => {
            runtime_core::message::encode_serde(message, codec, out)
        }
    }
}

/// Decodes a message.
pub(crate) fn decode<T: Described>(codec: Codec, body: &[u8]) -> Result<T, DecodeError> {
    match codec {
        Codec::Protobuf => binary::decode(body),
        Codec::MessagePack => {
            let mut source = rmp_serde::Deserializer::from_read_ref(body);
            let bytes = read::to_binary(T::table(), &mut source)
                .map_err(|error| DecodeError::Malformed(error.to_string()))?;
            binary::decode_bytes(bytes.into())
        }
        Codec::Json => {
            json::from_json(body).map_err(|error| DecodeError::Malformed(error.to_string()))
        }
    }
}
