//! Messages: Rust types with a wire name and three codecs.

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize as _, Serialize};
use thiserror::Error;

/// Maximum nesting of a MessagePack value. Decoding is recursive, and a full stack would end the process.
pub const MAX_DEPTH: usize = 200;

/// The encoding of a message, named by `Content-Type`. Protobuf if the header is absent, as in
/// libprocess.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Codec {
    /// proto2 binary: Mesos' own messages.
    Protobuf,
    /// MessagePack with named fields: every other typed message.
    MessagePack,
    /// JSON, for people: any message can be posted with curl.
    Json,
}

impl Codec {
    /// The media type that names the codec on the wire.
    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Protobuf => "application/x-protobuf",
            Self::MessagePack => "application/x-msgpack",
            Self::Json => "application/json",
        }
    }

    /// The codec that a `Content-Type` names; parameters after `;` are ignored.
    pub fn from_content_type(value: &str) -> Option<Self> {
        let essence = value.split(';').next().unwrap_or_default().trim();
        [Self::Protobuf, Self::MessagePack, Self::Json]
            .into_iter()
            .find(|codec| essence.eq_ignore_ascii_case(codec.content_type()))
    }
}

/// The reason why a message could not be decoded.
#[derive(Debug, Error)]
pub enum DecodeError {
    /// The bytes are not of the codec's form.
    #[error("{0}")]
    Malformed(String),
    /// Required fields are absent, named by their paths.
    #[error("Missing required fields: {}", .0.join(", "))]
    MissingFields(Vec<String>),
    /// The message would take too much memory.
    #[error("The message takes more than {limit} bytes of memory once it is decoded")]
    TooLarge {
        /// The maximum, in bytes.
        limit: usize,
    },
    /// The type is not written in this codec.
    #[error("{name} is not read from {}", .codec.content_type())]
    Unsupported {
        /// The message's wire name.
        name: &'static str,
        /// The codec asked for.
        codec: Codec,
    },
}

/// The reason why a message could not be encoded.
#[derive(Debug, Error)]
pub enum EncodeError {
    /// A value has no form in the codec (a map with structured keys, say).
    #[error("{0}")]
    Unwritable(String),
    /// The type is not written in this codec.
    #[error("{name} is not written as {}", .codec.content_type())]
    Unsupported {
        /// The message's wire name.
        name: &'static str,
        /// The codec asked for.
        codec: Codec,
    },
}

/// A type that actors send each other. Between actors of one node its value is moved. Between nodes it
/// is encoded with [`Message::CODEC`] and posted to `/<id>/<NAME>`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is no message",
    note = "derive `Serialize` and `Deserialize`, and name it: `runtime::message!({Self} = \"example.Name\");`"
)]
pub trait Message: Send + Sized + 'static {
    /// The wire name. For messages of Mesos, the full name of the protobuf type.
    const NAME: &'static str;
    /// The codec to send it with. Any codec is accepted.
    const CODEC: Codec;

    /// Appends the body to `out`.
    fn encode(&self, codec: Codec, out: &mut Vec<u8>) -> Result<(), EncodeError>;

    /// Decodes a body.
    fn decode(codec: Codec, body: &[u8]) -> Result<Self, DecodeError>;
}

/// A type that actors of one node send each other. It has no wire form, so that no other process
/// can send it.
pub trait LocalMessage: Send + 'static {
    /// The name that introspection shows.
    const NAME: &'static str;
}

/// Makes types [local messages](LocalMessage).
///
/// ```
/// struct Stored { version: u64 }
/// runtime_wire::local_message!(Stored = "example.Stored");
/// ```
#[macro_export]
macro_rules! local_message {
    ($($type:ty = $name:literal),+ $(,)?) => {$(
        impl $crate::LocalMessage for $type {
            const NAME: &'static str = $name;
        }
    )+};
}

/// Encodes a serde value as MessagePack with named fields, or as JSON. For [`message!`](crate::message!).
pub fn encode_serde<M: Message + Serialize>(
    message: &M,
    codec: Codec,
    out: &mut Vec<u8>,
) -> Result<(), EncodeError> {
    match codec {
        Codec::MessagePack => rmp_serde::encode::write_named(out, message)
            .map_err(|error| EncodeError::Unwritable(error.to_string())),
        Codec::Json => serde_json::to_writer(out, message)
            .map_err(|error| EncodeError::Unwritable(error.to_string())),
        Codec::Protobuf => Err(EncodeError::Unsupported {
            name: M::NAME,
            codec,
        }),
    }
}

/// Decodes a serde value from MessagePack or JSON. For [`message!`](crate::message!).
pub fn decode_serde<M: Message + DeserializeOwned>(
    codec: Codec,
    body: &[u8],
) -> Result<M, DecodeError> {
    match codec {
        Codec::MessagePack => decode_message_pack(body),
        Codec::Json => {
            serde_json::from_slice(body).map_err(|error| DecodeError::Malformed(error.to_string()))
        }
        Codec::Protobuf => Err(DecodeError::Unsupported {
            name: M::NAME,
            codec,
        }),
    }
}

/// Decodes a serde value from MessagePack, unless it is deeper than [`MAX_DEPTH`].
pub fn decode_message_pack<T: DeserializeOwned>(body: &[u8]) -> Result<T, DecodeError> {
    check_depth(body)?;
    rmp_serde::from_slice(body).map_err(|error| DecodeError::Malformed(error.to_string()))
}

/// Reads a body without its type. With the type, the decoder's own limit would leave out enums.
fn check_depth(body: &[u8]) -> Result<(), DecodeError> {
    // Each level takes at least a byte.
    if body.len() <= MAX_DEPTH {
        return Ok(());
    }
    let mut decoder = rmp_serde::Deserializer::from_read_ref(body);
    decoder.set_max_depth(MAX_DEPTH + 1);
    match IgnoredAny::deserialize(&mut decoder) {
        Err(rmp_serde::decode::Error::DepthLimitExceeded) => Err(DecodeError::Malformed(format!(
            "the value has more than {MAX_DEPTH} levels of lists, maps, structs and variants. Send it in a flat form"
        ))),
        _ => Ok(()),
    }
}

/// Makes serde types messages, sent as MessagePack.
///
/// ```
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Ping { count: u64 }
/// runtime_wire::message!(Ping = "example.Ping");
/// ```
#[macro_export]
macro_rules! message {
    ($($type:ty = $name:literal),+ $(,)?) => {$(
        impl $crate::Message for $type {
            const NAME: &'static str = $name;
            const CODEC: $crate::Codec = $crate::Codec::MessagePack;

            fn encode(
                &self,
                codec: $crate::Codec,
                out: &mut Vec<u8>,
            ) -> ::std::result::Result<(), $crate::EncodeError> {
                $crate::message::encode_serde(self, codec, out)
            }

            fn decode(
                codec: $crate::Codec,
                body: &[u8],
            ) -> ::std::result::Result<Self, $crate::DecodeError> {
                $crate::message::decode_serde(codec, body)
            }
        }
    )+};
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    struct Ping {
        count: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        note: Option<String>,
        last: bool,
    }
    crate::message!(Ping = "test.Ping");

    #[test]
    fn a_skipped_field_in_the_middle_survives_both_codecs() {
        let ping = Ping {
            count: 7,
            note: None,
            last: true,
        };
        for codec in [Codec::MessagePack, Codec::Json] {
            let mut body = Vec::new();
            ping.encode(codec, &mut body).unwrap();
            assert_eq!(Ping::decode(codec, &body).unwrap(), ping);
        }
    }

    #[test]
    fn garbage_and_foreign_codecs_are_errors() {
        assert!(matches!(
            Ping::decode(Codec::MessagePack, b"\xff"),
            Err(DecodeError::Malformed(_))
        ));
        assert!(matches!(
            Ping::decode(Codec::Protobuf, b""),
            Err(DecodeError::Unsupported { .. })
        ));
    }

    #[derive(Debug, serde::Deserialize)]
    enum Chain {
        End,
        Link(#[expect(dead_code, reason = "only its depth matters")] Box<Chain>),
    }

    #[test]
    fn a_value_beyond_the_maximum_depth_is_refused() {
        let decode = |depth: usize| {
            let body = [b"\x81\xa4Link".repeat(depth), b"\xa3End".to_vec()].concat();
            decode_message_pack::<Chain>(&body).map_err(|error| error.to_string())
        };
        decode(MAX_DEPTH).unwrap();
        for depth in [MAX_DEPTH + 1, 100_000] {
            assert!(decode(depth).unwrap_err().contains("more than 200 levels"));
        }
    }

    #[test]
    fn content_types_name_codecs() {
        assert_eq!(
            Codec::from_content_type("application/json; charset=utf-8"),
            Some(Codec::Json)
        );
        assert_eq!(Codec::from_content_type("text/plain"), None);
    }
}
