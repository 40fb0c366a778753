//! Round trips through all encodings of a message.

use std::fmt::Debug;

use messages::table::Described;
use messages::{binary, json};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Decodes JSON if `data` starts with a brace, otherwise binary protobuf. Asserts that a valid
/// message survives a round trip through every encoding.
pub(crate) fn read<M>(data: &[u8]) -> Option<M>
where
    M: Described + Serialize + DeserializeOwned + PartialEq + Debug,
{
    let message: M = if data.trim_ascii_start().first() == Some(&b'{') {
        json::from_json(data).ok()?
    } else {
        binary::decode(data).ok()?
    };
    let bytes = binary::encode(&message);
    let again: M = binary::decode(&bytes).expect("what was written can be read");
    assert_eq!(binary::encode(&again), bytes, "{message:?}");

    let packed = rmp_serde::to_vec_named(&message).expect("every message has a MessagePack form");
    match rmp_serde::from_slice::<M>(&packed) {
        Ok(again) => assert_eq!(binary::encode(&again), bytes, "{message:?}"),
        // For a map entry without a value, `prost` returns the default message and writes it back
        // without a value, even if the message has required fields.
        Err(error) => assert!(
            error.to_string().contains("].value."),
            "{message:?}: {error}"
        ),
    }

    // JSON omits unknown enum values, so only compare JSON with JSON.
    let text = json::to_json(&message).expect("every message has a JSON form");
    if let Ok(again) = json::from_json::<M>(&text) {
        assert_eq!(
            json::to_json(&again).ok().as_ref(),
            Some(&text),
            "{message:?}"
        );
    }
    Some(message)
}

/// Returns seeds for [`read`]: the texts themselves, and the same messages in binary.
pub(crate) fn seeds<M: Described>(texts: &[&str]) -> Vec<Vec<u8>> {
    let binary = texts.iter().map(|text| {
        let message: M = json::from_json(text.as_bytes()).expect("a seed is a message");
        binary::encode(&message).to_vec()
    });
    texts
        .iter()
        .map(|text| text.as_bytes().to_vec())
        .chain(binary)
        .collect()
}
