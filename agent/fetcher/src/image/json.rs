//! JSON as Go's `encoding/json` reads it. Images are only ever tried with programs in Go, so they rely on its rules:
//!
//! - The names of fields match in any case. The keys of maps don't.
//! - A field that is repeated replaces the earlier value, but objects are merged.
//! - `null` is the empty value, and leaves an earlier text or number as it is.
//! - Invalid Unicode becomes U+FFFD.

use std::fmt;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Value};

/// Parses a document. The error names the field.
pub(super) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let text = replace_lone_surrogates(&String::from_utf8_lossy(bytes));
    let tree: Json = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    serde_path_to_error::deserialize(tree).map_err(|error| error.to_string())
}

/// A value whose objects keep the order and the repetitions of their keys.
enum Json {
    Null,
    Scalar(Value),
    Array(Vec<Json>),
    Object(Vec<(String, Json)>),
}

impl Json {
    /// Returns the value of a field that has `self`, and then occurs again with `later`.
    fn merge(self, later: Self) -> Self {
        match (self, later) {
            (Self::Object(mut entries), Self::Object(more)) => {
                entries.extend(more);
                Self::Object(entries)
            }
            (earlier @ Self::Scalar(_), Self::Null) => earlier,
            (_, later) => later,
        }
    }
}

/// Returns the entries of an object that are fields of a struct, once each and under the fields' own names.
fn select_fields(entries: Vec<(String, Json)>, names: &[&str]) -> Vec<(String, Json)> {
    let fields = names.iter().map(|name| ((*name).to_owned(), Json::Null));
    let mut fields: Vec<_> = fields.collect();
    for (key, value) in entries {
        // These are the two other letters that Unicode folds to ASCII.
        let key = key.replace('\u{17f}', "s").replace('\u{212a}', "k");
        let mut candidates = fields.iter_mut();
        if let Some((_, field)) = candidates.find(|(name, _)| name.eq_ignore_ascii_case(&key)) {
            *field = std::mem::replace(field, Json::Null).merge(value);
        }
    }
    fields.retain(|(_, value)| !matches!(value, Json::Null));
    fields
}

/// Replaces escapes such as `\ud800` that lack their other half.
fn replace_lone_surrogates(mut rest: &str) -> String {
    const ESCAPE_BYTES: usize = r"\u0000".len();
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix(r"\u")?.get(..4)?, 16).ok();
    let mut repaired = String::with_capacity(rest.len());
    while let Some(start) = rest.find('\\') {
        let (before, escape) = rest.split_at(start);
        let (length, replacement) = match (unit(escape), escape.get(ESCAPE_BYTES..).and_then(unit))
        {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => (2 * ESCAPE_BYTES, None),
            (Some(0xd800..=0xdfff), _) => (ESCAPE_BYTES, Some("\u{fffd}")),
            _ if escape.starts_with(r"\\") => (2, None),
            _ => (1, None),
        };
        let (escape, after) = escape.split_at(length);
        repaired.extend([before, replacement.unwrap_or(escape)]);
        rest = after;
    }
    repaired + rest
}

// === From text to a tree ===

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonVisitor)
    }
}

struct JsonVisitor;

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Scalar(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Json, E> {
        Ok(Json::Scalar(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Json, E> {
        Ok(Json::Scalar(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Json, E> {
        Ok(Json::Scalar(value.into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Json, E> {
        Ok(Json::Scalar(value.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Json, A::Error> {
        let items = std::iter::from_fn(|| items.next_element().transpose());
        items.collect::<Result<_, _>>().map(Json::Array)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Json, A::Error> {
        let entries = std::iter::from_fn(|| entries.next_entry().transpose());
        entries.collect::<Result<_, _>>().map(Json::Object)
    }
}

// === From the tree to a type ===

impl<'de> Deserializer<'de> for Json {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self {
            Self::Null => visitor.visit_unit(),
            Self::Scalar(value) => value.deserialize_any(visitor),
            Self::Array(items) => SeqDeserializer::new(items.into_iter()).deserialize_any(visitor),
            Self::Object(entries) => {
                MapDeserializer::new(entries.into_iter()).deserialize_any(visitor)
            }
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let fields = match self {
            Self::Object(entries) => select_fields(entries, names),
            Self::Null => Vec::new(),
            // Serde would take the items of an array for the fields.
            _ => return Err(serde::de::Error::custom("expected an object")),
        };
        Self::Object(fields).deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self {
            Self::Null => visitor.visit_none(),
            value => visitor.visit_some(value),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self {
            Self::Null => visitor.visit_str(""),
            value => value.deserialize_any(visitor),
        }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str bytes byte_buf unit unit_struct newtype_struct seq tuple
        tuple_struct map enum identifier ignored_any
    }
}

impl IntoDeserializer<'_, Error> for Json {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
