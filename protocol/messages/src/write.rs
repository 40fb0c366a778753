//! Writes messages through `serde`, from their binary form and the field tables.
//!
//! Human-readable formats get the JSON of Apache Mesos: explicit defaults of unset fields are
//! shown, bytes are base64, and unknown enum values are omitted. Other formats get exactly the
//! contents of the message, so that a round trip changes nothing.

use crate::table::{Described, Field, FieldSet, Kind, Label, MAX_FIELDS, Table};
use crate::wire::{Malformed, Reader, Value};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::ser::{Error, SerializeMap, SerializeSeq};
use serde::{Serialize, Serializer};

/// Writes `message`.
pub(crate) fn serialize<T: Described, S: Serializer>(
    message: &T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    MessageView {
        table: T::table(),
        bytes: &crate::binary::to_vec(message),
    }
    .serialize(serializer)
}

/// A message encoded by `prost`, so the values of a field are adjacent.
#[derive(Clone, Copy)]
pub(crate) struct MessageView<'a> {
    pub(crate) table: &'static Table,
    pub(crate) bytes: &'a [u8],
}

/// The fields that an encoded message has, even if required ones are missing.
pub(crate) struct Fields<'a>(pub(crate) MessageView<'a>);

impl MessageView<'_> {
    /// Stores the offset of each field's first value at the field's position. Returns the fields that
    /// are present.
    fn find_starts(&self, starts: &mut [u32; MAX_FIELDS]) -> Result<FieldSet, Malformed> {
        let mut present: FieldSet = 0;
        let mut reader = Reader::new(self.bytes);
        loop {
            let start = self.bytes.len() - reader.rest().len();
            let Some((number, _)) = reader.field()? else {
                return Ok(present);
            };
            if let Some((place, _)) = self.table.by_number(number)
                && present & (1 << place) == 0
                && let Some(slot) = starts.get_mut(place)
            {
                *slot = u32::try_from(start).map_err(|_| Malformed::TooLong)?;
                present |= 1 << place;
            }
        }
    }

    /// Writes the value of a map entry that `prost` has omitted because it is the default, such as a
    /// limit of zero. Its required fields must be there when it is read again.
    fn serialize_omitted<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let fields = self.table.fields.iter();
        let required = fields.filter(|field| field.label == Label::Required);
        let mut map = serializer.serialize_map(Some(required.clone().count()))?;
        for field in required {
            let (kind, value) = (field.kind, field.kind.empty());
            map.serialize_entry(field.name, &ValueView { kind, value })?;
        }
        map.end()
    }
}

impl Serialize for MessageView<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.bytes.is_empty() && self.table.required != 0 {
            return self.serialize_omitted(serializer);
        }
        Fields(*self).serialize(serializer)
    }
}

impl Serialize for Fields<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(message) = self;
        let for_people = serializer.is_human_readable();
        let mut starts = [0; MAX_FIELDS];
        let present = message.find_starts(&mut starts).map_err(S::Error::custom)?;
        let count = (!for_people).then_some(present.count_ones() as usize);
        let mut map = serializer.serialize_map(count)?;
        for (place, (field, start)) in message.table.fields.iter().zip(&starts).enumerate() {
            if present & (1 << place) != 0 {
                let rest = message.bytes.get(*start as usize..).unwrap_or_default();
                let values = Values { field, rest };
                if !for_people || (field.in_json && !values.is_unknown()) {
                    map.serialize_entry(field.name, &values)?;
                    continue;
                }
            }
            if for_people && let Some(default) = &field.default {
                map.serialize_entry(field.name, default)?;
            }
        }
        map.end()
    }
}

/// The values of one field: the leading fields of `rest` that have its number.
#[derive(Clone, Copy)]
struct Values<'a> {
    field: &'static Field,
    rest: &'a [u8],
}

impl<'a> Values<'a> {
    fn iter(self) -> impl Iterator<Item = Result<Value<'a>, Malformed>> {
        let mut reader = Reader::new(self.rest);
        std::iter::from_fn(move || match reader.field() {
            Ok(Some((number, value))) if number == self.field.number => Some(Ok(value)),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        })
    }

    #[inline(always)]
    fn first(self) -> Result<Value<'a>, Malformed> {
        let (_, value) = Reader::new(self.rest).field()?.ok_or(Malformed::CutShort)?;
        Ok(value)
    }

    /// Returns whether this is a single enum value that is unknown. JSON treats it as unset.
    #[inline]
    fn is_unknown(self) -> bool {
        matches!(self.field.kind, Kind::Enum(_))
            && matches!(self.field.label, Label::Optional | Label::Required)
            && self.first().is_ok_and(|value| self.field.kind.lacks(value))
    }
}

impl Serialize for Values<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.field.label {
            Label::Optional | Label::Required => {
                let value = self.first().map_err(S::Error::custom)?;
                ValueView {
                    kind: self.field.kind,
                    value,
                }
                .serialize(serializer)
            }
            Label::Repeated => self.serialize_list(serializer),
            Label::Map => self.serialize_map(serializer),
        }
    }
}

impl Values<'_> {
    fn serialize_list<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let for_people = serializer.is_human_readable();
        let length = (!for_people).then(|| self.iter().count());
        let mut list = serializer.serialize_seq(length)?;
        for value in self.iter() {
            let value = value.map_err(S::Error::custom)?;
            if !for_people || !self.field.kind.lacks(value) {
                list.serialize_element(&ValueView {
                    kind: self.field.kind,
                    value,
                })?;
            }
        }
        list.end()
    }

    fn serialize_map<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let length = (!serializer.is_human_readable()).then(|| self.iter().count());
        let mut map = serializer.serialize_map(length)?;
        for entry in self.iter() {
            let entry = entry.map_err(S::Error::custom)?;
            let (key, value) = self.entry(entry).map_err(S::Error::custom)?;
            map.serialize_entry(&key, &value)?;
        }
        map.end()
    }

    /// Returns the key (field 1) and the value (field 2) of a map entry.
    fn entry<'e>(&self, entry: Value<'e>) -> Result<(ValueView<'e>, ValueView<'e>), Malformed> {
        let (Kind::Message(table), Value::Length(body)) = (self.field.kind, entry) else {
            return Err(Malformed::WrongForm);
        };
        let mut parts = [None; 2];
        let mut reader = Reader::new(body);
        while let Some((number, value)) = reader.field()? {
            if let Some((place, field)) = table.by_number(number)
                && let Some(slot) = parts.get_mut(place)
            {
                *slot = Some(ValueView {
                    kind: field.kind,
                    value,
                });
            }
        }
        let absent = |place: usize| {
            let kind = table
                .fields
                .get(place)
                .map_or(Kind::Text, |field| field.kind);
            ValueView {
                kind,
                value: kind.empty(),
            }
        };
        let [key, value] = parts;
        Ok((
            key.unwrap_or_else(|| absent(0)),
            value.unwrap_or_else(|| absent(1)),
        ))
    }
}

/// A single value.
#[derive(Clone, Copy)]
struct ValueView<'a> {
    kind: Kind,
    value: Value<'a>,
}

impl Serialize for ValueView<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.kind, self.value) {
            (Kind::Bool, Value::Varint(value)) => serializer.serialize_bool(value != 0),
            (Kind::Int32, Value::Varint(value)) => serializer.serialize_i32(value as i32),
            (Kind::Int64, Value::Varint(value)) => serializer.serialize_i64(value as i64),
            (Kind::Uint32, Value::Varint(value)) => serializer.serialize_u32(value as u32),
            (Kind::Uint64, Value::Varint(value)) => serializer.serialize_u64(value),
            (Kind::Double, Value::Fixed64(bits)) => serializer.serialize_f64(f64::from_bits(bits)),
            (Kind::Enum(values), Value::Varint(number)) => match values.name_of(number as i32) {
                Some(name) => serializer.serialize_str(name),
                None => serializer.serialize_i32(number as i32),
            },
            (Kind::Text, Value::Length(bytes)) => {
                let text = std::str::from_utf8(bytes);
                serializer.serialize_str(text.map_err(|_| S::Error::custom(Malformed::NotText))?)
            }
            (Kind::Bytes, Value::Length(bytes)) if serializer.is_human_readable() => {
                serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
            }
            (Kind::Bytes, Value::Length(bytes)) => serializer.serialize_bytes(bytes),
            (Kind::Message(table), Value::Length(bytes)) => {
                MessageView { table, bytes }.serialize(serializer)
            }
            _ => Err(S::Error::custom(Malformed::WrongForm)),
        }
    }
}
