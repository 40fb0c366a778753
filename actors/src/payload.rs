//! Typed messages between a framework and its executors.
//!
//! The data of a MESSAGE call is a MessagePack envelope with the message's name and body.

use bytes::Bytes;
use runtime::{DecodeError, EncodeError, Message};
use serde::{Deserialize, Serialize};

/// A message from a framework to its executor, or back.
///
/// ```
/// use actors::payload::Payload;
///
/// #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
/// struct Progress { percent: u8 }
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Pause;
/// runtime::message!(Progress = "example.Progress", Pause = "example.Pause");
///
/// let data = Payload::write(&Progress { percent: 40 }).unwrap();
/// let payload = Payload::read(&data).unwrap();
/// assert_eq!(payload.name(), "example.Progress");
/// assert!(payload.get::<Pause>().is_none());
/// assert_eq!(payload.get::<Progress>().unwrap().unwrap(), Progress { percent: 40 });
/// ```
#[derive(Debug, Serialize, Deserialize)]
pub struct Payload {
    name: String,
    #[serde(with = "binary")]
    body: Vec<u8>,
}

impl Payload {
    /// Encodes a message and its envelope.
    ///
    /// # Errors
    ///
    /// If the message can't be encoded.
    pub fn write<M: Message>(message: &M) -> Result<Bytes, EncodeError> {
        let mut body = Vec::new();
        message.encode(M::CODEC, &mut body)?;
        let payload = Self {
            name: M::NAME.to_owned(),
            body,
        };
        rmp_serde::to_vec(&payload)
            .map(Bytes::from)
            .map_err(|error| EncodeError::Unwritable(error.to_string()))
    }

    /// Decodes the envelope.
    ///
    /// # Errors
    ///
    /// If the data is not an envelope.
    pub fn read(data: &[u8]) -> Result<Self, DecodeError> {
        rmp_serde::from_slice(data).map_err(|error| DecodeError::Malformed(error.to_string()))
    }

    /// Decodes data that can only be an `M`.
    ///
    /// # Errors
    ///
    /// If the data is malformed, or another message.
    pub fn decode<M: Message>(data: &[u8]) -> Result<M, DecodeError> {
        let payload = Self::read(data)?;
        payload.get().unwrap_or_else(|| {
            let text = format!("expected {}, but got {}", M::NAME, payload.name);
            Err(DecodeError::Malformed(text))
        })
    }

    /// Returns the name of the message.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Decodes the message. Returns `None` if it is not an `M`, and an error if it is malformed.
    pub fn get<M: Message>(&self) -> Option<Result<M, DecodeError>> {
        (self.name == M::NAME).then(|| M::decode(M::CODEC, &self.body))
    }
}

/// Serializes bytes as binary data instead of a list of numbers.
pub(crate) mod binary {
    use std::fmt;

    use serde::de::{Deserializer, Error, Visitor};
    use serde::ser::Serializer;

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(source: D) -> Result<Vec<u8>, D::Error> {
        struct Bytes;
        impl Visitor<'_> for Bytes {
            type Value = Vec<u8>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Self::Value, E> {
                Ok(bytes.to_vec())
            }
        }
        source.deserialize_bytes(Bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Start(u8);
    #[derive(Debug, Serialize, Deserialize)]
    struct Stop(u8);
    runtime::message!(Start = "test.Start", Stop = "test.Stop");

    #[test]
    fn another_message_is_an_error() {
        let data = Payload::write(&Start(1)).unwrap();
        assert_eq!(Payload::decode::<Start>(&data).unwrap(), Start(1));
        let error = Payload::decode::<Stop>(&data).unwrap_err();
        assert_eq!(error.to_string(), "expected test.Stop, but got test.Start");
    }

    #[test]
    fn data_without_an_envelope_is_refused() {
        for garbage in [&b""[..], b"\x01", b"\xff\xff", b"hello"] {
            assert!(Payload::read(garbage).is_err(), "{garbage:?}");
        }
    }
}
