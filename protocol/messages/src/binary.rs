//! Encodes and decodes messages as binary protobuf.

use crate::body::Body;
use crate::table::Described;
use crate::{memory, required};
use bytes::Bytes;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};

pub use runtime_core::DecodeError;

/// Decodes a message. The values of `bytes` fields are copied; see [`decode_bytes`].
///
/// # Errors
///
/// [`DecodeError::Malformed`] if the bytes are not a valid `T` or a string is not UTF-8,
/// [`DecodeError::MissingFields`] if required fields are missing, [`DecodeError::TooLarge`] if it
/// would take more than [`MAX_DECODED_BYTES`](crate::MAX_DECODED_BYTES).
pub fn decode<T: Described>(body: &[u8]) -> Result<T, DecodeError> {
    memory::check(T::table(), body)?;
    check(T::decode_body(Body::copied(body)), body)
}

/// Decodes a message whose `bytes` fields share the memory of `body`.
///
/// # Errors
///
/// The same as [`decode`].
pub fn decode_bytes<T: Described>(body: Bytes) -> Result<T, DecodeError> {
    memory::check(T::table(), &body)?;
    decode_unlimited(body)
}

/// Decodes a message like [`decode_bytes`], without a limit on its memory.
pub(crate) fn decode_unlimited<T: Described>(body: Bytes) -> Result<T, DecodeError> {
    check(T::decode_body(Body::shared(&body)), &body)
}

/// Decodes a message that this program has encoded. Checks neither its size nor its required fields.
///
/// # Errors
///
/// [`DecodeError::Malformed`] if the bytes are not a valid `T`.
pub fn decode_trusted<T: Described>(body: &[u8]) -> Result<T, DecodeError> {
    T::decode_body(Body::copied(body)).map_err(|error| DecodeError::Malformed(error.to_string()))
}

/// Checks the limit on the memory of a message that is decoded in parts.
///
/// # Errors
///
/// The same as [`decoded_size`], except that small messages always pass.
pub fn check_size<T: Described>(body: &[u8]) -> Result<(), DecodeError> {
    memory::check(T::table(), body)
}

/// Returns the approximate size of a message in memory once it is decoded, in bytes.
///
/// # Errors
///
/// [`DecodeError::TooLarge`] if it exceeds [`MAX_DECODED_BYTES`](crate::MAX_DECODED_BYTES),
/// [`DecodeError::Malformed`] if the bytes are not a protobuf message.
pub fn decoded_size<T: Described>(body: &[u8]) -> Result<usize, DecodeError> {
    memory::measure(T::table(), body)
}

/// Returns the approximate size of a message in memory, in bytes, capped at
/// [`MAX_DECODED_BYTES`](crate::MAX_DECODED_BYTES).
pub fn size_in_memory<T: Described>(message: &T) -> usize {
    decoded_size::<T>(&to_vec(message)).unwrap_or(crate::MAX_DECODED_BYTES)
}

/// Returns the size of a message once it is encoded, in bytes.
pub fn encoded_size<T: Described>(message: &T) -> usize {
    message.encoded_size()
}

/// Encodes a message.
pub fn encode<T: Described>(message: &T) -> Bytes {
    to_vec(message).into()
}

/// Encodes a message into a vector without spare capacity.
pub fn to_vec<T: Described>(message: &T) -> Vec<u8> {
    let mut out = Vec::with_capacity(message.encoded_size());
    append(message, &mut out);
    out
}

/// Encodes a message at the end of `out`.
pub fn append<T: Described>(message: &T, out: &mut Vec<u8>) {
    message.append_to(out);
}

/// Encodes a message at the end of `out`, as the field of an outer message with this number.
pub fn append_field<T: Described>(number: u32, message: &T, out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(message.encoded_size() as u64, out);
    append(message, out);
}

/// Returns the number of bytes that [`append_field`] writes.
pub fn field_size<T: Described>(number: u32, message: &T) -> usize {
    let length = message.encoded_size();
    key_len(number) + encoded_len_varint(length as u64) + length
}

fn check<T: Described>(
    decoded: Result<T, prost::DecodeError>,
    body: &[u8],
) -> Result<T, DecodeError> {
    let message = decoded.map_err(|error| DecodeError::Malformed(error.to_string()))?;
    let missing = required::missing(T::table(), body)
        .map_err(|error| DecodeError::Malformed(error.to_string()))?;
    if missing.is_empty() {
        Ok(message)
    } else {
        Err(DecodeError::MissingFields(missing))
    }
}
