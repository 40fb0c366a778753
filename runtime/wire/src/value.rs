//! Plain values as messages, so that a response needs no type or name of its own.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::message::{Codec, DecodeError, EncodeError, Message, decode_serde, encode_serde};

/// Makes any serde type a message, such as one of another crate. The wrapper leaves no trace in the encoding.
///
/// Numbers, `bool`, `String`, `()`, `Option`, `Result`, tuples, arrays and collections are messages without it. All of
/// these share the name `runtime.Value`, so they suit responses. An actor can declare only one of them.
///
/// ```
/// use runtime_wire::{Codec, Message, Serde};
///
/// let mut body = Vec::new();
/// Serde(std::net::Ipv4Addr::LOCALHOST).encode(Codec::Json, &mut body).unwrap();
/// assert_eq!(String::decode(Codec::Json, &body).unwrap(), "127.0.0.1");
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Serde<T>(pub T);

/// Makes types messages. The brackets have their generic parameters.
macro_rules! values {
    ($([$($generics:tt)*] $type:ty),+ $(,)?) => {$(
        impl<$($generics)*> Message for $type
        where
            Self: Serialize + DeserializeOwned + Send + 'static,
        {
            const NAME: &'static str = "runtime.Value";
            const CODEC: Codec = Codec::MessagePack;

            fn encode(&self, codec: Codec, out: &mut Vec<u8>) -> Result<(), EncodeError> {
                encode_serde(self, codec, out)
            }

            fn decode(codec: Codec, body: &[u8]) -> Result<Self, DecodeError> {
                decode_serde(codec, body)
            }
        }
    )+};
}

values! {
    [T] Serde<T>,
    [] (), [] bool, [] char, [] String, [] f32, [] f64,
    [] u8, [] u16, [] u32, [] u64, [] u128, [] usize,
    [] i8, [] i16, [] i32, [] i64, [] i128, [] isize,
    [T] Option<T>, [T, E] Result<T, E>,
    [A, B] (A, B), [A, B, C] (A, B, C), [A, B, C, D] (A, B, C, D),
    [T, const N: usize] [T; N], [T] Vec<T>, [T] VecDeque<T>,
    [T] BTreeSet<T>, [K, V] BTreeMap<K, V>, [T, S] HashSet<T, S>, [K, V, S] HashMap<K, V, S>,
}
