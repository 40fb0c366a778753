//! Macros that implement the message traits for the types listed by the build.

use crate::body::Body;
use crate::table::{Described, DescribedEnum, Enum, Field, Kind, Label, Shown, Table};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

macro_rules! describe_messages {
    ($($type:path = $table:ident,)*) => {$(
        impl Described for $type {
            fn table() -> &'static Table {
                &$table
            }

            fn decode_body(body: Body<'_>) -> Result<Self, prost::DecodeError> {
                prost::Message::decode(body)
            }

            fn append_to(&self, out: &mut Vec<u8>) {
                prost::Message::encode_raw(self, out);
            }

            fn encoded_size(&self) -> usize {
                prost::Message::encoded_len(self)
            }
        }

        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                crate::write::serialize(self, serializer)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                crate::read::deserialize(deserializer)
            }
        }
    )*};
}

macro_rules! describe_enums {
    ($($type:path = $table:ident,)*) => {$(
        impl DescribedEnum for $type {
            fn table() -> &'static Enum {
                &$table
            }
        }

        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str_name())
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                crate::read::deserialize_enum(deserializer)
            }
        }
    )*};
}

macro_rules! libprocess_messages {
    ($($type:path = $name:literal,)*) => {$(
        impl runtime_core::Message for $type {
            const NAME: &'static str = $name;
            const CODEC: runtime_core::Codec = runtime_core::Codec::Protobuf;

            fn encode(
                &self,
                codec: runtime_core::Codec,
                out: &mut Vec<u8>,
            ) -> Result<(), runtime_core::EncodeError> {
                crate::codec::encode(self, codec, out)
            }

            fn decode(
                codec: runtime_core::Codec,
                body: &[u8],
            ) -> Result<Self, runtime_core::DecodeError> {
                crate::codec::decode(codec, body)
            }
        }
    )*};
}

include!(concat!(env!("OUT_DIR"), "/tables.rs"));
